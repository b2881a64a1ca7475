//! Tells from the progress of a run that it will take long.
//!
//! The time of an exact run depends on the data, the threshold and the machine, so it is extrapolated.

use std::time::Duration;

const LONG_RUN_SECONDS: f64 = 60.0;
/// Progress comes in bursts, so a pace counts only over at least this time.
const WINDOW_SECONDS: f64 = 3.0;

#[derive(Debug, Clone, Copy)]
struct Sample {
    seconds: f64,
    fraction: f64,
}

/// Extrapolates the pace over the latest window, so that a slow start does not count.
#[derive(Debug, Default)]
pub struct Pace {
    /// The samples at which the fraction had risen.
    steps: Vec<Sample>,
}

impl Pace {
    /// Takes the next sample of the progress, and says whether the run takes over a minute.
    pub fn is_long(&mut self, elapsed: Duration, fraction: f64) -> bool {
        let seconds = elapsed.as_secs_f64();
        seconds + self.seconds_left(Sample { seconds, fraction }).unwrap_or(0.0) > LONG_RUN_SECONDS
    }

    /// Gives a time only if the work has just advanced, and has done so for long enough.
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
        let mut pace = Pace::default();
        let mut left = None;
        for (second, &percent) in (0_u8..).zip(percentages) {
            left = pace.seconds_left(Sample { seconds: second.into(), fraction: f64::from(percent) / 100.0 });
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
