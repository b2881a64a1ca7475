//! Restores a new cluster from an export of an old one.
//!
//! An export is a snapshot's state followed by its blocks. Restoring verifies the state's digest and replays
//! every block, checking its hash, link, signature, verdicts and state root. The new Raft log continues after
//! the old cluster's index, so sessions stay valid and no client id is issued twice.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, BufReader, ErrorKind, Read};
use std::path::Path;
use std::sync::Arc;

use openraft::storage::RaftLogStorage;
use openraft::vote::RaftLeaderId;
use tensor_chain::log::LOG_FILE_NAME;
use tensor_chain::replicated::{ReplicatedChain, SnapshotError, SnapshotHeader};
use tensor_chain::{ChainConfig, ChainError, Height, NodeId, TensorStore};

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
    let mut input = BufReader::new(File::open(file)?);
    let header = SnapshotHeader::check(&mut input)?;
    let expected = header.tip.ok_or(RestoreError::NoChain)?.log_len;
    match io::copy(&mut input.take(expected.saturating_add(1)), &mut io::sink())? {
        got if got == expected => Ok(header),
        got => Err(RestoreError::Length { expected, got }),
    }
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
    let (from, into) = (file.to_owned(), dir.to_owned());
    let rebuild = move || rebuild(&from, &into, chain, at);
    let (restored, vote) = tokio::task::spawn_blocking(rebuild).await.map_err(io::Error::other)??;
    let mut log = LogStore::open(&dir.join("raft"), Arc::default(), FirstFailure::default())?;
    log.save_vote(&vote).await?;
    let hold = log.hold();
    drop(log);
    hold.released().await;
    Ok(restored)
}

/// Chain, membership and snapshot; the vote is still to be written.
fn rebuild(
    file: &Path,
    dir: &Path,
    chain: ChainConfig,
    at: impl FnOnce(NodeId) -> Peer,
) -> Result<(Restored, Vote), RestoreError> {
    let header = check_export(file)?;
    let (position, tip) = header.position.zip(header.tip).ok_or(RestoreError::NoChain)?;
    let store = TensorStore::open_replicated(dir).map_err(ChainError::from)?;
    let node = store.identity().map_err(ChainError::from)?.node_id();
    let chain = ReplicatedChain::open(store, chain)?;

    let received = dir.join(RECEIVED);
    fs::create_dir(&received)?;
    let mut input = BufReader::new(File::open(file)?);
    SnapshotHeader::check(&mut input)?;
    io::copy(&mut input, &mut File::create(received.join(LOG_FILE_NAME))?)?;
    chain.install_snapshot(BufReader::new(File::open(file)?), Some(&received))?;
    fs::remove_dir_all(&received)?;

    let me = RaftNode::from(node);
    let members = openraft::Membership::new(
        vec![BTreeSet::from([me])],
        BTreeMap::from([(me, Addresses::from(&at(node)))]),
    );
    let members = Membership::new(Some(log_id(position)), members.map_err(io::Error::other)?);
    chain.advance(position, Some(membership_change(members)?))?;
    chain.sync()?;
    Snapshots::open(dir, &chain)?.draft(&chain)?.finish()?;
    chain.close()?;

    let leader_id = <TypeConfig as openraft::RaftTypeConfig>::LeaderId::new(position.term, me);
    let restored = Restored { node, height: tip.height, log_index: position.index };
    Ok((restored, Vote { leader_id, committed: false }))
}
