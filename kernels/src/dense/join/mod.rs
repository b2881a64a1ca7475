//! Joins dense rows: an int8 filter over a few coordinates rules out most pairs, and the rest are scored as in a
//! search.
//!
//! 1. [`space`] centres the rows, and turns the threshold into a minimum dot product for each pair.
//! 2. [`principal`](crate::coding::principal) runs PCA on a sample.
//! 3. [`filter`] codes each row's leading coordinates and bounds the rest by its length. A trial on a sample decides
//!    how many coordinates that takes; with a loose threshold it is all of them, unrotated.
//! 4. The [`scorer`] decides the remaining pairs exactly.
//!
//! Centre, directions and their number affect speed only. A [`job`] runs these stages in rounds, unless its
//! [`choice`] is the k-d tree. [`reach`] uses the first three with a distance for each row, and [`groups`] leaves
//! out the pairs that connect nothing new, in a [`scan_order`] that brings crowds together.

mod choice;
mod filter;
mod groups;
mod job;
mod reach;
mod scan_order;
mod scorer;
mod space;

use std::ops::Range;

pub(crate) use self::choice::{DenseJoinPlan, always_suits_tree};
use self::filter::{Basis, CodedSide, United};
pub(crate) use self::job::{JoinJob, PairSink};
pub(crate) use self::reach::{ReachFilter, ReachTrial};
pub(crate) use self::scorer::Scorer;
use self::space::JoinSpace;
use crate::coding::sample;
use crate::platform::isa::Level;
use crate::types::{Cancellation, DensePairs, Metric, ScoredPair, SearchRows, Threshold};

/// The numbers of principal directions that are tried.
const DEPTHS: [usize; 7] = [32, 48, 64, 96, 128, 192, 256];
/// Longer rows are not rotated: the error bound of [`principal`](crate::coding::principal) assumes it, and the sample
/// would be too large.
const MAX_ROTATED_DIM: usize = 8_192;
/// Rotating a row costs about as much as it saves on this many pairs.
const PAIRS_PER_ROTATION: u64 = 2_048;
/// Finding and trying the directions costs about as much as rotating this many rows.
const SETUP_ROTATIONS: usize = 8_192;
/// Rows of each side in a trial.
const TRIAL_ROWS: usize = 1_024;
/// Scoring one component of a pair costs about as much as this many int8 products in a tile.
const SCORING_COST: usize = 64;

/// The most memory that a join of this many rows takes, those of both tables together.
#[must_use]
pub const fn dense_join_bytes(rows: usize, dim: usize) -> u64 {
    const ROW_BYTES: u64 = 100;
    const COMPONENT_BYTES: u64 = 2;

    (ROW_BYTES + COMPONENT_BYTES * dim as u64).saturating_mul(rows as u64)
}

/// Whether a join has enough pairs to repay principal directions.
pub(crate) const fn is_worth_rotating(pairs: DensePairs<'_>) -> bool {
    repays_rotating(pairs.count(), pairs.left.rows() + pairs.right.rows(), pairs.right.dim())
}

const fn repays_rotating(pairs: u64, rows: usize, dim: usize) -> bool {
    dim <= MAX_ROTATED_DIM && pairs >= PAIRS_PER_ROTATION * (rows + SETUP_ROTATIONS) as u64
}

/// The time of coding the rows of a scan, in nanoseconds on one thread.
pub(crate) fn scan_preparation_ns(pairs: DensePairs<'_>) -> f64 {
    const COMPONENT_NS: f64 = 4.0;

    (pairs.distinct_rows() + SETUP_ROTATIONS) as f64 * pairs.right.dim() as f64 * COMPONENT_NS
}

/// The mean cost of a pair in a scan without principal directions, in int8 products. They can only lower it.
pub(crate) fn scan_cost(
    level: Level,
    pairs: DensePairs<'_>,
    metric: Metric,
    threshold: Threshold,
    cancellation: &Cancellation,
) -> f64 {
    const SAMPLE_ROWS: usize = 128;

    let space = JoinSpace::new(level, pairs, metric, threshold, cancellation);
    trial_cost(&space, pairs, Basis::axes(pairs.right.dim()), SAMPLE_ROWS)
}

/// A join whose rows are coded.
pub(crate) struct CodedJoin<'a> {
    pairs: DensePairs<'a>,
    space: JoinSpace<'a>,
    left: CodedSide,
    /// Absent in a self-join.
    right: Option<CodedSide>,
    scorer: Scorer<'a>,
}

impl<'a> CodedJoin<'a> {
    /// Prepares a join of at least one pair.
    pub(crate) fn new(
        level: Level,
        pairs: DensePairs<'a>,
        metric: Metric,
        threshold: Threshold,
        cancellation: &'a Cancellation,
    ) -> Self {
        Self::in_order(JoinSpace::new(level, pairs, metric, threshold, cancellation), pairs, &|row| row)
    }

    /// The same, with the row `pick(position)` at each position of the filter.
    fn in_order(space: JoinSpace<'a>, pairs: DensePairs<'a>, pick: &(dyn Fn(usize) -> usize + Sync)) -> Self {
        let axes = Basis::axes(pairs.right.dim());
        let depths = depths(space.level, pairs.right.dim());
        let Some(most) = depths.clone().max().filter(|_| is_worth_rotating(pairs)) else {
            return Self::with_basis(space, pairs, axes, pick);
        };

        let directions = space.directions(pairs.right, most, pairs.right.rows());
        let cost = |basis| trial_cost(&space, pairs, basis, TRIAL_ROWS);
        let basis = cheaper_basis(&directions, most, depths, cost(axes), cost).unwrap_or(axes);
        Self::with_basis(space, pairs, basis, pick)
    }

    fn with_basis(
        space: JoinSpace<'a>,
        pairs: DensePairs<'a>,
        basis: Basis<'_>,
        pick: &(dyn Fn(usize) -> usize + Sync),
    ) -> Self {
        let code = |rows: SearchRows<'_>| CodedSide::new(&space, basis, rows, rows.rows(), pick);
        let left = code(pairs.left);
        let right = if pairs.triangle { None } else { Some(code(pairs.right)) };
        let scorer = Scorer::new(space.level, pairs, space.metric, space.threshold);
        Self { pairs, space, left, right, scorer }
    }

    /// The pairs within the threshold that have one of these left rows, in ascending order. The rows start at a
    /// multiple of 32.
    pub(crate) fn pairs_of(&self, rows: Range<usize>) -> Vec<ScoredPair> {
        let lists = self.candidates(rows.clone(), self.pairs.right.rows(), None);
        self.scorer.pairs_among(rows.zip(lists), self.space.cancellation)
    }

    /// For each of these left rows, the partners that the filter cannot rule out, in ascending order. Most of those
    /// from `end` on are left out, and so are most that are already `united` with their row.
    fn candidates(&self, rows: Range<usize>, end: usize, united: Option<United<'_>>) -> Vec<Vec<u32>> {
        let right = self.right.as_ref().unwrap_or(&self.left);
        let right_rows = self.pairs.first_partner(rows.start)..end;
        let mut lists = self.left.candidates(&self.space, rows.clone(), right, right_rows, united);
        for (left, list) in rows.zip(&mut lists) {
            let before_partners =
                list.partition_point(|&right| (right as usize) < self.pairs.first_partner(left));
            list.drain(..before_partners);
        }
        lists
    }
}

/// The numbers of principal directions that are tried for rows of this dimension, ascending.
fn depths(level: Level, dim: usize) -> impl Iterator<Item = usize> + Clone {
    // Levels with VNNI multiply whole cache lines of codes, whatever the depth.
    let step = if level.sums_in_16_bits() { 16 } else { 64 };
    DEPTHS.into_iter().filter(move |&depth| depth <= dim / 2 && depth % step == 0)
}

/// The leading ones of `count` directions, at whichever of the ascending `depths` costs least. `None` unless that is
/// below `least`. A basis costs at least its depth.
fn cheaper_basis<'d>(
    directions: &'d [f64],
    count: usize,
    depths: impl Iterator<Item = usize>,
    mut least: f64,
    cost_of: impl Fn(Basis<'d>) -> f64,
) -> Option<Basis<'d>> {
    let mut best = None;
    for depth in depths {
        if depth as f64 >= least {
            break;
        }
        let basis = Basis::Directions(depth, &directions[..directions.len() / count * depth]);
        let cost = cost_of(basis);
        if cost < least {
            best = Some(basis);
            least = cost;
        }
    }
    best
}

/// The mean cost of a pair with this basis, in int8 products, from running the filter on `count` rows of each side.
fn trial_cost(space: &JoinSpace<'_>, pairs: DensePairs<'_>, basis: Basis<'_>, count: usize) -> f64 {
    // Other rows than the directions were fitted to, and other rows on each side.
    let code_sample = |rows: SearchRows<'_>, draw: usize| {
        CodedSide::new(space, basis, rows, count, &|index| sample::nth(rows.rows(), (draw << 16) + index))
    };
    let left = code_sample(pairs.left, 1);
    let right = code_sample(pairs.right, 2);

    let scored: usize = left.candidates(space, 0..count, &right, 0..count, None).iter().map(Vec::len).sum();
    let scoring = scored * SCORING_COST * pairs.right.dim();
    basis.depth() as f64 + scoring as f64 / (count * count) as f64
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::dense::reference;
    use crate::types::DenseView;

    const DIM: usize = 40;
    const ROWS: usize = 70;

    /// Rows whose spread falls from column to column, around a common mean. Each odd row is close to the one before.
    fn rows() -> Vec<f32> {
        let noise = |at: usize| ((at * at) as f32).sin() / (1 + at % DIM) as f32;
        let value = |at: usize| 0.1 + noise(at / (2 * DIM) * DIM + at % DIM) + 0.02 * noise(at + 100 * DIM);
        (0..ROWS * DIM).map(value).collect()
    }

    #[test]
    fn principal_directions_keep_every_pair_and_rule_out_most_others() {
        let values = rows();
        let cancellation = Cancellation::default();
        let pairs = DensePairs::of(DenseView::new(&values, ROWS, DIM).unwrap());
        for (metric, threshold) in [(Metric::Cosine, "0.99"), (Metric::L2, "0.15"), (Metric::Dot, "1.8")] {
            let threshold = threshold.parse().unwrap();
            let expected = reference::join::pairs_of(pairs, 0..ROWS, metric, threshold, &cancellation);
            assert!(!expected.is_empty(), "{metric}");
            for level in Level::all() {
                let space = JoinSpace::new(level, pairs, metric, threshold, &cancellation);
                let directions = space.directions(pairs.right, 12, ROWS);
                let join =
                    CodedJoin::with_basis(space, pairs, Basis::Directions(12, &directions), &|row| row);
                assert_eq!(join.pairs_of(0..ROWS), expected, "{metric}, {}", level.cpu_level());
                let candidates = join.candidates(0..ROWS, ROWS, None).concat().len();
                assert!(candidates < expected.len() + 200, "{metric}: {candidates} of {}", pairs.count());
            }
        }
    }

    #[test]
    fn a_join_by_magnitude_finds_both_signs_around_any_centre() {
        // Every fifth row is negated, so the centre stays among the others.
        let values = Vec::from_iter(
            rows().into_iter().enumerate().map(|(at, x)| if (at / DIM).is_multiple_of(5) { -x } else { x }),
        );
        let rows = DenseView::new(&values, ROWS, DIM).unwrap();
        let cancellation = Cancellation::default();
        let all = "-1".parse().unwrap();
        let all =
            reference::join::pairs_of(DensePairs::of(rows), 0..ROWS, Metric::Cosine, all, &cancellation);

        for threshold in ["0.99", "0.8", "0.5"].map(|text| text.parse::<Threshold>().unwrap()) {
            let expected =
                Vec::from_iter(all.iter().copied().filter(|pair| pair.score.abs() >= threshold.to_f64()));
            assert!(
                expected.iter().any(|pair| pair.score < 0.0) && expected.iter().any(|pair| pair.score > 0.0)
            );
            for level in Level::all() {
                let pairs = DensePairs::by_magnitude(rows.into());
                let space = JoinSpace::new(level, pairs, Metric::Cosine, threshold, &cancellation);
                let directions = space.directions(pairs.right, 13, ROWS);
                let join =
                    CodedJoin::with_basis(space, pairs, Basis::Directions(13, &directions), &|row| row);
                assert_eq!(join.pairs_of(0..ROWS), expected, "{threshold}, {}", level.cpu_level());
                let candidates = join.candidates(0..ROWS, ROWS, None).concat().len();
                assert!(candidates < expected.len() + 500, "{threshold}: {candidates} of {}", pairs.count());
            }
        }
    }

    #[test]
    fn a_trial_chooses_enough_directions_and_no_more() {
        let values = rows();
        let cancellation = Cancellation::default();
        let pairs = DensePairs::of(DenseView::new(&values, ROWS, DIM).unwrap());
        for level in Level::all() {
            let space = JoinSpace::new(level, pairs, Metric::Cosine, "0.99".parse().unwrap(), &cancellation);
            let directions = space.directions(pairs.right, 32, ROWS);
            let cost = |basis| trial_cost(&space, pairs, basis, TRIAL_ROWS);
            let basis = cheaper_basis(&directions, 32, [1, 20, 32].into_iter(), cost(Basis::axes(DIM)), cost);
            assert_eq!(basis.map(Basis::depth), Some(20));
        }
    }
}
