//! Gives a table to the kernel that finds the groups of dense rows without listing their pairs.

use tensor_kernels::internal::grouping::{self, Density, RowGroups};
use tensor_kernels::internal::working_memory::dense_join_bytes;
use tensor_kernels::{DensePairs, Kernels, Metric};

use super::join::approximation;
use super::{Method, PairOptions};
use crate::files::TOLERANCE;
use crate::memory::fits_in_memory;
use crate::tasks::frontend::Frontend;
use crate::tasks::recall::RecallReport;
use crate::tasks::rows::{Offset, RowsView};
use crate::tasks::task::Task;

/// The groups of the pairs that a join would find. `None` for other kinds of rows, if the kernel's copy of them does
/// not fit in memory, or if rounding leaves the groups in doubt.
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

    if options.needs_given_values(table, None) {
        return groups_of_given_values(task, kernels, table, options, density);
    }

    if task.shows_details && kernels.dense_join_uses_tree(DensePairs::of(rows), metric) {
        task.frontend.show_join_method(&"k-d tree");
    }
    let run = grouping::dense_groups(kernels, rows, metric, options.threshold, density)?;
    task.record_run(run.info);
    Ok(Some(run.value))
}

/// The share of the progress for each of the two attempts. If they fail, the pairs are listed.
const ATTEMPT_SHARE: f64 = 0.2;

/// More pairs can only add core rows and unite groups. So if the shifted rows have the same groups on both sides of the
/// margin, those are the groups of the given values. That is usual where the pairs are too many to list.
fn groups_of_given_values<F: Frontend>(
    task: &mut Task<'_, F>,
    kernels: &Kernels,
    table: RowsView<'_>,
    options: &PairOptions,
    density: &Density,
) -> Result<Option<RowGroups>, F::Error> {
    let shifted = Offset::of(table).shift_all(table)?;
    let limit = options.threshold.to_f64();
    if shifted.margin(limit) > limit * TOLERANCE {
        return Ok(None);
    }

    let mut groups_at = |threshold| {
        let kernels = kernels.part(ATTEMPT_SHARE);
        let run = grouping::dense_groups(&kernels, shifted.view().into(), Metric::L2, threshold, density)?;
        task.record_run(run.info);
        Ok::<_, F::Error>(run.value)
    };
    let certain = groups_at(shifted.tighten(options.threshold)?)?;
    let possible = groups_at(shifted.widen(options.threshold)?)?;
    let agrees = |row| {
        certain.is_core(row) == possible.is_core(row) && certain.first_core(row) == possible.first_core(row)
    };
    Ok((0..table.rows()).all(agrees).then_some(certain))
}
