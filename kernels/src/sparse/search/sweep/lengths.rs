//! What the sweep needs to know of the rows' norms, unless it normalises them.
//!
//! Let P be the median norm, and call (P² − ‖x‖²)/2 the *shortfall* of a row x. Then
//! q·x + shortfall = (‖q‖² + P² − ‖q − x‖²)/2, so the sweep ranks by distance if it adds the shortfalls to its sums.
//! It finds only positive sums, which is enough: half of the rows have a shortfall that is not negative.
//!
//! The longest row decides the unit of the sums. If a few rows are far longer than all others, they are left out of the
//! index, and every query has them as candidates.

use super::super::corpus::SparseCorpus;
use super::index::TINY;
use crate::coding::sample::median;

/// The most rows that are left out, and how many times longer they must be than the next.
const MAX_LONG_ROWS: usize = 16;
const LONG_NORM: f64 = 8.0;
/// The range of the sums is at least this many times the rounding error of a shortfall.
const MIN_RANGE_IN_ERRORS: f64 = 1e7;

pub(super) struct RowLengths {
    /// The rows that are left out, in ascending order.
    pub(super) long_rows: Vec<u32>,
    /// The greatest norm of the others.
    pub(super) longest: f64,
    /// Each row's shortfall, over the square of that norm.
    pub(super) shortfalls: Vec<f32>,
    /// At least the greatest shortfall.
    pub(super) max_shortfall: f64,
    /// P².
    median_square: f64,
    /// The relative error of a squared norm in f64.
    rounding: f64,
}

impl RowLengths {
    /// Those of rows that are scaled to a norm of 1.
    pub(super) const NORMALISED: Self = Self {
        long_rows: Vec::new(),
        longest: 1.0,
        shortfalls: Vec::new(),
        max_shortfall: 0.0,
        median_square: 1.0,
        rounding: 0.0,
    };

    /// The corpus has at least one row.
    pub(super) fn of(corpus: &SparseCorpus<'_>) -> Self {
        let norms = &corpus.norms().of_rows;
        let limit = long_norm(norms);
        let long_rows = (0..).zip(norms).filter(|&(_, &norm)| norm > limit).map(|(row, _)| row).collect();
        let longest = norms.iter().copied().filter(|&norm| norm <= limit).fold(TINY, f64::max);
        let shortest = norms.iter().copied().fold(longest, f64::min);

        let median_square = median(norms.clone()).powi(2);
        let shortfall = |norm: f64| (median_square - norm * norm) / 2.0;
        let shortfalls = norms.iter().map(|&norm| (shortfall(norm) / (longest * longest)) as f32).collect();

        let rounding = (corpus.max_len + 16) as f64 * f64::EPSILON;
        let max_shortfall = shortfall(shortest).max(MIN_RANGE_IN_ERRORS * rounding * median_square);
        Self { long_rows, longest, shortfalls, max_shortfall, median_square, rounding }
    }

    pub(super) fn is_long(&self, row: u32) -> bool {
        self.long_rows.binary_search(&row).is_ok()
    }

    /// A dot product plus shortfall that every row within this distance of a query reaches.
    pub(super) fn least_score(&self, query: &[f32], distance: f64) -> f64 {
        let of_query: f64 = query.iter().map(|&value| f64::from(value).powi(2)).sum();
        let rounding = self.rounding + query.len() as f64 * f64::EPSILON;
        ((of_query + self.median_square) * (1.0 - rounding) - distance * distance * (1.0 + rounding)) / 2.0
    }
}

/// The norm above which a row is left out.
fn long_norm(norms: &[f64]) -> f64 {
    let mut norms = Vec::from_iter(norms.iter().copied().filter(|&norm| norm > 0.0));
    match norms.len().checked_sub(MAX_LONG_ROWS + 1) {
        Some(rank) => LONG_NORM * *norms.select_nth_unstable_by_key(rank, |norm| norm.to_bits()).1,
        None => f64::INFINITY,
    }
}
