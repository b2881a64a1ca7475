//! Guesses the cutoffs for a large `k` by a pilot scan of a sample of the rows.
//!
//! A guaranteed cutoff rises so slowly that most rows that pass it are dropped later. A guessed cutoff is confirmed if
//! the query's results reach it. Otherwise that query is scanned again.

use super::{FEW_QUERIES, Scan};
use crate::coding::sample;
use crate::dense::search::{QueryRow, Search};
use crate::exact::ScoreError;
use crate::simd::vectors::greatest_magnitude;
use crate::types::{Metric, Neighbor, RowMask, SearchSpec};

/// For fewer neighbours or rows, the pilot takes longer than it saves.
pub(super) const MIN_K: usize = 64;
const MIN_ROWS: usize = 2_048;
/// One row in this many is in the sample.
const STRIDE: usize = 20;

impl Scan<'_> {
    pub(super) fn answer_with_pilot(&self, queries: &[QueryRow<'_>], shares: usize) -> Vec<Vec<Neighbor>> {
        let &Search { level, rows, spec, threads, .. } = self.search;
        let selection = self.search.selection();
        let is_large = |k: &usize| {
            (MIN_K..selection.len() / 4).contains(k)
                && selection.len() >= MIN_ROWS
                && queries.len() > FEW_QUERIES
                && queries.iter().all(|query| query.limit.is_none())
        };
        let Some(k) = spec.goal.k.filter(is_large) else { return self.answer(queries, shares) };
        let drawn =
            (0..selection.len() / STRIDE).map(|index| selection.row(sample::nth(selection.len(), index)));
        // The sample's share of the wanted rows, and three standard deviations.
        let sample = RowMask::of(rows.rows(), drawn);
        let rank = k / STRIDE + (9 * k / STRIDE).isqrt() + 3;
        let pilot = SearchSpec { only: Some(&sample), ..SearchSpec::new(spec.metric, Some(rank), None) };
        let pilot =
            Scan { search: &Search::new(level, rows, pilot, threads, self.search.cancellation), ..*self };
        let coded = self.code(queries);
        let keys =
            pilot.select(queries, &coded, shares).into_iter().flat_map(|panel| panel.estimated_keys(rank));
        let guess = |(&query, key): (_, f64)| {
            let score = match spec.metric {
                Metric::Dot => key,
                Metric::Cosine => key + 1.0,
                Metric::L2 => (-2.0 * key).sqrt(),
            };
            QueryRow { limit: score.is_finite().then_some(score), ..query }
        };
        let guessing: Vec<_> = queries.iter().zip(keys.map(f64::from)).map(guess).collect();

        let mut answers = self.answer(&guessing, shares);
        let mut scratch = rows.scratch();
        let is_wrong = |&at: &usize| {
            let Some(guess) = guessing[at].limit else { return false };
            answers[at].get(k - 1).is_none_or(|last| {
                let greatest = || greatest_magnitude(rows.row(last.row as usize, &mut scratch));
                !spec.metric.is_nearer(last.score, guess)
                    || ScoreError::new(spec.metric, queries[at].values, greatest).are_close(last.score, guess)
            })
        };
        let wrong: Vec<usize> = (0..queries.len()).filter(is_wrong).collect();
        if !wrong.is_empty() {
            let again = self.answer(&Vec::from_iter(wrong.iter().map(|&at| queries[at])), shares);
            wrong.into_iter().zip(again).for_each(|(at, answer)| answers[at] = answer);
        }
        answers
    }
}
