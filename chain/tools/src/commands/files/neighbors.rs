//! The search behind `search` and `pairs`: picks the kernel for dense rows, sparse rows or bits, and runs all queries
//! through it.

use std::ops::Range;

use tensor_datasets::files::fits_in_memory;
use tensor_datasets::matching::RowsView;
use tensor_kernels::{Control, Corpus, DenseView, Neighbor, Run, SearchStats};

use super::batches::{self, MAX_BATCH};
use super::comparison::Comparison;
use crate::exit::Failure;
use crate::format::counted;
use crate::notice;
use crate::progress::Progress;

/// So few queries take one or two calls of the kernel, which codes the rows itself if that pays.
const FEW_QUERIES: usize = 64;

impl Comparison<'_> {
    /// Calls `visit` with each query's neighbours, nearest first, in query order. Without `queries`, the corpus is
    /// searched for its own rows. Without `k`, there must be a threshold.
    pub(super) fn search(
        &mut self,
        corpus: RowsView<'_>,
        queries: Option<RowsView<'_>>,
        k: Option<usize>,
        visit: &mut dyn FnMut(usize, Vec<Neighbor>) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        let (kernels, threshold, asked) = (self.kernels, self.threshold, queries.unwrap_or(corpus));
        let (most, control) = (queries_at_once(corpus, queries.map(|rows| rows.rows()), k), Control::new());
        let kernels = &if most > MAX_BATCH { kernels.with_control(&control) } else { kernels.clone() };
        let progress = self.progress(|| match most > MAX_BATCH && asked.rows() <= most {
            true => Progress::of_kernel(self.config, "searching", &control),
            false => Progress::new(self.config, "searching", asked.rows()),
        });
        let mut backends = std::mem::take(&mut self.backends);
        let mut run_batches = |kernel: &mut Kernel<'_>| {
            let search = |batch, k| {
                let run = kernel(batch, k)?;
                backends.insert(run.info.backend);
                Ok(run.value)
            };
            batches::for_each_query((asked.rows(), most), corpus.rows(), k, search, |query, neighbors| {
                progress.iter().for_each(Progress::step);
                visit(query, neighbors)
            })
        };
        let stages = match (corpus, asked, self.metric.dense()) {
            (RowsView::Dense(rows), RowsView::Dense(queries), Some(metric)) => {
                let prepared = match queries.rows() <= FEW_QUERIES || !can_pack(rows.rows(), rows.dim()) {
                    true => Corpus::unpacked(rows),
                    false => kernels.corpus(rows).value,
                };
                let mut total = SearchStats::default();
                run_batches(&mut |batch, k| {
                    let mut values = Vec::new();
                    let batch = if batch.len() == queries.rows() {
                        queries
                    } else {
                        batch.clone().for_each(|query| values.extend_from_slice(queries.row(query)));
                        DenseView::new(&values, batch.len(), queries.dim())?
                    };
                    let (run, stats) = kernels.search_with_stats(&prepared, batch, metric, k, threshold)?;
                    total += stats;
                    Ok(run)
                })?;
                total.to_string()
            }
            (RowsView::Bits(rows), RowsView::Bits(queries), _) => {
                let metric = self.metric.bits().ok_or_else(|| self.unsuitable_metric())?;
                run_batches(&mut |batch, k| {
                    Ok(kernels.search_bits(rows, queries.slice(batch), metric, k, threshold)?)
                })?;
                format!(
                    "{} of packed rows of {}",
                    kernels.bit_method(rows, queries.rows()),
                    counted(rows.width() as u64, "byte")
                )
            }
            _ => {
                let metric = self.metric.sparse().ok_or_else(|| self.unsuitable_metric())?;
                let (rows, queries) =
                    (self.sparse(corpus)?, queries.map(|rows| self.sparse(rows)).transpose()?);
                let queries = queries.as_deref().unwrap_or(&rows);
                let prepared = kernels.sparse_corpus(&rows)?.value;
                run_batches(&mut |batch, k| {
                    Ok(kernels.search_sparse(&prepared, queries, batch, metric, k, threshold)?)
                })?;
                let methods =
                    Some(prepared.methods_used().join(" and ")).filter(|methods| !methods.is_empty());
                format!(
                    "{} of {}",
                    methods.as_deref().unwrap_or("no index"),
                    counted(rows.nnz() as u64, "non-zero")
                )
            }
        };
        drop(progress);
        self.backends = backends;
        if self.shows_details() {
            notice::detail(self.config, format_args!("search stages: {stages}"));
        }
        Ok(())
    }
}

/// The most queries of a call. In a large search of dense rows that is enough for the kernel to prepare them, if there
/// is memory for that. Without `queries` it is all rows, since the kernel then computes each pair only once.
fn queries_at_once(corpus: RowsView<'_>, queries: Option<usize>, k: Option<usize>) -> usize {
    const MANY: usize = 1 << 16;
    const MANY_PAIRS: usize = 1 << 28;
    let (RowsView::Dense(rows), Some(k @ ..=128)) = (corpus, k) else { return MAX_BATCH };
    let (count, dim) = (queries.map_or(rows.rows(), |queries| queries.min(MANY)), rows.dim() as u64);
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

/// Whether to keep the int8 copy of a packed [`Corpus`]: 68 bytes for 64 columns, and up to 60 more for each row.
///
/// It must fit in memory and, from 128 columns on, add at most a third to the f32 rows, plus 32 MiB. Otherwise each
/// batch of queries packs the rows piece by piece.
fn can_pack(rows: usize, dim: usize) -> bool {
    let (rows, dim) = (rows as u64, dim as u64);
    let copy = rows.saturating_mul(68 * dim.div_ceil(64) + 60);
    let third = rows.saturating_mul(dim).saturating_mul(4) / 3;
    fits_in_memory(copy) && (dim < 128 || copy <= third + (32 << 20))
}

/// Searches a range of the queries for at most `k` neighbours each.
type Kernel<'a> = dyn FnMut(Range<usize>, Option<usize>) -> Result<Run<Vec<Vec<Neighbor>>>, Failure> + 'a;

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
