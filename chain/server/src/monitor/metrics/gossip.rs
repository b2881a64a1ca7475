//! Metrics of gossip: the members, the CRDT store and its replication.

use std::fmt::Error;

use prometheus_client::collector::Collector;
use prometheus_client::encoding::DescriptorEncoder;
use tensor_gossip::members::{Partition, State};
use tensor_gossip::service::{Gossip, Statistics};
use tensor_gossip::store;

use super::collected::{Named, Writer};

/// The counters with their descriptions. `GET /v1/crdt-status` reports them too.
pub(crate) fn counters(statistics: &Statistics) -> impl Iterator<Item = (Named, u64)> {
    let Statistics { members, repair, store, .. } = statistics;
    [
        ("gossip_packets_sent", "Membership packets sent", members.packets_sent),
        ("gossip_packets_received", "Membership packets received", members.packets_received),
        (
            "gossip_packets_refused",
            "Packets that were malformed, badly signed or extreme",
            members.refused_packets,
        ),
        ("gossip_suspicions", "Times that a member became suspect", members.suspicions),
        ("gossip_failures", "Times that a member was declared failed", members.failures),
        ("gossip_refutations", "Times that this node refuted a claim about itself", members.refutations),
        ("crdt_writes", "Writes and deletions of this node's clients", store.writes),
        ("crdt_commits", "Commits to the store's file; each is one fsync", store.commits),
        ("crdt_compactions", "Rewrites of the store's file", store.compactions),
        ("crdt_stamps_refused", "Received entries stamped more than 60 s ahead", store.refused_stamps),
        ("crdt_sent_bytes", "Bytes sent for replication and repair", repair.bytes_sent),
        ("crdt_received_bytes", "Bytes received for replication and repair", repair.bytes_received),
        ("crdt_vector_bytes", "Bytes that the sent vectors took", repair.vector_bytes),
        ("crdt_vector_dense_bytes", "Bytes that they would take as dense f32", repair.vector_dense_bytes),
        ("crdt_batches_sent", "Batches pushed, once for each peer", repair.batches_sent),
        ("crdt_entries_sent", "Entries sent in pushes and walks", repair.entries_sent),
        ("crdt_entries_received", "Entries received in pushes and walks", repair.entries_received),
        ("crdt_entries_merged", "Received entries that changed the store", repair.entries_merged),
        (
            "crdt_entries_refused",
            "Received entries beyond a limit, or stamped too far ahead",
            repair.entries_refused,
        ),
        (
            "crdt_messages_refused",
            "Messages that were malformed, unexpected or beyond a limit",
            repair.messages_refused + statistics.messages_refused,
        ),
        ("crdt_queue_overflows", "Writes left to a walk because the queue was full", repair.queue_overflows),
        ("crdt_walks_started", "Merkle walks that this node started", repair.walks_started),
        ("crdt_walks_completed", "Walks that reached their end", repair.walks_completed),
        (
            "crdt_walks_failed",
            "Walks that ended in a timeout, a refusal or a bad response",
            repair.walks_failed,
        ),
        ("crdt_healings_started", "Times that an unreachable peer came back", repair.healings_started),
        ("crdt_healings_completed", "Healings that were completed", repair.healings_completed),
        ("crdt_healings_failed", "Healings whose peer became unreachable again", repair.healings_failed),
        (
            "crdt_conflicts_found",
            "Merges that left a pattern with conflicting versions",
            repair.conflicts_found,
        ),
        (
            "crdt_checkpoints_completed",
            "Checkpoints that this node completed",
            statistics.checkpoints_completed,
        ),
        ("crdt_checkpoints_failed", "Checkpoints that this node gave up", statistics.checkpoints_failed),
    ]
    .into_iter()
    .map(|(name, help, count)| ((name, help), count))
}

/// The size of the store as a fraction of the limit at which it refuses writes.
fn used_ratio(statistics: &store::Statistics) -> f64 {
    statistics.bytes as f64 / store::MAX_STORE_BYTES as f64
}

#[derive(Debug)]
pub(super) struct Collected(pub(super) Gossip);

impl Collector for Collected {
    fn encode(&self, encoder: DescriptorEncoder<'_>) -> Result<(), Error> {
        let (view, status, statistics) = (self.0.members(), self.0.status(), self.0.statistics());
        let mut writer = Writer(encoder);
        let count = |state| view.members.iter().filter(|member| member.state == state).count() as u64;
        writer.gauges(
            ("gossip_members", "Members in each state, as this node sees them"),
            [State::Healthy, State::Suspect, State::Failed, State::Left]
                .map(|state| ([("state", state.name())], count(state))),
        )?;
        writer.gauges(
            ("gossip_partition", "1 for the status that applies: whether this node reaches a quorum"),
            [Partition::QuorumReachable, Partition::QuorumLost, Partition::Stalemate]
                .map(|status| ([("status", status.name())], i64::from(status == view.partition))),
        )?;
        writer.gauges(
            ("gossip_round_trip_seconds", "Smoothed round trip of probes to each member"),
            view.members
                .iter()
                .filter_map(|member| Some(([("peer", member.node.to_string())], member.rtt?.as_secs_f64()))),
        )?;
        writer.gauges(
            (
                "gossip_clock_offset_seconds",
                "How far each member's wall clock is at least ahead of this node's",
            ),
            view.members.iter().filter_map(|member| {
                Some(([("peer", member.node.to_string())], member.clock_offset_ms? as f64 / 1e3))
            }),
        )?;
        writer.gauge(
            ("gossip_slowness", "0 to 3: how slow this node finds itself; timers stretch by this plus 1"),
            i64::from(statistics.members.slowness),
        )?;
        let store = &statistics.store;
        writer.gauge(
            ("crdt_tombstones", "Keys with a tombstone that a checkpoint can collect"),
            store.tombstones as u64,
        )?;
        writer.gauge(("crdt_file_bytes", "Size of the store's file"), store.file_bytes)?;
        writer
            .gauge(("crdt_used_ratio", "Size of the store as a fraction of its limit"), used_ratio(store))?;
        writer.gauge(("crdt_keys", "Keys with a value in the CRDT store"), status.keys as u64)?;
        writer.gauge(("crdt_queue_depth", "Writes that wait to be pushed"), statistics.repair.queue_depth)?;
        writer.gauge(
            ("crdt_queue_peak_depth", "The most writes that have waited to be pushed"),
            statistics.repair.peak_queue_depth,
        )?;
        writer
            .gauge(("crdt_healing", "1 while a healing is in progress"), i64::from(status.phase.is_some()))?;
        writer.counter(
            ("crdt_healing_seconds", "Total duration of the completed healings"),
            statistics.repair.healing_ms as f64 / 1e3,
        )?;
        counters(&statistics).try_for_each(|(named, count)| writer.counter(named, count))
    }
}
