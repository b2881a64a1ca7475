//! The groups that the close pairs of a table connect: chains of duplicates, and DBSCAN.

use std::ops::ControlFlow;
use std::time::Instant;

use super::Kernels;
use crate::approximate::pairs::{self, Outcome};
use crate::dense::join::JoinJob;
use crate::dense::kd_tree::TreeGroups;
use crate::run::{Run, RunInfo};
use crate::types::grouping::{Density, Grouping, RowGroups};
use crate::types::{
    DensePairs, KernelError, Metric, RecallTarget, ScoredPair, SearchRows, Threshold, WithRecall,
};

/// Starts groups for the pairs of any join.
///
/// # Errors
/// Weights for another number of rows; too little memory.
pub fn grouping<'a>(
    kernels: &Kernels,
    rows: usize,
    density: &'a Density,
) -> Result<Grouping<'a>, KernelError> {
    Grouping::new(rows, density, kernels.budget())
}

/// The groups of the pairs of [`dense_join`](Kernels::dense_join). The CPU skips the pairs within a group that it
/// already knows, so its time hardly depends on their number. Memory never does.
///
/// # Errors
/// As [`grouping`]; [`KernelError::Cancelled`].
pub fn dense_groups(
    kernels: &Kernels,
    rows: SearchRows<'_>,
    metric: Metric,
    threshold: Threshold,
    density: &Density,
) -> Result<Run<RowGroups>, KernelError> {
    let start = Instant::now();
    density.check_rows(rows.rows())?;
    let pairs = DensePairs::of(rows).for_metric(metric);
    let level = kernels.engine.simd();

    kernels.watched(|cancellation| {
        let job = JoinJob { level, pool: &kernels.pool, pairs, metric, threshold, cancellation };
        let is_for_device = kernels.accelerated.is_some()
            && kernels.selector().is_none()
            && !kernels.dense_join_uses_tree(pairs, metric);
        if !is_for_device && let Some(tree) = kernels.engine.tree_for_groups(&job, density) {
            let groups = TreeGroups::new(&tree, pairs.right, threshold, density, level, cancellation);
            return Ok(kernels.ran(kernels.install(|| groups.run()), start));
        }

        let mut info = kernels.ran((), start).info;
        let value = grouping(kernels, rows.rows(), density)?.run(|grouping, share| {
            info = join_into_groups(&kernels.part(share), job, grouping);
            cancellation.check()
        })?;
        Ok(Run { value, info: RunInfo { elapsed: start.elapsed(), ..info } })
    })?
}

/// The same for the pairs of [`approximate_join`](Kernels::approximate_join), which are held while it runs.
///
/// # Errors
/// Those of both.
pub fn approximate_groups(
    kernels: &Kernels,
    rows: SearchRows<'_>,
    metric: Metric,
    threshold: Threshold,
    density: &Density,
    target: RecallTarget,
) -> Result<Run<WithRecall<RowGroups>>, KernelError> {
    let start = Instant::now();
    let pairs = DensePairs::of(rows).for_metric(metric);
    let context = kernels.engine.context(&kernels.cancellation);
    let outcome = match target.why_exact_join(pairs, metric, threshold) {
        Some(reason) => Outcome::Exact(reason),
        None => kernels.install(|| pairs::find(context, pairs, metric, threshold, target))?,
    };

    match outcome {
        Outcome::Found(found) => {
            let groups = grouping(kernels, rows.rows(), density)?.run(|grouping, _| {
                let _ = found.pass_to(&mut adding_to(grouping), &kernels.cancellation);
                kernels.cancellation.check()
            })?;
            kernels.cancellation.finish()?;
            Ok(kernels.ran(WithRecall::approximate(groups, found.recall), start))
        }
        Outcome::Exact(reason) => {
            let mut run = dense_groups(kernels, rows, metric, threshold, density)?;
            run.info.elapsed = start.elapsed();
            Ok(run.map(|groups| WithRecall::exact(groups, reason)))
        }
    }
}

/// One pass of a grouping. An accelerator lists every pair.
fn join_into_groups(kernels: &Kernels, job: JoinJob<'_>, grouping: &Grouping<'_>) -> RunInfo {
    let job = JoinJob { cancellation: &kernels.cancellation, ..job };
    let on_cpu = |first_row| job.scan_into(grouping, first_row);
    if kernels.accelerated.is_some() {
        kernels.offer_dense_join(job, &mut adding_to(grouping), Some(&on_cpu)).info
    } else {
        kernels.run_here(|| on_cpu(0)).info
    }
}

fn adding_to(grouping: &Grouping<'_>) -> impl FnMut(&[ScoredPair]) -> ControlFlow<()> {
    |pairs| {
        grouping.add(pairs);
        ControlFlow::Continue(())
    }
}

#[cfg(test)]
mod tests;
