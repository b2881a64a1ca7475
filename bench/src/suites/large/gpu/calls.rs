//! Our call for each job. What a user would keep between calls, such as an index or a window, is prepared untimed.

use std::io;

use tensor_datasets::files::Rows;
use tensor_datasets::tasks::{self, DuplicateOptions, Frontend, PairOptions, RowMetric};
use tensor_kernels::{
    Decimal, DeltaBatch, DeltaVector, DeltaWindow, DenseView, KMeansFitOptions, KMeansInit, KernelError,
    Kernels, Metric, Query, SearchRows, SparseMetric, SparseVec, Thresholds, ThresholdsBuilder,
};

use crate::error::BenchError;
use crate::harness::inputs::Dense;
use crate::suites::large::answer::Answer;
use crate::suites::large::jobs::{Task, decimal};
use crate::suites::large::ours;
use crate::suites::large::protocol::dense;

/// The timed part of a job.
type Call<'a> = Box<dyn FnOnce() -> Result<Answer, BenchError> + 'a>;

pub(super) fn prepare<'a>(kernels: &'a Kernels, table: &'a Rows, task: Task) -> Result<Call<'a>, BenchError> {
    let whole = |method: ours::Call| -> Call<'a> { Box::new(move || method(kernels, table, task)) };
    let all = dense(table)?;
    match task {
        Task::Neighbours { .. } => Ok(whole(ours::exact_neighbours)),
        Task::Queries { .. } => Ok(whole(ours::exact_queries)),
        Task::DensePairs { .. } => Ok(whole(ours::dense_join)),
        Task::SingleQueries { rows, k } => single_queries(kernels, all.into(), rows, k),
        Task::Duplicates { threshold } => duplicates(kernels, table, threshold),
        Task::Rounds { rows, entries, rounds } => {
            Ok(lloyd(kernels, Dense::first(all, rows), entries, rounds))
        }
        Task::Conflicts { rows } => conflicts(kernels, all, rows),
        Task::Validation { window, blocks, deltas } => validation(kernels, all, window, blocks, deltas),
        _ => Err(ours::unsupported(task)),
    }
}

fn single_queries<'a>(
    kernels: &'a Kernels,
    all: SearchRows<'a>,
    first_row: usize,
    k: usize,
) -> Result<Call<'a>, BenchError> {
    let [rows, queries] = ours::split(all, first_row);
    let corpus = kernels.corpus(rows).value;
    let query = Query::new(Metric::Cosine).top(k);
    // The first search codes the rows, and brings them to the device.
    kernels.query(&corpus, queries.slice(0..1), &query)?;

    Ok(Box::new(move || {
        let mut lists = Vec::new();
        for row in 0..queries.rows() {
            lists.extend(kernels.query(&corpus, queries.slice(row..row + 1), &query)?.value.nearest);
        }
        Ok(Answer::Neighbours { first_row, lists })
    }))
}

fn duplicates<'a>(kernels: &'a Kernels, rows: &'a Rows, threshold: f64) -> Result<Call<'a>, BenchError> {
    let options = DuplicateOptions::new(PairOptions::new(SparseMetric::Cosine.into(), decimal(threshold)?));
    Ok(Box::new(move || {
        let found = tasks::duplicates(kernels, &Silent, rows.into(), None, &options)?;
        Ok(Answer::Removed(found.duplicates.removed().collect()))
    }))
}

fn lloyd(kernels: &Kernels, rows: Dense, entries: usize, rounds: usize) -> Call<'_> {
    Box::new(move || {
        let first = DenseView::new(&rows.values()[..entries * rows.dim()], entries, rows.dim())?;
        let mut options = KMeansFitOptions::new(entries);
        options.init = KMeansInit::Given(first);
        options.max_iterations = rounds;
        Ok(Answer::Centroids(kernels.kmeans_fit(rows.view()?.into(), &options)?.value.codebook))
    })
}

fn conflicts<'a>(kernels: &'a Kernels, all: DenseView<'_>, rows: usize) -> Result<Call<'a>, BenchError> {
    let batch = DeltaBatch::pack(all.dim() as u32, &as_deltas(all.iter().take(rows))?)?;
    let thresholds = thresholds()?;
    Ok(Box::new(move || {
        Ok(Answer::Conflicts(kernels.conflict_matrix((&batch).into(), None, &thresholds)?.value))
    }))
}

fn validation<'a>(
    kernels: &'a Kernels,
    all: DenseView<'_>,
    window_rows: usize,
    blocks: usize,
    block_deltas: usize,
) -> Result<Call<'a>, BenchError> {
    let mut window = DeltaWindow::new(all.dim() as u32);
    for delta in as_deltas(all.iter().take(window_rows))? {
        window.push(&delta)?;
    }
    let new = as_deltas(all.iter().skip(window_rows).take((1 + blocks) * block_deltas))?;
    let thresholds = thresholds()?;
    let validate = move |block: &[DeltaVector]| {
        let deltas: Vec<_> = block.iter().map(|delta| (delta, 0)).collect();
        kernels.conflict_window(&window, &deltas, &thresholds).map(|run| run.value)
    };
    // The first block brings the window to the device.
    validate(&new[..block_deltas])?;

    Ok(Box::new(move || {
        let verdicts = new[block_deltas..].chunks(block_deltas).map(validate).collect::<Result<_, _>>()?;
        Ok(Answer::Verdicts(verdicts))
    }))
}

fn as_deltas<'a>(rows: impl Iterator<Item = &'a [f32]>) -> Result<Vec<DeltaVector>, KernelError> {
    rows.map(|row| DeltaVector::from_sparse(&SparseVec::from_dense(row)?)).collect()
}

/// Only near duplicates conflict. Dense deltas share all positions, so the structural rule is off.
fn thresholds() -> Result<Thresholds, KernelError> {
    ThresholdsBuilder {
        orthogonal: Decimal::from_ten_thousandths(9_000),
        conflict: Decimal::from_ten_thousandths(9_500),
        structural: Decimal::from_ten_thousandths(10_001),
        ..*Thresholds::default()
    }
    .build()
}

/// A front end for the tasks that shows nothing.
struct Silent;

impl Frontend for Silent {
    type Error = BenchError;

    fn unsuitable_metric(&self, metric: RowMetric) -> BenchError {
        io::Error::other(format!("these rows cannot be compared by {metric}")).into()
    }

    fn too_large(&self, error: io::Error) -> BenchError {
        error.into()
    }
}
