//! The steps of `tensorchain.dask.kmeans` that must round and draw as one process does.

use numpy::{IntoPyArray, PyArray1, PyReadonlyArray1, PyReadwriteArray2};
use pyo3::prelude::*;
use tensor_kernels::internal::partitioned_kmeans::{Partition, run_seeds, sample};

use super::{codebook, with_rows};
use crate::engine::Engine;
use crate::error::{Error, Result};
use crate::memory::check_bytes;
use crate::rows::PyRows;

/// The seed of each run.
#[pyfunction]
pub(super) fn kmeans_run_seeds(seed: u64, runs: usize) -> Result<Vec<u64>> {
    check_bytes(runs.saturating_mul(size_of::<u64>()), "the seeds of the runs")?;
    Ok(run_seeds(seed, runs))
}

/// The numbers of the `size` ≤ `rows` rows that `init="sampled"` draws.
#[pyfunction]
pub(super) fn kmeans_sample<'py>(
    py: Python<'py>,
    rows: usize,
    weights: Option<PyReadonlyArray1<'py, f32>>,
    size: usize,
    seed: u64,
) -> Result<Bound<'py, PyArray1<usize>>> {
    let weights = weights.as_ref().map(PyReadonlyArray1::as_slice).transpose()?;
    check_bytes(rows.saturating_mul(size_of::<(f64, usize)>()), "the draws of the sample")?;
    Ok(py.detach(|| sample(rows, weights, size, seed)).into_pyarray(py))
}

/// Each row's squared distance from the origin, for the cosine after normalising.
#[pyfunction]
pub(super) fn kmeans_squared_norms<'py>(
    py: Python<'py>,
    rows: PyRows<'py>,
    metric: &str,
) -> Result<Bound<'py, PyArray1<f64>>> {
    let squares = with_partition(py, &rows, metric, |partition| partition.squared_norms())?;
    Ok(squares.into_pyarray(py))
}

/// Adds each weighted row to the row of `sums` that its label names.
#[pyfunction]
pub(super) fn kmeans_add<'py>(
    py: Python<'py>,
    rows: PyRows<'py>,
    metric: &str,
    labels: PyReadonlyArray1<'py, u32>,
    weights: Option<PyReadonlyArray1<'py, f32>>,
    mut sums: PyReadwriteArray2<'py, f64>,
) -> Result<()> {
    let labels = labels.as_slice()?;
    let weights = weights.as_ref().map(PyReadonlyArray1::as_slice).transpose()?;
    let sums = sums.as_slice_mut()?;
    with_partition(py, &rows, metric, |partition| partition.add_to(sums, labels, weights))
}

/// Each row's squared distance from its nearest centre.
#[pyfunction]
pub(super) fn kmeans_deviations<'py>(
    py: Python<'py>,
    engine: &Engine,
    rows: PyRows<'py>,
    centers: PyRows<'py>,
    metric: &str,
) -> Result<Bound<'py, PyArray1<f64>>> {
    let rows = rows.borrow()?;
    let centers = centers.borrow()?;
    let book = codebook(&centers, metric)?;

    let found = engine.run(py, rows.work_with(&centers), |kernels| {
        with_rows(&rows, |rows| Ok(kernels.kmeans_predict(&book, rows)?))
    })?;
    Ok(found.squared_distances.into_pyarray(py))
}

/// Calls `work` without the GIL.
fn with_partition<T: Send>(
    py: Python<'_>,
    rows: &PyRows<'_>,
    metric: &str,
    work: impl FnOnce(Partition<'_>) -> T + Send,
) -> Result<T> {
    let rows = rows.borrow()?;
    let metric = metric.parse().map_err(Error::value)?;
    py.detach(|| with_rows(&rows, |rows| Ok(work(Partition { rows, metric }))))
}
