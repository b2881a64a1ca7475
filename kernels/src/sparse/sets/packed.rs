//! Search and joins in packed rows: chooses between bit planes and counting each pair, and divides the work.

use std::ops::Range;

use rayon::prelude::*;

use super::nearest::{NearestSets, SetGoal};
use super::planes::Planes;
use super::popcount;
use super::search::SetQueries;
use crate::platform::isa::Level;
use crate::simd::bit_count::{count_ones, word_of};
use crate::types::{BitMetric, BitView, Cancellation, MemoryBudget, Neighbor, ScoredPair};

/// The fewest queries that repay making planes.
const PLANE_QUERIES: usize = 40;
/// The fewest rows that fill planes well enough.
const PLANE_ROWS: usize = 256;
/// What a row takes in planes besides its bits.
const ROW_BYTES: usize = 16;
/// A search makes planes of up to twice this many bytes at a time, so the corpus may be larger than memory.
const PART_BYTES: usize = if cfg!(test) { 2 << 20 } else { 32 << 20 };
/// Bytes of rows in one task without planes.
const TASK_BYTES: usize = 4 << 20;

impl SetQueries for BitView<'_> {
    fn size(&self, query: u32) -> u32 {
        count_ones(self.row(query as usize))
    }

    fn append_columns(&self, query: u32, columns: &mut Vec<u32>) {
        for (mut bits, word) in self.row(query as usize).chunks(8).map(word_of).zip(0..) {
            while bits != 0 {
                columns.push(64 * word + bits.trailing_zeros());
                bits &= bits - 1;
            }
        }
    }
}

/// Whether a search uses no other thread than the caller's: waking one would take longer.
pub(crate) fn is_small(corpus: BitView<'_>, queries: usize) -> bool {
    queries < PLANE_QUERIES && corpus.bytes().len().saturating_mul(queries.max(1)) <= TASK_BYTES
}

/// Whether this many queries are answered from bit planes, which are a copy of the corpus.
pub(crate) fn uses_planes(corpus: BitView<'_>, queries: usize, budget: MemoryBudget) -> bool {
    queries >= PLANE_QUERIES && suits_planes(corpus, budget)
}

/// Whether the rows fill planes well enough, and there is memory for them.
pub(crate) fn suits_planes(corpus: BitView<'_>, budget: MemoryBudget) -> bool {
    corpus.rows() >= PLANE_ROWS && budget.allows(corpus.rows() * (corpus.width() + ROW_BYTES))
}

/// The result of each query, from the planes of the corpus if they have been made. The caller is in its pool, unless
/// there are planes and one query, or no planes and the search [is small](is_small).
pub(crate) fn search_kept(
    level: Option<Level>,
    corpus: BitView<'_>,
    planes: Option<&Planes>,
    queries: BitView<'_>,
    goal: SetGoal<'_>,
    cancellation: &Cancellation,
) -> Vec<Vec<Neighbor>> {
    let all = Vec::from_iter(0..queries.rows() as u32);
    let finish = |nearest: NearestSets| {
        cancellation.advance(1);
        nearest.into_neighbors()
    };

    cancellation.begin(all.len() as u64);
    match planes {
        Some(planes) => planes.search(level, &queries, &all, goal, cancellation, finish),
        None => PackedSearch { level, corpus, queries, goal, planes: None, cancellation }.run(&all, finish),
    }
}

/// The result of each query.
pub(crate) fn search(
    level: Option<Level>,
    corpus: BitView<'_>,
    queries: BitView<'_>,
    goal: SetGoal<'_>,
    cancellation: &Cancellation,
) -> Vec<Vec<Neighbor>> {
    let part_rows = if queries.rows() < PLANE_QUERIES {
        usize::MAX
    } else {
        (PART_BYTES / (corpus.width() + ROW_BYTES)).next_power_of_two()
    };
    let all = Vec::from_iter(0..queries.rows() as u32);
    let mut results = vec![Vec::new(); queries.rows()];

    cancellation.begin(queries.rows() as u64 * corpus.rows().div_ceil(part_rows) as u64);
    for first in (0..corpus.rows()).step_by(part_rows).take_while(|_| !cancellation.is_cancelled()) {
        let rows = corpus.slice(first..corpus.rows().min(first + part_rows));
        let found = PackedSearch::new(level, rows, queries, goal, cancellation).run(&all, |nearest| {
            cancellation.advance(1);
            nearest.into_neighbors()
        });

        for (result, found) in results.iter_mut().zip(found) {
            result.extend(found.iter().map(|near| Neighbor { row: first as u32 + near.row, ..*near }));
            // The stable sort merges the two runs, with ties in order of rows.
            result.sort_by(|a, b| goal.threshold.metric().nearer_first(a.score, b.score));
            result.truncate(goal.k);
        }
    }
    results
}

/// Rows that are ready for their queries.
pub(crate) struct PackedSearch<'a> {
    level: Option<Level>,
    corpus: BitView<'a>,
    queries: BitView<'a>,
    goal: SetGoal<'a>,
    planes: Option<Planes>,
    cancellation: &'a Cancellation,
}

impl<'a> PackedSearch<'a> {
    pub(crate) fn new(
        level: Option<Level>,
        corpus: BitView<'a>,
        queries: BitView<'a>,
        goal: SetGoal<'a>,
        cancellation: &'a Cancellation,
    ) -> Self {
        let planes = if uses_planes(corpus, queries.rows(), cancellation.budget) {
            Some(Planes::of_bits(level, corpus, goal.triangle, cancellation))
        } else {
            None
        };
        Self { level, corpus, queries, goal, planes, cancellation }
    }

    /// The pairs of some queries, ascending.
    pub(crate) fn pairs(&self, queries: Range<usize>, skip_empty_rows: bool) -> Vec<ScoredPair> {
        let threshold = self.goal.threshold;
        let metric = threshold.metric();
        let mut chosen: Vec<u32> = (queries.start as u32..queries.end as u32).collect();
        if skip_empty_rows && metric == BitMetric::Jaccard && !threshold.admits(0.0) {
            chosen.retain(|&query| self.queries.size(query) > 0);
        }

        let finish = |nearest: NearestSets| {
            let skips_equal_rows = skip_empty_rows && nearest.size == 0;
            let mut pairs = nearest.into_pairs();
            if skips_equal_rows {
                pairs.retain(|pair| pair.score != metric.score(0, 0, 0));
            }
            pairs
        };
        self.run(&chosen, finish).concat()
    }

    fn run<T: Send>(&self, chosen: &[u32], finish: impl Fn(NearestSets) -> T + Sync) -> Vec<T> {
        let scan = |chosen: &[u32]| {
            self.scan(chosen, 0..self.corpus.rows()).into_iter().map(|(_, mut nearest)| {
                nearest.add_disjoint_rows(self.goal, self.corpus.rows());
                finish(nearest)
            })
        };
        match &self.planes {
            Some(planes) => {
                planes.search(self.level, &self.queries, chosen, self.goal, self.cancellation, &finish)
            }
            None if chosen.len() <= PLANE_QUERIES => scan(chosen).collect(),
            None => chosen.par_chunks(PLANE_QUERIES).flat_map_iter(scan).collect(),
        }
    }

    /// Each query with its nearest among some rows; nothing if the call is cancelled.
    fn scan(&self, chosen: &[u32], rows: Range<usize>) -> Vec<(&'a [u8], NearestSets)> {
        if self.cancellation.is_cancelled() {
            return Vec::new();
        }

        if rows.len() * self.corpus.width() > TASK_BYTES {
            let middle = rows.start.midpoint(rows.end);
            let (mut first, second) =
                rayon::join(|| self.scan(chosen, rows.start..middle), || self.scan(chosen, middle..rows.end));
            for ((_, nearest), (_, other)) in first.iter_mut().zip(second) {
                nearest.merge(&other);
            }
            return first;
        }

        let start = |&query: &u32| {
            let nearest = NearestSets::new(self.goal, query, self.queries.size(query));
            (self.queries.row(query as usize), nearest)
        };
        let mut queries: Vec<_> = chosen.iter().map(start).collect();
        popcount::scan(self.level, self.goal, self.corpus, rows, &mut queries);
        queries
    }
}
