//! k-means on dense or sparse rows.

mod partitioned;

use numpy::{IntoPyArray, PyArray1, PyReadonlyArray1};
use pyo3::prelude::*;
use tensor_datasets::tasks::{self, Clustering};
use tensor_kernels::{Codebook, KMeansFitOptions, KMeansInit, KMeansRows, LocalKMeansOptions};

use crate::engine::Engine;
use crate::error::{Error, Result};
use crate::rows::{PyRows, Rows, Table};

pub(crate) fn register(module: &Bound<'_, PyModule>) -> PyResult<()> {
    module.add_function(wrap_pyfunction!(kmeans, module)?)?;
    module.add_function(wrap_pyfunction!(kmeans_labels, module)?)?;
    module.add_function(wrap_pyfunction!(kmeans_prefers_local, module)?)?;
    module.add("KMEANS_TOLERANCE", tasks::DEFAULT_KMEANS_TOLERANCE)?;
    module.add_function(wrap_pyfunction!(partitioned::kmeans_add, module)?)?;
    module.add_function(wrap_pyfunction!(partitioned::kmeans_deviations, module)?)?;
    module.add_function(wrap_pyfunction!(partitioned::kmeans_run_seeds, module)?)?;
    module.add_function(wrap_pyfunction!(partitioned::kmeans_sample, module)?)?;
    module.add_function(wrap_pyfunction!(partitioned::kmeans_squared_norms, module)?)
}

/// The keyword arguments of `tensorchain.kmeans`.
#[derive(FromPyObject)]
#[pyo3(from_item_all)]
struct Options<'py> {
    k: usize,
    metric: String,
    is_local: bool,
    init: String,
    centers: Option<PyRows<'py>>,
    weights: Option<PyReadonlyArray1<'py, f32>>,
    n_init: usize,
    max_iter: usize,
    tol: f64,
    full_round: bool,
    exact_labels: bool,
    seed: u64,
}

impl Options<'_> {
    fn fit(&self) -> Result<KMeansFitOptions<'_>> {
        let mut fit = KMeansFitOptions::new(self.k);
        fit.metric = self.metric.parse().map_err(Error::value)?;
        fit.init = match &self.centers {
            Some(centers) => KMeansInit::Given(centers.borrow()?.dense()?),
            None if self.init == "random" => KMeansInit::Random,
            None if self.init == "sampled" => KMeansInit::Sampled,
            None => KMeansInit::PlusPlus,
        };
        fit.weights = self.weights.as_ref().map(PyReadonlyArray1::as_slice).transpose()?;
        fit.runs = self.n_init;
        fit.max_iterations = self.max_iter;
        fit.tolerance = self.tol;
        fit.seed = self.seed;
        Ok(fit)
    }

    fn local(&self) -> Option<LocalKMeansOptions> {
        let mut local = LocalKMeansOptions::default();
        local.full_round = self.full_round;
        local.exact_labels = self.exact_labels;
        self.is_local.then_some(local)
    }
}

/// Centres (row-major, in float64 if float32 would not hold them), labels, inertia, iterations, whether the run converged, and why Lloyd's method replaced the
/// local one.
type Fitted<'py> = (Bound<'py, PyAny>, Bound<'py, PyArray1<i64>>, f64, usize, bool, Option<String>);

/// Trains and assigns.
#[pyfunction]
fn kmeans<'py>(
    py: Python<'py>,
    engine: &Engine,
    rows: PyRows<'py>,
    options: Options<'py>,
) -> Result<Fitted<'py>> {
    let rows = rows.borrow()?;
    let fit = options.fit()?;
    let local = options.local();

    let factors = [fit.k, fit.runs, fit.max_iterations + 1];
    let work = factors.into_iter().fold(rows.work() + rows.dim, usize::saturating_mul);
    let first = options.centers.as_ref().map(PyRows::borrow).transpose()?;
    let (Clustering { kmeans: fitted, lloyd, .. }, given_centers) = engine.run_any(py, work, |kernels| {
        let mut given = None;
        if rows.given.is_some() || first.is_some_and(|first| first.given.is_some()) {
            let first = first.as_ref().map(Rows::table).transpose()?;
            given = tasks::kmeans_as_given(
                kernels,
                rows.table()?.view(),
                first.as_ref().map(Table::view),
                &fit,
                local,
            )?;
        }
        let (clustering, centers) = match given {
            Some(given) => (given.clustering, Some(given.centroids)),
            None => (with_rows(&rows, |rows| Ok(tasks::kmeans(kernels, rows, &fit, local)?))?, None),
        };
        let info = clustering.info;
        Ok(((clustering, centers), Some(info)))
    })?;

    let centers = match given_centers {
        Some(centers) => centers.into_pyarray(py).into_any(),
        None => fitted.codebook.into_centroids().into_pyarray(py).into_any(),
    };
    let labels: Vec<i64> = fitted.assignments.iter().map(|&label| label.into()).collect();
    let reason = lloyd.map(|reason| reason.to_string());
    Ok((centers, labels.into_pyarray(py), fitted.inertia, fitted.iterations, fitted.converged, reason))
}

#[pyfunction]
const fn kmeans_prefers_local(rows: usize, dim: usize, k: usize, max_iter: usize) -> bool {
    tasks::prefers_local_kmeans(rows, dim, k, max_iter)
}

/// The nearest centre of each row.
#[pyfunction]
fn kmeans_labels<'py>(
    py: Python<'py>,
    engine: &Engine,
    rows: PyRows<'py>,
    centers: PyRows<'py>,
    metric: &str,
) -> Result<Bound<'py, PyArray1<u32>>> {
    let rows = rows.borrow()?;
    let centers = centers.borrow()?;
    let book = codebook(&centers, metric)?;

    let labels = engine.run(py, rows.work_with(&centers), |kernels| {
        with_rows(&rows, |rows| Ok(kernels.kmeans_labels(&book, rows)?))
    })?;
    Ok(labels.into_pyarray(py))
}

fn codebook(centers: &Rows<'_>, metric: &str) -> Result<Codebook> {
    let metric = metric.parse().map_err(Error::value)?;
    let values = centers.dense()?.iter().flatten().copied().collect();
    Ok(Codebook::new(metric, centers.count, centers.dim, values)?)
}

/// Validates the rows, and calls `work` with them in the type that they are stored in.
fn with_rows<T>(rows: &Rows<'_>, work: impl FnOnce(KMeansRows<'_>) -> Result<T>) -> Result<T> {
    if rows.is_sparse() {
        work(KMeansRows::Sparse(&rows.sparse()?))
    } else {
        work(KMeansRows::Dense(rows.searchable()?))
    }
}
