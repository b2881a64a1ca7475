//! Gives a table to the kernel that finds the groups of dense rows without listing their pairs.

use tensor_kernels::internal::grouping::{self, Density, RowGroups};
use tensor_kernels::internal::working_memory::dense_join_bytes;
use tensor_kernels::{DensePairs, Kernels};

use super::join::approximation;
use super::{Method, PairOptions};
use crate::memory::fits_in_memory;
use crate::tasks::frontend::Frontend;
use crate::tasks::recall::RecallReport;
use crate::tasks::rows::RowsView;
use crate::tasks::task::Task;

/// The groups of the pairs that a join would find. `None` for other kinds of rows, or if the kernel's copy of them does
/// not fit in memory.
pub(in crate::tasks) fn dense_groups<F: Frontend>(
    task: &mut Task<'_, F>,
    kernels: &Kernels,
    table: RowsView<'_>,
    (options, method): (&PairOptions, Method),
    density: &Density,
) -> Result<Option<RowGroups>, F::Error> {
    let Some((rows, metric)) = table.dense().zip(options.metric.dense()) else { return Ok(None) };
    if !fits_in_memory(dense_join_bytes(rows.rows(), rows.dim())) {
        return Ok(None);
    }

    if matches!(method, Method::ByOptions)
        && let Some((.., target)) = approximation(task, table, None, options)?
    {
        let run = grouping::approximate_groups(kernels, rows, metric, options.threshold, density, target)?;
        task.record_run(run.info);
        task.record_recall(RecallReport::of_kernel(&run.value, rows.rows()));
        return Ok(Some(run.value.found));
    }

    if task.shows_details && kernels.dense_join_uses_tree(DensePairs::of(rows), metric) {
        task.frontend.show_join_method(&"k-d tree");
    }
    let run = grouping::dense_groups(kernels, rows, metric, options.threshold, density)?;
    task.record_run(run.info);
    Ok(Some(run.value))
}
