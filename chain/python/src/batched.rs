//! Finds the duplicates among rows that lie on a Dask cluster. The client decides, and the workers run its tasks.

use std::io;

use numpy::{IntoPyArray, PyArray1};
use pyo3::prelude::*;
use pyo3::pybacked::PyBackedBytes;
use pyo3::types::PyBytes;
use tensor_datasets::tasks::{self, PairOptions, RowMetric};
use tensor_kernels::internal::batched::{self, Batch, BatchError, Pass, Store};
use tensor_kernels::{Control, SearchRows};

use crate::engine::Engine;
use crate::error::{Error, Result};
use crate::frontend::PythonFrontend;
use crate::recall::{PyReport, PyTarget};
use crate::rows::PyRows;

/// The removed rows, their kept rows, their scores, and the recall.
type Removed<'py> =
    (Bound<'py, PyArray1<i64>>, Bound<'py, PyArray1<i64>>, Bound<'py, PyArray1<f64>>, Option<PyReport>);

/// What makes two rows a pair, from a dictionary.
#[derive(FromPyObject)]
#[pyo3(from_item_all)]
pub(crate) struct Criteria {
    metric: String,
    threshold: String,
}

impl Criteria {
    fn options(&self) -> Result<PairOptions> {
        let metric: RowMetric = self.metric.parse().map_err(Error::value)?;
        Ok(PairOptions::new(metric, self.threshold.parse()?))
    }
}

/// `dask._dedupe.Table`.
#[derive(FromPyObject)]
pub(crate) struct PyTable {
    shape: (usize, usize),
    batch_rows: usize,
    /// Takes the shared rows, the rows and the task of each batch, and the fraction that is done. Returns the replies.
    run_pass: Py<PyAny>,
}

struct DaskStore {
    table: PyTable,
    control: Control,
}

impl Store for DaskStore {
    fn shape(&self) -> (usize, usize) {
        self.table.shape
    }

    fn in_memory(&self, _held_bytes: usize) -> Option<SearchRows<'_>> {
        None
    }

    fn batch_rows(&self, _held_bytes: usize) -> usize {
        self.table.batch_rows
    }

    fn run(&self, pass: Pass<'_>) -> std::result::Result<(), BatchError> {
        if pass.batches.is_empty() {
            return Ok(());
        }
        let replies = Python::attach(|py| {
            let mut batches = Vec::new();
            for (number, rows) in pass.batches.iter().enumerate() {
                let task = postcard::to_vec(&(pass.task)(number)).map_err(Error::runtime)?;
                batches.push((PyArray1::from_slice(py, rows), PyBytes::new(py, &task)));
            }
            let arguments = (PyArray1::from_slice(py, pass.shared), batches, self.control.fraction());
            self.table.run_pass.call1(py, arguments)?.extract::<Vec<PyBackedBytes>>(py)
        });

        for (number, reply) in replies.map_err(io::Error::other)?.into_iter().enumerate() {
            let reply = postcard::from_bytes(&reply)
                .map_err(|error| io::Error::other(PyErr::from(unreadable(error))))?;
            (pass.collect)(number, reply)?;
        }
        Ok(())
    }
}

fn unreadable(error: impl std::fmt::Debug) -> Error {
    Error::runtime(format!("the client and a worker need the same version of tensorchain ({error:?})"))
}

/// It stays on the calling thread, so Ctrl-C reaches the pass that Python is waiting for.
#[pyfunction]
pub(crate) fn duplicates_in_store<'py>(
    py: Python<'py>,
    engine: &Engine,
    table: PyTable,
    criteria: Criteria,
    target: Option<PyTarget>,
) -> Result<Removed<'py>> {
    let mut options = criteria.options()?;
    options.recall = target.map(PyTarget::checked).transpose()?;
    let store = DaskStore { table, control: Control::new() };

    let found = engine.run_any(py, 0, |kernels| {
        let found = tasks::duplicates_in_store(
            &kernels.with_control(&store.control),
            &PythonFrontend,
            &store,
            &options,
        )?;
        let info = found.outcome.info;
        Ok((found, info))
    })?;

    let duplicates = &found.duplicates;
    let (removed, kept): (Vec<i64>, Vec<i64>) =
        duplicates.removed().map(|(row, kept)| (i64::from(row as u32), i64::from(kept as u32))).unzip();
    let scores = Vec::from_iter(duplicates.removed().map(|(row, _)| duplicates.score_of_pair(row)));
    let recall = found.outcome.recall.map(PyReport::from);
    Ok((removed.into_pyarray(py), kept.into_pyarray(py), scores.into_pyarray(py), recall))
}

/// Runs one task on a worker, and returns its reply.
#[pyfunction]
pub(crate) fn run_batch<'py>(
    py: Python<'py>,
    engine: &Engine,
    task: &[u8],
    shared: PyRows<'py>,
    rows: PyRows<'py>,
    criteria: Criteria,
) -> Result<Bound<'py, PyBytes>> {
    let PairOptions { metric, threshold, .. } = criteria.options()?;
    let metric = metric
        .dense()
        .ok_or_else(|| Error::value(format!("metric: '{metric}' needs sparse rows or bits")))?;
    let shared = shared.borrow()?;
    let rows = rows.borrow()?;

    let reply = engine.run_any(py, usize::MAX, |kernels| {
        let batch = Batch { shared: shared.searchable()?, rows: rows.searchable()?, metric, threshold };
        let reply = batched::run_batch(kernels, postcard::from_bytes(task).map_err(unreadable)?, batch)?;
        Ok((postcard::to_vec(&reply).map_err(Error::runtime)?, None))
    })?;
    Ok(PyBytes::new(py, &reply))
}
