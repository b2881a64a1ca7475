//! Search and join in rows of bits, one byte at a time.

use crate::exact::SetThreshold;
use crate::types::{BitMetric, BitPairs, BitView, Neighbor, ScoredPair};

/// The `k` nearest rows within the threshold.
pub(crate) fn nearest(corpus: BitView<'_>, query: &[u8], k: usize, threshold: SetThreshold) -> Vec<Neighbor> {
    let near = |row| Some(Neighbor { row: row as u32, score: score(query, corpus.row(row), threshold)? });
    let mut found: Vec<_> = (0..corpus.rows()).filter_map(near).collect();
    found.sort_by(|a, b| match threshold.metric() {
        BitMetric::Hamming => a.score.total_cmp(&b.score),
        BitMetric::Jaccard => b.score.total_cmp(&a.score),
    });
    found[..k.min(found.len())].to_vec()
}

/// The pairs of one left row.
pub(crate) fn pairs_of(pairs: BitPairs<'_>, left: usize, threshold: SetThreshold) -> Vec<ScoredPair> {
    let pair = |right| {
        let (a, b) = (pairs.left.row(left), pairs.right.row(right));
        let is_skipped = pairs.skip_empty_rows && a.iter().chain(b).all(|&byte| byte == 0);
        let score = score(a, b, threshold).filter(|_| !is_skipped)?;
        Some(ScoredPair { left: left as u32, right: right as u32, score })
    };
    (if pairs.triangle { left + 1 } else { 0 }..pairs.right.rows()).filter_map(pair).collect()
}

fn score(a: &[u8], b: &[u8], threshold: SetThreshold) -> Option<f64> {
    let shared = |a: &[u8], b: &[u8]| a.iter().zip(b).map(|(a, b)| (a & b).count_ones() as usize).sum();
    Some(threshold.metric().score(shared(a, b), shared(a, a), shared(b, b))).filter(|&s| threshold.admits(s))
}
