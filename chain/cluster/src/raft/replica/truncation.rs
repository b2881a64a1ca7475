//! Distinguishes a Raft log that has lost synced entries from one with a torn tail.
//!
//! Both just end early. But an entry is applied only once it is on disk, so the chain proves what the log once held. A
//! node with other voters gets the entries again from its leader. A sole voter would serve an old state as the latest.

use std::io;
use std::path::Path;

use tensor_chain::replicated::{LogEntry, ReplicatedChain, ReplicatedEntry};
use tensor_chain::{Block, NodeId};

use crate::raft::error::ReplicaError;
use crate::raft::log::store::LogStore;
use crate::raft::snapshot::Snapshots;
use crate::raft::state_machine::decode_membership;
use crate::raft::types::{Payload, RaftNode};

/// Fails if `node` is the sole voter, and its chain has effects of entries that are not in the log in `dir`.
pub(super) fn check(
    dir: &Path,
    log: &LogStore,
    chain: &ReplicatedChain,
    snapshots: &Snapshots,
    node: NodeId,
) -> Result<(), ReplicaError> {
    let (applied, last) = (chain.applied()?.map(|position| position.index), log.last_index());
    // An index that is behind the snapshot has yet to be restored from it.
    let snapshot = snapshots.current().map_err(ReplicaError::Snapshot)?.map(|files| files.header.clone());
    let snapshot = snapshot.filter(|header| header.position.map(|position| position.index) > applied);
    let covered = snapshot.as_ref().and_then(|header| Some(header.tip?.height));
    let block = chain.last_unapplied_block()?.filter(|block| Some(block.header.height) > covered);
    let lost = match (&block, applied) {
        (Some(block), _) => format!("the entry that made block {}", block.header.height),
        // The log of a restored cluster is empty.
        (None, Some(index)) if last.is_some() && applied > last => {
            format!("entry {index}, which was applied")
        }
        (None, _) => return Ok(()),
    };
    let mut membership = None;
    for index in (applied.map_or(0, |index| index + 1)..last.map_or(0, |index| index + 1)).rev() {
        let Some(entry) = log.read(index, index + 1, 0).map_err(ReplicaError::Log)?.pop() else { break };
        match entry.payload {
            Payload::Membership(latest) => membership = membership.or(Some(latest)),
            Payload::Normal(command) => {
                if command.take().ok().zip(block.as_ref()).is_some_and(|(entry, block)| made(&entry, block)) {
                    return Ok(());
                }
            }
            Payload::Blank => {}
        }
    }
    let stored = snapshot.map(|header| header.membership).or(chain.membership()?);
    let stored = decode_membership(&stored.unwrap_or_default()).map_err(ReplicaError::Log)?;
    if !membership.as_ref().unwrap_or(stored.membership()).voter_ids().eq([RaftNode::from(node)]) {
        return Ok(());
    }
    Err(ReplicaError::Log(shortened(dir, &lost)))
}

fn made(entry: &LogEntry, block: &Block) -> bool {
    let stamp = match entry {
        LogEntry::Chain(ReplicatedEntry::Batch(batch)) => Some(batch.stamp()),
        LogEntry::TwoPhase(step) => step.stamp(),
        _ => None,
    };
    stamp.is_some_and(|stamp| stamp.signature == block.header.signature)
}

fn shortened(dir: &Path, lost: &str) -> io::Error {
    let message = format!(
        "{} is damaged: it ends before {lost}, and there is no other voter to get that from; restore a backup",
        dir.display()
    );
    io::Error::new(io::ErrorKind::InvalidData, message)
}
