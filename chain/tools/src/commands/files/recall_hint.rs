//! Suggests `--recall` as soon as the pace of an exact run shows that it will take over a minute.
//!
//! The time depends on the data, the threshold and the machine, so it is extrapolated from the progress.

use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::thread;
use std::time::{Duration, Instant};

use tensor_kernels::{Control, RecallTarget};

use crate::config::Config;
use crate::notice;

const LONG_RUN_SECONDS: f64 = 60.0;
/// Progress comes in bursts, so a pace counts only over at least this time.
const WINDOW_SECONDS: f64 = 3.0;
const SAMPLE_INTERVAL: Duration = Duration::from_millis(250);
/// Small, because the address space may be limited.
const STACK_BYTES: usize = 128 << 10;

/// A thread that follows the progress, until it has made the suggestion or this is dropped.
pub(super) struct RecallHint {
    _running: Sender<()>,
}

impl RecallHint {
    pub(super) fn start(config: &Config, control: &Control, target: RecallTarget) -> Self {
        let (running, finished) = mpsc::channel();
        if config.verbosity >= 0 {
            let config = config.clone();
            let control = control.clone();
            let watcher = thread::Builder::new().stack_size(STACK_BYTES);
            // Without the thread, only the suggestion is lost.
            let _ = watcher.spawn(move || {
                if turns_out_long(&control, &finished) {
                    suggest(&config, target);
                }
            });
        }
        Self { _running: running }
    }
}

/// Returns as soon as that is known.
fn turns_out_long(control: &Control, finished: &Receiver<()>) -> bool {
    let began = Instant::now();
    let mut estimate = Estimate::default();
    while finished.recv_timeout(SAMPLE_INTERVAL) == Err(RecvTimeoutError::Timeout) {
        let sample = Sample { seconds: began.elapsed().as_secs_f64(), fraction: control.fraction() };
        if sample.seconds + estimate.seconds_left(sample).unwrap_or(0.0) > LONG_RUN_SECONDS {
            return true;
        }
    }
    false
}

fn suggest(config: &Config, target: RecallTarget) {
    let recall = target.recall();
    let message = format!(
        "this exact run will take over a minute; --recall {recall} finds about that share of the results, and is \
         usually much faster"
    );
    notice::info(config, message);
}

#[derive(Debug, Clone, Copy)]
struct Sample {
    seconds: f64,
    fraction: f64,
}

/// Extrapolates the pace over the latest window, so that a slow start does not count.
#[derive(Default)]
struct Estimate {
    /// The samples at which the fraction had risen.
    steps: Vec<Sample>,
}

impl Estimate {
    /// Takes the next sample. Gives a time only if the work has just advanced, and has done so for long enough.
    fn seconds_left(&mut self, sample: Sample) -> Option<f64> {
        if sample.fraction <= self.steps.last().map_or(0.0, |last| last.fraction) {
            return None;
        }
        self.steps.push(sample);

        let start = self.steps.iter().rfind(|step| sample.seconds - step.seconds >= WINDOW_SECONDS)?;
        let pace = (sample.fraction - start.fraction) / (sample.seconds - start.seconds);
        Some((1.0 - sample.fraction) / pace)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The seconds that are left after these percentages, which come a second apart.
    fn seconds_left(percentages: &[u8]) -> Option<f64> {
        let mut estimate = Estimate::default();
        let mut left = None;
        for (second, &percent) in (0_u8..).zip(percentages) {
            left = estimate
                .seconds_left(Sample { seconds: second.into(), fraction: f64::from(percent) / 100.0 });
        }
        left.map(f64::round)
    }

    #[test]
    fn a_short_time_or_a_pause_gives_no_estimate() {
        assert_eq!(seconds_left(&[1, 2, 3]), None);
        assert_eq!(seconds_left(&[1, 2, 2, 2, 2]), None);
        assert_eq!(seconds_left(&[1, 2, 3, 4]), Some(96.0));
    }

    #[test]
    fn the_start_does_not_count() {
        assert_eq!(seconds_left(&[0, 0, 0, 0, 5, 10, 15, 20]), Some(16.0));
        assert_eq!(seconds_left(&[10, 20, 21, 22, 23, 24]), Some(76.0));
    }
}
