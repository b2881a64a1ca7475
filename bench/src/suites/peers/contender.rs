//! The interface of a timed implementation: run once, and return the last result for checking.

use std::time::Duration;

use crate::error::PeerError;
use crate::record::timing::timed;

/// Wall-clock and processor time of one run.
pub type Sample = (Duration, Duration);

/// One implementation with its inputs in memory.
pub trait Contender {
    /// Runs once.
    fn sample(&mut self) -> Result<Sample, PeerError>;

    /// The result of the last run, flat, as [`Workload::check`](super::workloads::Workload::check) reads it.
    fn answer(&mut self) -> Result<Vec<f64>, PeerError>;

    /// The instruction set it says it uses; `-` where it does not say.
    fn isa(&self) -> String {
        "-".to_owned()
    }
}

/// A contender inside this process: `run` is timed, `answer` turns its result into numbers and is not.
pub struct Resident<R, A, T> {
    run: R,
    answer: A,
    last: Option<T>,
    isa: String,
}

impl<R: FnMut() -> T, A: Fn(&T) -> Vec<f64>, T> Resident<R, A, T> {
    /// A contender from its two halves.
    pub fn new(isa: &str, run: R, answer: A) -> Self {
        Self { run, answer, last: None, isa: isa.to_owned() }
    }
}

impl<R: FnMut() -> T, A: Fn(&T) -> Vec<f64>, T> Contender for Resident<R, A, T> {
    fn sample(&mut self) -> Result<Sample, PeerError> {
        drop(self.last.take());
        let (result, wall, cpu) = timed(&mut self.run);
        self.last = Some(result);
        Ok((wall, cpu))
    }

    fn answer(&mut self) -> Result<Vec<f64>, PeerError> {
        Ok((self.answer)(&*self.last.get_or_insert_with(&mut self.run)))
    }

    fn isa(&self) -> String {
        self.isa.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_answer_is_that_of_the_last_run() {
        let mut runs = 0;
        let mut contender = Resident::new(
            "-",
            || {
                runs += 1;
                runs
            },
            |&run| vec![f64::from(run)],
        );
        contender.sample().unwrap();
        contender.sample().unwrap();
        assert_eq!(contender.answer().unwrap(), [2.0]);
        assert_eq!(contender.answer().unwrap(), [2.0], "asking does not run it again");
    }
}
