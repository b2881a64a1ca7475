//! A driver's counters, and gauges of the shards on its node.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tensor_chain::replicated::two_phase::{AbortCause, PendingState};
use tensor_chain::verdict::Refusal;
use tensor_cluster::api::SubmitError;
use tensor_cluster::histogram::{Distribution, Histogram};

use super::{Commit, CommitError, Driver};

/// The counters of one node's [`Driver`] since it started, and its current gauges. A retry counts again.
#[derive(Debug, Clone, PartialEq, Default)]
#[non_exhaustive]
pub struct DriverStatistics {
    /// Transactions that touched one shard, whatever their outcome. No other counter includes them.
    pub single_shard: u64,
    /// Transactions that committed.
    pub committed: u64,
    /// Transactions that did not, for any reason.
    pub aborted: u64,
    /// Transactions whose decider did not respond.
    pub unknown: u64,
    /// How often a transaction had to wait for locks in a shard.
    pub lock_waits: u64,
    /// Of the aborted transactions, those that waited too long.
    pub lock_timeouts: u64,
    /// Of the aborted transactions, the victims of a deadlock.
    pub deadlocks: u64,
    /// How often a transaction gave up its locks and started again, to avoid a deadlock.
    pub restarts: u64,
    /// Parts of transactions that this node ended as a shard's leader, because their driver had not.
    pub recovered: u64,
    /// How often this node held back commits to take a consistent cut.
    pub holds: u64,
    /// Seconds from the start of a successful commit to its response.
    pub commit_time: Distribution,
    /// Parts that are prepared in the shards that this node serves.
    pub prepared: u64,
    /// Parts that wait for locks there.
    pub waiting: u64,
    /// How long the oldest of the prepared parts has held its locks.
    pub oldest_prepared: Option<Duration>,
}

#[derive(Debug)]
pub(super) struct Counters {
    pub(super) single_shard: AtomicU64,
    pub(super) lock_waits: AtomicU64,
    pub(super) restarts: AtomicU64,
    pub(super) recovered: AtomicU64,
    aborted: AtomicU64,
    unknown: AtomicU64,
    lock_timeouts: AtomicU64,
    deadlocks: AtomicU64,
    commit_time: Histogram,
}

impl Default for Counters {
    fn default() -> Self {
        let [single_shard, lock_waits, restarts, recovered, aborted, unknown, lock_timeouts, deadlocks] =
            Default::default();
        let commit_time = Histogram::of_durations();
        Self {
            single_shard,
            lock_waits,
            restarts,
            recovered,
            aborted,
            unknown,
            lock_timeouts,
            deadlocks,
            commit_time,
        }
    }
}

impl Counters {
    pub(super) fn record(&self, result: &Result<Commit, CommitError>, took: Duration) {
        match result {
            Ok(_) => self.commit_time.took(took),
            Err(CommitError::Write(SubmitError::Unknown)) => bump(&self.unknown),
            Err(_) => bump(&self.aborted),
        }
        if let Err(CommitError::Write(SubmitError::Refused(Refusal::Aborted(cause)))) = result {
            match cause {
                AbortCause::Deadlock => bump(&self.deadlocks),
                AbortCause::LockTimeout => bump(&self.lock_timeouts),
                _ => {}
            }
        }
    }
}

pub(super) fn bump(counter: &AtomicU64) {
    counter.fetch_add(1, Ordering::Relaxed);
}

impl Driver {
    /// Returns the statistics. It asks no other node.
    #[must_use]
    pub fn statistics(&self) -> DriverStatistics {
        let (counters, load) = (&self.0.counters, |counter: &AtomicU64| counter.load(Ordering::Relaxed));
        let commit_time = counters.commit_time.distribution();
        let mut statistics = DriverStatistics {
            single_shard: load(&counters.single_shard),
            committed: commit_time.count(),
            aborted: load(&counters.aborted),
            unknown: load(&counters.unknown),
            lock_waits: load(&counters.lock_waits),
            lock_timeouts: load(&counters.lock_timeouts),
            deadlocks: load(&counters.deadlocks),
            restarts: load(&counters.restarts),
            recovered: load(&counters.recovered),
            holds: self.0.cuts.holds(),
            commit_time,
            ..DriverStatistics::default()
        };
        let now_ms = self.0.config.clock.now_ms();
        let served = (0..self.0.shards.count()).filter_map(|shard| self.0.shards.serving(shard));
        for pending in served.flat_map(|local| local.replica().replicated().shard_status().pending) {
            match pending.state {
                PendingState::Prepared { .. } => {
                    let age = Duration::from_millis(now_ms.saturating_sub(pending.since_ms));
                    statistics.prepared += 1;
                    statistics.oldest_prepared = statistics.oldest_prepared.max(Some(age));
                }
                PendingState::Waiting { .. } => statistics.waiting += 1,
            }
        }
        statistics
    }
}
