//! Ranks candidates that the caller has chosen, for scattered rows of a table of queries.

use std::sync::atomic::AtomicU64;

use super::rerank::{self, Candidates, Pair, Ranking};
use super::{DenseSearch, QueryRow};
use crate::coding::fetch;
use crate::exact::Refiner;
use crate::platform::isa::Level;
use crate::types::{Cancellation, Neighbor, SearchRows, SearchSpec};

/// Some queries, each with its candidates.
#[derive(Default)]
pub(crate) struct Chosen {
    queries: Vec<usize>,
    pairs: Vec<Pair>,
}

impl Chosen {
    pub(crate) fn push(&mut self, query: u32, candidates: impl Iterator<Item = u32>) {
        let position = self.queries.len() as u32;
        self.queries.push(query as usize);
        self.pairs.extend(candidates.map(|row| Pair { row, query: position }));
    }

    /// The wanted candidates of each query, nearest first, on this thread. Their scores are not yet
    /// [clamped](crate::Metric::clamp_scores). `squares` is [`DenseSearch::squares`].
    pub(crate) fn rank(
        self,
        level: Option<Level>,
        rows: SearchRows<'_>,
        queries: SearchRows<'_>,
        spec: SearchSpec<'_>,
        squares: &[AtomicU64],
    ) -> Vec<Vec<Neighbor>> {
        let Some(level) = level else { return self.rank_without_simd(rows, queries, spec) };
        let search = DenseSearch { squares, ..DenseSearch::new(level, rows, spec, 1, Cancellation::NONE) };

        let mut scratch = Vec::new();
        let values = fetch::rows(level, queries, self.queries.into_iter(), &mut scratch);
        let query =
            |(index, square)| QueryRow { index, values: values[index], square, limit: search.limit(index) };
        let queries = Vec::from_iter(rerank::squares(level, &values).into_iter().enumerate().map(query));

        let candidates = Candidates { likely: self.pairs, ..Candidates::default() };
        search.rerank(&queries, candidates, vec![Ranking::default(); queries.len()])
    }

    fn rank_without_simd(
        &self,
        rows: SearchRows<'_>,
        queries: SearchRows<'_>,
        spec: SearchSpec<'_>,
    ) -> Vec<Vec<Neighbor>> {
        let mut nearest = vec![Vec::new(); self.queries.len()];
        let mut query_scratch = queries.scratch();
        let mut scratch = rows.scratch();
        for pairs in self.pairs.chunk_by(|a, b| a.query == b.query) {
            let position = pairs[0].query as usize;
            let refiner =
                Refiner::new(spec.metric, rows, queries.row(self.queries[position], &mut query_scratch));
            let candidates = pairs.iter().map(|pair| refiner.candidate(pair.row, &mut scratch)).collect();
            nearest[position] = refiner.nearest(candidates, spec.goal);
        }
        nearest
    }
}
