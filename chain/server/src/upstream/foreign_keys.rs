//! Keys that are stored in the wrong shard.
//!
//! A node of an earlier release could take a sharded cluster for an unsharded one while it joined, and then sent every
//! write to shard 0.

use tensor_chain::contract::CONTRACT_KEY;
use tensor_chain::document::COLLECTION_KEY_PREFIX;
use tensor_chain::replicated::ReplicatedChain;
use tensor_chain::{CODEBOOK_KEY, ChainError, Changeset, Operation, TensorChain};
use tensor_shards::map::{ShardId, shard_of};

/// Keys that are listed at once.
const PAGE: usize = 1_000;

/// Whether every shard has its own copy of a key: the codebook, the contract, or a collection's record.
pub(crate) fn is_in_all_shards(key: &str) -> bool {
    [CODEBOOK_KEY, CONTRACT_KEY].contains(&key) || key.starts_with(COLLECTION_KEY_PREFIX)
}

fn is_foreign(key: &str, shard: ShardId, count: ShardId) -> bool {
    !is_in_all_shards(key) && shard_of(key, count) != shard
}

/// The foreign keys that have a value in the chain of `shard`, in order.
pub fn find(chain: &TensorChain, shard: ShardId, count: ShardId) -> Result<Vec<String>, ChainError> {
    let (mut found, mut page) = (Vec::new(), chain.list("", None, PAGE)?);
    while let Some(last) = page.last().cloned() {
        found.extend(page.into_iter().filter(|key| is_foreign(key, shard, count)));
        page = chain.list("", Some(&last), PAGE)?;
    }
    Ok(found)
}

/// Whether a shard takes a write: it touches no foreign key, except to delete one that is there.
pub fn admits(chain: &ReplicatedChain, changeset: &Changeset) -> bool {
    let Some(shard) = chain.shard() else { return true };
    changeset.transactions().iter().all(|operation| {
        !is_foreign(operation.key(), shard.number, shard.count)
            || matches!(operation, Operation::Delete { key } if matches!(chain.chain().get(key), Ok(Some(_))))
    })
}
