//! Samples this node's disk health. The leader uses these reports to decide on a leadership transfer.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use openraft::Raft;
use openraft::async_runtime::watch::WatchReceiver;
use tensor_chain::replicated::ReplicatedChain;

use crate::histogram::Distribution;
use crate::raft::counters::Counters;
use crate::raft::log::disk_guard::DiskGuard;
use crate::raft::log::durable_index::Durable;
use crate::raft::rpc::messages::{HealthReport, SyncLatency};
use crate::raft::state_machine::StateMachine;
use crate::raft::types::TypeConfig;

/// Number of consecutive samples in a report. Intervals without writes are skipped.
const SAMPLES: usize = 3;
/// Number of intervals after which a sample expires.
const MEMORY: u64 = 60;

/// Samples this node's health periodically.
#[derive(Debug)]
pub(in crate::raft) struct HealthMonitor {
    pub(in crate::raft) chain: Arc<ReplicatedChain>,
    pub(in crate::raft) disk: Arc<DiskGuard>,
    pub(in crate::raft) counters: Arc<Counters>,
    pub(in crate::raft) durable: Durable,
    /// Sampling interval.
    pub(in crate::raft) every: Duration,
    samples: Mutex<Samples>,
}

impl HealthMonitor {
    pub(in crate::raft) fn new(
        chain: Arc<ReplicatedChain>,
        disk: Arc<DiskGuard>,
        counters: Arc<Counters>,
        durable: Durable,
        every: Duration,
    ) -> Self {
        Self { chain, disk, counters, durable, every, samples: Mutex::default() }
    }

    /// Takes a sample.
    pub(in crate::raft) fn sample(&self, raft: &Raft<TypeConfig, StateMachine>) {
        let end = raft.metrics().borrow_watched().last_log_index.map_or(0, |last| last.saturating_add(1));
        let latencies = self.counters.log_sync.distribution();
        let mut samples = self.samples.lock().unwrap_or_else(PoisonError::into_inner);
        samples.sample(latencies, end, self.durable.end(), self.every);
    }

    /// Summarizes the recent samples.
    pub(in crate::raft) fn report(&self, raft: &Raft<TypeConfig, StateMachine>) -> HealthReport {
        let applied = raft.metrics().borrow_watched().last_applied.as_ref().map(|id| id.index());
        let height = self.chain.chain().height().0;
        let sync = self.samples.lock().unwrap_or_else(PoisonError::into_inner).syncs();
        HealthReport { applied, height, room: self.disk.room(), sync }
    }
}

/// The recent samples of sync latency.
#[derive(Debug, Default)]
struct Samples {
    number: u64,
    latencies: Distribution,
    /// The index behind the log.
    end: u64,
    /// Latencies with their sample numbers.
    syncs: VecDeque<(u64, Duration)>,
}

impl Samples {
    fn sample(&mut self, latencies: Distribution, end: u64, on_disk: u64, every: Duration) {
        self.number += 1;
        let done = latencies.since(&self.latencies).quantile(0.99).map(Duration::from_secs_f64);
        // A sync that does not end is not counted: its entries were in the log a look ago and still are nowhere else.
        let stuck = (on_disk < self.end.min(end)).then_some(every);
        self.syncs.extend(done.max(stuck).map(|sync| (self.number, sync)));
        let surplus = self.syncs.len().saturating_sub(SAMPLES);
        self.syncs.drain(..surplus);
        self.syncs.retain(|(number, _)| number + MEMORY > self.number);
        (self.latencies, self.end) = (latencies, end);
    }

    fn syncs(&self) -> Option<SyncLatency> {
        let times = || self.syncs.iter().map(|(_, sync)| *sync);
        let (best, worst) = (times().min()?, times().max()?);
        (self.syncs.len() == SAMPLES).then_some(SyncLatency { best, worst })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::histogram::Histogram;

    const EVERY: Duration = Duration::from_secs(1);

    /// A log whose changes are counted and looked at.
    struct Log {
        latencies: Histogram,
        samples: Samples,
    }

    impl Log {
        fn new() -> Self {
            Self { latencies: Histogram::of_durations(), samples: Samples::default() }
        }

        /// Changes that took these milliseconds, and a look with this many entries in the log and on disk.
        fn sample(&mut self, took: &[u64], end: u64, on_disk: u64) -> Option<(u64, u64)> {
            took.iter().for_each(|&ms| self.latencies.took(Duration::from_millis(ms)));
            self.samples.sample(self.latencies.distribution(), end, on_disk, EVERY);
            let ms = |sync: Duration| u64::try_from(sync.as_millis()).unwrap();
            self.samples.syncs().map(|SyncLatency { best, worst }| (ms(best), ms(worst)))
        }
    }

    #[test]
    fn three_looks_judge_and_those_that_saw_nothing_are_left_out() {
        let mut log = Log::new();
        assert_eq!(log.sample(&[1; 1_000], 9, 9), None);
        assert_eq!(log.sample(&[600], 9, 9), None);
        assert_eq!(log.sample(&[], 9, 9), None, "nothing was written");
        assert_eq!(log.sample(&[90], 9, 9), Some((1, 819)));
        assert_eq!(log.sample(&[700], 9, 9), Some((102, 819)), "the first is over");
        assert_eq!(log.sample(&[700; 2], 9, 9), Some((102, 819)));
        assert_eq!(log.sample(&[700; 3], 9, 9), Some((819, 819)), "three slow ones in a row");
        assert_eq!(log.sample(&[1], 9, 9), Some((1, 819)), "one that is not slow is enough");
    }

    #[test]
    fn what_is_long_ago_says_nothing() {
        let mut log = Log::new();
        for _ in 0..3 {
            log.sample(&[700], 9, 9);
        }
        for _ in 0..MEMORY - 3 {
            assert_eq!(log.sample(&[], 9, 9), Some((819, 819)));
        }
        assert_eq!(log.sample(&[], 9, 9), None);
    }

    #[test]
    fn a_sync_that_does_not_end_is_seen() {
        let mut log = Log::new();
        assert_eq!(log.sample(&[1], 8, 8), None);
        assert_eq!(log.sample(&[1], 9, 8), None, "it may have been written just now");
        assert_eq!(log.sample(&[], 9, 8), Some((1, 1_000)));
        assert_eq!(log.sample(&[], 9, 8), Some((1, 1_000)));
        assert_eq!(log.sample(&[], 9, 8), Some((1_000, 1_000)));
        // Taken out of the log again, it is not waited for.
        assert_eq!(log.sample(&[1], 8, 8), Some((1, 1_000)));
        assert_eq!(log.sample(&[1], 9, 8), Some((1, 1_000)));
    }
}
