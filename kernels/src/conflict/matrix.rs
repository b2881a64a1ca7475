//! Conflict classes of all pairs. f32 sums and counts classify sixteen pairs at a time; pairs within the error bound of
//! a threshold are decided exactly.
//!
//! Pairs that share no position have cosine and Jaccard index 0, so they are orthogonal by [`Rule::ORTHOGONAL`].

use std::convert::Infallible;
use std::ops::ControlFlow;

use crate::exact::{Comparison, ExactRows, PairView, classify, pairs_of_zero_rows, with_zero_rows};
use crate::platform::isa::Level;
use crate::sparse::scan::{Consumer, Index, LANES, Side, cosine_error, scan, take, units};
use crate::sparse::variant::{Explanation, Wants};
use crate::types::{
    Cancellation, ConflictClass, ConflictCounts, ConflictList, ConflictPair, Decimal, Rule, Thresholds,
};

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
    pairs_of_zero_rows(job).for_each(|pairs| counts.extend(&pairs));
    found.iter().fold(counts, ConflictCounts::plus)
}

/// Hands on the pairs that are not orthogonal, task by task, until the sink breaks off.
pub(crate) fn conflict_rows<B: ExactRows>(
    level: Level,
    job: &Comparison<'_, B>,
    thresholds: &Thresholds,
    sink: &(dyn Fn(&[ConflictPair]) -> ControlFlow<()> + Sync),
    cancellation: &Cancellation,
) -> ControlFlow<()> {
    let give = |pairs: &[ConflictPair]| match pairs {
        _ if cancellation.is_cancelled() => ControlFlow::Break(()),
        [] => ControlFlow::Continue(()),
        _ => sink(pairs),
    };
    pairs_of_zero_rows(job).try_for_each(|pairs| give(&pairs))?;
    let finish = |found: Found<'_, B, true>| match give(&found.sorted()) {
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
    Index::explain(level, WANTS, &left, right.as_ref())
}

fn run<B: ExactRows, const LISTS: bool, R: Send, E: Send>(
    level: Level,
    job: &Comparison<'_, B>,
    thresholds: &Thresholds,
    cancellation: &Cancellation,
    finish: impl Fn(Found<'_, B, LISTS>) -> Result<R, E> + Sync,
) -> Result<Vec<R>, E> {
    let classifier = PairClassifier::new(job, thresholds);
    let (left, right) = classifier.sides();
    let index = Index::new(level, WANTS, &left, right.as_ref());
    scan(level, &index, job.left.rows(), cancellation, |_| (), |_, ()| Found::new(&classifier), finish)
}

/// What decides pairs.
struct PairClassifier<'a, B: ExactRows> {
    job: &'a Comparison<'a, B>,
    thresholds: &'a Thresholds,
    left_norms: Vec<B::Norm>,
    /// Empty in a triangle, whose right rows are the left ones.
    right_norms: Vec<B::Norm>,
    longest: usize,
    /// Structural threshold in 10⁻⁴ times the length of each right row; empty where that may not fit.
    structural: Vec<u32>,
}

/// The longest rows of which 10⁴ · (union of positions) fits 32 bits, twice over.
const LONGEST_IN_U32: usize = 100_000;

impl<'a, B: ExactRows> PairClassifier<'a, B> {
    fn new(job: &'a Comparison<'a, B>, thresholds: &'a Thresholds) -> Self {
        let norms = |batch: &B| (0..batch.rows()).map(|row| batch.norm(row)).collect();
        let left_norms = norms(job.left);
        let right_norms = if job.triangle { Vec::new() } else { norms(job.right) };
        let lens = |batch: &'a B| batch.indptr().windows(2).map(|row| row[1] - row[0]);
        let longest = lens(job.left).chain(lens(job.right)).max().unwrap_or(0);
        let t = thresholds.structural.ten_thousandths().unsigned_abs();
        #[expect(clippy::cast_possible_truncation, reason = "at most 10⁵")]
        let scaled = |len: usize| len as u32 * t;
        let structural =
            if longest <= LONGEST_IN_U32 { lens(job.right).map(scaled).collect() } else { Vec::new() };
        Self { job, thresholds, left_norms, right_norms, longest, structural }
    }

    fn right_norms(&self) -> &[B::Norm] {
        if self.job.triangle { &self.left_norms } else { &self.right_norms }
    }

    fn sides(&self) -> (Side<'a>, Option<Side<'a>>) {
        let side = |batch: &'a B, norms: &[B::Norm]| {
            let roots = norms.iter().map(|&norm| B::root(norm));
            let units = units(batch.indptr(), &batch.scaled_values(), roots);
            Side { indptr: batch.indptr(), indices: batch.indices(), units }
        };
        let left = side(self.job.left, &self.left_norms);
        (left, (!self.job.triangle).then(|| side(self.job.right, self.right_norms())))
    }

    /// The class of a pair of rows that share `count` ≥ 1 positions.
    fn verdict(&self, i: usize, j: usize, dot: f32, count: u32) -> Option<ConflictPair> {
        let job = self.job;
        let pair =
            Guarded { classifier: self, i, j, cosine: f64::from(dot), error: cosine_error(count as usize) };
        let counts = (job.left.row_len(i), job.right.row_len(j), u64::from(count));
        let (class, rule) = classify(counts, &pair, || job.key_relation(i, j), self.thresholds);
        #[expect(clippy::cast_possible_truncation, reason = "batches have at most u32::MAX rows")]
        let (left, right) = (i as u32, j as u32);
        (class != ConflictClass::Orthogonal).then_some(ConflictPair { left, right, class, rule })
    }
}

/// A pair whose cosine is known within a bound; asked nearer than that, it is computed exactly.
struct Guarded<'a, B: ExactRows> {
    classifier: &'a PairClassifier<'a, B>,
    i: usize,
    j: usize,
    cosine: f64,
    error: f64,
}

impl<B: ExactRows> Guarded<'_, B> {
    fn exact(&self) -> impl PairView {
        let Comparison { left, right, .. } = *self.classifier.job;
        let dot = left.dot(self.i, right, self.j);
        let norms = (self.classifier.left_norms[self.i], self.classifier.right_norms()[self.j]);
        left.pair((self.i, norms.0), right, (self.j, norms.1), dot)
    }
}

impl<B: ExactRows> PairView for Guarded<'_, B> {
    fn cosine_at_least(&self, t: Decimal) -> bool {
        let distance = self.cosine - t.to_f64();
        if distance.abs() > self.error { distance > 0.0 } else { self.exact().cosine_at_least(t) }
    }

    fn cosine_magnitude_below(&self, t: Decimal) -> bool {
        let distance = self.cosine.abs() - t.to_f64();
        if distance.abs() > self.error { distance < 0.0 } else { self.exact().cosine_magnitude_below(t) }
    }

    fn norm_ratio_at_least(&self, t: Decimal) -> bool {
        self.exact().norm_ratio_at_least(t)
    }
}

/// The pairs of one task that are not orthogonal, listed or only counted.
struct Found<'a, B: ExactRows, const LISTS: bool> {
    classifier: &'a PairClassifier<'a, B>,
    pairs: Vec<ConflictPair>,
    counts: ConflictCounts,
}

impl<'a, B: ExactRows, const LISTS: bool> Found<'a, B, LISTS> {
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

    fn take(&mut self, pair: Option<ConflictPair>) {
        match pair {
            Some(pair) if LISTS => self.pairs.push(pair),
            Some(pair) => self.counts.extend(&[pair]),
            None => {}
        }
    }
}

impl<B: ExactRows, const LISTS: bool> Consumer for Found<'_, B, LISTS> {
    const WANTS: Wants = WANTS;

    #[inline(always)]
    fn segment<S: pulp::Simd>(&mut self, _: S, i: usize, first: usize, dots: &mut [f32], counts: &mut [u32]) {
        let classifier = self.classifier;
        let rules = Rules::of(classifier, i);
        let mut tally = [[0u32; LANES]; Code::DECIDED.len()];
        let mut dots = &dots[..];
        let mut counts = &counts[..];
        let mut structural = classifier.structural.get(first..).unwrap_or_default();
        let mut j = first;
        while !dots.is_empty() {
            // A last group that is not full is filled up with pairs that share nothing.
            let d = take(&mut dots);
            let c = take(&mut counts);
            let s = take(&mut structural);
            let codes = rules.codes(&d, &c, &s);
            if codes.iter().fold(0, |any, code| any | code) != 0 {
                if LISTS {
                    for lane in 0..LANES {
                        if codes[lane] != Code::ORTHOGONAL {
                            self.take(match Code::pair(codes[lane], i, j + lane) {
                                None => classifier.verdict(i, j + lane, d[lane], c[lane]),
                                decided => decided,
                            });
                        }
                    }
                } else {
                    for (tally, code) in tally.iter_mut().zip(Code::DECIDED) {
                        for lane in 0..LANES {
                            tally[lane] += u32::from(codes[lane] == code);
                        }
                    }
                    if codes.iter().fold(0, |most, &code| most.max(code)) == Code::UNDECIDED {
                        for lane in (0..LANES).filter(|&lane| codes[lane] == Code::UNDECIDED) {
                            self.take(classifier.verdict(i, j + lane, d[lane], c[lane]));
                        }
                    }
                }
            }
            j += LANES;
        }
        if !LISTS {
            for (tally, code) in tally.iter().zip(Code::DECIDED) {
                if let Some(pair) = Code::pair(code, 0, 0) {
                    self.counts.add(pair.class, pair.rule, tally.iter().map(|&n| u64::from(n)).sum());
                }
            }
        }
    }

    #[inline(always)]
    fn touched(&mut self, i: usize, j: usize, dot: f32, count: u32) {
        let structural = self.classifier.structural.get(j).copied().unwrap_or(0);
        let code = Rules::of(self.classifier, i).code(dot, count, structural);
        if code != Code::ORTHOGONAL {
            self.take(match Code::pair(code, i, j) {
                None => self.classifier.verdict(i, j, dot, count),
                decided => decided,
            });
        }
    }
}

/// What lanes say of a pair: the rule that decides it.
struct Code;

impl Code {
    const ORTHOGONAL: u32 = 0;
    const UNDECIDED: u32 = 255;
    const SAME_DIRECTION: u32 = Rule::SAME_DIRECTION.number() as u32;
    const STRUCTURE: u32 = Rule::STRUCTURE.number() as u32;
    const OPPOSITE_DIRECTION: u32 = Rule::OPPOSITE_DIRECTION.number() as u32;
    const OTHERWISE: u32 = Rule::OTHERWISE.number() as u32;
    const DECIDED: [u32; 4] =
        [Self::SAME_DIRECTION, Self::STRUCTURE, Self::OPPOSITE_DIRECTION, Self::OTHERWISE];

    /// A pair that a rule decided; `None` where none has yet.
    #[inline(always)]
    fn pair(code: u32, i: usize, j: usize) -> Option<ConflictPair> {
        if code == Self::UNDECIDED {
            return None;
        }
        #[expect(clippy::cast_possible_truncation, reason = "at most u32::MAX rows, and nine rules")]
        let (left, right, rule) = (i as u32, j as u32, code as u8);
        Some(ConflictPair { left, right, class: Rule::class_of(rule), rule: Rule::new(rule) })
    }
}

/// The rules for one left row, for lanes: thresholds moved by the error bound to either side.
///
/// Rules 2, 3 and 8 ask for keys, and 1 for zero rows, which never get here: without keys rules 4, 5, 6, 7 and 9 are
/// all there is, and with keys whatever is not orthogonal is decided exactly. A pair that rule 2 or 3 could decide is
/// not orthogonal by rule 6: it has the Jaccard index 1 ≥ structural or, with that rule off, a cosine of at least
/// orthogonal in magnitude.
struct Rules {
    /// Certainly below the threshold: under the first; certainly at or above it: from the second on.
    orthogonal: (f32, f32),
    conflict: (f32, f32),
    /// Structural threshold in 10⁻⁴ times the length of the row.
    structural: u32,
    /// shared · 10⁴ ≥ t · (a + b − shared) is shared · (10⁴ + t) ≥ t · (a + b).
    factor: u32,
    /// Whether lanes may decide anything but orthogonal pairs.
    decides: bool,
    /// Whether lanes may compare counts.
    counts: bool,
}

impl Rules {
    #[inline(always)]
    fn of<B: ExactRows>(classifier: &PairClassifier<'_, B>, i: usize) -> Self {
        let len = classifier.job.left.row_len(i);
        let error = cosine_error(len.min(classifier.longest));
        #[expect(clippy::cast_possible_truncation, reason = "rounded away from the threshold")]
        let around =
            |t: Decimal| (((t.to_f64() - error) as f32).next_down(), ((t.to_f64() + error) as f32).next_up());
        let t = classifier.thresholds.structural.ten_thousandths().unsigned_abs();
        let counts = classifier.longest <= LONGEST_IN_U32;
        #[expect(clippy::cast_possible_truncation, reason = "at most 10⁵ where it is used")]
        let structural = if counts { len as u32 * t } else { 0 };
        Self {
            orthogonal: around(classifier.thresholds.orthogonal),
            conflict: around(classifier.thresholds.conflict),
            structural,
            factor: 10_000 + t,
            decides: classifier.job.keys.is_none() && counts,
            counts,
        }
    }

    #[inline(always)]
    fn code(&self, dot: f32, count: u32, structural: u32) -> u32 {
        let magnitude = dot.abs();
        let same = dot >= self.conflict.1;
        let not_same = dot < self.conflict.0;
        let structural = count.wrapping_mul(self.factor) >= self.structural.wrapping_add(structural);
        let structural = structural | !self.counts;
        let orthogonal = magnitude < self.orthogonal.0;
        let not_orthogonal = magnitude >= self.orthogonal.1;
        let mirrored = dot <= -self.conflict.1;
        let not_mirrored = dot > -self.conflict.0;
        // From the last rule to the first, each overruling those after it.
        let mut code = if not_mirrored { Code::OTHERWISE } else { Code::UNDECIDED };
        code = if mirrored { Code::OPPOSITE_DIRECTION } else { code };
        code = if not_orthogonal { code } else { Code::UNDECIDED };
        code = if orthogonal { Code::ORTHOGONAL } else { code };
        code = if structural { Code::STRUCTURE } else { code };
        code = if not_same { code } else { Code::UNDECIDED };
        code = if same { Code::SAME_DIRECTION } else { code };
        code = if self.decides | (code == Code::ORTHOGONAL) { code } else { Code::UNDECIDED };
        if count == 0 { Code::ORTHOGONAL } else { code }
    }

    #[inline(always)]
    fn codes(&self, dots: &[f32; LANES], counts: &[u32; LANES], structural: &[u32; LANES]) -> [u32; LANES] {
        let mut codes = [0; LANES];
        for lane in 0..LANES {
            codes[lane] = self.code(dots[lane], counts[lane], structural[lane]);
        }
        codes
    }
}
