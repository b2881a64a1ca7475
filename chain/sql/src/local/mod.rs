//! The reads of a [`Database`](crate::Database) on one chain. They block. [`Embedded`](crate::Embedded) runs them on
//! its chain, and a node on the replica of a shard. They fail if a height is above the tip or storage cannot be read.

mod compensation;

use std::num::NonZeroUsize;
use std::ops::RangeInclusive;

use tensor_chain::document::{DocumentQuery, Filter, FoundDocument};
use tensor_chain::encoding::Decode;
use tensor_chain::{Block, ChainError, Height, MAX_BLOCK_BYTES, NearestQuery, Operation, TensorChain};
use tensor_kernels::DeltaVector;

pub use compensation::compensation;

use crate::database::{
    BlockSummary, Change, Content, DocumentRows, DocumentScan, Entry, HistoryPage, KeyPage, KeyRange,
    Neighbor, Search, SearchMethod,
};
use crate::error::{Error, Result, SqlState};

/// Most blocks in a page.
const PAGE_BLOCKS: usize = 1_000;
/// Most operations in a page of a key's history, unless its last block has more.
const PAGE_CHANGES: NonZeroUsize = NonZeroUsize::new(256).unwrap();
/// Most vector components in the changes of a page. Vectors are stored sparse and returned dense, so a small block can
/// expand to gigabytes.
const MAX_COMPONENTS: u64 = 1 << 24;

/// The dimension of the chain's vectors.
pub fn dimension(chain: &TensorChain) -> Result<usize> {
    Ok(chain.params()?.embedding_dim.get() as usize)
}

/// What each key held at a height.
pub fn get(chain: &TensorChain, keys: &[String], height: u64) -> Result<Vec<Option<Entry>>> {
    keys.iter().map(|key| entry(chain, key, Height(height))).collect()
}

/// What the first keys held at a height: at least one, and about 1 MiB.
#[doc(hidden)]
pub fn get_page(chain: &TensorChain, keys: &[String], height: u64) -> Result<Vec<Option<Entry>>> {
    let (mut page, mut bytes) = (Vec::new(), 0);
    for key in keys {
        let entry = entry(chain, key, Height(height))?;
        bytes += entry.as_ref().map_or(0, |entry| entry.content.size());
        page.push(entry);
        if bytes >= MAX_BLOCK_BYTES {
            break;
        }
    }
    Ok(page)
}

fn entry(chain: &TensorChain, key: &str, at: Height) -> Result<Option<Entry>> {
    let Some((height, bytes)) = chain.get_with_height(key, at)? else { return Ok(None) };
    // Plain values seldom decode as a vector, so they seldom take the second lookup.
    let vector =
        if DeltaVector::from_bytes(&bytes).is_ok() { chain.get_vector(key, Some(at))? } else { None };
    let content = vector.map_or(Content::Bytes(bytes), |vector| Content::Vector(vector.values));
    Ok(Some(Entry { height: height.0, content }))
}

/// Rows of `documents` at a height.
pub(crate) fn documents(chain: &TensorChain, scan: &DocumentScan, height: u64) -> Result<DocumentRows> {
    let filter =
        Filter::new(&scan.filter).map_err(|error| Error::new(SqlState::INTERNAL_ERROR, error.to_string()))?;
    let query = DocumentQuery::new(&*scan.collection, scan.limit).filter(filter).at(Height(height));
    let (found, next) = if let Some((vector, metric)) = &scan.nearest {
        (chain.search_documents(&query.metric(*metric), std::slice::from_ref(vector))?.concat(), None)
    } else {
        let page = chain.list_documents(&query, scan.after.as_deref())?;
        let next = page.documents.last().filter(|_| page.more).map(|last| last.id.clone());
        (page.documents, next)
    };
    let row = |FoundDocument { id, document, height, .. }| {
        scan.row(
            (id, document.text().to_owned(), document.metadata()),
            document.vector().to_sparse().to_dense(),
            height.0,
        )
    };
    Ok(DocumentRows { rows: found.into_iter().map(row).collect(), next })
}

/// One page of the keys at a height.
pub fn list(chain: &TensorChain, range: &KeyRange, height: u64) -> Result<KeyPage> {
    let one_more = range.limit.saturating_add(1);
    Ok(page(chain.list_at(&range.prefix, range.after.as_deref(), one_more, Height(height))?, range.limit))
}

/// A page from a list that was allowed one key more than `limit`.
pub(crate) fn page(mut keys: Vec<String>, limit: usize) -> KeyPage {
    let more = keys.len() > limit;
    keys.truncate(limit);
    KeyPage { keys, more }
}

/// The nearest keys at a height.
pub fn nearest(chain: &TensorChain, search: &Search, height: u64) -> Result<Vec<Neighbor>> {
    let query = NearestQuery::new(search.vector.clone(), search.k).metric(search.metric);
    let found = chain.nearest(&query.prefix(&search.prefix).at(Height(height)))?.results.into_iter();
    Ok(found.map(|near| Neighbor { key: near.key, score: near.score, height: near.height.0 }).collect())
}

/// The kernel behind [`nearest`], and what it runs on.
pub fn search_method(chain: &TensorChain) -> Result<SearchMethod> {
    let kernels = chain.kernels()?;
    let cpu = format!("cpu ({}, threads: {})", kernels.isa(), kernels.threads());
    let device = match (kernels.accelerator(), kernels.selector()) {
        (Some(gpu), None) => gpu.name(),
        (None, None) => cpu,
        (_, Some(_)) => format!("{cpu}, or a GPU if it measures faster"),
    };
    Ok(SearchMethod { kernel: format!("search ({})", kernels.kind()), device })
}

/// One page of a key's changes from a height on.
pub fn history(chain: &TensorChain, key: &str, from: u64) -> Result<HistoryPage> {
    let page = chain.timed_history(key, Height(from), PAGE_CHANGES)?;
    dense_components(page.changes.iter().map(|timed| &timed.operation))?;
    let changes = page
        .changes
        .iter()
        .map(|timed| change(&timed.operation, timed.addition.is_some(), timed.height, timed.timestamp_ms));
    Ok(HistoryPage { changes: changes.collect(), next: page.next.map(|height| height.0) })
}

/// The first blocks of a range: up to 1,000, and about 1 MiB. A range from 0 starts at the horizon.
pub fn blocks(
    chain: &TensorChain,
    heights: RangeInclusive<u64>,
    with_changes: bool,
) -> Result<Vec<BlockSummary>> {
    let (mut page, mut bytes) = (Vec::new(), 0);
    let first = if *heights.start() == 0 { chain.horizon().0.min(*heights.end()) } else { *heights.start() };
    for height in (first..=*heights.end()).take(PAGE_BLOCKS) {
        let block = block(chain, height)?;
        let mut summary = summary(&block);
        bytes += block.changesets.iter().map(|changeset| changeset.encoded_len() as u64).sum::<u64>();
        if with_changes {
            bytes += 4 * dense_components(block.transactions())?;
            let changes = block.operations().map(|(operation, addition)| {
                change(operation, addition.is_some(), block.header.height, block.header.timestamp_ms)
            });
            summary.changes = changes.collect();
        }
        page.push(summary);
        if bytes >= MAX_BLOCK_BYTES as u64 {
            break;
        }
    }
    Ok(page)
}

pub(crate) fn block(chain: &TensorChain, height: u64) -> Result<Block> {
    let missing = || {
        Error::from(ChainError::BlockNotFound(Height(height)))
            .with_hint(format!("The chain's height is {}.", chain.height()))
    };
    chain.get_block(Height(height))?.ok_or_else(missing)
}

/// A block without its changes.
pub(crate) fn summary(block: &Block) -> BlockSummary {
    let header = &block.header;
    BlockSummary {
        height: header.height.0,
        hash: block.hash().to_string(),
        previous_hash: header.prev_hash.to_string(),
        timestamp_ms: header.timestamp_ms,
        proposer: header.proposer.to_string(),
        transactions: block.changesets.len() as u64,
        operations: block.transactions().count() as u64,
        state_root: header.state_root.to_string(),
        changes: Vec::new(),
    }
}

fn change(operation: &Operation, is_addition: bool, height: Height, timestamp_ms: u64) -> Change {
    Change {
        key: operation.key().to_owned(),
        height: height.0,
        timestamp_ms,
        operation: if is_addition { "add" } else { operation.name() }.to_owned(),
        content: Content::written_by(operation),
    }
}

/// Counts the components of the vectors that the operations write, and refuses too many.
fn dense_components<'o>(operations: impl Iterator<Item = &'o Operation>) -> Result<u64> {
    let dimension = |operation: &Operation| match operation {
        Operation::Embed { vector, .. } => u64::from(vector.dim()),
        _ => 0,
    };
    match operations.map(dimension).sum() {
        count if count <= MAX_COMPONENTS => Ok(count),
        count => Err(Error::new(
            SqlState::PROGRAM_LIMIT_EXCEEDED,
            format!(
                "one page of history has {count} vector components: at most {MAX_COMPONENTS} are allowed"
            ),
        )
        .with_hint("Read it with `tensorchain history` or over the HTTP API.")),
    }
}
