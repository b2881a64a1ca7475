//! Sends searches and joins in few dimensions to a k-d tree.

use std::ops::ControlFlow;

use super::Kernels;
use crate::corpus::Corpus;
use crate::platform::isa::Level;
use crate::run::{BackendKind, Run};
use crate::shared::kd_tree::join::{self, TreeJoin};
use crate::shared::kd_tree::{TreeSearch, cosine};
use crate::types::{
    DensePairs, KernelError, Metric, Neighbor, ScoredPair, SearchRows, SearchSpec, SearchStats, Threshold,
};

impl Kernels {
    /// Whether [`dense_join`](Self::dense_join) finds these pairs with a k-d tree: by distance or cosine, in up to four
    /// dimensions, and among enough rows to repay building it. The result is the same either way.
    #[must_use]
    pub fn dense_join_uses_tree(&self, pairs: DensePairs<'_>, metric: Metric) -> bool {
        self.kind() != BackendKind::Scalar && join::pays(pairs, metric)
    }

    pub(super) fn join_by_tree(
        &self,
        pairs: DensePairs<'_>,
        metric: Metric,
        threshold: Threshold,
        sink: &mut dyn FnMut(&[ScoredPair]) -> ControlFlow<()>,
    ) -> Result<ControlFlow<()>, KernelError> {
        if metric == Metric::L2 {
            return Ok(self.join_by_distance(pairs, threshold, sink));
        }
        let right = cosine::units(pairs.right, threshold);
        let left = (!pairs.triangle).then(|| cosine::units(pairs.left, threshold));
        let [left, right] =
            [left.as_ref().unwrap_or(&right), &right].map(|units| pairs.right.view_of(units).into());
        Ok(self.join_by_distance(
            DensePairs { left, right, ..pairs },
            cosine::radius(threshold)?,
            &mut |close| {
                let found = self.install(|| cosine::decide(pairs, threshold, close));
                if found.is_empty() { ControlFlow::Continue(()) } else { sink(&found) }
            },
        ))
    }

    fn join_by_distance(
        &self,
        pairs: DensePairs<'_>,
        radius: Threshold,
        sink: &mut dyn FnMut(&[ScoredPair]) -> ControlFlow<()>,
    ) -> ControlFlow<()> {
        let mut join = self.install(|| TreeJoin::new(Level::open(self.level()), pairs, radius, &self.watch));
        while let Some(found) = self.install(|| join.as_mut()?.next_round()) {
            for batch in found.chunks(1 << 16).take_while(|_| !self.watch.is_cancelled()) {
                sink(batch)?;
            }
        }
        ControlFlow::Continue(())
    }

    /// The result of a search, if a tree is the fastest way to it. The reference backend always scans, and an accelerator
    /// without a selector is always asked.
    pub(super) fn search_by_tree(
        &self,
        corpus: &Corpus<'_>,
        queries: SearchRows<'_>,
        spec: SearchSpec<'_>,
    ) -> Option<Run<(Vec<Vec<Neighbor>>, SearchStats)>> {
        if self.kind() == BackendKind::Scalar || self.accelerator().is_some() && self.selector().is_none() {
            return None;
        }
        let search = TreeSearch::choose(corpus.rows(), corpus.tree(), queries, spec)?;
        Some(self.run(|backend| search.run(Level::open(backend.level()), &self.watch)))
    }
}
