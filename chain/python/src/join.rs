//! Whole tables: joins with a threshold, approximate neighbours, and the full matrix of scores.

use std::time::Duration;

use numpy::IntoPyArray;
use pyo3::prelude::*;
use tensor_datasets::matching::{
    self, Frontend, JoinOptions, NeighborOptions, RecallReport, RowMetric, RowsView,
};
use tensor_kernels::{Kernels, RunInfo, ScoredPair, SparseBatch};

use crate::engine::Engine;
use crate::error::{Error, Result};
use crate::memory::{check_bytes, check_results};
use crate::progress::{Counter, Meter};
use crate::recall::{PyReport, PyTarget};
use crate::rows::{PyRows, Rows};
use crate::search::{Lists, PyLists};

/// Python's side of a join, which is the current step of a meter.
pub(crate) struct PythonFrontend<'a> {
    pub(crate) meter: &'a Meter,
    /// What ran last, with the time of all runs.
    pub(crate) info: Option<RunInfo>,
    pub(crate) recall: RecallReport,
}

impl<'a> PythonFrontend<'a> {
    pub(crate) fn new(meter: &'a Meter) -> Self {
        Self { meter, info: None, recall: RecallReport::default() }
    }
}

impl Frontend for PythonFrontend<'_> {
    type Error = Error;
    type Progress = Counter;

    fn unsuitable_metric(&self, metric: RowMetric) -> Error {
        Error::value(format!("metric: these rows cannot be compared by '{metric}'"))
    }

    fn record_run(&mut self, info: RunInfo) {
        let earlier = self.info.map_or(Duration::ZERO, |earlier| earlier.elapsed);
        self.info = Some(RunInfo { elapsed: earlier + info.elapsed, ..info });
    }

    fn record_recall(&mut self, report: RecallReport) {
        self.recall.merge(report);
    }

    fn watch_queries(&self, queries: usize) -> Counter {
        self.meter.counter(queries as u64)
    }

    fn count_query(progress: &Counter) {
        progress.add(1);
    }
}

/// Validated rows. Sparse ones may be a sorted copy, which needs an owner.
enum Table<'a> {
    Sparse(SparseBatch<'a>),
    Borrowed(RowsView<'a>),
}

impl<'a> Table<'a> {
    fn new(rows: Rows<'a>) -> Result<Self> {
        if rows.is_sparse() {
            Ok(Self::Sparse(rows.sparse()?))
        } else if rows.is_bits() {
            Ok(Self::Borrowed(RowsView::Bits(rows.bits()?)))
        } else {
            Ok(Self::Borrowed(rows.searchable()?.into()))
        }
    }

    fn rows(&self) -> RowsView<'_> {
        match self {
            Self::Sparse(rows) => RowsView::Sparse(rows),
            Self::Borrowed(rows) => *rows,
        }
    }
}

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
    let mut options = JoinOptions::new(metric.parse().map_err(Error::value)?, threshold.parse()?);
    options.recall = target.map(PyTarget::checked).transpose()?;

    let (lists, report) = engine.run_any(py, left.work_with(&right.unwrap_or(left)), |kernels| {
        let left_table = Table::new(left)?;
        let right_table = right.map(Table::new).transpose()?;
        let right_rows = right_table.as_ref().map(Table::rows);

        engine.meter.begin_step(1.0);
        let mut frontend = PythonFrontend::new(&engine.meter);
        let mut found = Vec::new();
        matching::join(kernels, &mut frontend, left_table.rows(), right_rows, &options, &mut |pairs| {
            let needed = found.len() + pairs.len();
            if needed > found.capacity() {
                check_results(needed)?;
            }
            found.extend_from_slice(pairs);
            Ok(())
        })?;
        Ok(((by_left_row(&found, left.count), frontend.recall), frontend.info))
    })?;
    Ok((lists.into_arrays(py), target.map(|_| report.into())))
}

fn by_left_row(mut pairs: &[ScoredPair], rows: usize) -> Lists {
    let mut lists = Lists::new();
    for row in 0..rows {
        let (own, later) = pairs.split_at(pairs.iter().take_while(|pair| pair.left as usize == row).count());
        lists.push(own.iter().map(|pair| (pair.right.into(), pair.score)));
        pairs = later;
    }
    lists
}

/// The `k` nearest other rows of each row. There are no lists if the caller must search exactly.
#[pyfunction]
pub(crate) fn approximate_neighbors<'py>(
    py: Python<'py>,
    engine: &Engine,
    rows: PyRows<'py>,
    metric: &str,
    k: usize,
    target: PyTarget,
) -> Result<(Option<PyLists<'py>>, PyReport)> {
    let rows = rows.borrow()?;
    let target = target.checked()?;
    let mut options = NeighborOptions::new(metric.parse().map_err(Error::value)?);
    options.k = Some(k);

    let (lists, report) = engine.run_any(py, rows.work_with(&rows), |kernels| {
        let table = Table::new(rows)?;
        engine.meter.begin_step(1.0);
        let mut frontend = PythonFrontend::new(&engine.meter);
        let found = matching::approximate_neighbors(kernels, &mut frontend, table.rows(), &options, target)?;

        let lists = found.map(|found| {
            let mut lists = Lists::new();
            lists.extend(found);
            lists
        });
        Ok(((lists, frontend.recall), frontend.info))
    })?;
    Ok((lists.map(|lists| lists.into_arrays(py)), report.into()))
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
    let metric = metric.parse().map_err(Error::value)?;
    let bytes = if in_f32 { size_of::<f32>() } else { size_of::<f64>() };
    check_bytes(left.count.saturating_mul(right.count).saturating_mul(bytes), "the scores")?;

    let work = left.work_with(&right);
    engine.meter.begin_step(1.0);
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
