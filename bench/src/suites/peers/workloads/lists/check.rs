//! Checks the answer of a search or a join against f64 scores of a sample of the queries.

use std::collections::BTreeSet;

use tensor_kernels::{Metric, Threshold};

use super::{ListsWork, Suite};
use crate::error::BenchError;
use crate::suites::peers::oracle::{Normed, sampled, score};
use crate::suites::peers::setting::{Reach, Task};
use crate::suites::peers::workloads::{Verdict, position, worse};

/// Queries that are answered by brute force. Each costs one f64 pass over the rows.
const CHECKED: usize = 16;
/// The same in `knn`, where a peer's recall decides which one is the baseline.
const CHECKED_IN_KNN: usize = 50;
/// Pairs of an answer that are scored again, besides those of the checked queries.
const RESCORED: usize = 20_000;
/// Scores that differ by less than this share are tied.
const TIE: f64 = 1e-14;

/// The true scores of one query. Greater is nearer.
pub struct Truth {
    query: usize,
    /// With a threshold, that of every row. Otherwise the k best, descending.
    scores: Vec<f64>,
}

impl ListsWork {
    pub(super) fn brute_force(&self) -> Vec<Truth> {
        let checked = if matches!(self.suite, Suite::Knn { .. }) { CHECKED_IN_KNN } else { CHECKED };
        let rows: Vec<_> = self.rows.wide.iter().map(Normed::new).collect();
        let queries = &self.queries().wide;

        let mut truth = Vec::new();
        for query in sampled(queries.rows(), checked) {
            let values = Normed::new(queries.row(query));
            let mut scores: Vec<_> =
                rows.iter().map(|&row| score(self.setting.metric, row, values)).collect();
            if self.setting.reach.is_none() {
                scores = self.best_of(&scores);
            }
            truth.push(Truth { query, scores });
        }
        truth
    }

    fn best_of(&self, scores: &[f64]) -> Vec<f64> {
        let mut allowed: Vec<f64> = self.allowed_rows().map(|row| scores[row]).collect();
        allowed.select_nth_unstable_by(self.k - 1, |a, b| b.total_cmp(a));
        let mut best = allowed[..self.k].to_vec();
        best.sort_unstable_by(|a, b| b.total_cmp(a));
        best
    }

    pub(super) fn threshold_of(&self, reach: Reach) -> Result<Threshold, BenchError> {
        let decimal = match reach {
            Reach::Score(score) => score.to_string(),
            Reach::Partners(partners) => {
                let mut scores: Vec<f64> =
                    self.truth.iter().flat_map(|truth| &truth.scores).copied().collect();
                let itself = usize::from(!self.setting.task.has_queries());
                let rank = ((partners + itself) * self.truth.len()).min(scores.len()) - 1;
                let least = *scores.select_nth_unstable_by(rank, |a, b| b.total_cmp(a)).1;
                ((self.sign() * least) as f32).to_string()
            }
        };
        Ok(decimal.parse()?)
    }

    /// Compares scores, not row numbers, so that any order of tied rows is right.
    pub(super) fn check_top(&self, answer: &[f64]) -> Verdict {
        if answer.len() != self.queries().wide.rows() * self.k {
            return Verdict::WRONG;
        }

        let mut worst = 0.0;
        let mut hits = 0;
        for Truth { query, scores: best } in &self.truth {
            let last = best[self.k - 1];
            let magnitude = best[0].abs().max(last.abs());
            // The oracle's own rounding grows with the scores, which only the named workloads keep small.
            let unit = if self.suite == Suite::Named { 1.0 } else { magnitude.max(1.0) };
            let mut seen = BTreeSet::new();
            for (&value, best) in answer[query * self.k..].iter().zip(best) {
                let Some(row) = self.allowed_row(value) else { return Verdict::WRONG };
                if !seen.insert(row) {
                    return Verdict::WRONG;
                }
                let got = self.score(*query, row);
                worst = worse(worst, (best - got) / unit);
                hits += usize::from(got >= last - TIE * magnitude);
            }
        }

        let recall = hits as f64 / (self.truth.len() * self.k) as f64;
        Verdict { recall: (self.suite != Suite::Named).then_some(recall), ..Verdict::of(worst) }
    }

    /// The error of a pair that is missing or surplus is its distance from the threshold.
    pub(super) fn check_within(&self, answer: &[f64], threshold: Threshold) -> Verdict {
        let Some(pairs) = self.sorted_pairs(answer) else { return Verdict::WRONG };
        let least = self.sign() * threshold.to_f64();

        let mut worst = 0.0;
        for (query, row) in sampled(pairs.len(), RESCORED).map(|at| pairs[at]) {
            worst = worse(worst, least - self.score(query, row));
        }
        for Truth { query, scores } in &self.truth {
            let start = pairs.partition_point(|pair| pair.0 < *query);
            let end = pairs.partition_point(|pair| pair.0 <= *query);
            for row in self.allowed_rows().filter(|&row| self.may_pair(*query, row)) {
                let is_found = pairs[start..end].binary_search(&(*query, row)).is_ok();
                worst = worse(worst, if is_found { least - scores[row] } else { scores[row] - least });
            }
        }
        Verdict::of(worst / least.abs().max(1.0))
    }

    /// The (query, row) of an answer; `None` if one is invalid or repeated.
    fn sorted_pairs(&self, answer: &[f64]) -> Option<Vec<(usize, usize)>> {
        let (values, []) = answer.as_chunks::<2>() else { return None };
        let mut pairs = Vec::with_capacity(values.len());
        for &[query, row] in values {
            let query = position(query)?;
            let row = self.allowed_row(row)?;
            if query >= self.queries().wide.rows() || !self.may_pair(query, row) {
                return None;
            }
            pairs.push((query, row));
        }

        pairs.sort_unstable();
        let are_distinct = pairs.windows(2).all(|two| two[0] != two[1]);
        are_distinct.then_some(pairs)
    }

    /// A join lists each pair once, with the earlier row first.
    fn may_pair(&self, query: usize, row: usize) -> bool {
        self.setting.task != Task::Join || query < row
    }

    fn allowed_row(&self, value: f64) -> Option<usize> {
        position(value).filter(|&row| self.allowed.get(row) == Some(&true))
    }

    fn score(&self, query: usize, row: usize) -> f64 {
        let query = Normed::new(self.queries().wide.row(query));
        score(self.setting.metric, Normed::new(self.rows.wide.row(row)), query)
    }

    /// Turns a score, of which the greater is nearer, into a threshold, and back.
    fn sign(&self) -> f64 {
        if self.setting.metric == Metric::L2 { -1.0 } else { 1.0 }
    }
}
