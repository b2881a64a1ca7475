//! Guesses the cutoffs for a large `k` by a pilot search in a sample of the rows.
//!
//! A certain cutoff rises so slowly that most rows which pass it are dropped later. A guess is right if the answer reaches
//! it; the other queries are scanned again.

use super::{FEW_QUERIES, Scan};
use crate::exact::ScoreError;
use crate::kmeans::greatest_magnitude;
use crate::simd::coding::sample;
use crate::simd::search::{QueryRow, Search};
use crate::types::{Neighbor, RowMask, SearchSpec};

/// For fewer neighbours, the pilot takes longer than it saves.
const MIN_K: usize = 128;
/// One row in so many is in the sample.
const STRIDE: usize = 20;

impl Scan<'_> {
    pub(super) fn answer_with_pilot(&self, queries: &[QueryRow<'_>], shares: usize) -> Vec<Vec<Neighbor>> {
        let (&Search { level, rows, spec, threads, .. }, selection) = (self.search, self.search.selection());
        let is_large = |k: &usize| {
            (MIN_K..selection.len() / 4).contains(k)
                && queries.len() > FEW_QUERIES
                && queries.iter().all(|query| query.limit.is_none())
        };
        let Some(k) = spec.goal.k.filter(is_large) else { return self.answer(queries, shares) };
        let drawn =
            (0..selection.len() / STRIDE).map(|index| selection.row(sample::nth(selection.len(), index)));
        // The sample's share of the wanted rows, and four standard deviations.
        let (sample, rank) = (RowMask::of(rows.rows(), drawn), k / STRIDE + (16 * k / STRIDE).isqrt() + 3);
        let pilot = SearchSpec { only: Some(&sample), ..SearchSpec::new(spec.metric, Some(rank), None) };
        let found = Scan { search: &Search::new(level, rows, pilot, threads, self.search.watch), ..*self }
            .answer(queries, shares);
        let guess = |(&query, found): (_, Vec<Neighbor>)| QueryRow {
            limit: found.get(rank - 1).map(|near| near.score),
            ..query
        };
        let guessing: Vec<_> = queries.iter().zip(found).map(guess).collect();

        let (mut answers, mut scratch) = (self.answer(&guessing, shares), rows.scratch());
        let is_wrong = |&at: &usize| {
            guessing[at].limit.zip(answers[at].get(k - 1)).is_none_or(|(guess, last)| {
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
