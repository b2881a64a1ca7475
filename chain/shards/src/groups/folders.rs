//! The folders of a node's replicas, and whether each holds what it should.
//!
//! A replica that is missing, or earlier than the one in the node's [inventory](tensor_cluster::inventory), has lost
//! log entries and its vote. So it must neither found its group again nor pass for a new member.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};

use tensor_chain::log::LOG_FILE_NAME;
use tensor_chain::verify_files::stored_chain;
use tensor_chain::{ChainId, NodeId};
use tensor_cluster::inventory::{Finding, Foreign, Inventory, Item, Mark};

use crate::map::{MAX_SHARDS, ROOT, ShardId, ShardMap, chain_id_of};

/// Returns the directory of a shard's replica, given the node's data directory.
#[must_use]
pub fn shard_dir(data: &Path, shard: ShardId) -> PathBuf {
    if shard == ROOT { data.to_owned() } else { Item::Replica(shard).folder(data) }
}

/// Lists the shards other than 0 that have a replica in a node's data directory, in ascending order.
///
/// # Errors
/// The directory cannot be read.
pub fn shards_in(data: &Path) -> io::Result<Vec<ShardId>> {
    let present =
        |shard| shard_dir(data, shard).try_exists().map(|exists| exists.then_some(shard)).transpose();
    (1..MAX_SHARDS).filter_map(present).collect()
}

/// Lists the shards above 0 whose folders do not hold what the node has used last, in ascending order.
///
/// # Errors
/// The directory cannot be read.
pub fn unexpected_folders(data: &Path, cluster: ChainId) -> io::Result<Vec<(ShardId, Finding)>> {
    let recorded = Inventory::of(data).replicas()?;
    let mut unexpected = Vec::new();
    for shard in shards_in(data)?.into_iter().chain(recorded).collect::<BTreeSet<_>>() {
        match examine(data, cluster, shard)? {
            Finding::Expected => {}
            finding => unexpected.push((shard, finding)),
        }
    }
    Ok(unexpected)
}

pub(super) fn examine(data: &Path, cluster: ChainId, shard: ShardId) -> io::Result<Finding> {
    let finding = Inventory::of(data).examine(Item::Replica(shard), cluster, has_replica(data, shard)?)?;
    Ok(foreign_blocks(data, shard).map_or(finding, Finding::Foreign))
}

/// An empty directory, such as the mount point of an absent volume, is no replica.
fn has_replica(data: &Path, shard: ShardId) -> io::Result<bool> {
    let has = |name| shard_dir(data, shard).join(name).try_exists();
    Ok(has("raft")? || has(LOG_FILE_NAME)?)
}

/// The blocks name their shard even if the folder has no label yet.
fn foreign_blocks(data: &Path, shard: ShardId) -> Option<Foreign> {
    let found = stored_chain(&shard_dir(data, shard))?;
    let root = stored_chain(data)?;
    match (1..MAX_SHARDS).find(|&owner| chain_id_of(root, owner) == found) {
        Some(owner) if owner == shard => None,
        Some(owner) => Some(Foreign::Item(Item::Replica(owner))),
        None => Some(Foreign::Cluster),
    }
}

/// The shards that the map gives to a node whose inventory may not have recorded them.
#[must_use]
pub fn unrecorded_shards(data: &Path, map: &ShardMap, node: NodeId) -> Vec<ShardId> {
    if Inventory::of(data).has(Mark::AllReplicasRecorded) {
        return Vec::new();
    }
    (1..map.count()).filter(|&shard| map.voters(shard).contains(&node)).collect()
}

/// Adds those shards to the inventory.
pub(super) fn complete_inventory(data: &Path, map: Option<&ShardMap>, node: NodeId) {
    let inventory = Inventory::of(data);
    for shard in map.into_iter().flat_map(|map| unrecorded_shards(data, map, node)) {
        inventory.expect(Item::Replica(shard));
    }
    inventory.set(Mark::AllReplicasRecorded);
}
