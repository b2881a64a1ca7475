//! Search and joins in rows of packed bits.

use std::ops::ControlFlow;
use std::sync::OnceLock;

use rayon::ThreadPool;

use super::Engine;
use crate::exact::SetThreshold;
use crate::planner::get_or_make;
use crate::platform::pool::install;
use crate::run::BackendKind;
use crate::sparse;
use crate::sparse::sets::packed::{self, is_small, suits_planes};
use crate::sparse::sets::{Planes, SetGoal};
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

    /// A search in rows whose planes are kept in `slot`, once a search has made them.
    pub(crate) fn search_kept_bits(
        &self,
        pool: &ThreadPool,
        corpus: BitView<'_>,
        slot: &OnceLock<Planes>,
        queries: BitView<'_>,
        goal: SetGoal<'_>,
        cancellation: &Cancellation,
    ) -> Vec<Vec<Neighbor>> {
        if goal.k == 0 || queries.rows() == 0 {
            return vec![Vec::new(); queries.rows()];
        }
        if self.kind() == BackendKind::Scalar {
            let nearest = |query| {
                let all =
                    sparse::reference::bits::nearest(corpus, queries.row(query), usize::MAX, goal.threshold);
                all.into_iter().filter(|near| goal.allows(near.row)).take(goal.k).collect()
            };
            return cancellation.rows(queries.rows()).map(nearest).collect();
        }

        let planes = get_or_make(slot, || {
            if !suits_planes(corpus, cancellation.budget) {
                return None;
            }
            let planes = install(pool, || Planes::of_bits(self.simd(), corpus, false, cancellation));
            if cancellation.is_cancelled() { None } else { Some(planes) }
        });
        let search = || packed::search_kept(self.simd(), corpus, planes, queries, goal, cancellation);
        let is_alone = if planes.is_some() { queries.rows() == 1 } else { is_small(corpus, queries.rows()) };
        if is_alone { search() } else { install(pool, search) }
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
