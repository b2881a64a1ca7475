//! The reference join of dense rows: scores every pair and decides it exactly.

use std::ops::Range;

use crate::exact::Refiner;
use crate::types::{Cancellation, DensePairs, Metric, ScoredPair, Threshold};

/// The pairs within the threshold that have one of these left rows, in ascending order.
pub(crate) fn pairs_of(
    pairs: DensePairs<'_>,
    rows: Range<usize>,
    metric: Metric,
    threshold: Threshold,
    cancellation: &Cancellation,
) -> Vec<ScoredPair> {
    let mut left_scratch = pairs.left.scratch();
    let mut right_scratch = pairs.right.scratch();
    let mut found = Vec::new();
    for left in rows {
        if cancellation.is_cancelled() {
            break;
        }
        let refiner = Refiner::new(metric, pairs.right, pairs.left.row(left, &mut left_scratch));
        let partners =
            (pairs.first_partner(left)..pairs.right.rows()).take_while(|_| !cancellation.is_cancelled());
        let candidates = partners.map(|right| refiner.candidate(right as u32, &mut right_scratch));
        found.extend(refiner.pairs_within(left as u32, candidates, threshold));
    }
    found
}
