//! Creates the first node of a new cluster, from an export of an old one or from an embedded chain.
//!
//! An export is a snapshot's state followed by its blocks. Restoring verifies the state's digest and replays
//! every block, checking its hash, link, signature, verdicts and state root. The new Raft log continues after
//! the old cluster's index, so sessions stay valid. The new cluster has this program's cluster version, whose
//! session ids do not repeat when a log index does.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, BufReader, ErrorKind, Read, Seek, SeekFrom};
use std::path::Path;
use std::sync::Arc;

use openraft::storage::RaftLogStorage;
use openraft::vote::RaftLeaderId;
use tensor_chain::log::PartialLog;
use tensor_chain::replicated::{
    ControlEntry, LogPosition, NODE_VERSION, ReplicatedChain, SnapshotError, SnapshotHeader,
};
use tensor_chain::{ChainConfig, ChainError, Height, LogCopy, NodeId, TensorStore};

use crate::api::Peer;
use crate::raft::error::FirstFailure;
use crate::raft::log::store::LogStore;
use crate::raft::snapshot::Snapshots;
use crate::raft::state_machine::membership_change;
use crate::raft::types::{Addresses, Membership, RaftNode, TypeConfig, Vote, log_id};

/// Where the blocks wait until they have been checked.
const RECEIVED: &str = "received";

/// The result of a successful restore.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Restored {
    /// Id of the new node. It has a new key and is the new cluster's only voter.
    pub node: NodeId,
    /// Height of the tip.
    pub height: Height,
    /// Index of the last log entry included.
    pub log_index: u64,
}

/// Why a restore failed.
#[derive(Debug, thiserror::Error)]
pub enum RestoreError {
    /// The snapshot failed verification.
    #[error("the snapshot failed verification: {0}")]
    Snapshot(SnapshotError),
    /// The file is truncated.
    #[error("the file is truncated or is not a snapshot")]
    CutShort,
    /// The length of the block data does not match the header.
    #[error("the snapshot has {got} bytes of blocks, expected {expected}")]
    Length {
        /// Length according to the header.
        expected: u64,
        /// Actual length, capped at `expected + 1`.
        got: u64,
    },
    /// The snapshot has no genesis block.
    #[error("the snapshot contains no blocks")]
    NoChain,
    /// The directory could not be written.
    #[error(transparent)]
    Chain(#[from] ChainError),
    /// The file could not be read, or the directory could not be written.
    #[error(transparent)]
    Io(#[from] io::Error),
}

impl From<SnapshotError> for RestoreError {
    fn from(error: SnapshotError) -> Self {
        match error {
            SnapshotError::Io(error) if error.kind() == ErrorKind::UnexpectedEof => Self::CutShort,
            SnapshotError::Io(error) => Self::Io(error),
            error => Self::Snapshot(error),
        }
    }
}

/// Verifies the state and the length of an export. Does not verify its blocks.
///
/// # Errors
/// The file is corrupt, truncated or too long.
pub fn check_export(file: &Path) -> Result<SnapshotHeader, RestoreError> {
    check_export_at(file, 0)
}

/// Like [`check_export`], for an export that starts at byte `offset` of the file.
///
/// # Errors
/// As [`check_export`].
pub fn check_export_at(file: &Path, offset: u64) -> Result<SnapshotHeader, RestoreError> {
    let mut input = read_from(file, offset)?;
    let header = SnapshotHeader::check(&mut input)?;
    let blocks = input.stream_position()?;
    let expected = PartialLog::packed_len(&mut input, header.tip.ok_or(RestoreError::NoChain)?.log_len)?;
    input.seek(SeekFrom::Start(blocks))?;
    match io::copy(&mut input.take(expected.saturating_add(1)), &mut io::sink())? {
        got if got == expected => Ok(header),
        got => Err(RestoreError::Length { expected, got }),
    }
}

fn read_from(file: &Path, offset: u64) -> io::Result<BufReader<File>> {
    let mut file = File::open(file)?;
    file.seek(SeekFrom::Start(offset))?;
    Ok(BufReader::new(file))
}

/// Restores an export into an empty directory, as the only voter of a new cluster that continues the exported
/// chain. `at` returns the node's addresses, given its new id. After a failure the directory must be
/// discarded.
///
/// # Errors
/// The export fails verification, or the directory cannot be written.
pub async fn restore(
    file: &Path,
    dir: &Path,
    chain: ChainConfig,
    at: impl FnOnce(NodeId) -> Peer + Send + 'static,
) -> Result<Restored, RestoreError> {
    restore_at(file, 0, dir, chain, at).await
}

/// Like [`restore`], for an export that starts at byte `offset` of the file.
///
/// # Errors
/// As [`restore`].
pub async fn restore_at(
    file: &Path,
    offset: u64,
    dir: &Path,
    chain: ChainConfig,
    at: impl FnOnce(NodeId) -> Peer + Send + 'static,
) -> Result<Restored, RestoreError> {
    restore_backup(file, offset, None, dir, chain, at).await
}

/// Like [`restore_at`]. If the export is one backup of a folder, its blocks come from `folder`.
///
/// # Errors
/// As [`restore`].
#[doc(hidden)]
pub async fn restore_backup(
    file: &Path,
    offset: u64,
    folder: Option<LogCopy>,
    dir: &Path,
    chain: ChainConfig,
    at: impl FnOnce(NodeId) -> Peer + Send + 'static,
) -> Result<Restored, RestoreError> {
    let (from, into) = (file.to_owned(), dir.to_owned());
    create(dir, move || rebuild(&from, offset, folder, &into, chain, at)).await
}

/// Copies the embedded chain in `source` into an empty directory, as the only voter of a new cluster that continues
/// it. Every block is replayed and checked, and `source` is only read. Otherwise as [`restore`].
///
/// # Errors
/// The source has no chain or fails verification, or the directory cannot be written.
pub async fn migrate(
    source: &Path,
    dir: &Path,
    chain: ChainConfig,
    at: impl FnOnce(NodeId) -> Peer + Send + 'static,
) -> Result<Restored, RestoreError> {
    let (from, into) = (source.to_owned(), dir.to_owned());
    let import = move || {
        let chain = open(&into, chain)?;
        let tip = chain.import_blocks(&from)?;
        // The log starts purged up to here, so joining nodes get the blocks with a snapshot.
        found_cluster(&chain, &into, LogPosition { term: 1, index: 1 }, tip.height, at)
    };
    create(dir, import).await
}

/// Builds the chain on a blocking thread, then the Raft log.
async fn create(
    dir: &Path,
    build: impl FnOnce() -> Result<(Restored, Vote), RestoreError> + Send + 'static,
) -> Result<Restored, RestoreError> {
    let (restored, vote) = tokio::task::spawn_blocking(build).await.map_err(io::Error::other)??;
    let mut log = LogStore::open(&dir.join("raft"), Arc::default(), FirstFailure::default())?;
    log.save_vote(&vote).await?;
    let hold = log.hold();
    drop(log);
    hold.released().await;
    Ok(restored)
}

fn open(dir: &Path, config: ChainConfig) -> Result<ReplicatedChain, ChainError> {
    ReplicatedChain::open(TensorStore::open_replicated(dir)?, config)
}

fn rebuild(
    file: &Path,
    offset: u64,
    folder: Option<LogCopy>,
    dir: &Path,
    chain: ChainConfig,
    at: impl FnOnce(NodeId) -> Peer,
) -> Result<(Restored, Vote), RestoreError> {
    let header = check_export_at(file, offset)?;
    let (position, tip) = header.position.zip(header.tip).ok_or(RestoreError::NoChain)?;
    let chain = open(dir, chain)?;

    let received = dir.join(RECEIVED);
    fs::create_dir(&received)?;
    let mut input = read_from(file, offset)?;
    SnapshotHeader::check(&mut input)?;
    let partial = PartialLog::read(read_from(file, input.stream_position()?)?)?;
    match folder.zip(partial.filter(|log| !log.has_base())) {
        Some((folder, log)) => {
            folder.unpack(log.base, tip.marker(), &received).map_err(SnapshotError::Chain)?
        }
        None => PartialLog::unpack(input, &received)?,
    }
    chain.check_base_in(&received)?;
    chain.install_snapshot(read_from(file, offset)?, Some(&received))?;
    fs::remove_dir_all(&received)?;
    chain.adopt_base()?;
    found_cluster(&chain, dir, position, tip.height, at)
}

/// Writes the membership, the cluster version and a snapshot. The vote is still to be written.
fn found_cluster(
    chain: &ReplicatedChain,
    dir: &Path,
    position: LogPosition,
    height: Height,
    at: impl FnOnce(NodeId) -> Peer,
) -> Result<(Restored, Vote), RestoreError> {
    let node = chain.chain().store().identity().map_err(ChainError::from)?.node_id();
    let me = RaftNode::from(node);
    let members = openraft::Membership::new(
        vec![BTreeSet::from([me])],
        BTreeMap::from([(me, Addresses::from(&at(node)))]),
    );
    let members = Membership::new(Some(log_id(position)), members.map_err(io::Error::other)?);
    chain.advance(position, Some(membership_change(members)?))?;
    chain.apply_control(position, &ControlEntry::Version(NODE_VERSION))?;
    chain.sync()?;
    Snapshots::open(dir, chain)?.draft(chain)?.finish()?;
    chain.close()?;

    let leader_id = <TypeConfig as openraft::RaftTypeConfig>::LeaderId::new(position.term, me);
    let restored = Restored { node, height, log_index: position.index };
    Ok((restored, Vote { leader_id, committed: false }))
}
