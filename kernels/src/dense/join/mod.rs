//! Joins dense rows: an int8 filter over a few coordinates rules out most pairs, and the rest are scored as in a
//! search.
//!
//! 1. [`space`] centres the rows, and turns the threshold into a minimum dot product for each pair.
//! 2. [`principal`](crate::coding::principal) runs PCA on a sample.
//! 3. [`filter`] codes each row's leading coordinates and bounds the rest by its length. A trial on a sample decides
//!    how many coordinates that takes; with a loose threshold it is all of them, unrotated.
//!
//! Centre, directions and their number affect speed only.

mod filter;
mod job;
mod scorer;
mod space;

use std::ops::Range;

use self::filter::{Basis, Coded};
pub(crate) use self::job::{JoinJob, PairSink};
pub(crate) use self::scorer::Scorer;
pub(crate) use self::space::Space;
use crate::coding::{sample, wide};
use crate::platform::isa::Level;
use crate::simd::tile::SIDE;
use crate::types::{Cancellation, DensePairs, Metric, ScoredPair, Threshold};

/// The numbers of principal directions that are tried.
const DEPTHS: [usize; 7] = [32, 48, 64, 96, 128, 192, 256];
/// Longer rows are not rotated: the error bound of [`principal`](crate::coding::principal) assumes it, and the sample
/// would be too large.
const MAX_ROTATED_DIM: usize = 8_192;
/// Rotating a row costs about as much as it saves on this many pairs.
const PAIRS_PER_ROTATION: u64 = 2_048;
/// Rows of each side in a trial.
const TRIAL_ROWS: usize = 1_024;
/// Scoring one component of a pair costs about as much as this many int8 products in a tile.
const SCORING_COST: usize = 64;
/// Bytes of panels that stay in the second-level cache while the left rows of a task pass over them.
const CACHED_BYTES: usize = 128 << 10;

/// A join whose rows are coded.
pub(crate) struct Join<'a> {
    pairs: DensePairs<'a>,
    left: Coded,
    /// Absent in a self-join.
    right: Option<Coded>,
    level: Level,
    scorer: Scorer<'a>,
    cancellation: &'a Cancellation,
}

impl<'a> Join<'a> {
    /// Prepares a join of at least one pair.
    pub(crate) fn new(
        level: Level,
        pairs: DensePairs<'a>,
        metric: Metric,
        threshold: Threshold,
        cancellation: &'a Cancellation,
    ) -> Self {
        let space = Space::new(level, pairs.right, metric, threshold, cancellation);
        let dim = pairs.right.dim();
        // These levels multiply whole cache lines of codes, whatever the depth.
        let step = if level.lacks_vnni() { 16 } else { 64 };
        let depths = DEPTHS.into_iter().filter(|&depth| depth <= dim / 2 && depth % step == 0);
        // Finding and trying the directions costs about as much as rotating a few thousand rows.
        let rotations = (pairs.left.rows() + pairs.right.rows() + 8_192) as u64;
        let is_worthwhile = dim <= MAX_ROTATED_DIM && pairs.count() >= PAIRS_PER_ROTATION * rotations;
        let most = depths.clone().max().filter(|_| is_worthwhile);
        let directions = most.map(|most| space.directions(pairs.right, most));
        let basis = match &directions {
            Some(directions) => cheapest_basis(&space, pairs, directions, depths),
            None => Basis::axes(dim),
        };
        Self::with_basis(&space, pairs, basis)
    }

    fn with_basis(space: &Space<'a>, pairs: DensePairs<'a>, basis: Basis<'_>) -> Self {
        let left = Coded::new(space, basis, pairs.left, pairs.left.rows(), &|row| row);
        let right =
            (!pairs.triangle).then(|| Coded::new(space, basis, pairs.right, pairs.right.rows(), &|row| row));
        let scorer = Scorer::new(space.level, pairs, space.metric, space.threshold);
        Self { pairs, left, right, level: space.level, scorer, cancellation: space.cancellation }
    }

    /// The pairs within the threshold that have one of these left rows, in ascending order. The rows start at a
    /// multiple of 32.
    pub(crate) fn pairs_of(&self, rows: Range<usize>) -> Vec<ScoredPair> {
        self.scorer.pairs_among(rows.clone().zip(self.candidates(rows)), self.cancellation)
    }

    /// For each of these left rows, the partners that the filter cannot rule out, in ascending order.
    fn candidates(&self, rows: Range<usize>) -> Vec<Vec<u32>> {
        let right = self.right.as_ref().unwrap_or(&self.left);
        let panels = self.pairs.first_partner(rows.start) / SIDE..self.pairs.right.rows().div_ceil(SIDE);
        let step = (CACHED_BYTES / right.panel_bytes()).max(1);
        let mut lists = vec![Vec::new(); rows.len()];
        for first in panels.clone().step_by(step).take_while(|_| !self.cancellation.is_cancelled()) {
            let panels = first..(first + step).min(panels.end);
            self.left.filter(self.level, rows.start, right, panels, &mut lists);
        }
        for (left, list) in rows.zip(&mut lists) {
            list.drain(..list.partition_point(|&right| (right as usize) < self.pairs.first_partner(left)));
        }
        lists
    }
}

/// The axes, or the leading directions at one of the ascending `depths`, whichever costs least in a trial.
fn cheapest_basis<'d>(
    space: &Space<'_>,
    pairs: DensePairs<'_>,
    directions: &'d [f64],
    depths: impl Iterator<Item = usize>,
) -> Basis<'d> {
    let dim = pairs.right.dim();
    let mut best = Basis::axes(dim);
    let mut least = trial_cost(space, pairs, best);
    for depth in depths {
        if depth as f64 >= least {
            break;
        }
        let basis = Basis::Directions(depth, &directions[..depth * wide::padded(dim)]);
        let cost = trial_cost(space, pairs, basis);
        if cost < least {
            (best, least) = (basis, cost);
        }
    }
    best
}

/// The mean cost of a pair with this basis, in int8 products, from running the filter on a sample.
fn trial_cost(space: &Space<'_>, pairs: DensePairs<'_>, basis: Basis<'_>) -> f64 {
    // Other rows than the directions were fitted to, and other rows on each side.
    let [left, right] = [(pairs.left, 1), (pairs.right, 2)].map(|(rows, draw)| {
        Coded::new(space, basis, rows, TRIAL_ROWS, &|index| sample::nth(rows.rows(), (draw << 16) + index))
    });
    let mut lists = vec![Vec::new(); TRIAL_ROWS];
    for panel in (0..TRIAL_ROWS / SIDE).take_while(|_| !space.cancellation.is_cancelled()) {
        left.filter(space.level, 0, &right, panel..panel + 1, &mut lists);
    }
    let scoring = lists.iter().map(Vec::len).sum::<usize>() * SCORING_COST * pairs.right.dim();
    basis.depth() as f64 + scoring as f64 / (TRIAL_ROWS * TRIAL_ROWS) as f64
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
                let space = Space::new(level, pairs.right, metric, threshold, &cancellation);
                let directions = space.directions(pairs.right, 12);
                let join = Join::with_basis(&space, pairs, Basis::Directions(12, &directions));
                assert_eq!(join.pairs_of(0..ROWS), expected, "{metric}, {}", level.cpu_level());
                let candidates = join.candidates(0..ROWS).concat().len();
                assert!(candidates < expected.len() + 200, "{metric}: {candidates} of {}", pairs.count());
            }
        }
    }

    #[test]
    fn a_trial_chooses_enough_directions_and_no_more() {
        let values = rows();
        let cancellation = Cancellation::default();
        let pairs = DensePairs::of(DenseView::new(&values, ROWS, DIM).unwrap());
        for level in Level::all() {
            let space =
                Space::new(level, pairs.right, Metric::Cosine, "0.99".parse().unwrap(), &cancellation);
            let directions = space.directions(pairs.right, 32);
            assert_eq!(cheapest_basis(&space, pairs, &directions, [1, 20, 32].into_iter()).depth(), 20);
        }
    }
}
