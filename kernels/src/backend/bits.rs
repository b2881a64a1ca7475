//! Search and joins in rows of packed bits.

use std::ops::ControlFlow;

use rayon::ThreadPool;

use super::Engine;
use crate::exact::SetThreshold;
use crate::scalar;
use crate::types::{BitPairs, BitView, Neighbor, ScoredPair, Watch};

impl Engine {
    pub(crate) fn search_bits(
        &self,
        _: &ThreadPool,
        corpus: BitView<'_>,
        queries: BitView<'_>,
        k: usize,
        threshold: SetThreshold,
        watch: &Watch,
    ) -> Vec<Vec<Neighbor>> {
        watch
            .rows(queries.rows())
            .map(|query| scalar::bits::nearest(corpus, queries.row(query), k, threshold))
            .collect()
    }

    pub(crate) fn bit_join(
        &self,
        _: &ThreadPool,
        pairs: BitPairs<'_>,
        threshold: SetThreshold,
        watch: &Watch,
        give: &mut dyn FnMut(Vec<ScoredPair>) -> ControlFlow<()>,
    ) -> ControlFlow<()> {
        watch.rows(pairs.left.rows()).try_for_each(|row| give(scalar::bits::pairs_of(pairs, row, threshold)))
    }
}
