//! The search without a filter, for few rows or many results: computes every final score as a matrix, and reads the answers off it.
//!
//! Scoring the `k` rows that a filter leaves for one query takes as long as scoring several times as many for a whole
//! batch, which transposes each row only once.

use rayon::prelude::*;

use super::{Search, count, fetch};
use crate::exact::ScoreError;
use crate::shared::score_matrix::{GROUP, Strip};
use crate::shared::short_sort::{SHORT, ShortSort};
use crate::simd::score_matrix;
use crate::types::{DensePairs, Metric, Neighbor, SearchRows, SearchSpec};

/// Fewer queries do not pay for transposing the rows.
const LEAST_QUERIES: usize = 4 * GROUP;
/// The most components of the rows of a mask, since they are copied.
const MOST_COPIED: usize = 1 << 22;
/// The most queries of a task, and the most scores.
const TASK_QUERIES: usize = 128;
const TASK_SCORES: usize = 1 << 21;
/// Up to this `k`, a rough floor is worth more than selecting the exact one.
const FEW: usize = 16;

/// Whether this is faster than a scan. Preparing a query for that costs about as much as 128 scores here, and each wanted
/// row another 12.
pub(super) fn pays(search: &Search<'_>, queries: usize) -> bool {
    let (picks, SearchSpec { goal, only, limits, .. }) = (search.picks(), search.spec);
    let wanted = if limits.is_empty() && goal.threshold.is_none() { goal.k.unwrap_or(usize::MAX) } else { 0 };
    let most_values = if only.is_some() { MOST_COPIED } else { usize::MAX };
    queries >= LEAST_QUERIES
        && picks.len() <= wanted.saturating_mul(12).saturating_add(128).min(TASK_SCORES / LEAST_QUERIES)
        && (1..=most_values).contains(&(picks.len() * search.rows.dim()))
        && picks.iter().any(|row| search.spec.allows(row))
}

/// For each query the wanted rows of the corpus, nearest first, ties by the lower row.
pub(super) fn search(search: &Search<'_>, queries: SearchRows<'_>) -> Vec<Vec<Neighbor>> {
    let Search { level, spec, ref watch, .. } = *search;
    let rows: Vec<u32> =
        search.picks().iter().filter(|&row| spec.allows(row)).map(|row| row as u32).collect();
    let copy = spec.only.map(|_| search.rows.gather(rows.iter().map(|&row| row as usize)));
    let right = copy.as_ref().map_or(search.rows, |values| search.rows.view_of(values).into());
    let pairs = DensePairs { left: queries, right, triangle: false };
    let greatest = if spec.metric == Metric::Dot { right.greatest_magnitude() } else { 0.0 };
    count(&search.counts.scored, queries.rows() * rows.len());

    let height = queries.rows().div_ceil(rayon::current_num_threads()).min(TASK_SCORES / rows.len());
    let height = height.clamp(LEAST_QUERIES, TASK_QUERIES).next_multiple_of(GROUP);
    let mut answers = vec![Vec::new(); queries.rows()];
    answers.par_chunks_mut(height).enumerate().for_each(|(task, answers)| {
        let (first, mut scores) = (task * height, vec![0.0; answers.len() * rows.len()]);
        let strip = Strip { pairs, metric: spec.metric, first, first_right: 0, scores: &mut scores, watch };
        score_matrix::fill(level, strip);
        let (mut room, mut reader) = (queries.room(), Reader::new(search, &rows));
        let lists = (first..).zip(scores.chunks_exact(rows.len())).zip(answers);
        for ((index, scores), answer) in lists.take_while(|_| !watch.is_cancelled()) {
            let query = fetch::row(level, queries, index, &mut room);
            let error = ScoreError::new(spec.metric, query, || greatest);
            *answer = reader.nearest(query, search.limit(index), scores, error);
        }
    });
    answers
}

/// Finds the wanted rows in one query's scores after the other.
struct Reader<'a> {
    search: &'a Search<'a>,
    rows: &'a [u32],
    /// Turns a score into a key that is greater for a nearer row, and back.
    sign: f64,
    keys: Vec<f64>,
    found: Vec<Neighbor>,
    sorter: ShortSort,
}

impl<'a> Reader<'a> {
    fn new(search: &'a Search<'a>, rows: &'a [u32]) -> Self {
        let sign = if search.spec.metric == Metric::L2 { -1.0 } else { 1.0 };
        let found = vec![Neighbor { row: 0, score: 0.0 }; rows.len()];
        Self { search, rows, sign, keys: Vec::new(), found, sorter: ShortSort::default() }
    }

    fn nearest(
        &mut self,
        query: &[f32],
        limit: Option<f64>,
        scores: &[f64],
        error: ScoreError,
    ) -> Vec<Neighbor> {
        let (sign, k) = (self.sign, self.search.spec.goal.k.unwrap_or(usize::MAX));
        let least = self.reached_by(k, scores).max(limit.map_or(f64::NEG_INFINITY, |limit| sign * limit));
        let floor = if least.is_finite() { least - 2.0 * error.of(least) } else { f64::NEG_INFINITY };
        let mut len = 0;
        for (&row, &score) in self.rows.iter().zip(scores) {
            self.found[len] = Neighbor { row, score };
            len += usize::from(sign * score >= floor);
        }
        let found = &mut self.found[..len];
        if len <= SHORT {
            // By the leading bits, which leaves little to the sort below. The position keeps the keys apart.
            let key =
                |at: usize, near: &Neighbor| rough(-sign * near.score) << u8::BITS | i32::from(at as u8);
            self.sorter.sort(Some(self.search.level), found, key);
        }
        found.sort_unstable_by_key(|near| ordered(-sign * near.score));
        let (search, mut nearest) = (self.search, Vec::with_capacity(k.min(len)));
        let threshold = search.threshold();
        let is_inside =
            |score: f64| threshold.is_none_or(|t| sign * score > sign * t && !error.are_close(score, t));
        // Scores order the rows, except in stretches where each is within rounding of the next.
        for stretch in found.chunk_by_mut(|a, b| error.are_close(a.score, b.score)) {
            if nearest.len() >= k {
                break;
            }
            let Neighbor { row, score } = stretch[0];
            let is_copy = |other: &Neighbor| search.rows.are_identical(row as usize, other.row as usize);
            if is_inside(score) && stretch[1..].iter().all(is_copy) {
                stretch.sort_unstable_by_key(|near| near.row);
                nearest.extend_from_slice(stretch);
            } else {
                nearest.extend(search.rank(query, &stretch.iter().map(|near| near.row).collect::<Vec<_>>()));
            }
        }
        nearest.truncate(k);
        nearest.shrink_to_fit();
        nearest
    }

    /// A key that at least `k` rows reach.
    fn reached_by(&mut self, k: usize, scores: &[f64]) -> f64 {
        if k >= scores.len() {
            return f64::NEG_INFINITY;
        }
        self.keys.clear();
        if k > FEW {
            self.keys.extend(scores.iter().map(|score| self.sign * score));
            return *self.keys.select_nth_unstable_by_key(scores.len() - k, |&key| ordered(key)).1;
        }
        // The least of the maxima of `k` interleaved groups.
        self.keys.resize(k, f64::NEG_INFINITY);
        for scores in scores.chunks(k) {
            for (greatest, score) in self.keys.iter_mut().zip(scores) {
                // Not `max`, whose care for NaN takes further instructions.
                *greatest = if *greatest > self.sign * score { *greatest } else { self.sign * score };
            }
        }
        self.keys.iter().copied().fold(f64::INFINITY, f64::min)
    }
}

/// An integer that sorts as the number does.
const fn ordered(value: f64) -> i64 {
    let bits = value.to_bits().cast_signed();
    bits ^ ((bits >> 63) & i64::MAX)
}

/// The same in 24 bits, for which close numbers are equal.
const fn rough(value: f64) -> i32 {
    let bits = (value as f32).to_bits().cast_signed();
    (bits ^ ((bits >> 31) & i32::MAX)) >> u8::BITS
}
