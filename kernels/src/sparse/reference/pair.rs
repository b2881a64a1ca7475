//! Scores of pairs of sparse rows: one merge of two index lists a pair.

use crate::types::sparse::sparse_score::{intersect, score};
use crate::types::{Measure, SparseBatch};

/// The score of each listed pair of a row of `left` and a row of `right`.
pub(crate) fn sparse_pair(
    left: &SparseBatch<'_>,
    right: &SparseBatch<'_>,
    pairs: &[(u32, u32)],
    measure: Measure,
) -> Vec<f64> {
    let one = |&(i, j): &(u32, u32)| {
        let (a, b) = (left.row(i as usize), right.row(j as usize));
        score(measure, a, b, intersect(a.0, b.0))
    };
    pairs.iter().map(one).collect()
}
