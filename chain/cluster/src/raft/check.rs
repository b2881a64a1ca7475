//! Checks a replica's Raft log and snapshot, and compares them with its blocks, without a lock or a write.

use std::io::{self, ErrorKind};
use std::path::Path;

use tensor_chain::Height;
use tensor_chain::audit::DirAudit;
use tensor_chain::log::LOG_FILE_NAME;
use tensor_chain::replicated::SnapshotHeader;

use crate::raft::error::ReplicaError;
use crate::raft::log::{check as log, owner};
use crate::raft::runtime::marker::Marker;
use crate::raft::snapshot::Snapshots;
use crate::raft::types::Payload;

/// Checks the replica in `dir`, and returns warnings. `blocks` is the audit of its blocks, if it has any. A running
/// node can make this fail by removing a file meanwhile.
///
/// # Errors
/// A file is damaged or unreadable, or the Raft log has lost entries.
pub fn check_replica(dir: &Path, blocks: Option<&DirAudit>) -> Result<Vec<String>, ReplicaError> {
    let mut warnings = Vec::from_iter(check_files(dir, blocks)?.map(str::to_owned));
    if let Some(evidence) = Marker::lost_entries(dir).read().map_err(ReplicaError::Log)? {
        warnings.push(format!("this replica may not vote until it has caught up with a leader: {evidence}"));
    }
    if let Some(evidence) = Marker::forked(dir).read().map_err(ReplicaError::Log)? {
        warnings.push(format!("a leader has contradicted this replica, so keep its directory: {evidence}"));
    }
    Ok(warnings)
}

/// Returns a warning if the log cannot be compared with the blocks.
fn check_files(dir: &Path, blocks: Option<&DirAudit>) -> Result<Option<&'static str>, ReplicaError> {
    // On a running node, only what was read before the log proves how far that must reach.
    let snapshots = Snapshots::of(dir);
    let reached = own_snapshot_index(&snapshots).map_err(ReplicaError::Snapshot)?;

    let log_dir = dir.join("raft");
    blocks.map_or(Ok(()), |blocks| owner::check(&log_dir, blocks.chain)).map_err(ReplicaError::Log)?;
    let mut has_tip_entry = false;
    let log = log::read(&log_dir, |entry| {
        if let Payload::Normal(command) = entry
            && let Some(blocks) = blocks
        {
            has_tip_entry |= command.block_signature() == Some(blocks.tip_signature);
        }
    });
    let log = log.map_err(ReplicaError::Log)?;

    // And only a snapshot that is read after the log covers all that was purged from it.
    if snapshots.check_unfinished().map_err(ReplicaError::Snapshot)? {
        return Ok(Some("a snapshot is being installed; the blocks that came with it were not checked"));
    }
    let snapshot = snapshots.check().map_err(ReplicaError::Snapshot)?;
    let snapshot_height = snapshot.as_ref().and_then(|header| header.tip).map(|tip| tip.height);
    if snapshot_height.is_some() && !dir.join(LOG_FILE_NAME).exists() {
        return Err(ReplicaError::Snapshot(invalid(&dir.join(LOG_FILE_NAME), "is missing")));
    }
    if log.purged > snapshot.as_ref().and_then(last_index) {
        return Ok(Some(
            "no snapshot covers the purged entries of the Raft log, so a start depends on index/",
        ));
    }

    let Some(height) = blocks.map(|blocks| blocks.report.height) else { return Ok(None) };
    let lost = |what: &str| Err(ReplicaError::Log(invalid(&log_dir, &format!("has lost entries: {what}"))));
    // The log of a restored cluster has a vote and no entries.
    if !log.has_vote && log.last.is_none() {
        return lost("it is missing or empty");
    }
    if !has_tip_entry && height > snapshot_height.unwrap_or(Height::GENESIS) {
        return lost(&format!("it ends before the entry that made block {height}"));
    }
    if log.last.is_some() && log.last < reached {
        return lost("it ends before the last entry of the snapshot");
    }
    Ok(None)
}

/// The last entry of the newest snapshot, unless that came from another node.
fn own_snapshot_index(snapshots: &Snapshots) -> io::Result<Option<u64>> {
    let index = snapshots.check()?.as_ref().and_then(last_index);
    let received = Marker::received_snapshot(snapshots.dir()).read()?;
    Ok(index.filter(|index| received != Some(index.to_string())))
}

fn last_index(snapshot: &SnapshotHeader) -> Option<u64> {
    snapshot.position.map(|position| position.index)
}

fn invalid(path: &Path, what: &str) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, format!("{} {what}", path.display()))
}
