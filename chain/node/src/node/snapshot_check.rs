//! Verifies the ledgers in a snapshot file where they are: each one's state, every block, and that the two agree.

use std::fs::File;
use std::io::{BufReader, Read, Seek, SeekFrom};
use std::path::Path;

use tensor_chain::audit::{
    DirAudit, SignedCheckpoint, TrustedKeys, audit_backup_blocks, audit_snapshot_blocks, snapshot_chain,
};
use tensor_chain::log::PartialLog;
use tensor_chain::replicated::{SnapshotHeader, SnapshotTip};
use tensor_chain::{ChainId, VerifyDepth};
use tensor_cluster::RestoreError;
use tensor_kernels::Kernels;
use tensor_shards::groups::shard_dir;
use tensor_shards::map::{ROOT, ShardId};

use super::backup_folder::{folder_of, open_at};
use super::crdt_files::SnapshotFile;
use crate::exit::{Exit, Failure};
use crate::node::in_shard;
use crate::node::restore::of_snapshot;

impl SnapshotFile<'_> {
    /// The shards in the file, ascending.
    pub(crate) fn shard_ids(&self) -> impl Iterator<Item = ShardId> {
        [ROOT].into_iter().chain(self.shards.iter().map(|section| section.shard))
    }

    /// The chain of shard 0, unless the file is too damaged to say.
    pub(crate) fn chain(&self) -> Option<ChainId> {
        let (blocks, tip) = check_state(self.path, self.ledger_offset, None).ok()?;
        snapshot_chain((self.path, blocks), tip).ok()
    }

    /// Verifies a shard's state and then its blocks, as [`audit_dir`](tensor_chain::audit::audit_dir) does. Those of a
    /// backup in a folder are read from there.
    pub(crate) fn check(
        &self,
        shard: ShardId,
        depth: VerifyDepth,
        kernels: Kernels,
        trusted: Option<&TrustedKeys>,
        checkpoint: Option<&SignedCheckpoint>,
    ) -> Result<DirAudit, Failure> {
        let (offset, len) = match self.shards.iter().find(|section| section.shard == shard) {
            Some(section) => (section.offset, Some(section.len)),
            None if shard == ROOT => (self.ledger_offset, None),
            None => {
                return Err(Failure::new(
                    Exit::Usage,
                    format!("{} has no shard {shard}", self.path.display()),
                ));
            }
        };
        let state = check_state(self.path, offset, len).map_err(|error| of_snapshot(self.path, error));
        let checked = state.and_then(|(blocks, tip)| {
            let partial = open_at(self.path, blocks)
                .and_then(PartialLog::read)
                .map_err(|error| of_snapshot(self.path, error.into()))?;
            let audit = match folder_of(self.path).zip(partial.filter(|log| !log.has_base())) {
                Some((folder, log)) => audit_backup_blocks(
                    (&shard_dir(&folder, shard), log.base),
                    tip,
                    depth,
                    kernels,
                    trusted,
                    checkpoint,
                ),
                None => audit_snapshot_blocks((self.path, blocks), tip, depth, kernels, trusted, checkpoint),
            };
            audit.map_err(|error| match Failure::from(error) {
                // As in a restore: code 20 is for a data directory.
                damage if damage.exit() == Exit::Corruption => {
                    Failure::new(Exit::Mismatch, damage.message().unwrap_or_default())
                }
                failure => failure,
            })
        });
        checked.map_err(|failure| if self.shards.is_empty() { failure } else { in_shard(shard, &failure) })
    }
}

/// Verifies the state and the length of the export at `offset`, which has `len` bytes or else the rest of the file.
/// Returns the offset of its blocks, and its tip.
pub(super) fn check_state(
    path: &Path,
    offset: u64,
    len: Option<u64>,
) -> Result<(u64, SnapshotTip), RestoreError> {
    let mut file = File::open(path)?;
    let len = len.unwrap_or(file.metadata()?.len().saturating_sub(offset));
    file.seek(SeekFrom::Start(offset))?;
    let mut export = BufReader::new(file).take(len);
    let tip = SnapshotHeader::check(&mut export)?.tip.ok_or(RestoreError::NoChain)?;
    match (export.limit(), PartialLog::packed_len(export, tip.log_len)?) {
        (got, expected) if got == expected => Ok((offset + (len - got), tip)),
        (got, expected) => Err(RestoreError::Length { expected, got }),
    }
}
