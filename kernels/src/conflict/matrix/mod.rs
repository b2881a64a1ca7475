//! Conflict classes of all pairs of sparse rows.
//!
//! 1. The sparse [scan](mod@crate::sparse::scan) gives each pair's cosine in f32, and its shared positions.
//! 2. [`lanes`] applies the rules to sixteen pairs at a time.
//! 3. [`classifier`] decides the pairs that are within the error bound of a threshold, or whose keys matter.
//!
//! Pairs that share no position have cosine and Jaccard index 0, so they are orthogonal by
//! [`Rule::ORTHOGONAL`](crate::Rule::ORTHOGONAL).

mod classifier;
mod lanes;

use std::convert::Infallible;
use std::ops::ControlFlow;

use self::classifier::PairClassifier;
use self::lanes::{LaneRules, RuleCode};
use crate::exact::{Comparison, ExactRows, pairs_of_zero_rows, with_zero_rows};
use crate::platform::isa::Level;
use crate::sparse::scan::{Consumer, LANES, ScanIndex, scan, take};
use crate::sparse::variant::{Explanation, Wants};
use crate::types::{Cancellation, ConflictCounts, ConflictList, ConflictPair, Thresholds};

pub(super) const WANTS: Wants = Wants { dots: true, counts: true, every_pair: false };

/// The pairs that are not orthogonal. Cost: one multiply-add per pair and shared position, plus one
/// comparison per pair for rows that meet most others.
pub(crate) fn conflict_matrix<B: ExactRows>(
    level: Level,
    job: &Comparison<'_, B>,
    thresholds: &Thresholds,
    cancellation: &Cancellation,
) -> ConflictList {
    let Ok(found) =
        run::<B, true, _, Infallible>(level, job, thresholds, cancellation, |found| Ok(found.sorted()));
    job.list(with_zero_rows(job, found.concat()))
}

/// How many pairs there are of each class and rule.
pub(crate) fn conflict_counts<B: ExactRows>(
    level: Level,
    job: &Comparison<'_, B>,
    thresholds: &Thresholds,
    cancellation: &Cancellation,
) -> ConflictCounts {
    let Ok(found) =
        run::<B, false, _, Infallible>(level, job, thresholds, cancellation, |found| Ok(found.counts));

    let mut counts = ConflictCounts::new(job.pairs());
    for pairs in pairs_of_zero_rows(job) {
        counts.extend(&pairs);
    }
    found.iter().fold(counts, ConflictCounts::plus)
}

/// Passes on the pairs that are not orthogonal, task by task, until the sink breaks.
pub(crate) fn conflict_rows<B: ExactRows>(
    level: Level,
    job: &Comparison<'_, B>,
    thresholds: &Thresholds,
    sink: &(dyn Fn(&[ConflictPair]) -> ControlFlow<()> + Sync),
    cancellation: &Cancellation,
) -> ControlFlow<()> {
    let emit = |pairs: &[ConflictPair]| match pairs {
        _ if cancellation.is_cancelled() => ControlFlow::Break(()),
        [] => ControlFlow::Continue(()),
        _ => sink(pairs),
    };
    for pairs in pairs_of_zero_rows(job) {
        emit(&pairs)?;
    }

    let finish = |found: TaskConflicts<'_, B, true>| match emit(&found.sorted()) {
        ControlFlow::Continue(()) => Ok(()),
        ControlFlow::Break(()) => Err(()),
    };
    match run::<B, true, _, ()>(level, job, thresholds, cancellation, finish) {
        Ok(_) => ControlFlow::Continue(()),
        Err(()) => ControlFlow::Break(()),
    }
}

/// Which variant runs, and why.
pub(crate) fn explain<B: ExactRows>(level: Level, job: &Comparison<'_, B>) -> Explanation {
    let thresholds = Thresholds::default();
    let classifier = PairClassifier::new(job, &thresholds);
    let (left, right) = classifier.sides();
    ScanIndex::explain(level, WANTS, &left, right.as_ref())
}

/// Scans all pairs, and returns what `finish` makes of each task's. They are listed if `LISTS`, and else only counted.
fn run<B: ExactRows, const LISTS: bool, R: Send, E: Send>(
    level: Level,
    job: &Comparison<'_, B>,
    thresholds: &Thresholds,
    cancellation: &Cancellation,
    finish: impl Fn(TaskConflicts<'_, B, LISTS>) -> Result<R, E> + Sync,
) -> Result<Vec<R>, E> {
    let classifier = PairClassifier::new(job, thresholds);
    let (left, right) = classifier.sides();
    let index = ScanIndex::new(level, WANTS, &left, right.as_ref());
    let start = |_, ()| TaskConflicts::new(&classifier);
    scan(level, &index, job.left.rows(), cancellation, |_| (), start, finish)
}

/// The pairs of one task that are not orthogonal, listed or only counted.
struct TaskConflicts<'a, B: ExactRows, const LISTS: bool> {
    classifier: &'a PairClassifier<'a, B>,
    pairs: Vec<ConflictPair>,
    counts: ConflictCounts,
}

impl<'a, B: ExactRows, const LISTS: bool> TaskConflicts<'a, B, LISTS> {
    fn new(classifier: &'a PairClassifier<'a, B>) -> Self {
        Self { classifier, pairs: Vec::new(), counts: ConflictCounts::new(0) }
    }

    /// Blocks come one after the other, each with all rows of the task.
    fn sorted(mut self) -> Vec<ConflictPair> {
        if !self.pairs.is_sorted() {
            self.pairs.sort();
        }
        self.pairs
    }

    /// Adds a pair unless it is orthogonal. If its lane left it undecided, the classifier decides.
    #[inline(always)]
    fn add_by_code(&mut self, code: u32, i: usize, j: usize, dot: f32, count: u32) {
        if code != RuleCode::ORTHOGONAL {
            let pair = match RuleCode::pair(code, i, j) {
                None => self.classifier.verdict(i, j, dot, count),
                decided => decided,
            };
            self.add(pair);
        }
    }

    fn add(&mut self, pair: Option<ConflictPair>) {
        match pair {
            Some(pair) if LISTS => self.pairs.push(pair),
            Some(pair) => self.counts.extend(&[pair]),
            None => {}
        }
    }
}

impl<B: ExactRows, const LISTS: bool> Consumer for TaskConflicts<'_, B, LISTS> {
    const WANTS: Wants = WANTS;

    #[inline(always)]
    fn segment<S: pulp::Simd>(&mut self, _: S, i: usize, first: usize, dots: &mut [f32], counts: &mut [u32]) {
        let classifier = self.classifier;
        let rules = LaneRules::of(classifier, i);
        let mut tally = [[0u32; LANES]; RuleCode::DECIDED.len()];

        let mut dots = &dots[..];
        let mut counts = &counts[..];
        let mut structural = classifier.structural.get(first..).unwrap_or_default();
        let mut j = first;
        while !dots.is_empty() {
            // A last group that is not full is padded with pairs that share nothing.
            let dots = take(&mut dots);
            let counts = take(&mut counts);
            let structural = take(&mut structural);
            let codes = rules.codes(&dots, &counts, &structural);

            if codes.iter().fold(0, |any, code| any | code) != 0 {
                if LISTS {
                    for lane in 0..LANES {
                        self.add_by_code(codes[lane], i, j + lane, dots[lane], counts[lane]);
                    }
                } else {
                    add_to_tally(&mut tally, &codes);
                    if codes.iter().fold(0, |most, &code| most.max(code)) == RuleCode::UNDECIDED {
                        for lane in (0..LANES).filter(|&lane| codes[lane] == RuleCode::UNDECIDED) {
                            self.add(classifier.verdict(i, j + lane, dots[lane], counts[lane]));
                        }
                    }
                }
            }
            j += LANES;
        }

        if !LISTS {
            for (tally, code) in tally.iter().zip(RuleCode::DECIDED) {
                if let Some(pair) = RuleCode::pair(code, 0, 0) {
                    self.counts.add(pair.class, pair.rule, tally.iter().map(|&n| u64::from(n)).sum());
                }
            }
        }
    }

    #[inline(always)]
    fn touched(&mut self, i: usize, j: usize, dot: f32, count: u32) {
        let structural = self.classifier.structural.get(j).copied().unwrap_or(0);
        let code = LaneRules::of(self.classifier, i).code(dot, count, structural);
        self.add_by_code(code, i, j, dot, count);
    }
}

/// Counts, in each lane, the pairs that each rule has decided.
#[inline(always)]
fn add_to_tally(tally: &mut [[u32; LANES]; RuleCode::DECIDED.len()], codes: &[u32; LANES]) {
    for (tally, code) in tally.iter_mut().zip(RuleCode::DECIDED) {
        for lane in 0..LANES {
            tally[lane] += u32::from(codes[lane] == code);
        }
    }
}
