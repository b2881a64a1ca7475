//! The reference join of sparse rows: one merge of two index lists for each pair.

use std::ops::ControlFlow;

use crate::exact::{FloatPair, PairView, SquaredNorm, jaccard_at_least};
use crate::types::sparse::sparse_score::{intersect, score};
use crate::types::{Cancellation, Decimal, Pairs, ScoredPair, Similarity, SparseJoinOptions};

/// Passes the pairs that score `at_least` to `sink`, one left row at a time.
pub(crate) fn sparse_join(
    pairs: &Pairs<'_>,
    options: &SparseJoinOptions,
    at_least: Decimal,
    cancellation: &Cancellation,
    sink: &dyn Fn(Vec<ScoredPair>) -> ControlFlow<()>,
) -> ControlFlow<()> {
    for row in cancellation.rows(pairs.left().rows()) {
        if options.skip_empty_rows && pairs.left().row(row).0.is_empty() {
            continue;
        }
        sink(of_row(pairs, row, options.similarity, at_least))?;
    }
    ControlFlow::Continue(())
}

/// The pairs of left row `i` whose score is `at_least`.
pub(crate) fn of_row(
    pairs: &Pairs<'_>,
    i: usize,
    similarity: Similarity,
    at_least: Decimal,
) -> Vec<ScoredPair> {
    let partners = pairs.first_partner(i)..pairs.right().rows();
    partners.filter_map(|j| scored(pairs, i, j, similarity, at_least)).collect()
}

/// The pair of left row `i` and right row `j`, if its score is `at_least`.
pub(crate) fn scored(
    pairs: &Pairs<'_>,
    i: usize,
    j: usize,
    similarity: Similarity,
    at_least: Decimal,
) -> Option<ScoredPair> {
    let (a, b) = (pairs.left().row(i), pairs.right().row(j));
    let matches = intersect(a.0, b.0);
    let passes = match similarity {
        _ if a.0.is_empty() || b.0.is_empty() => {
            // Two zero rows have the Jaccard index 1; any other score of a zero row is 0.
            similarity == Similarity::Jaccard && a.0.len() == b.0.len()
        }
        Similarity::Cosine => {
            let product = |(x, y): (u32, u32)| f64::from(a.1[x as usize]) * f64::from(b.1[y as usize]);
            let dot = matches.clone().map(product).fold(0.0, |sum, product| sum + product);
            let norms = (SquaredNorm::of_values(a.1), SquaredNorm::of_values(b.1));
            FloatPair::new(dot, norms, a, b).cosine_at_least(at_least)
        }
        Similarity::Jaccard => {
            let shared = matches.clone().count() as u64;
            jaccard_at_least(shared, (a.0.len() + b.0.len()) as u64 - shared, at_least)
        }
    };
    if !passes {
        return None;
    }

    #[expect(clippy::cast_possible_truncation, reason = "batches have at most u32::MAX rows")]
    let (left, right) = (i as u32, j as u32);
    Some(ScoredPair { left, right, score: score(similarity.into(), a, b, matches) })
}
