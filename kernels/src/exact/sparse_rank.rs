//! Exact refinement of a sparse search: the scores of candidate rows and their exact order.
//!
//! Sums run over the stored columns in ascending order. Zeros add nothing, so they equal the sums of dense search.

use std::cell::OnceCell;
use std::cmp::Ordering;

use super::rank::measured_cosine;
use super::{Dyadic, Sum};
use crate::types::sparse::sparse_score::Row;
use crate::types::{Neighbor, SparseBatch, SparseMetric, Threshold};

/// Scores and ranks rows of a corpus for one query.
pub(crate) struct SparseRefiner<'a> {
    metric: SparseMetric,
    corpus: &'a SparseBatch<'a>,
    query: Row<'a>,
    query_square: Sum,
}

/// A row with its key: the dot product, cosine, Jaccard index or squared distance.
struct SparseCandidate {
    row: u32,
    key: f64,
    /// At least |key − exact key|, with room for the rounding of a comparison.
    bound: f64,
    exact: OnceCell<Box<ExactKey>>,
}

/// A key without rounding: `numerator / denominator`, or for the cosine `numerator / √(denominator · ‖query‖²)`.
struct ExactKey {
    numerator: Dyadic,
    denominator: Dyadic,
}

/// The values of the query and of a row, aligned by column.
#[derive(Default)]
struct AlignedValues {
    query: Vec<f32>,
    row: Vec<f32>,
}

impl AlignedValues {
    fn push(&mut self, query: f32, row: f32) {
        self.query.push(query);
        self.row.push(row);
    }

    /// A merge that writes before it knows whether the columns match, since a branch on that is unpredictable.
    fn intersect(&mut self, query: Row<'_>, row: Row<'_>) {
        self.query.resize(query.0.len(), 0.0);
        self.row.resize(query.0.len(), 0.0);
        let of_query = &mut self.query[..];
        let of_row = &mut self.row[..];

        let mut i = 0;
        let mut j = 0;
        let mut len = 0;
        while let (Some(&x), Some(&y)) = (query.0.get(i), row.0.get(j)) {
            of_query[len] = query.1[i];
            of_row[len] = row.1[j];
            i += usize::from(x <= y);
            j += usize::from(y <= x);
            len += usize::from(x == y);
        }

        self.query.truncate(len);
        self.row.truncate(len);
    }

    /// Takes the columns that contribute: those of either row for `L2`, otherwise those of both.
    fn fill(&mut self, metric: SparseMetric, query: Row<'_>, row: Row<'_>) {
        self.query.clear();
        self.row.clear();
        if metric != SparseMetric::L2 {
            return self.intersect(query, row);
        }

        let (mut i, mut j) = (0, 0);
        while i < query.0.len() || j < row.0.len() {
            // Columns are below the dimension, so none is `u32::MAX`.
            let x = *query.0.get(i).unwrap_or(&u32::MAX);
            let y = *row.0.get(j).unwrap_or(&u32::MAX);
            self.push(if x <= y { query.1[i] } else { 0.0 }, if y <= x { row.1[j] } else { 0.0 });
            i += usize::from(x <= y);
            j += usize::from(y <= x);
        }
    }
}

impl<'a> SparseRefiner<'a> {
    pub(crate) fn new(metric: SparseMetric, corpus: &'a SparseBatch<'a>, query: Row<'a>) -> Self {
        Self { metric, corpus, query, query_square: Sum::dot(query.1, query.1) }
    }

    /// The `k` nearest of `rows` that meet the threshold, nearest first, ties by the lower row.
    pub(crate) fn nearest(&self, rows: &[u32], k: usize, threshold: Option<Threshold>) -> Vec<Neighbor> {
        let mut aligned = AlignedValues::default();
        let mut candidates: Vec<SparseCandidate> =
            rows.iter().map(|&row| self.candidate(row, &mut aligned)).collect();
        if let Some(threshold) = threshold {
            candidates.retain(|candidate| self.is_within(candidate, threshold));
        }

        let nearer = |a: &SparseCandidate, b: &SparseCandidate| self.compare(a, b);
        if k < candidates.len() / 2 {
            candidates.select_nth_unstable_by(k, nearer);
            candidates.truncate(k);
        }
        candidates.sort_unstable_by(nearer);
        candidates.truncate(k);

        // The exact score meets the threshold, so a rounded score that does not is replaced by the threshold.
        let score = |key: f64| match (self.metric, threshold.map(Threshold::to_f64)) {
            (SparseMetric::L2, limit) => key.sqrt().min(limit.unwrap_or(f64::INFINITY)),
            (_, limit) => key.max(limit.unwrap_or(f64::NEG_INFINITY)),
        };
        candidates
            .iter()
            .map(|candidate| Neighbor { row: candidate.row, score: score(candidate.key) })
            .collect()
    }

    fn candidate(&self, row: u32, aligned: &mut AlignedValues) -> SparseCandidate {
        let entries = self.corpus.row(row as usize);
        aligned.fill(self.metric, self.query, entries);

        let measured = |sum: Sum| (sum.value(), sum.bound());
        let (key, bound) = match self.metric {
            SparseMetric::Dot => measured(Sum::dot(&aligned.query, &aligned.row)),
            SparseMetric::L2 => measured(Sum::squared_distance(&aligned.query, &aligned.row)),
            SparseMetric::Cosine if aligned.row.is_empty() => (0.0, 0.0),
            SparseMetric::Cosine if entries == self.query => (1.0, 0.0),
            SparseMetric::Cosine => {
                let dot = Sum::dot(&aligned.query, &aligned.row);
                let square = Sum::dot(entries.1, entries.1);
                let cosine = measured_cosine(dot, self.query_square, square);
                (cosine.value, cosine.bound)
            }
            SparseMetric::Jaccard => {
                let (shared, either) = self.jaccard(entries, aligned);
                let key = shared as f64 / either as f64;
                // Different quotients of counts below 2²⁶ round differently, so their keys are in exact order. The
                // margin of `is_within` covers the rounding against a threshold.
                (key, if either < 1 << 26 { 0.0 } else { 2.0 * key * f64::EPSILON })
            }
        };
        SparseCandidate { row, key, bound, exact: OnceCell::new() }
    }

    /// Numerator and denominator of the Jaccard index.
    fn jaccard(&self, row: Row<'_>, aligned: &AlignedValues) -> (usize, usize) {
        match self.query.0.len() + row.0.len() - aligned.row.len() {
            0 => (1, 1),
            either => (aligned.row.len(), either),
        }
    }

    /// `Less` for the one that comes first.
    fn compare(&self, a: &SparseCandidate, b: &SparseCandidate) -> Ordering {
        let ascending = decide(a.key, b.key, a.bound + b.bound).unwrap_or_else(|| self.compare_exactly(a, b));
        let nearest_first = if self.metric == SparseMetric::L2 { ascending } else { ascending.reverse() };
        nearest_first.then(a.row.cmp(&b.row))
    }

    fn compare_exactly(&self, a: &SparseCandidate, b: &SparseCandidate) -> Ordering {
        if self.corpus.row(a.row as usize) == self.corpus.row(b.row as usize) {
            return Ordering::Equal;
        }

        let (a, b) = (self.exact(a), self.exact(b));
        if self.metric != SparseMetric::Cosine {
            let scaled = |x: &ExactKey, y: &ExactKey| x.numerator.clone() * y.denominator.clone();
            return scaled(a, b).cmp(&scaled(b, a));
        }

        // The query's norm is common to both: compare dot / ‖row‖ by sign, then by square.
        a.numerator.signum().cmp(&b.numerator.signum()).then_with(|| {
            let scaled = |x: &ExactKey, y: &ExactKey| x.numerator.squared() * y.denominator.clone();
            let squares = scaled(a, b).cmp(&scaled(b, a));
            if a.numerator.signum() < 0 { squares.reverse() } else { squares }
        })
    }

    /// Whether the row is at least as near as the threshold.
    fn is_within(&self, candidate: &SparseCandidate, threshold: Threshold) -> bool {
        let is_l2 = self.metric == SparseMetric::L2;
        let t = threshold.to_f64();
        // The threshold is rounded once, and once more if squared. A square that underflows is still below every
        // squared distance but 0, and one that overflows is left to the exact comparison.
        let limit = if is_l2 { t * t.abs() } else { t };
        let rounding = if t == 0.0 { 0.0 } else { 4.0 * f64::EPSILON * limit.abs() + f64::MIN_POSITIVE };

        let ascending = decide(candidate.key, limit, candidate.bound + rounding).unwrap_or_else(|| {
            let ExactKey { numerator, denominator } = self.exact(candidate);
            match self.metric {
                SparseMetric::Dot | SparseMetric::Jaccard => threshold.cmp_ratio(numerator, denominator),
                SparseMetric::L2 => threshold.cmp_root(numerator),
                SparseMetric::Cosine => {
                    threshold.cmp_cosine(numerator, &(denominator.clone() * square(self.query.1)))
                }
            }
        });
        if is_l2 { ascending.is_le() } else { ascending.is_ge() }
    }

    fn exact<'c>(&self, candidate: &'c SparseCandidate) -> &'c ExactKey {
        candidate.exact.get_or_init(|| {
            let entries = self.corpus.row(candidate.row as usize);
            let mut aligned = AlignedValues::default();
            aligned.fill(self.metric, self.query, entries);

            let pairs = aligned.query.iter().copied().zip(aligned.row.iter().copied());
            let (numerator, denominator) = match self.metric {
                SparseMetric::Dot => (Dyadic::dot(pairs), Dyadic::integer(1)),
                SparseMetric::Cosine => (Dyadic::dot(pairs), square(entries.1)),
                SparseMetric::L2 => (Dyadic::squared_distance(pairs), Dyadic::integer(1)),
                SparseMetric::Jaccard => {
                    let (shared, either) = self.jaccard(entries, &aligned);
                    (Dyadic::integer(shared), Dyadic::integer(either))
                }
            };
            Box::new(ExactKey { numerator, denominator })
        })
    }
}

/// The order of two numbers whose errors add up to at most `bound`, if f64 can tell.
fn decide(a: f64, b: f64, bound: f64) -> Option<Ordering> {
    if (a - b).abs() > bound || bound == 0.0 { a.partial_cmp(&b) } else { None }
}

/// Σ xᵢ², exactly.
fn square(values: &[f32]) -> Dyadic {
    Sum::dot(values, values).exact().unwrap_or_else(|| Dyadic::dot(values.iter().map(|&x| (x, x))))
}
