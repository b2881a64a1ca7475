//! Decides whether a follower gets a base with its snapshot, and makes one.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use tensor_chain::replicated::{BASES, ReplicatedChain, SharedBase, SnapshotHeader};
use tensor_chain::{Height, NodeId};
use tokio::sync::Mutex;
use tokio::time::Instant;

use crate::raft::rpc::retention::History;
use crate::raft::runtime::blocking::blocking;

/// Fewer missing bytes are replayed sooner than a base is made.
const LEAST_MISSING: u64 = 8 << 20;
/// The same when a test asks for small storage.
const SMALL_LEAST_MISSING: u64 = 1 << 20;
/// What a row of a base takes besides its key and value, and what installing it costs, in bytes of blocks.
const ROW_BYTES: u64 = 32;
/// How long a base is kept for a follower that went away before it had all of it.
const KEPT_FOR: Duration = Duration::from_secs(3_600);

/// The base that was made last. Its file has no name, so its space is free once nobody sends it.
pub(in crate::raft) struct OutgoingBase {
    path: PathBuf,
    history: Arc<History>,
    made: Arc<Mutex<Option<(SharedBase, Instant)>>>,
}

impl OutgoingBase {
    /// `dir` has the snapshots.
    pub(in crate::raft) fn new(dir: &Path, history: Arc<History>) -> Self {
        let path = dir.join("outgoing.base");
        // There is one only after a crash.
        drop(fs::remove_file(&path));
        Self { path, history, made: Arc::default() }
    }

    /// The base for a follower whose log has `held` bytes; `None` if it should get every block that it lacks.
    ///
    /// # Errors
    /// This node no longer has what the snapshot needs. A newer one will follow.
    pub(in crate::raft) async fn choose(
        &self,
        chain: Arc<ReplicatedChain>,
        snapshot: &SnapshotHeader,
        (follower, held): (NodeId, u64),
    ) -> io::Result<Option<SharedBase>> {
        let Some((position, tip)) =
            snapshot.position.zip(snapshot.tip).filter(|_| chain.cluster_version() >= BASES)
        else {
            return Ok(None);
        };
        let own = chain.base().filter(|own| held < own.log_end());
        let (since, horizon) =
            chain.horizon().map_or((0, Height::GENESIS), |(index, horizon)| (index, horizon.height));
        if since > position.index || own.as_ref().is_some_and(|own| own.log_end() > tip.log_len) {
            return own.map_or(Ok(None), |_| Err(io::Error::other("the snapshot is older than the horizon")));
        }
        let from = own.as_ref().map_or(held, SharedBase::log_end);
        let missing = tip.log_len.saturating_sub(from);
        let least = if tensor_chain::uses_small_storage() { SMALL_LEAST_MISSING } else { LEAST_MISSING };
        if missing < least {
            return Ok(own);
        }
        let counting = Arc::clone(&chain);
        let usage = blocking(move || counting.chain().usage()).await?.map_err(io::Error::other)?;
        let worth_from = 2 * (usage.live_bytes + ROW_BYTES * usage.live_keys);
        if missing < worth_from {
            return Ok(own);
        }
        let mut made = Arc::clone(&self.made).lock_owned().await;
        // The same base again lets a broken transfer go on, though the snapshot has moved.
        let fits = |base: &SharedBase| {
            base.heights().1 == horizon
                && (from + 1..=tip.log_len).contains(&base.log_end())
                && tip.log_len - base.log_end() <= worth_from
        };
        if let Some((base, used)) = made.as_mut().filter(|(base, _)| fits(base)) {
            *used = Instant::now();
            return Ok(Some(base.clone()));
        }
        *made = None;
        let (cosigned, path) =
            (self.history.cosign(tip.height, horizon, Some(follower)).await, self.path.clone());
        let make = move || {
            let disk = rustix::fs::statvfs(path.parent().unwrap_or(&path))?;
            if disk.f_bavail.saturating_mul(disk.f_frsize) < worth_from {
                return Err(io::ErrorKind::StorageFull.into());
            }
            let base = chain.write_base((tip.height, horizon), &path, |own| {
                cosigned.add_to(own).map_err(io::Error::other)
            });
            let base = base.map_err(io::Error::other)?;
            *made = Some((base.clone(), Instant::now()));
            fs::remove_file(&path).map(|()| base)
        };
        let made = blocking(make).await?;
        Ok(made
            .inspect_err(
                |error| tracing::warn!(%error, %follower, "cannot make a base; sending the blocks instead"),
            )
            .ok()
            .or(own))
    }

    /// Frees the base, unless one is being made. With `only_old`, only if nobody has wanted it for long.
    pub(in crate::raft) fn release(&self, only_old: bool) {
        if let Ok(mut made) = self.made.try_lock() {
            made.take_if(|(_, used)| !only_old || used.elapsed() > KEPT_FOR);
        }
    }
}
