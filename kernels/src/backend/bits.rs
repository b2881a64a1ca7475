//! Search and joins in rows of packed bits.

use std::ops::ControlFlow;

use rayon::ThreadPool;

use super::Engine;
use super::joins::in_chunks;
use crate::exact::SetThreshold;
use crate::platform::pool::install;
use crate::run::BackendKind;
use crate::sparse;
use crate::sparse::scan::Tasks;
use crate::sparse::sets::Goal;
use crate::sparse::sets::packed::{self, Search, is_small};
use crate::types::{BitPairs, BitView, Cancellation, Neighbor, ScoredPair};

impl Engine {
    pub(crate) fn search_bits(
        &self,
        pool: &ThreadPool,
        corpus: BitView<'_>,
        queries: BitView<'_>,
        k: usize,
        threshold: SetThreshold,
        cancellation: &Cancellation,
    ) -> Vec<Vec<Neighbor>> {
        if k == 0 {
            return vec![Vec::new(); queries.rows()];
        }
        if self.kind() == BackendKind::Scalar {
            let nearest = |query| sparse::reference::bits::nearest(corpus, queries.row(query), k, threshold);
            return cancellation.rows(queries.rows()).map(nearest).collect();
        }
        let goal = Goal { k, threshold, only: None, triangle: false };
        let search = || packed::search(self.simd(), corpus, queries, goal, cancellation);
        if is_small(corpus, queries.rows()) { search() } else { install(pool, search) }
    }

    /// Passes the pairs to `give`, in chunks.
    pub(crate) fn bit_join(
        &self,
        pool: &ThreadPool,
        pairs: BitPairs<'_>,
        threshold: SetThreshold,
        cancellation: &Cancellation,
        give: &mut dyn FnMut(Vec<ScoredPair>) -> ControlFlow<()>,
    ) -> ControlFlow<()> {
        let BitPairs { left, right, triangle, skip_empty_rows } = pairs;
        if self.kind() == BackendKind::Scalar {
            return cancellation
                .rows(left.rows())
                .try_for_each(|row| give(sparse::reference::bits::pairs_of(pairs, row, threshold)));
        }
        let search = install(pool, || {
            Search::new(self.simd(), right, left, Goal::join(threshold, triangle), cancellation)
        });
        let tasks = Tasks::begin(left.rows(), right.bytes().len(), triangle, cancellation);
        let run = |some| tasks.together(some, cancellation, |rows| search.pairs(rows, skip_empty_rows));
        in_chunks(pool, tasks.count(), &run, give)
    }
}
