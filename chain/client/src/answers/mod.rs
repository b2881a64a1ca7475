//! Read queries on a chain, returning the HTTP API's response types. The command line and the HTTP API share them,
//! so both give the same results.

mod contract;
pub mod document_writes;
pub mod documents;

use std::collections::BTreeMap;
use std::num::NonZeroUsize;

use crate::text::{Data, hex};
use crate::wire::{self, BlockOperation, Change, CodebookUsed, DocumentContents, Near, OperationName};
use tensor_chain::audit::AuditError;
use tensor_chain::encoding::Encode;
use tensor_chain::verdict::Commit;
use tensor_chain::{
    Block, ChainError, CommitReceipt, DeltaQuery, GlobalCodebook, Height, KeyProof, NearestQuery, Operation,
    TensorChain, VectorError,
};
use tensor_kernels::{Metric, SparseVec};

pub use contract::{QueryError, check_contract, contract, put_rule, remove_rule};

/// Where a write went.
#[must_use]
pub fn receipt(receipt: CommitReceipt) -> wire::Receipt {
    wire::Receipt::new(receipt.height, receipt.hash, &[])
}

/// Where a write went, and how its additions merged.
#[must_use]
pub fn commit(Commit { receipt, merges, .. }: Commit) -> wire::Receipt {
    wire::Receipt::new(receipt.height, receipt.hash, &merges)
}

/// Keys that have a value at a height, start with `prefix` and are above `after`: at most `limit` of them.
///
/// # Errors
/// A height above the tip; storage that cannot be read.
pub fn keys_at(
    chain: &TensorChain,
    prefix: &str,
    after: Option<&str>,
    limit: usize,
    height: Height,
) -> Result<wire::Keys, ChainError> {
    Ok(key_page(chain.list_at(prefix, after, limit.saturating_add(1), height)?, limit, height))
}

/// A page from a list that was allowed one key more than `limit`.
#[must_use]
pub fn key_page(mut keys: Vec<String>, limit: usize, height: Height) -> wire::Keys {
    let more = keys.len() > limit;
    keys.truncate(limit);
    wire::Keys { height: height.0, keys, more, token: None }
}

/// A part of a key's history, from a height on. The page ends with the block in which it reaches `limit` operations.
///
/// # Errors
/// Storage that cannot be read.
pub fn history(
    chain: &TensorChain,
    key: &str,
    from: Height,
    limit: Option<NonZeroUsize>,
) -> Result<wire::History, ChainError> {
    let page = chain.timed_history(key, from, limit.unwrap_or(NonZeroUsize::MAX))?;
    let changes = page.changes.iter().map(|timed| {
        let (operation, value) = OperationName::of(&timed.operation);
        let value = value.map(Data::of);
        Change {
            height: timed.height.0,
            operation,
            timestamp_ms: timed.timestamp_ms,
            addition: timed.addition.as_ref().map(Into::into),
            document: DocumentContents::stored_in(key, value.as_ref()),
            value,
        }
    });

    Ok(wire::History {
        key: key.to_owned(),
        changes: changes.collect(),
        next: page.next.map(|height| height.0),
        pruned_below: Some(chain.horizon().0).filter(|horizon| from == Height::GENESIS && *horizon > 0),
    })
}

/// A proof of what the state at the tip says of a key.
///
/// # Errors
/// Storage that cannot be read.
pub fn proof(chain: &TensorChain, key: &str) -> Result<wire::Proof, ChainError> {
    Ok(proof_in_json(key, &chain.prove(key)?))
}

/// As [`proof`], but it refuses to show a document that has been dropped.
pub fn checked_proof(chain: &TensorChain, key: &str) -> Result<wire::Proof, AuditError> {
    let proof = chain.prove(key)?;
    chain.check_document_proof(key, &proof).map(|()| proof_in_json(key, &proof))
}

fn proof_in_json(key: &str, proof: &KeyProof) -> wire::Proof {
    let block_hash = proof.header().hash().to_string();
    wire::Proof { key: key.to_owned(), block_hash, proof: hex(&proof.to_bytes()) }
}

/// Refuses a vector whose dimension is not the chain's. Call it before making a sparse vector dense.
pub fn check_dimension(chain: &TensorChain, vector: &SparseVec) -> Result<(), VectorError> {
    let expected = chain.params().map_err(VectorError::Chain)?.embedding_dim.get() as usize;
    let got = vector.dim() as usize;
    if got == expected { Ok(()) } else { Err(VectorError::Dimension { got, expected }) }
}

/// The `k` keys with a prefix whose vectors are nearest to `vector`, at a height or at the tip.
pub fn nearest(
    chain: &TensorChain,
    vector: &SparseVec,
    k: usize,
    metric: Metric,
    prefix: &str,
    at: Option<Height>,
) -> Result<wire::Nearest, VectorError> {
    check_dimension(chain, vector)?;
    let mut query = NearestQuery::new(vector.to_dense(), k).metric(metric).prefix(prefix);
    if let Some(height) = at {
        query = query.at(height);
    }
    let found = chain.nearest(&query)?;
    let results = found.results.into_iter().map(|near| wire::NearKey {
        key: near.key,
        score: near.score,
        height: near.height.0,
        shard: None,
    });
    Ok(wire::Nearest { height: found.height.0, token: None, results: results.collect() })
}

/// The `k` transactions between two heights whose supplied deltas are most similar to `vector`.
pub fn similar_transactions(
    chain: &TensorChain,
    vector: &SparseVec,
    k: usize,
    prefix: Option<&str>,
    from: Option<u64>,
    to: Option<u64>,
) -> Result<wire::SimilarTransactions, VectorError> {
    check_dimension(chain, vector)?;
    let heights = Height(from.unwrap_or(0))..=Height(to.unwrap_or(u64::MAX));
    let query = DeltaQuery::new(vector.to_dense(), k).prefix(prefix.unwrap_or_default()).heights(heights);
    let transactions = chain.similar_deltas(&query)?.into_iter().map(|near| wire::NearTransaction {
        height: near.height.0,
        position: near.position,
        keys: near.keys,
        score: near.score,
        shard: None,
    });
    Ok(wire::SimilarTransactions { transactions: transactions.collect() })
}

/// The `k` blocks whose change was most like a vector.
///
/// # Errors
/// A vector of another dimension than the chain's; storage that cannot be read.
pub fn similar_to_vector(
    chain: &TensorChain,
    vector: &SparseVec,
    k: usize,
) -> Result<wire::Similar, ChainError> {
    near(chain, vector, k, None)
}

/// The `k` blocks, other than itself, whose change was most like that of a block.
///
/// # Errors
/// A height above the tip; storage that cannot be read.
pub fn similar_to_block(chain: &TensorChain, height: Height, k: usize) -> Result<wire::Similar, ChainError> {
    let block = chain.get_block(height)?.ok_or(ChainError::BlockNotFound(height))?;
    near(chain, &block.header.delta.to_sparse()?, k, Some(height))
}

fn near(
    chain: &TensorChain,
    vector: &SparseVec,
    k: usize,
    itself: Option<Height>,
) -> Result<wire::Similar, ChainError> {
    // The block itself is always nearest; ask for one more and leave it out.
    let found = chain.similar(vector, k.saturating_add(usize::from(itself.is_some())))?;
    let others = found.into_iter().filter(|near| Some(near.height) != itself).take(k);
    let near = |near: tensor_chain::SimilarBlock| Near {
        height: near.height.0,
        hash: near.hash.to_string(),
        cosine: near.score,
        shard: None,
    };
    Ok(wire::Similar { blocks: others.map(near).collect() })
}

/// Where a range of blocks starts. No height, or 0, stands for all history that is kept.
#[must_use]
pub fn first_height(chain: &TensorChain, from: Option<u64>) -> u64 {
    from.filter(|from| *from > 0).unwrap_or_else(|| chain.horizon().0)
}

/// How much the codebook misses of the changes of a range of blocks: the chain's own, or one that was trained. Without
/// bounds the range is the whole chain.
///
/// # Errors
/// A height above the tip; a codebook that does not fit the chain; storage that cannot be read.
pub fn drift(
    chain: &TensorChain,
    from: Option<u64>,
    to: Option<u64>,
    trained: Option<&GlobalCodebook>,
) -> Result<wire::Drift, ChainError> {
    let (from, to) = (Height(first_height(chain, from)), to.map_or(chain.height(), Height));
    let (codebook, drift) = match trained {
        None => (CodebookUsed::Chain, chain.drift(from, to)?),
        Some(trained) => (CodebookUsed::Trained, chain.drift_from(trained, from, to)?),
    };
    Ok(wire::Drift {
        from: from.0,
        to: to.0,
        codebook,
        blocks: drift.blocks.len(),
        total: drift.total,
        mean: drift.mean,
        max: drift.max,
        slope: drift.slope,
    })
}

/// A block with its operations and what they wrote. [`add_vectors`] and [`add_documents`] complete it.
///
/// # Errors
/// The block's delta is not a valid vector.
pub fn block(block: &Block) -> Result<wire::Block, ChainError> {
    let header = &block.header;
    Ok(wire::Block {
        height: header.height.0,
        hash: block.hash().to_string(),
        prev_hash: header.prev_hash.to_string(),
        tx_root: header.tx_root.to_string(),
        state_root: header.state_root.to_string(),
        timestamp_ms: header.timestamp_ms,
        proposer: header.proposer.to_string(),
        codebook_epoch: header.codebook_epoch,
        changesets: block.changesets.len(),
        operations: operations(block),
        delta: (&header.delta.to_sparse()?).into(),
        quantized_codes: header.quantized_codes.clone(),
        documents: BTreeMap::new(),
    })
}

/// A block's operations and what they wrote.
#[must_use]
pub fn operations(block: &Block) -> Vec<BlockOperation> {
    block.transactions().map(|transaction| operation(transaction, true)).collect()
}

/// Decodes the values of a block that are documents.
pub fn add_documents(block: &mut wire::Block) {
    for (position, operation) in block.operations.iter().enumerate() {
        if let Some(document) = DocumentContents::stored_in(&operation.key, operation.value.as_ref()) {
            block.documents.insert(position.to_string(), document);
        }
    }
}

/// Gives the vector writes among a block's operations their stored bytes as values.
pub fn add_vectors(block: &Block, operations: &mut [BlockOperation]) {
    for (operation, transaction) in operations.iter_mut().zip(block.transactions()) {
        if matches!(transaction, Operation::Embed { .. }) {
            operation.value = transaction.written().map(|bytes| Data::of(&bytes));
        }
    }
}

/// A block as it is announced: with its keys and without what was written.
#[must_use]
pub fn block_seen(block: &Block) -> wire::BlockSeen {
    wire::BlockSeen {
        height: block.header.height.0,
        hash: block.hash().to_string(),
        operations: block.transactions().map(|transaction| operation(transaction, false)).collect(),
    }
}

fn operation(transaction: &Operation, with_value: bool) -> BlockOperation {
    let (operation, value) = OperationName::of(transaction);
    let value = value.filter(|_| with_value).map(Data::of);
    BlockOperation { key: transaction.key().to_owned(), operation, value }
}
