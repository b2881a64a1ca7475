//! Decides whether the approximate kernels apply to a table, and finds its approximate neighbours.
//!
//! The decision rests only on the kind and shape of the rows and on the settings. Where it is for an exact answer, the
//! caller goes on as without a target, and so keeps its batches and its device.

use tensor_kernels::{DensePairs, Kernels, Metric, Neighbor, RecallTarget, SearchRows};

use super::frontend::Frontend;
use super::join::JoinOptions;
use super::metric::RowMetric;
use super::recall::{RecallReport, WhyExact};
use super::rows::RowsView;
use super::search::NeighborOptions;
use crate::memory::available_memory;

/// The `options.k` nearest other rows of each row. Returns `None` if the caller must search exactly. In both cases the
/// frontend gets a [`RecallReport`].
pub fn approximate_neighbors<F: Frontend>(
    kernels: &Kernels,
    frontend: &mut F,
    table: RowsView<'_>,
    options: &NeighborOptions,
    target: RecallTarget,
) -> Result<Option<Vec<Vec<Neighbor>>>, F::Error> {
    let SearchPlan { rows, metric, k } = match SearchPlan::new(table, options, target) {
        Ok(plan) => plan,
        Err(reason) => {
            frontend.record_recall(RecallReport::Exact { reason, rows: table.rows() });
            return Ok(None);
        }
    };

    let control = kernels.control().cloned().unwrap_or_default();
    let _progress = frontend.watch_kernel("searching", &control);
    let kernels = kernels.with_control(&control);
    let run = kernels.approximate_neighbors(rows, metric, k, options.threshold, within_memory(target))?;

    frontend.record_run(run.info);
    frontend.record_recall(RecallReport::of_kernel(&run.value, rows.rows()));
    Ok(Some(run.value.found))
}

/// Whether [`approximate_neighbors`] would call its kernel.
#[must_use]
pub fn can_approximate_neighbors(
    table: RowsView<'_>,
    options: &NeighborOptions,
    target: RecallTarget,
) -> bool {
    SearchPlan::new(table, options, target).is_ok()
}

/// Whether a [`join`](super::join()) with this target would call the approximate kernel.
#[must_use]
pub fn can_approximate_join(
    left: RowsView<'_>,
    right: Option<RowsView<'_>>,
    options: &JoinOptions,
    target: RecallTarget,
) -> bool {
    JoinPlan::new(left, right, options, target).is_ok()
}

/// The arguments of an approximate search.
struct SearchPlan<'a> {
    rows: SearchRows<'a>,
    metric: Metric,
    k: usize,
}

impl<'a> SearchPlan<'a> {
    fn new(table: RowsView<'a>, options: &NeighborOptions, target: RecallTarget) -> Result<Self, WhyExact> {
        let metric = dense_metric(options.metric)?;
        let rows = dense_rows(table)?;
        let k = options.k.ok_or(WhyExact::UnlimitedNeighbors)?;

        match target.why_exact_neighbors(rows, metric, k) {
            Some(reason) => Err(WhyExact::Kernel(reason)),
            None => Ok(Self { rows, metric, k }),
        }
    }
}

/// The arguments of an approximate join.
pub(super) struct JoinPlan<'a> {
    pub(super) pairs: DensePairs<'a>,
    pub(super) metric: Metric,
}

impl<'a> JoinPlan<'a> {
    pub(super) fn new(
        left: RowsView<'a>,
        right: Option<RowsView<'a>>,
        options: &JoinOptions,
        target: RecallTarget,
    ) -> Result<Self, WhyExact> {
        let metric = dense_metric(options.metric)?;
        let left = dense_rows(left)?;
        let pairs = match right {
            Some(right) => {
                DensePairs::between(left, dense_rows(right)?).or(Err(WhyExact::DifferentColumns))?
            }
            None => DensePairs::of(left),
        };

        match target.why_exact_join(pairs, metric, options.threshold) {
            Some(reason) => Err(WhyExact::Kernel(reason)),
            None => Ok(Self { pairs, metric }),
        }
    }
}

fn dense_metric(metric: RowMetric) -> Result<Metric, WhyExact> {
    metric.dense().ok_or(WhyExact::SetMetric)
}

fn dense_rows(table: RowsView<'_>) -> Result<SearchRows<'_>, WhyExact> {
    table.dense().ok_or(WhyExact::SparseRows)
}

/// Makes the kernel refuse what does not fit. Computing exactly instead would let the answer depend on the machine.
pub(super) fn within_memory(target: RecallTarget) -> RecallTarget {
    available_memory().map_or(target, |bytes| target.memory_limit(bytes))
}
