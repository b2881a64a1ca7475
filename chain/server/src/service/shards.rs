//! What the service knows of the shards: their number, the shard of a key, and their health.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tensor_chain::{Height, Usage};
use tensor_client::wire::Problem;
use tensor_cluster::Replica;
use tensor_cluster::api::Diagnosis;
use tensor_shards::cut::CutError;
use tensor_shards::groups::ShardError;
use tensor_shards::map::{ROOT, ShardId};
use tensor_shards::placement::REPLICAS;
use tokio::time::{Instant, timeout_at};

use super::Service;
use super::refusal::{Refusal, invalid};
use crate::monitor::evaluator::SILENT;
use crate::monitor::leader::is_led;
use crate::upstream::Sharding;

/// How long a scrape waits for the live keys to be counted.
const COUNT_TIMEOUT: Duration = Duration::from_secs(2);

impl Service {
    /// The access to all shards, if the cluster has more than one.
    pub(crate) fn sharded(&self) -> Option<&Sharding> {
        self.upstream.sharding().filter(|sharding| sharding.shards.count() > 1)
    }

    pub(crate) fn shard_count(&self) -> ShardId {
        self.upstream.sharding().map_or(1, |sharding| sharding.shards.count())
    }

    /// The diagnosis of shard 0, with the findings of all other replicas on this node.
    pub(crate) fn diagnosis(&self) -> Diagnosis {
        let mut diagnosis = self.upstream.diagnosis();
        let hosted = self.sharded().map(|sharding| sharding.shards.hosted()).unwrap_or_default();
        for (shard, local) in hosted.iter().filter(|(shard, _)| **shard != ROOT) {
            merge(&mut diagnosis, *shard, local.replica().diagnosis());
        }
        diagnosis
    }

    /// How much each replica on this node holds. One is left out while it counts its keys, so that no scrape waits for
    /// that.
    pub(crate) async fn usages(&self) -> Vec<(ShardId, Usage)> {
        let chains = match self.sharded() {
            Some(sharding) => sharding
                .shards
                .hosted()
                .iter()
                .map(|(shard, local)| (*shard, local.replica().chain()))
                .collect(),
            None => vec![(ROOT, self.upstream.chain())],
        };
        let mut usages = Vec::new();
        let deadline = Instant::now() + COUNT_TIMEOUT;
        // One at a time, so that scrapes do not pile up behind a long count.
        let Ok(turn) = timeout_at(deadline, Arc::clone(&self.counting).lock_owned()).await else {
            return usages;
        };
        let (sender, mut counted) = tokio::sync::mpsc::unbounded_channel();
        tokio::task::spawn_blocking(move || {
            let _turn = turn;
            for (shard, chain) in chains {
                drop(chain.recent_usage().map(|usage| sender.send((shard, usage))));
            }
        });
        while let Ok(Some(usage)) = timeout_at(deadline, counted.recv()).await {
            usages.push(usage);
        }
        usages
    }

    /// In how many of the shards that this node serves, or that the map gives it, it hears no leader. `None` if the
    /// cluster has no shards.
    pub(crate) fn shards_without_leader(&self) -> Option<usize> {
        let shards = &self.sharded()?.shards;
        let me = shards.root().replica().node();
        let map = shards.map();
        let is_own = |shard| {
            shards.serving(shard).is_some() || map.as_ref().is_some_and(|map| map.voters(shard).contains(&me))
        };
        let hears_leader = |shard| {
            shards
                .local(shard)
                .is_some_and(|local| is_led(&local.replica().status(), &local.replica().statistics()))
        };
        Some((0..shards.count()).filter(|&shard| is_own(shard) && !hears_leader(shard)).count())
    }

    /// How many of the shards that this node leads lack a voter, have a silent one, or are between the two steps of a
    /// change of voters. `None` if the cluster has no shards.
    pub(crate) fn shards_degraded(&self) -> Option<usize> {
        let shards = &self.sharded()?.shards;
        let voters = |replica: &Replica| -> Vec<_> {
            replica.status().members.iter().filter(|m| m.voter).map(|m| m.peer.node).collect()
        };
        let wanted = voters(shards.root().replica()).len().min(REPLICAS);
        let is_degraded = |replica: &Replica| {
            let voters = voters(replica);
            let statistics = replica.statistics();
            let mut others = statistics.followers.iter().filter(|follower| voters.contains(&follower.node));
            voters.len() < wanted
                || others.any(|voter| voter.silent_for(&statistics) > SILENT)
                || replica.diagnosis().changing_voters
        };
        let hosted = shards.hosted();
        Some(hosted.values().filter(|local| local.replica().leads() && is_degraded(local.replica())).count())
    }

    /// The shard of a key. `None` if the cluster has no shards.
    pub(crate) fn shard_of(&self, key: &str) -> Option<ShardId> {
        self.sharded().map(|sharding| sharding.shards.shard_of(key))
    }
}

/// Adds the findings of a shard's replica to those of the node. Of several reasons, the first stays.
fn merge(node: &mut Diagnosis, shard: ShardId, replica: Diagnosis) {
    let in_shard = |finding: String| format!("shard {shard}: {finding}");
    node.pruning_stalled = node.pruning_stalled.take().or(replica.pruning_stalled.map(in_shard));
    node.storage_fault = node.storage_fault.take().or(replica.storage_fault.map(in_shard));
    node.lost_entries = node.lost_entries.take().or(replica.lost_entries.map(in_shard));
    node.diverged = node.diverged.take().or(replica.diverged.map(in_shard));
    node.damaged_index = node.damaged_index.take().or(replica.damaged_index.map(in_shard));
    for (member, evidence) in replica.forks {
        node.forks.entry(member).or_insert_with(|| format!("in shard {shard}, {evidence}"));
    }

    node.damaged_blocks.extend(replica.damaged_blocks);
    node.repaired_blocks += replica.repaired_blocks;
    node.missing_heights.extend(replica.missing_heights.into_values().map(|heights| (shard, heights)));
    if replica.log_reverted || !replica.reverted_members.is_empty() {
        node.reverted_shards.insert(shard);
    }
    node.log_reverted |= replica.log_reverted;
    node.reverted_members.extend(replica.reverted_members);

    node.is_too_full_to_follow |= replica.is_too_full_to_follow;
    node.full_voters.extend(replica.full_voters);
    node.full_voters.sort_unstable();
    node.full_voters.dedup();
}

/// Refuses a request in which `what` makes sense only for one shard.
pub(crate) fn needs_shard(what: &str, alternative: Option<&str>) -> Refusal {
    let alternative = alternative.map(|other| format!(", or {other}")).unwrap_or_default();
    invalid(
        "shard",
        format!("each shard has its own chain, so {what} needs one: add shard=N (--shard N){alternative}"),
    )
}

/// Refuses a key that is not in the shard that the request names.
pub(crate) fn check_key(service: &Service, key: &str, named: Option<ShardId>) -> Result<(), Refusal> {
    match named.and_then(|named| service.shard_of(key).filter(|home| *home != named).zip(Some(named))) {
        Some((home, named)) => {
            Err(invalid("shard", format!("key {key:?} is in shard {home}, not in shard {named}")))
        }
        None => Ok(()),
    }
}

impl From<ShardError> for Refusal {
    fn from(error: ShardError) -> Self {
        Self::from(match error {
            ShardError::NoSuchShard { .. } => return invalid("shard", error),
            ShardError::Unavailable { .. } => Problem::NoQuorum,
            ShardError::Locked { .. } => Problem::Busy,
            ShardError::TooLarge { limit, .. } => {
                Problem::TooLarge { what: "a message between nodes".to_owned(), limit: limit as u64 }
            }
            _ => Problem::NodeFailed { reason: error.to_string() },
        })
    }
}

impl From<CutError> for Refusal {
    fn from(error: CutError) -> Self {
        tracing::debug!(error = %error, "no consistent cut of the shards");
        Self::from(match error {
            CutError::Unavailable(_) => Problem::NoQuorum,
            CutError::DiskFull { used_percent, limit_percent } => {
                Problem::DiskFull { used_percent, limit_percent }
            }
            _ => Problem::Busy,
        })
    }
}

/// Whether the cluster certainly has no shards. In the log the map precedes the first write, but a snapshot's blocks
/// are installed before its map. So only a write that is part of a complete state proves it.
pub(crate) fn is_unsharded(service: &Service) -> bool {
    let Some(sharding) = service.upstream.sharding() else { return true };
    if sharding.shards.count() > 1 {
        return false;
    }
    // Remembered, because finding out takes a lock that applying holds.
    if service.has_writes.load(Ordering::Acquire) {
        return sharding.shards.count() == 1;
    }
    let has_writes = sharding.shards.root().replica().replicated().shard_status().height > Height::GENESIS;
    service.has_writes.fetch_or(has_writes, Ordering::Release);
    has_writes && sharding.shards.count() == 1
}

/// Whether this node has no state yet, or only the first part of its first snapshot.
pub(crate) fn lacks_state(service: &Service) -> bool {
    service.upstream.sharding().is_some_and(|sharding| {
        let root = sharding.shards.root().replica().replicated();
        let is_partial = || root.chain().height() > root.shard_status().height;
        sharding.shards.count() == 1 && !is_unsharded(service) && (!root.has_begun() || is_partial())
    })
}

/// Waits until this node knows whether the cluster has shards.
pub(crate) async fn await_map(service: &Service) -> Result<(), Refusal> {
    if service.sharded().is_none() && !is_unsharded(service) {
        service.upstream.read_barrier().await?;
    }
    Ok(())
}
