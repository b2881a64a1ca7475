//! Metrics of this node's replicas and of two-phase commit. Only a sharded cluster has them.

use std::fmt::Error;

use prometheus_client::collector::Collector;
use prometheus_client::encoding::DescriptorEncoder;
use tensor_cluster::api::{ReplicaStatistics, ReplicaStatus};

use super::Metrics;
use super::collected::{Named, Writer};
use crate::monitor::leader::is_led;
use crate::upstream::Sharding;

impl Metrics {
    /// Adds the metrics of the shards, for when the cluster has any.
    pub(crate) fn with_shards(mut self, sharding: Option<&Sharding>) -> Self {
        if let Some(sharding) = sharding {
            self.registry.register_collector(Box::new(Collected(sharding.clone())));
        }
        self
    }
}

#[derive(Debug)]
struct Collected(Sharding);

type Measure = fn(&ReplicaStatus, &ReplicaStatistics) -> f64;

/// The gauges of each replica on this node.
const OF_REPLICAS: [(Named, Measure); 7] = [
    (("shard_height", "Height of the replica's chain"), |status, _| status.height.0 as f64),
    (
        ("shard_finalized_height", "Height of the latest block that a quorum of the shard has signed"),
        |status, _| status.finalized.as_ref().map_or(0, |finalized| finalized.height.0) as f64,
    ),
    (("shard_is_leader", "1 if the replica leads its shard"), |status, _| {
        f64::from(u8::from(status.leads()))
    }),
    (
        ("shard_leader_known", "1 if the replica is in contact with a leader that has a quorum"),
        |status, statistics| f64::from(u8::from(is_led(status, statistics))),
    ),
    (("shard_voters", "Voters of the shard, as the replica knows them"), |status, _| {
        status.members.iter().filter(|member| member.voter).count() as f64
    }),
    (("shard_apply_lag_entries", "Committed entries that the replica has not applied"), |status, _| {
        status.committed.unwrap_or(0).saturating_sub(status.applied.unwrap_or(0)) as f64
    }),
    (("shard_wal_size_bytes", "Size of the replica's Raft log files"), |_, statistics| {
        statistics.log_bytes as f64
    }),
];

impl Collector for Collected {
    fn encode(&self, encoder: DescriptorEncoder<'_>) -> Result<(), Error> {
        let Sharding { shards, driver, .. } = &self.0;
        let Some(map) = shards.map() else { return Ok(()) };
        let mut writer = Writer(encoder);
        writer.gauge(("shards", "Number of shards in the cluster"), i64::from(shards.count()))?;
        writer.gauge(("shard_map_epoch", "Version of the placement"), map.epoch() as f64)?;
        let replicas: Vec<_> = (shards.hosted().into_iter())
            .map(|(shard, local)| (shard, local.replica().status(), local.replica().statistics()))
            .collect();
        for (named, measure) in OF_REPLICAS {
            let values = replicas
                .iter()
                .map(|(shard, status, statistics)| ([("shard", *shard)], measure(status, statistics)));
            writer.gauges(named, values)?;
        }

        let stats = driver.statistics();
        let outcomes =
            [("committed", stats.committed), ("aborted", stats.aborted), ("unknown", stats.unknown)];
        writer.counters(
            ("transactions", "Transactions across shards that this node drove"),
            outcomes.map(|(outcome, count)| ([("outcome", outcome)], count)),
        )?;
        writer
            .histogram(("transaction_commit_seconds", "Time to commit across shards"), &stats.commit_time)?;
        for (named, count) in [
            (("transaction_lock_waits", "Times that a transaction waited for a lock"), stats.lock_waits),
            (("transaction_lock_timeouts", "Transactions aborted at the lock timeout"), stats.lock_timeouts),
            (("transaction_deadlocks", "Transactions aborted to break a deadlock"), stats.deadlocks),
            (
                ("transaction_restarts", "Times that a transaction started again to avoid a deadlock"),
                stats.restarts,
            ),
            (("transaction_recoveries", "Abandoned transactions that this node ended"), stats.recovered),
        ] {
            writer.counter(named, count)?;
        }
        writer.gauge(
            ("transactions_prepared", "Prepared transactions in this node's replicas"),
            stats.prepared as f64,
        )?;
        writer.gauge(
            ("transactions_waiting", "Transactions that wait for locks in this node's replicas"),
            stats.waiting as f64,
        )?;
        writer.gauge(
            (
                "transaction_oldest_prepared_seconds",
                "Age of the oldest prepared transaction; 0 if there is none",
            ),
            stats.oldest_prepared.unwrap_or_default().as_secs_f64(),
        )
    }
}
