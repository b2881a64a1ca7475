//! Whole tables: joins with a threshold, and the full matrix of scores.

use numpy::{Element, IntoPyArray};
use pyo3::prelude::*;
use tensor_datasets::tasks::{self, PairOptions, RowsView, Tables};
use tensor_kernels::{Kernels, Metric, ScoredPair, SparseMetric};

use crate::engine::Engine;
use crate::error::{Error, Result};
use crate::frontend::PythonFrontend;
use crate::memory::{append, check_bytes};
use crate::recall::{PyReport, PyTarget};
use crate::rows::{PyRows, Rows, Table};
use crate::search::{Lists, PyLists};

/// For each left row, the right rows that meet the threshold. Without `right`, the later rows of `left`.
#[pyfunction]
pub(crate) fn join<'py>(
    py: Python<'py>,
    engine: &Engine,
    left: PyRows<'py>,
    right: Option<PyRows<'py>>,
    metric: &str,
    threshold: &str,
    target: Option<PyTarget>,
) -> Result<(PyLists<'py>, Option<PyReport>)> {
    let left = left.borrow()?;
    let right = right.as_ref().map(PyRows::borrow).transpose()?;
    let mut options = PairOptions::new(metric.parse().map_err(Error::value)?, threshold.parse()?);
    options.skip_empty_rows = options.threshold.to_f64() > 0.0;
    options.recall = target.map(PyTarget::checked).transpose()?;

    let (lists, report) = engine.run_any(py, left.work_with(&right.unwrap_or(left)), |kernels| {
        let left_table = left.table()?;
        let right_table = right.as_ref().map(Rows::table).transpose()?;
        let tables =
            Tables { first: left_table.view(), second: right_table.as_ref().map(Table::view), blocks: None };

        let mut found = Vec::new();
        let outcome =
            tasks::pairs(kernels, &PythonFrontend, tables, &options, &mut |pairs| append(&mut found, pairs))?;
        Ok(((by_left_row(&found, left.count)?, outcome.recall), outcome.info))
    })?;
    Ok((lists.into_arrays(py), report.map(PyReport::from)))
}

fn by_left_row(mut pairs: &[ScoredPair], rows: usize) -> Result<Lists> {
    let mut lists = Lists::with_capacity(rows, pairs.len());
    for row in 0..rows {
        let (own, later) = pairs.split_at(pairs.iter().take_while(|pair| pair.left as usize == row).count());
        lists.push(own.iter().map(|pair| (pair.right.into(), pair.score)))?;
        pairs = later;
    }
    Ok(lists)
}

/// The score of every dense left row with every right row, row-major.
#[pyfunction]
pub(crate) fn score_matrix<'py>(
    py: Python<'py>,
    engine: &Engine,
    left: PyRows<'py>,
    right: PyRows<'py>,
    metric: &str,
    in_f32: bool,
) -> Result<Bound<'py, PyAny>> {
    let left = left.borrow()?;
    let right = right.borrow()?;
    let metric: Metric = metric.parse().map_err(Error::value)?;
    let bytes = if in_f32 { size_of::<f32>() } else { size_of::<f64>() };
    check_bytes(left.count.saturating_mul(right.count).saturating_mul(bytes), "the scores")?;

    let work = left.work_with(&right);
    if left.given.is_some() || right.given.is_some() {
        let tables = py.detach(|| Ok::<_, Error>([left.table()?, right.table()?]))?;
        let [left, right] = tables.each_ref().map(Table::view);
        if left.needs_given_values(Some(right), SparseMetric::from(metric).into(), None) {
            return if in_f32 {
                given_distances(py, engine, work, [left, right], |distance| distance as f32)
            } else {
                given_distances(py, engine, work, [left, right], |distance| distance)
            };
        }
    }
    Ok(if in_f32 {
        let scores = |kernels: &Kernels| {
            Ok(kernels.score_matrix_f32(left.searchable()?, right.searchable()?, metric)?)
        };
        engine.run(py, work, scores)?.into_pyarray(py).into_any()
    } else {
        let scores =
            |kernels: &Kernels| Ok(kernels.score_matrix(left.searchable()?, right.searchable()?, metric)?);
        engine.run(py, work, scores)?.into_pyarray(py).into_any()
    })
}

fn given_distances<'py, T: Element + Copy + Default>(
    py: Python<'py>,
    engine: &Engine,
    work: usize,
    [left, right]: [RowsView<'_>; 2],
    convert: impl Fn(f64) -> T + Send + Sync,
) -> Result<Bound<'py, PyAny>> {
    let distances = |kernels: &Kernels| Ok((tasks::given_distances(kernels, left, right, convert)?, None));
    Ok(engine.run_any(py, work, distances)?.into_pyarray(py).into_any())
}
