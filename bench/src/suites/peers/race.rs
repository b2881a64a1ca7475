//! Runs one workload at one thread count, interleaving each peer's runs with ours.

use std::time::Duration;

use tensor_kernels::{CpuLevel, Kernels};

use super::contender::{Contender, Sample};
use super::workloads::{Verdict, Workload};
use crate::error::{BenchError, PeerError};
use crate::harness::runner::wrong;
use crate::record::Case;
use crate::record::names::{KERNELS, PAIR_COUNTS};
use crate::record::ratios::time;
use crate::record::timing::Budget;
use crate::record::work::Work;

/// What became of one implementation.
#[derive(Debug)]
pub struct Outcome {
    /// The workload's id.
    pub id: String,
    /// Who.
    pub name: String,
    /// Worker threads.
    pub threads: usize,
    /// Its figures, if there are any.
    pub case: Option<Case>,
    /// Why there are none.
    pub failure: Option<String>,
    /// A peer's time over ours, in the runs in which the two alternated.
    pub ratio: Option<f64>,
}

/// Our side is resident for the whole race; peers come and go one at a time, so that memory holds one of them.
pub struct Race<'a> {
    pub id: &'a str,
    pub workload: &'a dyn Workload,
    work: Work,
    pub threads: usize,
    pub level: CpuLevel,
    budget: Budget,
    ours: Option<Box<dyn Contender + 'a>>,
    our_samples: Vec<Sample>,
    our_verdict: Option<Verdict>,
    outcomes: Vec<Outcome>,
}

impl<'a> Race<'a> {
    /// A race with only ourselves in it, run and checked once.
    pub fn new(
        id: &'a str,
        workload: &'a dyn Workload,
        kernels: &'a Kernels,
        budget: Budget,
    ) -> Result<Self, BenchError> {
        let work = workload.work();
        let threads = kernels.threads();
        let mut ours = workload.ours(kernels)?;
        let mut our_verdict = None;
        if let Some(ours) = &mut ours {
            let verdict = workload.check(&ours.answer()?);
            if verdict.max_error > workload.tolerance() {
                return Err(wrong(&work, KERNELS, kernels.level().name(), threads));
            }
            our_verdict = Some(verdict);
        }

        Ok(Self {
            id,
            workload,
            work,
            threads,
            level: kernels.level(),
            budget,
            ours,
            our_samples: Vec::new(),
            our_verdict,
            outcomes: Vec::new(),
        })
    }

    /// Runs a peer in turns with ourselves, or notes why it cannot run.
    pub fn against(
        &mut self,
        name: &str,
        peer: Result<Box<dyn Contender + '_>, PeerError>,
    ) -> Result<&Outcome, BenchError> {
        self.against_checked(name, peer, self.workload)
    }

    /// Runs our kernels on another workload as the baseline of this one.
    pub fn against_own(
        &mut self,
        name: &str,
        other: &dyn Workload,
        kernels: &Kernels,
    ) -> Result<&Outcome, BenchError> {
        let ours = other.ours(kernels)?.ok_or(PeerError::NotInstalled);
        let outcome = self.against_checked(name, ours, other)?;
        if outcome.case.as_ref().is_none_or(|case| case.max_error > other.tolerance()) {
            return Err(wrong(&other.work(), KERNELS, kernels.level().name(), kernels.threads()));
        }
        Ok(outcome)
    }

    fn against_checked(
        &mut self,
        name: &str,
        peer: Result<Box<dyn Contender + '_>, PeerError>,
        judge: &dyn Workload,
    ) -> Result<&Outcome, BenchError> {
        let earlier = self.our_samples.len();
        let measured = match peer {
            Ok(mut peer) => self.take_turns(&mut *peer, judge)?,
            Err(error) => Err(error),
        };
        let mut outcome = self.outcome(name);
        match measured {
            Ok((samples, isa, verdict)) => outcome.case = Some(self.case(name, &isa, &samples, verdict)),
            Err(error) => {
                outcome.failure = Some(error.to_string());
                // Each of our runs stays paired with one of a peer.
                self.our_samples.truncate(earlier);
            }
        }
        if let (Some(case), Some(verdict)) = (&outcome.case, self.our_verdict) {
            let ours = self.case(KERNELS, "-", &self.our_samples[earlier..], verdict);
            outcome.ratio = Some(time(case) / time(&ours));
        }
        self.outcomes.push(outcome);
        Ok(&self.outcomes[self.outcomes.len() - 1])
    }

    /// The peers that have been measured so far.
    pub fn cases(&self) -> Vec<&Case> {
        self.outcomes.iter().filter_map(|outcome| outcome.case.as_ref()).collect()
    }

    fn outcome(&self, name: &str) -> Outcome {
        let id = self.id.to_owned();
        let name = name.to_owned();
        Outcome { id, name, threads: self.threads, case: None, failure: None, ratio: None }
    }

    /// The peer's samples, instruction set and verdict. The outer error is ours, the inner one the peer's.
    fn take_turns(&mut self, peer: &mut dyn Contender, judge: &dyn Workload) -> Result<Turns, BenchError> {
        // The peer's answer is checked after a run that warms it up.
        let answer = match peer.answer() {
            Ok(answer) => answer,
            Err(error) => return Ok(Err(error)),
        };
        let verdict = judge.check(&answer);
        drop(answer);
        let mut samples = Vec::new();
        let mut spent = Duration::ZERO;
        while (samples.len() < self.budget.runs && spent < time_limit(self.budget))
            || spent < self.budget.time
        {
            let ours = self.ours.as_mut().map(|ours| ours.sample()).transpose()?;
            self.our_samples.extend(ours);
            let sample = match peer.sample() {
                Ok(sample) => sample,
                Err(error) => return Ok(Err(error)),
            };
            // The slower side counts, or a fast peer would make us run a slow case hundreds of times.
            spent = spent.saturating_add(sample.0.max(ours.unwrap_or_default().0));
            samples.push(sample);
        }
        Ok(Ok((samples, peer.isa(), verdict)))
    }

    /// Everybody's outcome, ours first.
    pub fn finish(mut self) -> Result<Vec<Outcome>, BenchError> {
        let mut outcome = self.outcome(KERNELS);
        match (&mut self.ours, self.our_verdict) {
            (Some(ours), Some(verdict)) => {
                let spent = |samples: &[Sample]| samples.iter().map(|sample| sample.0).sum::<Duration>();
                while self.our_samples.len() < self.budget.runs
                    && spent(&self.our_samples) < time_limit(self.budget)
                {
                    self.our_samples.push(ours.sample()?);
                }
                let isa = ours.isa();
                outcome.case = Some(self.case(KERNELS, &isa, &self.our_samples, verdict));
            }
            _ => outcome.failure = Some("operation not implemented".to_owned()),
        }
        self.outcomes.insert(0, outcome);
        Ok(self.outcomes)
    }

    fn case(&self, name: &str, isa: &str, samples: &[Sample], verdict: Verdict) -> Case {
        let wall_s = samples.iter().map(|(wall, _)| wall.as_secs_f64()).collect();
        let cpu_s = samples.iter().map(|(_, cpu)| cpu.as_secs_f64()).collect();
        let case = self.work.case(name).on(isa, self.threads);
        let mut case = case.timed((wall_s, cpu_s), self.work.units, self.work.unit);
        case.exact = verdict.exact;
        case.max_error = verdict.max_error;
        case.recall = verdict.recall;
        if let Some(inertia) = verdict.inertia {
            case.params.insert("inertia".to_owned(), inertia);
        }
        for (name, count) in PAIR_COUNTS.into_iter().zip(verdict.pairs.into_iter().flatten()) {
            case.params.insert(name.to_owned(), count as f64);
        }
        case
    }
}

type Turns = Result<(Vec<Sample>, String, Verdict), PeerError>;

/// How long a slow case runs: once it has taken this long, fewer runs than asked for are enough. It is ten times
/// what each case gets, and never less than with the default, so that `--seconds 0` leaves the number of runs to
/// `--runs`.
fn time_limit(budget: Budget) -> Duration {
    budget.time.saturating_mul(10).max(Duration::from_secs(5))
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;

    use super::*;
    use crate::suites::peers::cases::named;

    /// A peer that answers what it is told to and fails when it has no more answers.
    struct Scripted(VecDeque<Vec<f64>>);

    impl Contender for Scripted {
        fn sample(&mut self) -> Result<Sample, PeerError> {
            Ok((Duration::from_millis(5), Duration::from_millis(4)))
        }

        fn answer(&mut self) -> Result<Vec<f64>, PeerError> {
            self.0.pop_front().ok_or_else(|| PeerError::Refused("out of answers".to_owned()))
        }
    }

    #[test]
    fn runs_are_counted_where_no_time_is_asked_for() {
        let id = "sparse-one-pair";
        let workload = named::quick(id);
        let kernels = Kernels::detect().unwrap();
        let mut race = Race::new(id, &*workload, &kernels, Budget { runs: 3, time: Duration::ZERO }).unwrap();
        race.against("peer", Ok(Box::new(Scripted(vec![vec![]].into())))).unwrap();
        for outcome in race.finish().unwrap() {
            assert_eq!(outcome.case.unwrap().wall_s.len(), 3, "{}", outcome.name);
        }
    }

    #[test]
    fn right_wrong_and_broken_peers_all_get_their_line() {
        let id = "sparse-one-pair";
        let workload = named::quick(id);
        let kernels = Kernels::detect().unwrap();
        let budget = Budget { runs: 3, time: Duration::from_millis(10) };
        let right = workload.ours(&kernels).unwrap().unwrap().answer().unwrap();
        let wrong = right.iter().map(|score| score + 0.5).collect();
        let mut race = Race::new(id, &*workload, &kernels, budget).unwrap();
        for (name, answers) in [("right", vec![right]), ("wrong", vec![wrong]), ("broken", vec![])] {
            race.against(name, Ok(Box::new(Scripted(answers.into())))).unwrap();
        }
        race.against("absent", Err(PeerError::NotInstalled)).unwrap();
        let outcomes = race.finish().unwrap();
        let names: Vec<_> = outcomes.iter().map(|outcome| outcome.name.as_str()).collect();
        assert_eq!(names, [KERNELS, "right", "wrong", "broken", "absent"]);
        let case = |at: usize| outcomes[at].case.as_ref().unwrap();
        assert_eq!((case(1).exact, case(2).exact, case(1).wall_s.len()), (true, false, 3));
        assert!(case(2).max_error > 0.4);
        assert_eq!(case(0).wall_s.len(), 6, "we ran once for every turn of a peer");
        assert_eq!(outcomes[3].failure.as_deref(), Some("out of answers"));
        assert_eq!(outcomes[4].failure.as_deref(), Some("not installed"));
    }
}
