//! The neighbours behind `search`: exact ones of any queries, or those of a table's own rows with a recall target.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use tensor_datasets::matching::{
    NeighborOptions, RowsView, approximate_neighbors, can_approximate_neighbors, search,
};
use tensor_kernels::{Neighbor, RecallTarget};

use super::comparison::Comparison;
use super::recall_hint::{ExactCall, RECALL_OF_NEIGHBORS};
use crate::exit::Failure;

/// Takes a query and its neighbours, nearest first. The queries come in order.
type Visit<'a> = dyn FnMut(usize, Vec<Neighbor>) -> Result<(), Failure> + 'a;

impl Comparison<'_> {
    /// Visits the exact `k` nearest rows of each query.
    pub(super) fn search(
        &mut self,
        corpus: RowsView<'_>,
        queries: RowsView<'_>,
        k: Option<usize>,
        visit: &mut Visit<'_>,
    ) -> Result<(), Failure> {
        let options = self.neighbor_options(k);
        search(self.kernels, self, corpus, Some(queries), &options, visit)
    }

    /// Visits the exact `k + 1` nearest rows of each row, which include its `k` nearest others.
    pub(super) fn search_own_rows(
        &mut self,
        rows: RowsView<'_>,
        k: Option<usize>,
        visit: &mut Visit<'_>,
    ) -> Result<(), Failure> {
        let options = self.neighbor_options(k.map(|k| k + 1));
        let target = RecallTarget::new(RECALL_OF_NEIGHBORS)?;
        if self.criteria.recall.is_some()
            || !can_approximate_neighbors(rows, &self.neighbor_options(k), target)
        {
            return search(self.kernels, self, rows, None, &options, visit);
        }

        let control = self.kernels.control().cloned().unwrap_or_default();
        let kernels = self.kernels.with_control(&control);
        // In a search by batches, the control knows only the current one.
        let visited = AtomicUsize::new(0);
        let progress = || match visited.load(Relaxed) {
            0 => control.progress().fraction(),
            queries => queries as f64 / rows.rows() as f64,
        };

        let call = ExactCall { target, later_work: self.later_work(rows, None), progress: &progress };
        self.hint().watch(&call, || {
            search(&kernels, self, rows, None, &options, &mut |query, neighbors| {
                visited.store(query + 1, Relaxed);
                visit(query, neighbors)
            })
        })
    }

    /// The `k` nearest other rows of each row, if there is a recall target and the approximate method applies.
    pub(super) fn approximate_neighbors(
        &mut self,
        rows: RowsView<'_>,
        k: Option<usize>,
    ) -> Result<Option<Vec<Vec<Neighbor>>>, Failure> {
        let Some(target) = self.criteria.recall else { return Ok(None) };
        let options = self.neighbor_options(k);
        approximate_neighbors(self.kernels, self, rows, &options, target)
    }

    fn neighbor_options(&self, k: Option<usize>) -> NeighborOptions {
        let mut options = NeighborOptions::new(self.criteria.metric.into());
        options.k = k;
        options.threshold = self.criteria.threshold;
        options
    }
}
