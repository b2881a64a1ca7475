//! Repairs a block log that is too damaged to be opened, with copies from the members that the node last knew.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use tensor_chain::dir::DataDir;
use tensor_chain::log::{Damage, LogError};
use tensor_chain::replicated::LogRepair;
use tensor_chain::{ChainError, Identity, NodeId, StoreError};
use tokio::time::{Instant, sleep};

use crate::api::Peer;
use crate::link::PeerLink;
use crate::raft::counters::Counters;
use crate::raft::error::{FirstFailure, ReplicaError};
use crate::raft::log::store::LogStore;
use crate::raft::replica::members_of;
use crate::raft::runtime::blocking::blocking;
use crate::raft::snapshot::Snapshots;
use crate::raft::state_machine::decode_membership;
use crate::raft::tasks::block_repair::Attempt;
use crate::raft::types::Payload;

/// How long to wait for a sound copy of a block. The other members may be starting too.
const COPY_TIMEOUT: Duration = Duration::from_secs(10);
const PAUSE: Duration = Duration::from_millis(500);

/// Whether a start has failed at a record that a copy could replace.
pub(super) fn is_repairable(error: &ReplicaError) -> bool {
    let ReplicaError::Chain(ChainError::StorageError(error)) = error else { return false };
    let StoreError::Log(LogError::Corrupt { reason, .. }) = &**error else { return false };
    matches!(reason, Damage::FileHeader | Damage::FrameHeader | Damage::Payload | Damage::Truncated)
}

/// The node whose key is in a directory. Opening the store has read or created it.
pub(super) fn node_in(dir: &Path) -> Option<NodeId> {
    let key = DataDir::open(dir).ok()?.identity_path();
    Identity::load_or_create(key).ok().map(|identity| identity.node_id())
}

/// Repairs every record of the log in `dir`. `me` is this node, if that is known.
///
/// # Errors
/// Why one stays damaged.
pub(super) async fn repair(
    dir: &Path,
    me: Option<NodeId>,
    link: &Arc<dyn PeerLink>,
    counters: &Arc<Counters>,
) -> Result<(), String> {
    let log = Arc::new(LogRepair::of_dir(dir).map_err(|error| error.to_string())?);
    let mut peers = last_members(dir).await.map_err(|error| error.to_string())?;
    peers.retain(|peer| Some(peer.node) != me);
    let mut from = 0;
    loop {
        let reading = Arc::clone(&log);
        let next = blocking(move || reading.next_damage(from)).await.map_err(|error| error.to_string())?;
        let Some(offset) = next else { return Ok(()) };
        let began = Instant::now();
        for number in 0.. {
            match Attempt::new(Arc::clone(&log), link, (peers.clone(), number), counters).repair(offset).await
            {
                Ok(()) => break,
                Err(cause) if peers.is_empty() || began.elapsed() > COPY_TIMEOUT => return Err(cause),
                Err(_) => sleep(PAUSE).await,
            }
        }
        from = offset;
    }
}

/// The last membership in the Raft log or, if that has been purged, in the snapshot.
async fn last_members(dir: &Path) -> io::Result<Vec<Peer>> {
    let log = LogStore::open(&dir.join("raft"), Arc::default(), FirstFailure::default())?;
    let (hold, dir) = (log.hold(), dir.to_owned());
    let members = blocking(move || -> io::Result<_> {
        for index in (0..log.last_index().map_or(0, |last| last + 1)).rev() {
            let Some(entry) = log.read(index, index + 1, 0)?.pop() else { break };
            if let Payload::Membership(membership) = entry.payload {
                return Ok(members_of(&membership));
            }
        }
        let stored = Snapshots::of(&dir).current()?.map(|files| files.header.membership);
        Ok(members_of(decode_membership(&stored.unwrap_or_default())?.membership()))
    });
    let members = members.await;
    hold.released().await;
    Ok(members??.into_iter().map(|member| member.peer).collect())
}
