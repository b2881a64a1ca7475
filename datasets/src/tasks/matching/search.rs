//! Picks the search kernel for dense rows, sparse rows or bits, and runs all queries through it.

use std::ops::Range;

use tensor_kernels::{
    BitView, Corpus, KernelError, Kernels, Metric, Neighbor, Run, SearchRows, SearchStats, Similarity,
    Threshold,
};

use super::batches::{Batches, MAX_BATCH};
use super::frontend::Frontend;
use super::metric::RowMetric;
use super::rows::RowsView;
use super::sparse::to_sparse;
use crate::memory::fits_in_memory;

/// So few queries take one or two calls of the kernel, which codes the rows itself if that pays.
const FEW_QUERIES: usize = 64;
/// From this many pairs of a query and a row on, a kernel can gain from seeing many queries at once.
const MANY_PAIRS: usize = 1 << 28;

/// Which neighbours a [`search`] finds for each query.
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub struct NeighborOptions {
    pub metric: RowMetric,
    /// The most neighbours.
    pub k: Option<usize>,
    /// The least score of a neighbour, or its greatest distance.
    pub threshold: Option<Threshold>,
}

impl NeighborOptions {
    /// All rows.
    #[must_use]
    pub const fn new(metric: RowMetric) -> Self {
        Self { metric, k: None, threshold: None }
    }
}

/// How a [`search`] was done.
#[derive(Debug)]
pub enum SearchStages {
    Dense(SearchStats),
    Sparse { methods: Vec<&'static str>, non_zeros: usize },
    Bits { method: &'static str, row_bytes: usize },
}

/// Takes a query and its neighbours. An error stops the search.
type Visit<'a, E> = dyn FnMut(usize, Vec<Neighbor>) -> Result<(), E> + 'a;
/// Searches a range of the queries for at most `k` neighbours each.
type Kernel<'a> = dyn FnMut(Range<usize>, Option<usize>) -> Result<Run<Vec<Vec<Neighbor>>>, KernelError> + 'a;

/// Calls `visit` with each query's neighbours, nearest first, in query order. Without `queries`, the corpus is searched
/// for its own rows.
pub fn search<F: Frontend>(
    kernels: &Kernels,
    frontend: &mut F,
    corpus: RowsView<'_>,
    queries: Option<RowsView<'_>>,
    options: &NeighborOptions,
    visit: &mut Visit<'_, F::Error>,
) -> Result<(), F::Error> {
    let query_rows = queries.unwrap_or(corpus);
    let mut batches = Batches::new(query_rows.rows(), corpus.rows(), options.k);
    batches.max_size = match corpus {
        RowsView::Sparse(_) => sparse_queries_at_once(corpus.rows(), query_rows.rows(), options),
        _ => queries_at_once(corpus, queries.map(RowsView::rows), options.k),
    };

    let mut kernels = kernels.clone();
    let is_one_long_call = batches.max_size > MAX_BATCH && query_rows.rows() <= batches.max_size;
    let progress = if is_one_long_call {
        let control = kernels.control().cloned().unwrap_or_default();
        kernels = kernels.with_control(&control);
        frontend.watch_kernel("searching", &control)
    } else {
        frontend.watch_queries(query_rows.rows())
    };

    let mut job = SearchJob { frontend, options, batches, progress, visit };
    let stages = if let (Some(rows), Some(queries)) = (corpus.dense(), query_rows.dense())
        && let Some(metric) = options.metric.dense()
    {
        job.dense(&kernels, rows, queries, metric)?
    } else if let (RowsView::Bits(rows), RowsView::Bits(queries)) = (corpus, query_rows) {
        job.bits(&kernels, rows, queries)?
    } else {
        job.sparse(&kernels, corpus, queries)?
    };

    // The progress bar must go before a line is printed.
    drop(job);
    if frontend.shows_details() {
        frontend.show_search_stages(&stages);
    }
    Ok(())
}

/// One call of [`search`].
struct SearchJob<'a, 'v, F: Frontend> {
    frontend: &'a mut F,
    options: &'a NeighborOptions,
    batches: Batches,
    progress: F::Progress,
    visit: &'a mut Visit<'v, F::Error>,
}

impl<F: Frontend> SearchJob<'_, '_, F> {
    fn dense(
        &mut self,
        kernels: &Kernels,
        rows: SearchRows<'_>,
        queries: SearchRows<'_>,
        metric: Metric,
    ) -> Result<SearchStages, F::Error> {
        let threshold = self.options.threshold;
        let corpus = if queries.rows() > FEW_QUERIES && can_pack(rows.rows(), rows.dim()) {
            kernels.corpus(rows).value
        } else {
            Corpus::unpacked(rows)
        };

        let mut total = SearchStats::default();
        self.run(&mut |batch, k| {
            let batch = queries.slice(batch);
            let (run, stats) = kernels.search_with_stats(&corpus, batch, metric, k, threshold)?;
            total += stats;
            Ok(run)
        })?;
        Ok(SearchStages::Dense(total))
    }

    fn bits(
        &mut self,
        kernels: &Kernels,
        rows: BitView<'_>,
        queries: BitView<'_>,
    ) -> Result<SearchStages, F::Error> {
        let NeighborOptions { metric, threshold, .. } = *self.options;
        let Some(metric) = metric.bits() else {
            return Err(self.frontend.unsuitable_metric(metric));
        };

        self.run(&mut |batch, k| kernels.search_bits(rows, queries.slice(batch), metric, k, threshold))?;
        Ok(SearchStages::Bits { method: kernels.bit_method(rows, queries.rows()), row_bytes: rows.width() })
    }

    fn sparse(
        &mut self,
        kernels: &Kernels,
        rows: RowsView<'_>,
        queries: Option<RowsView<'_>>,
    ) -> Result<SearchStages, F::Error> {
        let NeighborOptions { metric, threshold, .. } = *self.options;
        let RowMetric::Vectors(sparse_metric) = metric else {
            return Err(self.frontend.unsuitable_metric(metric));
        };
        let rows = to_sparse(self.frontend, rows, metric)?;
        let queries = queries.map(|queries| to_sparse(self.frontend, queries, metric)).transpose()?;
        let queries = queries.as_deref().unwrap_or(&rows);
        let corpus = kernels.sparse_corpus(&rows)?.value;

        self.run(&mut |batch, k| {
            kernels.search_sparse(&corpus, queries, batch, sparse_metric, k, threshold)
        })?;
        Ok(SearchStages::Sparse { methods: corpus.methods_used(), non_zeros: rows.nnz() })
    }

    fn run(&mut self, kernel: &mut Kernel<'_>) -> Result<(), F::Error> {
        let search = |batch, k| {
            let run = kernel(batch, k)?;
            self.frontend.record_run(run.info);
            Ok(run.value)
        };
        self.batches.for_each_query(search, |query, neighbors| {
            F::count_query(&self.progress);
            (self.visit)(query, neighbors)
        })
    }
}

/// The most queries of a call. In a large search of dense rows that is enough for the kernel to prepare them, if there
/// is memory for that. Without `queries` it is all rows, since the kernel can then multiply each pair only once.
fn queries_at_once(corpus: RowsView<'_>, queries: Option<usize>, k: Option<usize>) -> usize {
    const MANY: usize = 1 << 16;
    let (Some(rows), Some(k @ ..=128)) = (corpus.dense(), k) else { return MAX_BATCH };
    let count = queries.map_or(rows.rows(), |queries| queries.min(MANY));
    let dim = rows.dim() as u64;

    // Packed and prepared rows, and for each query a copy or a shortlist, and its result.
    let bytes = (4 * dim)
        .saturating_mul((rows.rows() + count) as u64)
        .saturating_add((count * (64 * k + 1_024)) as u64);
    if count.saturating_mul(rows.rows()) >= MANY_PAIRS && fits_in_memory(bytes) {
        count.max(MAX_BATCH)
    } else {
        MAX_BATCH
    }
}

/// The same for sparse rows, where the queries of a call can share a prefix filter for their best few cosines.
fn sparse_queries_at_once(rows: usize, queries: usize, options: &NeighborOptions) -> usize {
    const MAX_RESULTS: usize = 1 << 22;
    let (Some(Similarity::Cosine), Some(k @ 1..=32)) = (options.metric.similarity(), options.k) else {
        return MAX_BATCH;
    };
    let count = queries.min(MAX_RESULTS / k);

    // A shortlist and a result for each query.
    let bytes = count * (64 * k + 256);
    if count.saturating_mul(rows) >= MANY_PAIRS && fits_in_memory(bytes as u64) {
        count.max(MAX_BATCH)
    } else {
        MAX_BATCH
    }
}

/// Whether to keep the int8 copy of a packed [`Corpus`]: 68 bytes for 64 columns, and up to 60 more for each row.
///
/// It must fit in memory and, from 128 columns on, add at most a third to the f32 rows, plus 32 MiB. Otherwise each
/// batch of queries packs the rows piece by piece.
fn can_pack(rows: usize, dim: usize) -> bool {
    let rows = rows as u64;
    let dim = dim as u64;
    let copy = rows.saturating_mul(68 * dim.div_ceil(64) + 60);
    let third = rows.saturating_mul(dim).saturating_mul(4) / 3;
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
