//! Suggests `--recall` as soon as the pace of an exact run shows that it will take over a minute.
//!
//! The time depends on the data, the threshold and the machine, so it is extrapolated from the progress.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::thread;
use std::time::{Duration, Instant};

use tensor_kernels::RecallTarget;

use crate::config::Config;
use crate::notice;

pub(super) const RECALL_OF_NEIGHBORS: f64 = 0.95;
pub(super) const RECALL_OF_PAIRS: f64 = 0.99;

const LONG_RUN_SECONDS: f64 = 60.0;
/// Progress comes in bursts, so a pace counts only over at least this time.
const WINDOW_SECONDS: f64 = 3.0;
const SAMPLE_INTERVAL: Duration = Duration::from_millis(250);
/// Small, because the address space may be limited.
const STACK_BYTES: usize = 128 << 10;

/// An exact call that the approximate method could replace.
pub(super) struct ExactCall<'a> {
    /// The target to suggest.
    pub(super) target: RecallTarget,
    /// The work of the blocks after this call, as a multiple of its own.
    pub(super) later_work: f64,
    /// The finished share of the call's current phase.
    pub(super) progress: &'a (dyn Fn() -> f64 + Sync),
}

/// The suggestion, which a command makes at most once.
pub(super) struct RecallHint<'a> {
    config: &'a Config,
    began: Instant,
    is_shown: AtomicBool,
}

impl<'a> RecallHint<'a> {
    pub(super) fn new(config: &'a Config) -> Self {
        Self { config, began: Instant::now(), is_shown: AtomicBool::new(false) }
    }

    /// Runs `work`, while another thread follows its progress.
    pub(super) fn watch<T, E>(
        &self,
        call: &ExactCall<'_>,
        work: impl FnOnce() -> Result<T, E>,
    ) -> Result<T, E> {
        if self.is_shown.load(Relaxed) || self.config.verbosity < 0 {
            return work();
        }

        let start = self.seconds();
        let value = thread::scope(|scope| {
            let (_running, finished) = mpsc::channel();
            let watcher = thread::Builder::new().stack_size(STACK_BYTES);
            // Without the thread, only the suggestion is lost.
            let _ = watcher.spawn_scoped(scope, move || self.follow(call, &finished));
            work()
        })?;

        // Many blocks can add up to a long run, though each is too short to be sampled.
        let end = self.seconds();
        if end >= WINDOW_SECONDS && call.later_work > 0.0 {
            self.show_if_long(call, end + (end - start) * call.later_work);
        }
        Ok(value)
    }

    fn follow(&self, call: &ExactCall<'_>, finished: &Receiver<()>) {
        let mut pace = Pace::default();
        while finished.recv_timeout(SAMPLE_INTERVAL) == Err(RecvTimeoutError::Timeout) {
            let sample = Sample { seconds: self.seconds(), done: (call.progress)() };
            let work_left = 1.0 - sample.done + call.later_work;
            let seconds_left = pace.seconds_of_phase(sample).map_or(0.0, |seconds| seconds * work_left);
            self.show_if_long(call, sample.seconds + seconds_left);
        }
    }

    fn show_if_long(&self, call: &ExactCall<'_>, expected_seconds: f64) {
        if expected_seconds <= LONG_RUN_SECONDS || self.is_shown.swap(true, Relaxed) {
            return;
        }
        let recall = call.target.recall();
        let message = format!(
            "this exact run will take over a minute; --recall {recall} finds about that share of the results, and is \
             usually much faster"
        );
        notice::info(self.config, message);
    }

    fn seconds(&self) -> f64 {
        self.began.elapsed().as_secs_f64()
    }
}

#[derive(Debug, Clone, Copy, Default)]
struct Sample {
    seconds: f64,
    done: f64,
}

/// The pace of a call's current phase. Each phase counts from 0 again.
#[derive(Default)]
struct Pace {
    /// The first sample with any progress, which leaves out the time of preparation.
    first: Sample,
    latest: Sample,
}

impl Pace {
    /// Takes the next sample. Estimates the time of the whole phase if it has just advanced, and for long enough.
    fn seconds_of_phase(&mut self, sample: Sample) -> Option<f64> {
        let previous = std::mem::replace(&mut self.latest, sample);
        if previous.done <= 0.0 || sample.done < previous.done {
            self.first = sample;
        }

        let seconds = sample.seconds - self.first.seconds;
        let is_reliable = sample.done > previous.done && seconds >= WINDOW_SECONDS;
        is_reliable.then(|| seconds / (sample.done - self.first.done))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The estimate after these percentages, which come a second apart.
    fn estimate(percentages: &[u8]) -> Option<f64> {
        let mut pace = Pace::default();
        let mut estimate = None;
        for (second, &percent) in (0_u8..).zip(percentages) {
            estimate =
                pace.seconds_of_phase(Sample { seconds: second.into(), done: f64::from(percent) / 100.0 });
        }
        estimate.map(f64::round)
    }

    #[test]
    fn a_short_time_or_a_pause_gives_no_estimate() {
        assert_eq!(estimate(&[1, 2, 3]), None);
        assert_eq!(estimate(&[1, 2, 2, 2, 2]), None);
        assert_eq!(estimate(&[1, 2, 3, 4]), Some(100.0));
    }

    #[test]
    fn preparation_and_earlier_phases_do_not_count() {
        assert_eq!(estimate(&[0, 0, 0, 0, 5, 10, 15, 20]), Some(20.0));
        assert_eq!(estimate(&[40, 80, 1, 2, 3, 4]), Some(100.0));
    }
}
