//! Tracks whether this node has been removed from its cluster, and whether the cluster is sharded.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tensor_cluster::Replica;
use tensor_cluster::transport::KnownNodes;
use tensor_server::monitor::is_led;
use tensor_shards::groups::shard_dir;
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use super::upstream::ReplicaUpstream;
use tensor_server::upstream::Upstream;

const PAUSE: Duration = Duration::from_millis(250);

/// Whether a voter refuses this node as a stranger. One that lags also refuses a new member, but a leader reaches that.
pub(super) fn is_turned_away(replica: &Replica, known: &KnownNodes) -> bool {
    let refusers = known.refusers();
    if refusers.is_empty() {
        return false;
    }
    let status = replica.status();
    status.members.iter().any(|member| member.voter && refusers.contains(&member.peer.node))
        && !is_led(&status, &replica.statistics())
}

/// Runs until the replica stops.
pub(super) async fn follow(upstream: Arc<ReplicaUpstream>, known: KnownNodes, data_dir: PathBuf) {
    let (replica, mut unmarked) = (&upstream.replica, Some(data_dir));
    while timeout(PAUSE, replica.stopped()).await.is_err() {
        let is_removed = is_turned_away(replica, &known);
        match (upstream.is_removed.swap(is_removed, Ordering::Relaxed), is_removed) {
            (false, true) => {
                tracing::warn!("the members refuse this node: it has been removed from the cluster")
            }
            (true, false) => tracing::warn!("the members accept this node again"),
            _ => {}
        }
        let has_shards = upstream.sharding().is_some_and(|sharding| sharding.shards.count() > 1);
        if let Some(dir) = unmarked.take_if(|_| has_shards)
            && let Ok(Err(error)) = spawn_blocking(move || mark_as_sharded(&dir)).await
        {
            tracing::warn!(%error, "cannot create the directory `shards`");
        }
    }
}

/// The directory of the other shards, even if empty, tells `verify` that the chain beside it is shard 0.
fn mark_as_sharded(data_dir: &Path) -> std::io::Result<()> {
    match shard_dir(data_dir, 1).parent().filter(|shards| !shards.exists()) {
        Some(shards) => fs::create_dir_all(shards).and_then(|()| File::open(data_dir)?.sync_all()),
        None => Ok(()),
    }
}
