//! The best few cosines of many queries at once, by the [prefix filter](crate::sparse::prefix) of the joins.
//!
//! The filter finds the pairs that reach a least cosine, and each query raises its own cutoff to its k-th best so far.
//! A query with too few matches above the least cosine, or with many ties, is left to the other methods. Those also
//! answer a sample of the queries first, which shows what least cosine pays, if any.

use std::ops::Range;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering::Relaxed};
use std::sync::{Mutex, PoisonError};

use rayon::prelude::*;

use super::shortlist::SparseShortlist;
use super::{QueryResult, SparseSearch, plan};
use crate::exact::ExactRows;
use crate::platform::prefetch::prefetch_all;
use crate::sparse::prefix::{
    CandidatePair, CandidateSink, FilterInput, LeftSample, cutoff_of_cosine, may_pay,
};
use crate::types::helpers::seed::Seed;
use crate::types::sparse::sparse_score::{cosine_of, magnitude};
use crate::types::{Cancellation, KernelError, SparseMetric, Threshold};

const MAX_K: usize = 32;
const MIN_QUERIES: usize = 4_096;
const SAMPLE_QUERIES: usize = 256;
/// The shares of the queries that may be left to the other methods. Each gives a least cosine to try.
const LEFT_OVER_SHARES: [f64; 3] = [0.02, 0.15, 0.5];
/// The least cosine that is tried.
const MIN_COSINE: f64 = 0.1;
/// Brings the filter's estimate, which knows the final cutoffs from the start, to the scale of the other methods.
const ESTIMATE_FACTOR: f64 = 3.2;
/// Scoring the rows that are among the best for a while, in nanoseconds for each entry of a query and each result.
const SCORING_NS: f64 = 60.0;

const PREFETCHED_PAIRS: usize = 8;
/// More than the error of a cosine in f64, with fewer than 2³² terms.
const SCORE_ERROR: f64 = 2e-6;
/// A query with more rows in its shortlist is given up, which bounds the memory.
const MAX_SHORTLIST: usize = 4 * MAX_K;
/// The cutoff of such a query, which no pair reaches.
const GIVEN_UP: u32 = u32::MAX;

#[derive(Clone, Copy)]
pub(super) struct JoinedPlan {
    /// Positive.
    pub(super) least_cosine: f64,
    /// The share of the queries that is expected to miss it.
    pub(super) left_over_share: f64,
}

impl SparseSearch<'_> {
    /// A result for each query of the range. All are missing if the filter does not pay.
    pub(super) fn join_if_faster(&self, range: Range<usize>) -> Result<Vec<QueryResult>, KernelError> {
        let Self { level, corpus, queries, goal, .. } = *self;
        let unanswered = || Ok(vec![None; range.len()]);
        if goal.metric != SparseMetric::Cosine || goal.k > MAX_K || range.len() < MIN_QUERIES {
            return unanswered();
        }

        let sample = Vec::from_iter(Seed::new(0).sample(range.len(), SAMPLE_QUERIES).map(|at| at as u32));
        let sampled = Vec::from_iter(sample.iter().map(|at| range.start as u32 + at));
        let separate_ns =
            |last_scores: &[f64]| plan::mean_ns(corpus, queries, &sampled, last_scores) * range.len() as f64;
        let longest_ns = separate_ns(&[self.threshold(); SAMPLE_QUERIES]);
        let query_entries = queries.indptr()[range.end] - queries.indptr()[range.start];
        if !may_pay(longest_ns / ESTIMATE_FACTOR, corpus.rows().nnz() + query_entries) {
            return unanswered();
        }

        let quiet = SparseSearch { cancellation: &self.cancellation.without_progress(), ..*self };
        let answers = quiet.answer_separately(&sampled)?;
        self.cancellation.check()?;
        let last_scores = Vec::from_iter(
            answers.iter().map(|found| found.get(goal.k - 1).map_or(self.threshold(), |last| last.score)),
        );
        let mean_results = answers.iter().map(Vec::len).sum::<usize>() as f64 / answers.len() as f64;
        let scoring_ns = SCORING_NS * mean_results * query_entries as f64;

        let input = FilterInput::of_queries(level, queries, range.clone(), corpus.rows());
        match self.fastest_plan(&input, &sample, &last_scores, separate_ns(&last_scores) - scoring_ns) {
            Some(plan) => Ok(self.join(&input, range.clone(), plan)),
            None => unanswered(),
        }
    }

    fn threshold(&self) -> f64 {
        self.goal.threshold.map_or(f64::NEG_INFINITY, Threshold::to_f64)
    }

    /// The plan that saves the most of `separate_ns`, given the k-th best scores of a sample.
    fn fastest_plan(
        &self,
        input: &FilterInput<'_>,
        sample: &[u32],
        last_scores: &[f64],
        separate_ns: f64,
    ) -> Option<JoinedPlan> {
        let cutoffs = Vec::from_iter(last_scores.iter().map(|&score| cutoff_of_cosine(score)));
        let sample = LeftSample { rows: sample, cutoffs: &cutoffs, cancellation: self.cancellation };
        let mut ascending = last_scores.to_vec();
        ascending.sort_by(f64::total_cmp);

        let mut best = None;
        let mut best_ns = separate_ns;
        let mut previous = MIN_COSINE;
        for share in LEFT_OVER_SHARES {
            // Just below the score, so that queries which tie with it are answered.
            let cosine = ascending[(share * ascending.len() as f64) as usize] - 3.0 * SCORE_ERROR;
            if cosine <= previous || share * separate_ns >= best_ns {
                continue;
            }
            previous = cosine;

            let estimate = input.estimate(&sample, cutoff_of_cosine(cosine), best_ns);
            let ns = ESTIMATE_FACTOR * estimate.ns + share * separate_ns;
            if ns < best_ns {
                best = Some(JoinedPlan { least_cosine: cosine, left_over_share: share });
                best_ns = ns;
            }
        }
        best
    }

    /// Answers the queries whose results all have the plan's cosine or more.
    pub(super) fn join(
        &self,
        input: &FilterInput<'_>,
        range: Range<usize>,
        plan: JoinedPlan,
    ) -> Vec<QueryResult> {
        let JoinedPlan { least_cosine, left_over_share } = plan;
        let new = |_| Mutex::new(SparseShortlist::new(self.goal.k, self.threshold()));
        let best = BestMatches {
            search: self,
            first_query: range.start,
            query_norms: range
                .clone()
                .into_par_iter()
                .map(|query| magnitude(self.queries.row(query).1))
                .collect(),
            cutoffs: range.clone().map(|_| AtomicU32::new(0)).collect(),
            shortlists: range.clone().map(new).collect(),
            expected_answers: (1.0 - left_over_share) * range.len() as f64,
            reported: AtomicU64::new(0),
        };
        input.build(cutoff_of_cosine(least_cosine), self.cancellation).walk(0..range.len(), &best);
        self.corpus.was_joined.store(true, Relaxed);

        let quiet = SparseSearch { cancellation: Cancellation::NONE, ..*self };
        let answer = |(at, shortlist): (usize, Mutex<SparseShortlist>)| {
            let shortlist = shortlist.into_inner().unwrap_or_else(PoisonError::into_inner);
            let is_complete = shortlist.cutoff > least_cosine && best.cutoffs[at].load(Relaxed) != GIVEN_UP;
            if !is_complete || self.cancellation.is_cancelled() {
                return None;
            }
            let rows = Vec::from_iter(shortlist.entries.iter().map(|entry| entry.row));
            Some(quiet.refine(self.queries.row(range.start + at), &rows))
        };
        best.shortlists.into_par_iter().enumerate().map(answer).collect()
    }
}

/// The best rows of each query so far.
struct BestMatches<'a> {
    search: &'a SparseSearch<'a>,
    first_query: usize,
    query_norms: Vec<f64>,
    cutoffs: Vec<AtomicU32>,
    shortlists: Vec<Mutex<SparseShortlist>>,
    /// The queries that the whole walk counts for as progress, and those reported so far.
    expected_answers: f64,
    reported: AtomicU64,
}

impl BestMatches<'_> {
    fn offer(&self, query: usize, row: u32) {
        let SparseSearch { corpus, queries, .. } = *self.search;
        let dot = queries.dot(self.first_query + query, corpus.rows(), row as usize);
        let cosine = cosine_of(dot, self.query_norms[query] * corpus.norms().of_rows[row as usize]);

        let mut shortlist = self.shortlists[query].lock().unwrap_or_else(PoisonError::into_inner);
        shortlist.offer(row, (cosine - SCORE_ERROR, cosine + SCORE_ERROR));
        shortlist.prune();
        if shortlist.entries.len() > MAX_SHORTLIST {
            shortlist.entries = Vec::new();
            self.cutoffs[query].store(GIVEN_UP, Relaxed);
        }
        self.cutoffs[query].fetch_max(cutoff_of_cosine(shortlist.cutoff), Relaxed);
    }
}

impl CandidateSink for BestMatches<'_> {
    fn cutoff(&self, left: u32) -> u32 {
        self.cutoffs[left as usize].load(Relaxed)
    }

    fn take(&self, pairs: &[CandidatePair]) {
        let SparseSearch { corpus, queries, goal, .. } = *self.search;
        for pairs in pairs.chunks(PREFETCHED_PAIRS) {
            for pair in pairs {
                for (columns, values) in [
                    queries.row(self.first_query + pair.left as usize),
                    corpus.rows().row(pair.right as usize),
                ] {
                    prefetch_all(columns);
                    prefetch_all(values);
                }
            }
            for pair in pairs {
                if goal.allows(pair.right) && self.cutoff(pair.left) != GIVEN_UP {
                    self.offer(pair.left as usize, pair.right);
                }
            }
        }
    }

    fn progress(&self, fraction: f64) {
        let done = (fraction * self.expected_answers) as u64;
        self.search.cancellation.advance(done.saturating_sub(self.reported.fetch_max(done, Relaxed)));
    }

    fn is_closed(&self) -> bool {
        self.search.cancellation.is_cancelled()
    }
}
