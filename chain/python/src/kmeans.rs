//! k-means on dense or sparse rows.

use numpy::{IntoPyArray, PyArray1, PyReadonlyArray1};
use pyo3::prelude::*;
use tensor_kernels::{Codebook, KMeansFitOptions, KMeansInit, KMeansRows, Metric};

use crate::engine::Engine;
use crate::error::{Error, Result};
use crate::memory::check_bytes;
use crate::rows::PyRows;

/// The keyword arguments of `tensorchain.kmeans`.
#[derive(FromPyObject)]
#[pyo3(from_item_all)]
pub(crate) struct Options<'py> {
    k: usize,
    metric: String,
    init: String,
    centers: Option<PyRows<'py>>,
    weights: Option<PyReadonlyArray1<'py, f32>>,
    n_init: usize,
    max_iter: usize,
    tol: f64,
    seed: u64,
}

/// Centres (row-major), labels, inertia, iterations, and whether the run converged.
type Fitted<'py> = (Bound<'py, PyArray1<f32>>, Bound<'py, PyArray1<i64>>, f64, usize, bool);

/// Trains and assigns.
#[pyfunction]
pub(crate) fn kmeans<'py>(
    py: Python<'py>,
    engine: &Engine,
    rows: PyRows<'py>,
    options: Options<'py>,
) -> Result<Fitted<'py>> {
    let rows = rows.borrow()?;
    let mut fit = KMeansFitOptions::new(options.k);
    fit.metric = options.metric.parse().map_err(Error::value)?;
    fit.init = match &options.centers {
        Some(centers) => KMeansInit::Given(centers.borrow()?.dense()?),
        None if options.init == "random" => KMeansInit::Random,
        None if options.init == "sampled" => KMeansInit::Sampled,
        None => KMeansInit::PlusPlus,
    };
    fit.weights = options.weights.as_ref().map(PyReadonlyArray1::as_slice).transpose()?;
    (fit.runs, fit.max_iterations) = (options.n_init, options.max_iter);
    (fit.tolerance, fit.seed) = (options.tol, options.seed);
    // The centres of sparse rows are dense, and their sums are f64.
    check_bytes(fit.k.saturating_mul(rows.dim).saturating_mul(16), "the centres")?;
    // The kernel checks this copy too, but it cannot see a container's limit. For a small one, the headroom of this
    // check would refuse work that fits.
    let copy = rows.count.saturating_mul(rows.dim).saturating_mul(size_of::<f32>());
    if fit.metric == Metric::Cosine && !rows.is_sparse() && copy >= 128 << 20 {
        check_bytes(copy, "the normalised rows")?;
    }
    let factors = [fit.k, fit.runs, fit.max_iterations + 1];
    let work = factors.into_iter().fold(rows.work() + rows.dim, usize::saturating_mul);
    let fitted = engine.run(py, work, |kernels| match rows.is_sparse() {
        true => Ok(kernels.kmeans_fit(KMeansRows::Sparse(&rows.sparse()?), &fit)?),
        false => Ok(kernels.kmeans_fit(KMeansRows::Dense(rows.searchable()?), &fit)?),
    })?;
    let labels: Vec<i64> = fitted.assignments.iter().map(|&label| label.into()).collect();
    let centers = PyArray1::from_slice(py, fitted.codebook.centroids());
    Ok((centers, labels.into_pyarray(py), fitted.inertia, fitted.iterations, fitted.converged))
}

/// The nearest centre of each row by distance.
#[pyfunction]
pub(crate) fn kmeans_labels<'py>(
    py: Python<'py>,
    engine: &Engine,
    rows: PyRows<'py>,
    centers: PyRows<'py>,
) -> Result<Bound<'py, PyArray1<u32>>> {
    let (rows, centers) = (rows.borrow()?, centers.borrow()?);
    let values = centers.dense()?.iter().flatten().copied().collect();
    let book = Codebook::new(Metric::L2, centers.count, centers.dim, values)?;
    let labels = engine.run(py, rows.work_with(&centers), |kernels| match rows.is_sparse() {
        true => Ok(kernels.kmeans_labels(&book, KMeansRows::Sparse(&rows.sparse()?))?),
        false => Ok(kernels.kmeans_labels(&book, KMeansRows::Dense(rows.searchable()?))?),
    })?;
    Ok(labels.into_pyarray(py))
}
