//! Repairs a block log or a base that is too damaged to be opened, with copies from the members that the node last
//! knew.

use std::error::Error;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use tensor_chain::dir::DataDir;
use tensor_chain::log::{Damage, LogError};
use tensor_chain::replicated::{IncomingBase, LogRepair};
use tensor_chain::{ChainError, Identity, NodeId, StoreError};
use tokio::time::{Instant, sleep};

use crate::api::Peer;
use crate::link::PeerLink;
use crate::multiplexer::{ServiceId, ServiceLink};
use crate::raft::counters::Counters;
use crate::raft::error::{FirstFailure, ReplicaError};
use crate::raft::log::store::LogStore;
use crate::raft::replica::members_of;
use crate::raft::rpc::retention::fetch_from;
use crate::raft::runtime::blocking::blocking;
use crate::raft::snapshot::Snapshots;
use crate::raft::snapshot::files::is_of;
use crate::raft::state_machine::decode_membership;
use crate::raft::tasks::block_repair::Attempt;
use crate::raft::tasks::retention::FETCHED_AT_ONCE;
use crate::raft::types::Payload;

/// How long to wait for a sound copy of a block. The other members may be starting too.
const COPY_TIMEOUT: Duration = Duration::from_secs(10);
const PAUSE: Duration = Duration::from_millis(500);

/// Whether a start has failed at a record or a base that a copy could replace.
pub(super) fn is_repairable(error: &ReplicaError) -> bool {
    let error = match error {
        ReplicaError::Start(replay) => return is_repairable(replay),
        ReplicaError::Chain(ChainError::StorageError(error)) => &**error,
        _ => return false,
    };
    match error {
        StoreError::Log(LogError::Corrupt { reason, .. }) => {
            matches!(reason, Damage::FileHeader | Damage::FrameHeader | Damage::Payload | Damage::Truncated)
        }
        // A base's version has no checksum of its own. A later release would have raised the directory's format.
        StoreError::Log(LogError::UnknownVersion { file, .. }) => is_of(file, "base-"),
        error => matches!(error, StoreError::Value { .. }),
    }
}

/// The node whose key is in a directory. Opening the store has read or created it.
pub(super) fn node_in(dir: &Path) -> Option<NodeId> {
    let key = DataDir::open(dir).ok()?.identity_path();
    Identity::load_or_create(key).ok().map(|identity| identity.node_id())
}

/// Repairs the base and every record of the log in `dir`. `me` is this node, if that is known.
///
/// # Errors
/// Why one stays damaged.
pub(super) async fn repair(
    dir: &Path,
    me: Option<NodeId>,
    link: &Arc<dyn PeerLink>,
    counters: &Arc<Counters>,
) -> Result<(), String> {
    let mut peers = last_members(dir).await.map_err(|error| error.to_string())?;
    peers.retain(|peer| Some(peer.node) != me);
    // If the base cannot be had, the blocks that it would have replaced may still be.
    if let Err(cause) = fetch_base(dir, peers.clone(), link, counters).await {
        tracing::error!(%cause, "cannot fetch the horizon's base");
    }
    let log = Arc::new(LogRepair::of_dir(dir).map_err(|error| error.to_string())?);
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

/// Gets the base of the newest snapshot's horizon, unless the directory has a sound one.
async fn fetch_base(
    dir: &Path,
    mut peers: Vec<Peer>,
    link: &Arc<dyn PeerLink>,
    counters: &Counters,
) -> Result<(), Box<dyn Error + Send + Sync>> {
    let (dir, link) = (dir.to_owned(), ServiceLink { id: ServiceId::History, link: Arc::clone(link) });
    let needed = move || {
        let incoming = Snapshots::of(&dir).horizon()?.map(|horizon| IncomingBase::new(&dir, &horizon));
        io::Result::Ok(incoming.filter(IncomingBase::is_needed))
    };
    let Some(incoming) = blocking(needed).await?? else { return Ok(()) };
    let (mut deadline, mut rejected) = (Instant::now() + COPY_TIMEOUT, 0);
    loop {
        let (reading, writing) = (incoming.clone(), incoming.clone());
        let is_installed = match blocking(move || reading.missing()).await?? {
            None => blocking(move || writing.install().map(|()| true)).await?,
            Some(wanted) => match fetch_from(&link, &peers, wanted, FETCHED_AT_ONCE).await {
                Some(bytes) => blocking(move || writing.append(&bytes).map(|()| false)).await?,
                None if peers.is_empty() || Instant::now() > deadline => {
                    let remedy = "start one that has it, copy it into `repair/`, or replace this node but keep its directory";
                    return Err(format!("no member has sent it; {remedy}").into());
                }
                None => {
                    sleep(PAUSE).await;
                    continue;
                }
            },
        };
        match is_installed {
            Ok(true) => break,
            Ok(false) => deadline = Instant::now() + COPY_TIMEOUT,
            // That member's copy may be damaged too.
            Err(_) if rejected < peers.len() => {
                rejected += 1;
                peers.rotate_left(1);
            }
            Err(error) => return Err(error.into()),
        }
    }
    counters.note_repaired_base();
    Ok(())
}

/// The last membership in the Raft log or, if that has been purged, in the snapshot.
async fn last_members(dir: &Path) -> io::Result<Vec<Peer>> {
    let log = LogStore::open(&dir.join("raft"), Arc::default(), FirstFailure::default())?;
    let (hold, dir) = (log.hold(), dir.to_owned());
    let members = blocking(move || -> io::Result<_> {
        for index in log.kept_indexes().rev() {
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
