//! The join behind `pairs` and `dedupe`: picks the kernel for dense rows, sparse rows or bits, or a search where none
//! applies.

use std::io;
use std::ops::ControlFlow;

use tensor_datasets::files::fits_in_memory;
use tensor_datasets::matching::{Block, Duplicates, Joiner, Pair, RowsView};
use tensor_kernels::{
    BitPairs, Control, DensePairs, Pairs, ScoredPair, Similarity, SparseJoinOptions, Threshold,
};

use super::comparison::{Comparison, MetricArg};
use super::input::Input;
use crate::exit::Failure;
use crate::notice;
use crate::progress::Progress;

/// The lowest threshold that the sparse join takes.
const LEAST_SPARSE_THRESHOLD: f64 = 1e-4;

impl Comparison<'_> {
    /// Calls `visit(left, right, score)` for each pair within the threshold, in ascending order. Without `right`, the
    /// rows of `left` are paired with each other, the lower one first.
    pub(super) fn join(
        &mut self,
        left: RowsView<'_>,
        right: Option<RowsView<'_>>,
        threshold: Threshold,
        visit: &mut (dyn FnMut(usize, usize, f64) -> Result<(), Failure> + '_),
    ) -> Result<(), Failure> {
        let (config, kernels, control) = (self.config, self.kernels, Control::new());
        let start = || {
            (
                kernels.with_control(&control),
                self.progress(|| Progress::of_kernel(config, "joining", &control)),
            )
        };
        let mut failure = None;
        let mut sink = |pairs: &[ScoredPair]| {
            let visited =
                pairs.iter().try_for_each(|pair| visit(pair.left as usize, pair.right as usize, pair.score));
            failure = visited.err();
            if failure.is_some() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        };
        let dense = match (left, right.unwrap_or(left), self.metric.dense()) {
            (RowsView::Dense(rows), RowsView::Dense(others), Some(metric)) => Some((rows, others, metric)),
            _ => None,
        };
        let info = match (dense, similarity(self.metric, threshold)) {
            (_, similarity)
                if let (RowsView::Bits(rows), RowsView::Bits(others)) = (left, right.unwrap_or(left)) =>
            {
                let metric = self.metric.bits().ok_or_else(|| self.unsuitable_metric())?;
                let pairs =
                    if right.is_some() { BitPairs::between(rows, others)? } else { BitPairs::of(rows) };
                // As in the sparse join, so that packing changes no result.
                let pairs = pairs.skip_empty_rows(similarity.is_some());
                if self.shows_details() {
                    notice::detail(
                        config,
                        format_args!("join method: {}", kernels.bit_method(others, rows.rows())),
                    );
                }
                let (kernels, _progress) = start();
                kernels.bit_join_into(pairs, metric, threshold, &mut sink)?.info
            }
            (Some((rows, others, metric)), _) if dense_join_fits(left, right) => {
                let pairs =
                    if right.is_some() { DensePairs::between(rows, others)? } else { DensePairs::of(rows) };
                if self.shows_details() && kernels.dense_join_uses_tree(pairs, metric) {
                    notice::detail(config, format_args!("join method: k-d tree"));
                }
                let (kernels, _progress) = start();
                kernels.dense_join_into(pairs, metric, threshold, &mut sink)?.info
            }
            (None, Some(similarity)) => {
                let (rows, others) = (self.sparse(left)?, right.map(|rows| self.sparse(rows)).transpose()?);
                let pairs =
                    others.as_deref().map_or(Ok(Pairs::of(&rows)), |others| Pairs::between(&rows, others))?;
                let options = SparseJoinOptions::new(similarity, threshold).skip_empty_rows(true);
                if self.shows_details()
                    && let Some(reason) = kernels.explain_sparse_join(&pairs, &options)?
                {
                    notice::detail(config, format_args!("join method: {reason}"));
                }
                let (kernels, _progress) = start();
                kernels.sparse_join_into(&pairs, &options, &mut sink)?.info
            }
            _ => {
                return self.search(
                    right.unwrap_or(left),
                    right.map(|_| left),
                    None,
                    &mut |row, mut neighbors| {
                        neighbors.retain(|neighbor| right.is_some() || neighbor.row as usize > row);
                        neighbors.sort_unstable_by_key(|neighbor| neighbor.row);
                        neighbors
                            .iter()
                            .try_for_each(|neighbor| visit(row, neighbor.row as usize, neighbor.score))
                    },
                );
            }
        };
        self.backends.insert(info.backend);
        failure.map_or(Ok(()), Err)
    }

    /// Which rows of each block are duplicates of which.
    pub(super) fn duplicates(
        &mut self,
        input: &Input,
        blocks: &[Block],
        threshold: Threshold,
        chains: bool,
    ) -> Result<Duplicates, Failure> {
        let mut found = Duplicates::new(input.rows()).map_err(input.too_large())?;
        for block in blocks {
            self.count_block();
            found.add_block(
                &mut Within { comparison: self, input, threshold },
                input.view(),
                &block.first,
                chains,
            )?;
        }
        Ok(found)
    }

    /// The same duplicates, each with its nearest kept row.
    pub(super) fn nearest_kept(
        &mut self,
        input: &Input,
        blocks: &[Block],
        threshold: Threshold,
        found: &Duplicates,
    ) -> Result<Duplicates, Failure> {
        input.check_memory(20 * input.rows() as u64, "the nearest rows")?;
        let (mut nearest, metric) = (found.clone(), self.metric.into());
        let mut joiner = Within { comparison: self, input, threshold };
        for block in blocks {
            nearest.assign_nearest(&mut joiner, input.view(), &block.first, metric)?;
        }
        Ok(nearest)
    }
}

/// Joins rows of one file.
struct Within<'a, 'b> {
    comparison: &'a mut Comparison<'b>,
    input: &'a Input,
    threshold: Threshold,
}

impl Joiner for Within<'_, '_> {
    type Error = Failure;

    fn pairs(
        &mut self,
        left: RowsView<'_>,
        right: Option<RowsView<'_>>,
        pair: &mut Pair<'_>,
    ) -> Result<(), Failure> {
        self.comparison.join(left, right, self.threshold, &mut |left, right, score| {
            pair(left, right, score);
            Ok(())
        })
    }

    fn too_large(&self, error: io::Error) -> Failure {
        self.input.failure(error)
    }
}

/// The measure of the sparse join, if that takes this metric and threshold.
fn similarity(metric: MetricArg, threshold: Threshold) -> Option<Similarity> {
    match metric {
        _ if threshold.to_f64() <= LEAST_SPARSE_THRESHOLD => None,
        MetricArg::Cosine => Some(Similarity::Cosine),
        MetricArg::Jaccard => Some(Similarity::Jaccard),
        MetricArg::Dot | MetricArg::L2 | MetricArg::Hamming => None,
    }
}

/// Whether there is memory for the copies that the dense join makes. A search can do without.
fn dense_join_fits(left: RowsView<'_>, right: Option<RowsView<'_>>) -> bool {
    let rows = left.rows() + right.map_or(0, RowsView::rows);
    fits_in_memory((rows as u64).saturating_mul(2 * left.dim() as u64 + 100))
}
