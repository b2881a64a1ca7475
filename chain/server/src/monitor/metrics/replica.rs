//! Raft, write and storage metrics of the replica.

use std::fmt::Error;
use std::time::Duration;

use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeLabelSet};
use tensor_cluster::api::{Diagnosis, ReplicaStatistics, ReplicaStatus, Role};
use tensor_cluster::histogram::Distribution;

use super::collected::Writer;
use super::{Fallbacks, role_name};
use crate::monitor::leader::is_led;
use crate::monitor::{advice, device_use};

#[derive(Debug, EncodeLabelSet)]
struct RoleLabels {
    role: &'static str,
}

#[derive(Debug, EncodeLabelSet)]
struct PeerLabels {
    peer: String,
}

#[derive(Debug, EncodeLabelSet)]
struct OperationLabels {
    op: &'static str,
}

#[derive(Debug, EncodeLabelSet)]
struct FallbackLabels {
    op: &'static str,
    reason: &'static str,
}

/// All of it at one moment.
#[derive(Debug)]
pub(super) struct Replica {
    pub(super) status: ReplicaStatus,
    pub(super) statistics: ReplicaStatistics,
    pub(super) diagnosis: Diagnosis,
    pub(super) commits: Distribution,
    pub(super) fallbacks: Fallbacks,
}

impl Collector for Replica {
    fn encode(&self, encoder: DescriptorEncoder<'_>) -> Result<(), Error> {
        let mut out = Writer(encoder);
        self.raft(&mut out)?;
        self.diagnosis(&mut out)?;
        self.writes(&mut out)?;
        self.storage(&mut out)?;
        let reasons = self.fallbacks.iter().filter_map(|((op, reason), count)| {
            Some((FallbackLabels { op, reason: reason.as_ref()?.name() }, *count))
        });
        out.counters(("kernel_fallback", "Kernel calls that fell back from the device to the CPU"), reasons)?;
        let operations = device_use::by_operation(&self.fallbacks);
        out.gauges(
            ("kernel_accelerated_ratio", "Fraction of kernel calls since startup that ran on the device"),
            operations.into_iter().map(|(op, used)| (OperationLabels { op }, used.share)),
        )?;
        let computed = self.fallbacks.iter().filter(|((_, reason), _)| reason.is_none());
        out.counters(
            ("kernel_accelerated", "Kernel calls that ran on the device"),
            computed.map(|((op, _), count)| (OperationLabels { op }, *count)),
        )
    }
}

impl Replica {
    fn raft(&self, out: &mut Writer<'_>) -> Result<(), Error> {
        let Self { status, statistics, .. } = self;
        let roles = [Role::Leader, Role::Follower, Role::Candidate, Role::Learner, Role::Stopped];
        let has = |role| (RoleLabels { role: role_name(role) }, u64::from(role == status.role));
        out.gauges(("raft_role", "1 for the node's current Raft role, 0 for the others"), roles.map(has))?;
        out.gauge(("raft_term", "Current Raft term"), status.term)?;
        out.gauge(
            (
                "raft_leader_known",
                "1 if the node is in contact with a leader; 0 on a leader that has lost its quorum",
            ),
            u64::from(is_led(status, statistics)),
        )?;
        out.counter(("raft_leader_changes", "Leader changes seen by this node"), statistics.leader_changes)?;
        out.counter(
            (
                "raft_leadership_handovers",
                "Leadership transfers started because this node's disk was slow, full or damaged",
            ),
            statistics.handovers,
        )?;
        out.gauge(("raft_members", "Members of the cluster, learners included"), status.members.len())?;
        out.gauge(("raft_last_log_index", "Index of the last log entry"), index(status.last_log))?;
        out.gauge(
            ("raft_commit_index", "Index of the last log entry known to be committed"),
            index(status.committed),
        )?;
        out.gauge(("raft_applied_index", "Index of the last applied log entry"), index(status.applied))?;
        out.gauge_if(
            ("raft_quorum_acked_seconds", "Leader only: time since a quorum last acknowledged it"),
            statistics.quorum_acked.map(|acked| acked.as_secs_f64()),
        )?;
        let peer = |follower: &tensor_cluster::api::Follower| PeerLabels { peer: follower.node.to_string() };
        out.gauges(
            ("raft_follower_lag_entries", "Leader only: replication lag of each member, in entries"),
            statistics.followers.iter().map(|follower| (peer(follower), follower.lag)),
        )?;
        let silent = |follower: &tensor_cluster::api::Follower| follower.silent_for(statistics).as_secs_f64();
        out.gauges(
            (
                "raft_last_contact_seconds",
                "Leader only: time since each member last responded, or else since the election",
            ),
            statistics.followers.iter().map(|follower| (peer(follower), silent(follower))),
        )
    }

    fn diagnosis(&self, out: &mut Writer<'_>) -> Result<(), Error> {
        let Diagnosis { timing, round_trips, log_reverted, reverted_members, .. } = &self.diagnosis;
        out.gauges(
            ("raft_round_trip_seconds", "Shortest recent round trip to each other voter that responds"),
            round_trips
                .iter()
                .map(|(node, time)| (PeerLabels { peer: node.to_string() }, time.as_secs_f64())),
        )?;
        out.gauge(
            ("raft_round_trip_limit_seconds", "Longest round trip that this node's timing supports"),
            timing.max_round_trip().as_secs_f64(),
        )?;
        out.gauge(
            ("raft_log_reverted", "1 if this node has lost log entries that it acknowledged"),
            u64::from(*log_reverted),
        )?;
        out.gauge(
            ("raft_entries_lost", "1 while this node may not vote because its log has lost entries"),
            u64::from(self.diagnosis.lost_entries.is_some()),
        )?;
        out.gauge(
            ("raft_quorum_full", "Leader only: 1 while it refuses writes because no quorum has disk space"),
            u64::from(!self.diagnosis.full_voters.is_empty()),
        )?;
        out.gauge(
            ("members_forked", "Members whose chains differ from this node's, in any shard"),
            advice::forked_members(&self.diagnosis),
        )?;
        out.gauge(
            ("storage_fault", "1 if this node cannot read, write or scrub its files"),
            u64::from(self.diagnosis.storage_fault.is_some()),
        )?;
        out.gauge(
            ("index_damaged", "1 if a read has found damage in this node's index"),
            u64::from(self.diagnosis.damaged_index.is_some()),
        )?;
        out.gauge(
            (
                "raft_members_reverted",
                "Leader only: members that have lost log entries which they acknowledged",
            ),
            reverted_members.len(),
        )
    }

    fn writes(&self, out: &mut Writer<'_>) -> Result<(), Error> {
        let Self { statistics, commits, .. } = self;
        out.gauge(("writes_waiting", "Writes queued and not yet proposed"), statistics.writes_waiting)?;
        out.gauge(
            ("write_queue_ratio", "Fraction of the byte budget used by queued and in-flight writes"),
            statistics.write_room_used,
        )?;
        out.histogram(("batch_writes", "Writes per log entry"), &statistics.batch_writes)?;
        out.histogram(
            ("block_commit_duration_seconds", "Time from a write's arrival until it is durable and applied"),
            commits,
        )?;
        out.histogram(
            ("entry_apply_duration_seconds", "Time to validate and apply one log entry"),
            &statistics.apply,
        )
    }

    fn storage(&self, out: &mut Writer<'_>) -> Result<(), Error> {
        let Self { status, statistics, .. } = self;
        out.gauge(("chain_height", "Height of the tip"), status.height.0)?;
        out.gauge(
            ("chain_finalized_height", "Height of the latest block signed by a quorum of voters"),
            status.finalized.map_or(0, |finalized| finalized.height.0),
        )?;
        out.histogram(
            (
                "wal_sync_duration_seconds",
                "Time from a Raft log write until fsync returned, including queueing",
            ),
            &statistics.log_sync,
        )?;
        out.gauge(
            ("blocks_damaged", "Damaged blocks that are not repaired yet, in all of this node's shards"),
            self.diagnosis.damaged_blocks.len(),
        )?;
        out.counter(
            ("blocks_repaired", "Damaged blocks that were replaced by sound copies"),
            self.diagnosis.repaired_blocks,
        )?;
        out.gauge(
            ("pruning_stalled", "1 if this node cannot prune its files, or cannot follow keep_history"),
            usize::from(self.diagnosis.pruning_stalled.is_some()),
        )?;
        out.counter(("wal_fsyncs", "Number of Raft log fsyncs"), statistics.log_syncs)?;
        out.gauge(("wal_size_bytes", "Size of the Raft log files"), statistics.log_bytes)?;
        out.gauge(
            ("disk_used_ratio", "Disk usage as a fraction of the limit at which writes are refused"),
            statistics.disk_used,
        )?;
        out.gauge(("wal_purged_index", "Index of the last purged log entry"), index(statistics.purged))?;
        out.gauge(
            ("snapshot_index", "Index of the last log entry in the latest snapshot"),
            index(statistics.snapshot),
        )?;
        out.gauge_if(
            ("snapshot_age_seconds", "Age of the latest snapshot"),
            statistics.snapshot_age.as_ref().map(Duration::as_secs_f64),
        )
    }
}

/// Indices begin at 0, and so do the gauges of nodes that have none yet.
fn index(index: Option<u64>) -> u64 {
    index.unwrap_or(0)
}
