//! The join behind `pairs`: picks the dense or the sparse join kernel, or a search where neither applies.

use std::ops::ControlFlow;
use std::time::Instant;

use tensor_datasets::files::fits_in_memory;
use tensor_kernels::{
    Control, DensePairs, Kernels, Pairs, ScoredPair, Similarity, SparseJoinOptions, Threshold,
};

use super::input::Input;
use super::neighbors::{MetricArg, Search, Summary};
use crate::config::Config;
use crate::exit::Failure;
use crate::notice;
use crate::progress::Progress;

/// The lowest threshold that the sparse join takes.
const LEAST_SPARSE_THRESHOLD: f64 = 1e-4;

/// All pairs of a row of `left` and a row of `right` within a threshold.
pub(super) struct Join<'a> {
    pub(super) left: &'a Input,
    /// `None` pairs the rows of `left` with each other.
    pub(super) right: Option<&'a Input>,
    pub(super) metric: MetricArg,
    pub(super) threshold: Threshold,
}

impl Join<'_> {
    /// Calls `visit(left, right, score)` for each pair, in ascending order. Within one file, `left < right`.
    pub(super) fn run(
        &self,
        config: &Config,
        kernels: &Kernels,
        mut visit: impl FnMut(usize, usize, f64) -> Result<(), Failure>,
    ) -> Result<Summary, Failure> {
        let Self { left, right, metric, threshold } = *self;
        let corpus = right.unwrap_or(left);
        let search =
            Search { corpus, queries: right.map(|_| left), metric, k: None, threshold: Some(threshold) };
        let (began, control) = (Instant::now(), Control::new());
        let start = || {
            search.warn_of_zero_rows(config);
            (kernels.with_control(&control), Progress::of_kernel(config, "joining", &control))
        };
        let mut failure = None;
        let mut sink = |pairs: &[ScoredPair]| {
            let visited =
                pairs.iter().try_for_each(|pair| visit(pair.left as usize, pair.right as usize, pair.score));
            failure = visited.err();
            if failure.is_some() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        };
        let dense = left.dense_rows().zip(corpus.dense_rows()).zip(metric.dense());
        let info = match (dense, self.similarity()) {
            (Some(((rows, others), metric)), _) if self.dense_join_fits() => {
                let pairs =
                    if right.is_some() { DensePairs::between(rows, others)? } else { DensePairs::of(rows) };
                if kernels.dense_join_uses_tree(pairs, metric) {
                    notice::detail(config, format_args!("join method: k-d tree"));
                }
                let (kernels, _progress) = start();
                kernels.dense_join_into(pairs, metric, threshold, &mut sink)?.info
            }
            (None, Some(similarity)) => {
                let (rows, others) = (left.to_sparse()?, right.map(Input::to_sparse).transpose()?);
                let pairs =
                    others.as_deref().map_or(Ok(Pairs::of(&rows)), |others| Pairs::between(&rows, others))?;
                let options = SparseJoinOptions::new(similarity, threshold).skip_empty_rows(true);
                if config.verbosity > 0
                    && let Some(reason) = kernels.explain_sparse_join(&pairs, &options)?
                {
                    notice::detail(config, format_args!("join method: {reason}"));
                }
                let (kernels, _progress) = start();
                kernels.sparse_join_into(&pairs, &options, &mut sink)?.info
            }
            _ => {
                return search.run(config, kernels, |row, mut neighbors| {
                    neighbors.retain(|neighbor| right.is_some() || neighbor.row as usize > row);
                    neighbors.sort_unstable_by_key(|neighbor| neighbor.row);
                    neighbors
                        .iter()
                        .try_for_each(|neighbor| visit(row, neighbor.row as usize, neighbor.score))
                });
            }
        };
        failure.map_or_else(|| Ok(search.conclude(config, kernels, &[info.backend].into(), began)), Err)
    }

    /// The measure of the sparse join, if that takes this metric and threshold.
    fn similarity(&self) -> Option<Similarity> {
        match self.metric {
            _ if self.threshold.to_f64() <= LEAST_SPARSE_THRESHOLD => None,
            MetricArg::Cosine => Some(Similarity::Cosine),
            MetricArg::Jaccard => Some(Similarity::Jaccard),
            MetricArg::Dot | MetricArg::L2 => None,
        }
    }

    /// Whether there is memory for the copies that the dense join makes. A search can do without.
    fn dense_join_fits(&self) -> bool {
        let rows = self.left.rows() + self.right.map_or(0, Input::rows);
        fits_in_memory((rows as u64).saturating_mul(2 * self.left.dim() as u64 + 100))
    }
}
