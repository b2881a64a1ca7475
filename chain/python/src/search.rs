//! Top-k and range search in dense rows, sparse rows or bits.

use std::ops::Range;
use std::time::Instant;

use numpy::ndarray::Array2;
use numpy::{IntoPyArray, PyArray1, PyArray2};
use pyo3::prelude::*;
use tensor_datasets::files::WideView;
use tensor_datasets::list_with_pages;
use tensor_datasets::tasks::{self, Batches, FEW_QUERIES, RecallReport, SearchOptions, Tables, WhyExact};
use tensor_kernels::searching::ExactReason;
use tensor_kernels::{Hit, KernelError, Kernels, Neighbor, Run, RunInfo, Threads};

use crate::engine::Engine;
use crate::error::{Error, Result};
use crate::frontend::PythonFrontend;
use crate::memory::check_results;
use crate::recall::{PyReport, PyTarget};
use crate::rows::{PyRows, Rows, Table};

/// Offsets, ids and scores, laid out as in a CSR matrix.
pub(crate) type PyLists<'py> =
    (Bound<'py, PyArray1<i64>>, Bound<'py, PyArray1<i64>>, Bound<'py, PyArray1<f64>>);

/// Ids and scores, with a row for each query.
pub(crate) type PyMatrices<'py> = (Bound<'py, PyArray2<i64>>, Bound<'py, PyArray2<f64>>);

/// A list of results for each query.
pub(crate) struct Lists {
    offsets: Vec<i64>,
    ids: Vec<i64>,
    scores: Vec<f64>,
}

impl Lists {
    pub(crate) fn with_capacity(queries: usize, results: usize) -> Self {
        let mut offsets = Vec::with_capacity(queries + 1);
        offsets.push(0);
        Self { offsets, ids: Vec::with_capacity(results), scores: Vec::with_capacity(results) }
    }

    fn push_found(&mut self, list: &[impl Found]) -> Result<()> {
        self.push(list.iter().map(Found::id_and_score))
    }

    /// Checks the memory before the lists grow.
    pub(crate) fn push(&mut self, list: impl ExactSizeIterator<Item = (u64, f64)> + Clone) -> Result<()> {
        let needed = self.ids.len() + list.len();
        if needed > self.ids.capacity() {
            check_results(needed)?;
        }
        self.ids.extend(list.clone().map(|(id, _)| id.cast_signed()));
        self.scores.extend(list.map(|(_, score)| score));
        self.offsets.push((self.ids.len() as u64).cast_signed());
        Ok(())
    }

    /// All lists have the same length.
    pub(crate) fn into_matrices(self, py: Python<'_>) -> Result<PyMatrices<'_>> {
        let queries = self.offsets.len() - 1;
        let shape = (queries, self.ids.len() / queries.max(1));
        let ids = Array2::from_shape_vec(shape, self.ids).map_err(Error::runtime)?;
        let scores = Array2::from_shape_vec(shape, self.scores).map_err(Error::runtime)?;
        Ok((ids.into_pyarray(py), scores.into_pyarray(py)))
    }

    pub(crate) fn into_arrays(self, py: Python<'_>) -> PyLists<'_> {
        (self.offsets.into_pyarray(py), self.ids.into_pyarray(py), self.scores.into_pyarray(py))
    }
}

/// One result of a search.
trait Found {
    fn id_and_score(&self) -> (u64, f64);
}

impl Found for Neighbor {
    fn id_and_score(&self) -> (u64, f64) {
        (self.row.into(), self.score)
    }
}

impl Found for Hit {
    fn id_and_score(&self) -> (u64, f64) {
        (self.id, self.score)
    }
}

/// The batches of a search among so many rows, all of whose results are kept.
fn batches(queries: usize, rows: usize, k: Option<usize>) -> Batches {
    let mut batches = Batches::new(queries, rows, k);
    batches.keeps_results = true;
    batches
}

/// Searches an index of so many `rows` in batches, each with its own `k`, so that no result outgrows memory.
pub(crate) fn in_batches(
    kernels: &Kernels,
    queries: usize,
    rows: usize,
    k: Option<usize>,
    mut search: impl FnMut(&Kernels, Range<usize>, Option<usize>) -> Result<Run<Vec<Vec<Hit>>>>,
) -> Result<(Lists, Option<RunInfo>)> {
    let start = Instant::now();
    let mut lists = Lists::with_capacity(queries, 0);
    let mut info = None;

    let search_batch = |kernels: &Kernels, batch: Range<usize>, cap| {
        let run = search(kernels, batch, cap)?;
        info = Some(run.info);
        Ok(run.value)
    };
    batches(queries, rows, k).for_each_query(kernels, search_batch, |_, hits| lists.push_found(&hits))?;
    Ok((lists, info.map(|info| RunInfo { elapsed: start.elapsed(), ..info })))
}

/// For each query the `k` nearest rows among those within `threshold`. Without `queries`, each row gets its nearest other
/// rows. With a recall `target`, it may miss some.
#[pyfunction]
#[pyo3(signature = (engine, corpus, queries, metric, k, threshold, target = None))]
#[expect(clippy::too_many_arguments, reason = "they are those of the Python function")]
pub(crate) fn search<'py>(
    py: Python<'py>,
    engine: &Engine,
    corpus: PyRows<'py>,
    queries: Option<PyRows<'py>>,
    metric: &str,
    k: Option<usize>,
    threshold: Option<&str>,
    target: Option<PyTarget>,
) -> Result<(PyLists<'py>, Option<PyReport>)> {
    let corpus = corpus.borrow()?;
    let queries = queries.as_ref().map(PyRows::borrow).transpose()?;
    let mut options = SearchOptions::new(metric.parse().map_err(Error::value)?);
    options.k = k;
    options.threshold = threshold.map(str::parse).transpose()?;
    options.recall = target.map(PyTarget::checked).transpose()?;
    options.keeps_results = true;

    let (lists, report) = engine.run_any(py, corpus.work_with(&queries.unwrap_or(corpus)), |kernels| {
        if let Some(queries) = queries
            && let Some(run) = search_unchecked(kernels, corpus, queries, &options)?
        {
            let mut lists = Lists::with_capacity(queries.count, run.value.iter().map(Vec::len).sum());
            run.value.iter().try_for_each(|neighbors| lists.push_found(neighbors))?;
            let report = RecallReport::Exact {
                reason: WhyExact::Kernel(ExactReason::FewQueries),
                rows: queries.count,
            };
            return Ok(((lists, options.recall.and(Some(report))), Some(run.info)));
        }

        let query_table = queries.as_ref().map(Rows::table).transpose()?;
        let corpus_table = corpus.table()?;
        let tables = Tables {
            first: corpus_table.view(),
            second: query_table.as_ref().map(Table::view),
            blocks: None,
        };

        let mut lists = lists_for(kernels, queries.unwrap_or(corpus).count, corpus.count, &options);
        let outcome = tasks::search(kernels, &PythonFrontend, tables, &options, &mut |_, neighbors| {
            lists.push_found(&neighbors)
        })?;
        Ok(((lists, outcome.recall), outcome.info))
    })?;
    Ok((lists.into_arrays(py), report.map(PyReport::from)))
}

/// Empty lists with room for the results, if their number is known and they fit in memory.
fn lists_for(kernels: &Kernels, queries: usize, rows: usize, options: &SearchOptions) -> Lists {
    let most = queries.saturating_mul(options.k.unwrap_or(rows).min(rows));
    let is_known = options.threshold.is_none() && check_results(most).is_ok();
    let results = if is_known { most } else { 0 };
    let threads = Threads::from_count(kernels.threads());
    Lists {
        ids: list_with_pages(results, threads),
        scores: list_with_pages(results, threads),
        ..Lists::with_capacity(queries, 0)
    }
}

/// A shortcut for a few queries in an array of floats; `None` for any other search.
///
/// Validating the array would take as long as searching it, so the kernel does both in one pass.
fn search_unchecked(
    kernels: &Kernels,
    corpus: Rows<'_>,
    queries: Rows<'_>,
    options: &SearchOptions,
) -> Result<Option<Run<Vec<Vec<Neighbor>>>>> {
    let SearchOptions { metric, k, threshold, .. } = *options;
    let Some(values) = corpus.floats() else { return Ok(None) };
    let Some(metric) = metric.dense() else { return Ok(None) };
    if queries.count > FEW_QUERIES || !batches(queries.count, corpus.count, k).is_single() {
        return Ok(None);
    }

    // Queries alone need their given values only if they are coarse.
    if corpus.given.is_some()
        || queries.given.is_some() && queries.table()?.view().wide().is_some_and(WideView::is_coarse)
    {
        return Ok(None);
    }

    let shape = (corpus.count, corpus.dim);
    match kernels.search_slice(values, shape, queries.searchable()?, metric, k, threshold) {
        Ok(run) => Ok(Some(run)),
        Err(error @ (KernelError::NonFinite { .. } | KernelError::ZeroDimension)) => {
            Err(corpus.locate(error, 0))
        }
        Err(error) => Err(error.into()),
    }
}
