//! Numbers that float32 does not hold: whether they matter, and repeated searches by them.

use numpy::{PyReadonlyArray1, PyReadonlyArray2, PyUntypedArrayMethods};
use pyo3::prelude::*;
use tensor_datasets::files::{self, HEAD_ROWS, Loss, WideView};
use tensor_datasets::tasks;

use crate::engine::Engine;
use crate::error::{Error, Result};
use crate::frontend::too_large;
use crate::rows::PyRows;
use crate::search::{Lists, PyLists};

pub(crate) fn register(module: &Bound<'_, PyModule>) -> PyResult<()> {
    module.add("EMBEDDING_COLUMNS", files::EMBEDDING_COLUMNS)?;
    module.add("HEAD_ROWS", HEAD_ROWS)?;
    module.add_class::<GivenIndex>()?;
    module.add_function(wrap_pyfunction!(are_embeddings, module)?)?;
    module.add_function(wrap_pyfunction!(least_rounded_distance, module)?)?;
    module.add_function(wrap_pyfunction!(rounding_loss, module)?)?;
    module.add_function(wrap_pyfunction!(rounding_loss_of_entries, module)?)
}

/// Whether a matrix with these first rows and this `largest` magnitude may be rounded.
#[pyfunction]
fn are_embeddings(head: PyReadonlyArray2<'_, f64>, largest: f64) -> Result<bool> {
    Ok(!files::is_large(largest) && files::are_embeddings(head.as_slice()?, head.shape()[1]))
}

/// The least threshold at which the rounded rows may stand for the given ones. It is infinite for coarse rows.
#[pyfunction]
fn least_rounded_distance(py: Python<'_>, rows: PyRows<'_>) -> Result<f64> {
    let rows = rows.borrow()?;
    py.detach(|| Ok(rows.table()?.view().wide().map_or(0.0, WideView::least_rounded_distance)))
}

/// The column that keeps the rows from being stored as float32, and why.
#[pyfunction]
fn rounding_loss(py: Python<'_>, rows: PyRows<'_>) -> Result<Option<(usize, String)>> {
    let rows = rows.borrow()?;
    py.detach(|| Ok(rows.table()?.view().wide().and_then(WideView::loss).map(described)))
}

/// The same for the entries of a sparse matrix.
#[pyfunction]
fn rounding_loss_of_entries(
    columns: PyReadonlyArray1<'_, u32>,
    values: PyReadonlyArray1<'_, f64>,
) -> Result<Option<(usize, String)>> {
    let columns = columns.as_slice()?.iter().map(|&column| column as usize);
    Ok(Loss::of_entries(columns.zip(values.as_slice()?.iter().copied())).map(described))
}

fn described(loss: Loss) -> (usize, String) {
    (loss.column, loss.to_string())
}

/// A copy of dense rows, which are searched by the Euclidean distances of their given values.
#[pyclass(frozen, module = "tensorchain._native")]
struct GivenIndex(tasks::GivenIndex);

#[pymethods]
impl GivenIndex {
    #[new]
    fn new(py: Python<'_>, rows: PyRows<'_>) -> Result<Self> {
        let rows = rows.borrow()?;
        py.detach(|| tasks::GivenIndex::new(rows.table()?.view()).map(Self).map_err(too_large))
    }

    /// For each query the `k` nearest rows among those within `threshold`.
    fn search<'py>(
        &self,
        py: Python<'py>,
        engine: &Engine,
        queries: PyRows<'py>,
        k: Option<usize>,
        threshold: Option<&str>,
    ) -> Result<PyLists<'py>> {
        let queries = queries.borrow()?;
        let threshold = threshold.map(str::parse).transpose()?;

        let work = (queries.count * queries.dim).saturating_mul(self.0.rows());
        let lists = engine.run_any(py, work, |kernels| {
            let mut lists = Lists::with_capacity(queries.count, 0);
            self.0.search::<Error>(kernels, queries.table()?.view(), k, threshold, &mut |_, found| {
                lists.push(found.iter().map(|neighbor| (neighbor.row.into(), neighbor.score)))
            })?;
            Ok((lists, None))
        })?;
        Ok(lists.into_arrays(py))
    }
}
