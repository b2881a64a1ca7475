//! Starts a node's shards, and hands over those that it leads before it stops.

use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::join_all;
use tensor_cluster::api::Role;
use tensor_cluster::forward::Forwarder;
use tensor_cluster::{Replica, ReplicaConfig};
use tensor_shards::driver::DriverConfig;
use tensor_shards::groups::{HostError, Shards, ShardsConfig};
use tensor_shards::map::ShardId;
use tokio::time::timeout;

use super::supervisor::Supervisor;
use crate::exit::{Exit, Failure};
use tensor_server::upstream::{Sharding, foreign_keys, leadership, retention, shard_exports};

/// Timeout of the leadership transfer at shutdown, in addition to two round trips.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(1);

/// Opens the replicas in the data directory. Every node does this, since its cluster may turn out to be sharded.
pub(super) async fn start(
    root: Forwarder,
    replica: ReplicaConfig,
    driver: DriverConfig,
) -> Result<Sharding, Failure> {
    // Only shard 0 gets the writes of a node that does not know of the shards. Its client retries once it does.
    root.replica().admit_only(foreign_keys::admits);
    let mut config = ShardsConfig::new(replica);
    config.lock_wait = driver.lock_timeout;
    let shards = Shards::start(root, config).await.map_err(|error| match error {
        HostError::Start { shard, source } => in_shard(shard, &Failure::of_replica(&source)),
        error @ (HostError::Lost { .. } | HostError::Earlier { .. } | HostError::Foreign(_)) => {
            Failure::new(Exit::Corruption, error)
        }
        error => Failure::new(Exit::Failed, error),
    })?;
    shard_exports::serve(&shards);
    retention::serve(&shards);
    leadership::serve(&shards);
    Ok(Sharding::new(shards, driver))
}

pub(super) fn run(sharding: &Sharding, tasks: &mut Supervisor) {
    let Sharding { driver, placement, .. } = sharding.clone();
    tasks.run("placement", move || placement.clone().run().map(Ok::<_, !>));
    tasks.run("transactions", move || {
        let driver = driver.clone();
        async move { driver.run().await }.map(Ok::<_, !>)
    });
}

/// Prunes the shards that this node leads to a period, until it stops.
pub(super) async fn keep_history((shards, period): (Shards, Duration)) {
    let pause = (period / 16).clamp(Duration::from_secs(1), Duration::from_secs(60));
    while timeout(pause, shards.root().replica().stopped()).await.is_err() {
        for (shard, local) in shards.hosted().iter() {
            match local.replica().keep_history(period).await {
                Ok(Some(pruning)) => {
                    tracing::info!(shard, horizon = pruning.horizon.0, blocks = pruning.blocks, "pruned")
                }
                Ok(None) => {}
                Err(error) => tracing::warn!(shard, %error, "cannot prune to `keep_history` yet"),
            }
        }
    }
}

/// Names the shard in a failure's message.
pub(crate) fn in_shard(shard: ShardId, failure: &Failure) -> Failure {
    Failure::new(failure.exit(), format!("shard {shard}: {}", failure.message().unwrap_or("failed")))
}

/// Transfers leadership before shutdown, so that no shard waits for an election timeout.
pub(super) async fn transfer_leadership(shards: &Shards) {
    join_all(shards.hosted().values().map(|local| transfer(local.replica()))).await;
}

async fn transfer(replica: &Replica) {
    let status = replica.status();
    if status.role != Role::Leader {
        return;
    }
    let votes = |node| status.members.iter().any(|member| member.voter && member.peer.node == node);
    let round_trip = replica.diagnosis().farthest().map_or(Duration::ZERO, |(_, time)| time);
    let limit = TRANSFER_TIMEOUT + 2 * round_trip;
    let answers = |last: Option<Duration>| last.is_some_and(|last| last < limit);
    let followers = replica.statistics().followers;
    let heirs = followers.into_iter().filter(|heir| votes(heir.node) && answers(heir.last_contact));
    let Some(heir) = heirs.min_by_key(|heir| heir.lag) else { return };
    if replica.transfer_leader(heir.node).await.is_ok() {
        let mut status = replica.watch();
        // If nobody has taken over by then, the others elect one.
        let _ = timeout(limit, status.until(|status| status.role != Role::Leader)).await;
    }
}
