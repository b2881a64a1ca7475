//! Collects a replica's counters and gauges.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use openraft::Instant as _;
use openraft::async_runtime::watch::WatchReceiver;
use tensor_chain::NodeId;

use crate::api::{Diagnosis, Follower, ReplicaStatistics};
use crate::raft::log::store::LogFigures;
use crate::raft::replica::Replica;
use crate::raft::replica::membership_checks::lag;
use crate::raft::types::{Metrics, RaftNode, log_len};

impl Replica {
    /// Returns the measured round trips, whose log has lost entries that it acknowledged, and damaged blocks.
    #[must_use]
    pub fn diagnosis(&self) -> Diagnosis {
        let inner = &self.inner;
        let changing_voters = self.is_joint();
        let (shard, missing) =
            (inner.chain.shard().map_or(0, |shard| shard.number), inner.chain.missing_heights());
        let metrics = self.raft().metrics();
        let log_len = log_len(&metrics.borrow_watched());
        Diagnosis {
            timing: inner.config.timing,
            changing_voters,
            damaged_blocks: inner.chain.damage(),
            missing_heights: (!missing.is_empty()).then_some((shard, missing)).into_iter().collect(),
            pruning_stalled: inner.counters.files_stall.get().or_else(|| inner.counters.period_stall.get()),
            forks: inner.forks.current(),
            storage_fault: inner.counters.storage_fault.get(),
            diverged: inner.contradiction.evidence().cloned(),
            lost_entries: inner.recovery.evidence(),
            full_voters: inner.quorum_room.full_voters(),
            repaired_blocks: inner.counters.repaired_blocks.load(Ordering::Relaxed),
            round_trips: inner.round_trips.current(),
            log_reverted: inner.recovery.is_reverted(),
            reverted_members: inner.reverted.current(&metrics.borrow_watched()),
            damaged_index: inner.chain.chain().store().index_damage(),
            is_too_full_to_follow: log_len < inner.counters.refused_log_len.load(Ordering::Relaxed),
            reverted_shards: BTreeSet::new(),
        }
    }

    /// Returns this replica's counters since it started, and its current gauges.
    #[must_use]
    pub fn statistics(&self) -> ReplicaStatistics {
        let metrics = self.raft().metrics().borrow_watched().clone();
        let (counters, queue) = (self.counters(), self.queue());
        let ago = |since: &Mutex<Option<Instant>>| {
            since.lock().unwrap_or_else(PoisonError::into_inner).map(|since| since.elapsed())
        };
        let LogFigures { bytes: log_bytes, syncs: log_syncs } = self.log_figures();
        ReplicaStatistics {
            leader_changes: counters.leader_changes.load(Ordering::Relaxed),
            handovers: counters.handovers.load(Ordering::Relaxed),
            writes_waiting: queue.waiting(),
            write_room_used: queue.room_used(),
            batch_writes: counters.batch_writes.distribution(),
            log_sync: counters.log_sync.distribution(),
            log_syncs,
            log_bytes,
            apply: counters.apply.distribution(),
            disk_used: self.disk().used(),
            snapshot: metrics.snapshot.as_ref().map(|id| id.index()),
            snapshot_age: self.snapshots().age(),
            purged: metrics.purged.as_ref().map(|id| id.index()),
            quorum_acked: match metrics.membership_config.membership().voter_ids().eq([metrics.id]) {
                true => Some(Duration::ZERO), // it is the quorum
                false => metrics.last_quorum_acked.map(|acked| acked.elapsed()),
            },
            leader_heard: ago(&counters.leader_heard),
            leads_for: ago(&counters.leads_since),
            followers: followers(&metrics, RaftNode::from(self.node())),
        }
    }
}

/// The other members, where this node leads.
fn followers(metrics: &Metrics, me: RaftNode) -> Vec<Follower> {
    let contact = |node: &RaftNode| -> Option<Duration> {
        Some(metrics.heartbeat.as_ref()?.get(node)?.as_ref()?.elapsed())
    };
    let replication = metrics.replication.iter().flatten().filter(|(node, _)| **node != me);
    replication
        .map(|(node, _)| Follower {
            node: NodeId::from(*node),
            lag: lag(metrics, node),
            last_contact: contact(node),
        })
        .collect()
}
