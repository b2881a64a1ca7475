//! Picks the exact search kernel for dense rows, sparse rows or bits, and runs all queries through it.

use std::ops::Range;

use tensor_kernels::internal::bit_method;
use tensor_kernels::internal::working_memory::{
    dense_search_bytes, packed_corpus_bytes, sparse_queries_bytes,
};
use tensor_kernels::{
    BitView, Corpus, KernelError, Kernels, Metric, Neighbor, Query, Run, SearchRows, SearchStats, Similarity,
};

use super::batches::{Batches, MAX_BATCH};
use super::given::{Candidates, GivenSearch};
use super::{SearchOptions, Visit};
use crate::memory::fits_in_memory;
use crate::tasks::frontend::{Frontend, SearchStages};
use crate::tasks::metric::RowMetric;
use crate::tasks::rows::{Offset, RowsView};
use crate::tasks::task::Task;

/// So few queries take one or two calls of the kernel, which codes the rows itself if that pays.
pub const FEW_QUERIES: usize = 64;
/// From this many pairs of a query and a row on, a kernel can gain from seeing many queries at once.
const MANY_PAIRS: usize = 1 << 28;
/// Preparing a corpus takes about as long as searching it for this many queries.
const PREPARATION_QUERIES: f64 = 100.0;

/// Searches a range of the queries for at most `k` neighbours each.
type Kernel<'a> =
    dyn FnMut(&Kernels, Range<usize>, Option<usize>) -> Result<Run<Vec<Vec<Neighbor>>>, KernelError> + 'a;

/// Calls `visit` with the position of each query and its neighbours, in query order. Without `queries`, the corpus is
/// searched for its own rows, and each finds itself too.
pub(in crate::tasks) fn search_exactly<F: Frontend>(
    task: &mut Task<'_, F>,
    kernels: &Kernels,
    corpus: RowsView<'_>,
    queries: Option<RowsView<'_>>,
    options: &SearchOptions,
    visit: &mut Visit<'_, F::Error>,
) -> Result<(), F::Error> {
    let query_rows = queries.unwrap_or(corpus);
    if options.needs_given_values(corpus, queries) {
        return search_given_values(task, kernels, corpus, query_rows, options, visit);
    }

    let mut batches = Batches::new(query_rows.rows(), corpus.rows(), options.k);
    batches.keeps_results = options.keeps_results;
    batches.max_size = match corpus {
        RowsView::Sparse(_) => sparse_queries_at_once(corpus.rows(), query_rows.rows(), options),
        _ => queries_at_once(corpus, queries.map(RowsView::rows), options.k),
    };

    let preparation_share = PREPARATION_QUERIES / (PREPARATION_QUERIES + query_rows.rows() as f64);
    let mut job = SearchJob { task, kernels, preparation_share, options, batches, visit };
    if let (Some(rows), Some(queries)) = (corpus.dense(), query_rows.dense())
        && let Some(metric) = options.metric.dense()
    {
        job.dense(rows, queries, metric)
    } else if let (RowsView::Bits(rows), RowsView::Bits(queries)) = (corpus, query_rows) {
        job.bits(rows, queries)
    } else {
        job.sparse(corpus, queries)
    }
}

fn search_given_values<F: Frontend>(
    task: &mut Task<'_, F>,
    kernels: &Kernels,
    corpus: RowsView<'_>,
    queries: RowsView<'_>,
    options: &SearchOptions,
    visit: &mut Visit<'_, F::Error>,
) -> Result<(), F::Error> {
    let offset = &Offset::of(corpus);
    let shifted = offset.shift_all(corpus)?;
    let search = GivenSearch { corpus, offset, queries, k: options.k, threshold: options.threshold };
    search.run(
        kernels,
        &mut |kernels, Candidates { queries, k, threshold }, visit| {
            // The candidates of a `k` are dropped as they come.
            let keeps_results = options.keeps_results && k == options.k;
            let options = SearchOptions { k, threshold, keeps_results, ..*options };
            let [rows, queries] = [shifted.view(), queries].map(RowsView::Dense);
            search_exactly(task, kernels, rows, Some(queries), &options, visit)
        },
        visit,
    )
}

/// One call of [`search_exactly`].
struct SearchJob<'a, 't, 'v, F: Frontend> {
    task: &'a mut Task<'t, F>,
    kernels: &'a Kernels,
    /// The share of the progress for packing or indexing the corpus.
    preparation_share: f64,
    options: &'a SearchOptions,
    batches: Batches,
    visit: &'a mut Visit<'v, F::Error>,
}

impl<F: Frontend> SearchJob<'_, '_, '_, F> {
    fn dense(
        &mut self,
        rows: SearchRows<'_>,
        queries: SearchRows<'_>,
        metric: Metric,
    ) -> Result<(), F::Error> {
        let mut query = Query::new(metric);
        query.threshold = self.options.threshold;
        let is_searched_often = queries.rows() > FEW_QUERIES && !self.batches.is_single();
        let corpus = if is_searched_often && can_pack(rows.rows(), rows.dim()) {
            self.kernels.part(self.preparation_share).try_corpus(rows)?.value
        } else {
            Corpus::unpacked(rows)
        };

        let mut total = SearchStats::default();
        self.run(&mut |kernels, batch, k| {
            query.k = k;
            let run = kernels.query(&corpus, queries.slice(batch), &query)?;
            total += run.value.stats;
            Ok(Run { value: run.value.nearest, info: run.info })
        })?;
        self.show(|| SearchStages::Dense(total));
        Ok(())
    }

    fn bits(&mut self, rows: BitView<'_>, queries: BitView<'_>) -> Result<(), F::Error> {
        let SearchOptions { metric, threshold, .. } = *self.options;
        let Some(metric) = metric.bits() else {
            return Err(self.task.frontend.unsuitable_metric(metric));
        };

        self.run(&mut |kernels, batch, k| {
            kernels.search_bits(rows, queries.slice(batch), metric, k, threshold)
        })?;
        self.show(|| SearchStages::Bits {
            method: bit_method(self.kernels, rows, queries.rows()),
            row_bytes: rows.width(),
        });
        Ok(())
    }

    fn sparse(&mut self, rows: RowsView<'_>, queries: Option<RowsView<'_>>) -> Result<(), F::Error> {
        let SearchOptions { metric, threshold, .. } = *self.options;
        let RowMetric::Vectors(sparse_metric) = metric else {
            return Err(self.task.frontend.unsuitable_metric(metric));
        };
        let rows = self.task.sparse_rows(rows, metric)?;
        let queries = queries.map(|queries| self.task.sparse_rows(queries, metric)).transpose()?;
        let queries = queries.as_deref().unwrap_or(&rows);
        let corpus = self.kernels.part(self.preparation_share).sparse_corpus(&rows)?.value;

        self.run(&mut |kernels, batch, k| {
            kernels.search_sparse(&corpus, queries, batch, sparse_metric, k, threshold)
        })?;
        self.show(|| SearchStages::Sparse { methods: corpus.methods_used(), non_zeros: rows.nnz() });
        Ok(())
    }

    fn run(&mut self, kernel: &mut Kernel<'_>) -> Result<(), F::Error> {
        let search = |kernels: &Kernels, batch, k| {
            let run = kernel(kernels, batch, k)?;
            self.task.record_run(run.info);
            Ok(run.value)
        };
        self.batches.for_each_query(self.kernels, search, &mut *self.visit)
    }

    fn show(&self, stages: impl FnOnce() -> SearchStages) {
        if self.task.shows_details {
            self.task.frontend.show_search_stages(&stages());
        }
    }
}

/// The most queries of a call. In a large search of dense rows that is enough for the kernel to prepare them, if there
/// is memory for that. Without `queries` it is all rows, since the kernel can then multiply each pair only once.
fn queries_at_once(corpus: RowsView<'_>, queries: Option<usize>, k: Option<usize>) -> usize {
    const MANY: usize = 1 << 16;
    let (Some(rows), Some(k @ ..=128)) = (corpus.dense(), k) else { return MAX_BATCH };
    let count = queries.map_or(rows.rows(), |queries| queries.min(MANY));

    let bytes = dense_search_bytes(rows.rows(), count, rows.dim(), k);
    if count.saturating_mul(rows.rows()) >= MANY_PAIRS && fits_in_memory(bytes) {
        count.max(MAX_BATCH)
    } else {
        MAX_BATCH
    }
}

/// The most queries of a call on sparse rows. They can share a prefix filter for their best few cosines.
fn sparse_queries_at_once(rows: usize, queries: usize, options: &SearchOptions) -> usize {
    const MAX_RESULTS: usize = 1 << 22;
    let (Some(Similarity::Cosine), Some(k @ 1..=32)) = (options.metric.similarity(), options.k) else {
        return MAX_BATCH;
    };
    let count = queries.min(MAX_RESULTS / k);

    if count.saturating_mul(rows) >= MANY_PAIRS && fits_in_memory(sparse_queries_bytes(count, k)) {
        count.max(MAX_BATCH)
    } else {
        MAX_BATCH
    }
}

/// Whether to keep the int8 copy of a packed [`Corpus`].
///
/// It must fit in memory and, from 128 columns on, add at most a third to the f32 rows, plus 32 MiB. Otherwise each
/// batch of queries packs the rows piece by piece.
fn can_pack(rows: usize, dim: usize) -> bool {
    let copy = packed_corpus_bytes(rows, dim);
    let third = (rows as u64).saturating_mul(dim as u64).saturating_mul(4) / 3;
    fits_in_memory(copy) && (dim < 128 || copy <= third + (32 << 20))
}

#[cfg(test)]
mod tests {
    use super::can_pack;

    #[test]
    fn a_corpus_is_packed_only_if_the_copy_fits_in_memory() {
        assert!(can_pack(10_000, 128));
        assert!(!can_pack(1 << 31, 1 << 30));
    }

    #[test]
    fn padding_may_not_add_more_than_a_third_to_a_large_corpus() {
        assert!(can_pack(1_000_000, 192));
        assert!(!can_pack(1_000_000, 129));
    }
}
