//! Search and joins in rows of packed bits.

use std::ops::ControlFlow;

use rayon::ThreadPool;

use super::Engine;
use crate::exact::SetThreshold;
use crate::platform::pool::install;
use crate::run::BackendKind;
use crate::sparse;
use crate::sparse::sets::SetGoal;
use crate::sparse::sets::packed::{self, is_small};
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
        let goal = SetGoal { k, threshold, only: None, triangle: false };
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
        if self.kind() != BackendKind::Scalar {
            return sparse::join::bit_join(self.simd(), pool, pairs, threshold, cancellation, give);
        }
        for row in cancellation.rows(pairs.left.rows()) {
            give(sparse::reference::bits::pairs_of(pairs, row, threshold))?;
        }
        ControlFlow::Continue(())
    }
}
