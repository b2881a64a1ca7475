//! Scores of two prepared sparse vectors: one merge of two index lists.

use crate::types::sparse::sparse_score::{SharedSums, intersect};
use crate::types::{PairScores, PreparedSparse, scores};

/// The scores of a pair.
pub(crate) fn prepared_pair(a: &PreparedSparse, b: &PreparedSparse) -> PairScores {
    let mut sums = SharedSums::default();
    for (i, j) in intersect(a.vector().indices(), b.vector().indices()) {
        sums.add(a.vector().values()[i as usize], b.vector().values()[j as usize]);
    }
    scores(a, b, sums)
}
