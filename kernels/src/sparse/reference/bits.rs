//! Search and join in rows of bits, one byte at a time.

use crate::exact::SetThreshold;
use crate::types::{BitMetric, BitPairs, BitView, Neighbor, ScoredPair};

/// The `k` nearest rows within the threshold.
pub(crate) fn nearest(corpus: BitView<'_>, query: &[u8], k: usize, threshold: SetThreshold) -> Vec<Neighbor> {
    let mut found = Vec::new();
    for row in 0..corpus.rows() {
        if let Some(score) = score(query, corpus.row(row), threshold) {
            found.push(Neighbor { row: row as u32, score });
        }
    }

    // The sort is stable, so ties stay in the order of their rows.
    found.sort_by(|a, b| match threshold.metric() {
        BitMetric::Hamming => a.score.total_cmp(&b.score),
        BitMetric::Jaccard => b.score.total_cmp(&a.score),
    });
    found[..k.min(found.len())].to_vec()
}

/// The pairs of one left row.
pub(crate) fn pairs_of(pairs: BitPairs<'_>, left: usize, threshold: SetThreshold) -> Vec<ScoredPair> {
    let first = if pairs.triangle { left + 1 } else { 0 };
    let mut found = Vec::new();
    for right in first..pairs.right.rows() {
        let (a, b) = (pairs.left.row(left), pairs.right.row(right));
        if pairs.skip_empty_rows && a.iter().chain(b).all(|&byte| byte == 0) {
            continue;
        }
        if let Some(score) = score(a, b, threshold) {
            found.push(ScoredPair { left: left as u32, right: right as u32, score });
        }
    }
    found
}

/// The score of two rows, if it meets the threshold.
fn score(a: &[u8], b: &[u8], threshold: SetThreshold) -> Option<f64> {
    let shared = |a: &[u8], b: &[u8]| a.iter().zip(b).map(|(a, b)| (a & b).count_ones() as usize).sum();
    let score = threshold.metric().score(shared(a, b), shared(a, a), shared(b, b));
    threshold.admits(score).then_some(score)
}
