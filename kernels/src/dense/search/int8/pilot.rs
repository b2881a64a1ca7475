//! Guesses the cutoffs for a large `k` by a pilot scan of a sample of the rows.
//!
//! A guaranteed cutoff rises so slowly that most rows that pass it are dropped later. A guessed cutoff is confirmed if
//! the query's results reach it. Otherwise that query is scanned again.

use super::Int8Scan;
use crate::coding::sample;
use crate::dense::search::{DenseSearch, QueryRow};
use crate::exact::ScoreError;
use crate::simd::vectors::greatest_magnitude;
use crate::types::{Metric, Neighbor, RowMask, SearchSpec};

/// For fewer neighbours, rows or queries, the pilot takes longer than it saves.
pub(super) const MIN_K: usize = 64;
const MIN_ROWS: usize = 2_048;
const MIN_QUERIES: usize = 4;
/// One row in this many is in the sample.
const STRIDE: usize = 20;

impl Int8Scan<'_> {
    pub(super) fn answer_with_pilot(&self, queries: &[QueryRow<'_>], shares: usize) -> Vec<Vec<Neighbor>> {
        let k = match self.search.spec.goal.k {
            Some(k) if self.pilot_pays(queries, k) => k,
            _ => return self.answer(queries, shares),
        };

        let guessing = self.with_guessed_limits(queries, k, shares);
        let mut answers = self.answer(&guessing, shares);

        let wrong = self.wrong_guesses(&guessing, &answers, k);
        if !wrong.is_empty() {
            let repeated = Vec::from_iter(wrong.iter().map(|&at| queries[at]));
            for (at, answer) in wrong.into_iter().zip(self.answer(&repeated, shares)) {
                answers[at] = answer;
            }
        }
        answers
    }

    fn pilot_pays(&self, queries: &[QueryRow<'_>], k: usize) -> bool {
        let rows = self.search.selection().len();
        (MIN_K..rows / 4).contains(&k)
            && rows >= MIN_ROWS
            && queries.len() >= MIN_QUERIES
            && queries.iter().all(|query| query.limit.is_none())
    }

    /// Scans a sample, and gives each query a limit that its `k` nearest rows probably reach.
    fn with_guessed_limits<'q>(
        &self,
        queries: &[QueryRow<'q>],
        k: usize,
        shares: usize,
    ) -> Vec<QueryRow<'q>> {
        let &DenseSearch { level, rows, spec, threads, cancellation, key_scale, .. } = self.search;
        let selection = self.search.selection();
        let drawn =
            (0..selection.len() / STRIDE).map(|index| selection.row(sample::nth(selection.len(), index)));
        let sample = RowMask::of(rows.rows(), drawn);

        // The sample's share of the wanted rows, and three standard deviations.
        let rank = k / STRIDE + (9 * k / STRIDE).isqrt() + 3;
        let pilot_spec = SearchSpec { only: Some(&sample), ..SearchSpec::new(spec.metric, Some(rank), None) };
        let pilot_search =
            DenseSearch { key_scale, ..DenseSearch::new(level, rows, pilot_spec, threads, cancellation) };
        let pilot = Int8Scan { search: &pilot_search, ..*self };
        let coded = self.code(queries);
        let selectors = pilot.select(queries, &coded, shares);

        let keys = selectors.into_iter().flat_map(|selector| selector.estimated_keys(rank));
        let guess = |(&query, key): (_, f64)| {
            let score = match spec.metric {
                Metric::Dot => key,
                Metric::Cosine => key + 1.0,
                Metric::L2 => (-2.0 * key).sqrt(),
            };
            QueryRow { limit: score.is_finite().then_some(score), ..query }
        };
        queries.iter().zip(keys.map(|key| f64::from(key) / key_scale)).map(guess).collect()
    }

    /// The positions of the queries whose k-th result is missing, or not clearly nearer than their guessed limit.
    fn wrong_guesses(&self, queries: &[QueryRow<'_>], answers: &[Vec<Neighbor>], k: usize) -> Vec<usize> {
        let &DenseSearch { rows, spec, .. } = self.search;
        let mut scratch = rows.scratch();
        let is_wrong = |&at: &usize| {
            let Some(guess) = queries[at].limit else { return false };
            let Some(last) = answers[at].get(k - 1) else { return true };
            let greatest = || greatest_magnitude(rows.row(last.row as usize, &mut scratch));
            !spec.metric.is_nearer(last.score, guess)
                || ScoreError::new(spec.metric, queries[at].values, greatest).are_close(last.score, guess)
        };
        (0..queries.len()).filter(is_wrong).collect()
    }
}
