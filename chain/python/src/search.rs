//! Top-k and range search in dense rows, sparse rows or bits.

use std::ops::Range;
use std::time::Instant;

use numpy::ndarray::Array2;
use numpy::{IntoPyArray, PyArray1, PyArray2};
use pyo3::prelude::*;
use tensor_kernels::{BackendKind, Corpus, Hit, KernelError, Kernels, Neighbor, Run, RunInfo, Threshold};

use crate::engine::Engine;
use crate::error::{Error, Result};
use crate::memory::check_results;
use crate::progress::Meter;
use crate::progress::gauges::Search;
use crate::rows::{PyRows, Rows};

/// Results that one batch of queries should not exceed.
const BATCH_RESULTS: usize = 1 << 24;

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
    pub(crate) fn new() -> Self {
        Self { offsets: vec![0], ids: Vec::new(), scores: Vec::new() }
    }

    /// Appends the lists of a kernel, and frees each as soon as it is copied.
    pub(crate) fn extend<T: Found>(&mut self, lists: Vec<Vec<T>>) {
        let results = lists.iter().map(Vec::len).sum();
        self.ids.reserve(results);
        self.scores.reserve(results);
        for list in lists {
            self.push(list.iter().map(T::id_and_score));
        }
    }

    pub(crate) fn push(&mut self, list: impl Iterator<Item = (u64, f64)> + Clone) {
        self.ids.extend(list.clone().map(|(id, _)| id.cast_signed()));
        self.scores.extend(list.map(|(_, score)| score));
        self.offsets.push((self.ids.len() as u64).cast_signed());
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
pub(crate) trait Found {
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

/// Queries in the first batch, if each can have `most` results.
const fn first_batch(most: usize) -> usize {
    BATCH_RESULTS / (most + 1) + 1
}

/// Searches in batches, so that memory is checked before the results outgrow it. A query has at most `most` results.
///
/// Each batch is a step of the `meter`.
pub(crate) fn in_batches<T: Found>(
    meter: &Meter,
    queries: usize,
    most: usize,
    mut search: impl FnMut(Range<usize>) -> Result<Run<Vec<Vec<T>>>>,
) -> Result<Run<Lists>> {
    let (start, mut lists) = (Instant::now(), Lists::new());
    let (mut done, mut batch) = (0, first_batch(most));
    loop {
        let (end, before) = (queries.min(done + batch), lists.ids.len());
        meter.begin_step((end - done) as f64 / queries.max(1) as f64);
        let Run { value, info } = search(done..end)?;
        lists.extend(value);
        if end == queries {
            return Ok(Run { value: lists, info: RunInfo { elapsed: start.elapsed(), ..info } });
        }
        check_results(lists.ids.len())?;
        done = end;
        // Most thresholds leave few rows, and large batches are faster.
        if (lists.ids.len() - before) * 8 <= BATCH_RESULTS {
            batch *= 8;
        }
    }
}

/// For each query the `k` nearest rows among those within `threshold`.
#[pyfunction]
pub(crate) fn search<'py>(
    py: Python<'py>,
    engine: &Engine,
    corpus: PyRows<'py>,
    queries: PyRows<'py>,
    metric: &str,
    k: Option<usize>,
    threshold: Option<&str>,
) -> Result<PyLists<'py>> {
    let (corpus, queries) = (corpus.borrow()?, queries.borrow()?);
    let threshold = threshold.map(str::parse).transpose()?;
    let work = corpus.work_with(&queries);
    Ok(engine
        .run(py, work, |kernels| nearest(kernels, &engine.meter, corpus, queries, metric, k, threshold))?
        .into_arrays(py))
}

fn nearest(
    kernels: &Kernels,
    meter: &Meter,
    corpus: Rows<'_>,
    queries: Rows<'_>,
    metric: &str,
    k: Option<usize>,
    threshold: Option<Threshold>,
) -> Result<Run<Lists>> {
    let most = k.unwrap_or(usize::MAX).min(corpus.count);
    if corpus.is_bits() {
        let (metric, rows, batch) = (metric.parse().map_err(Error::value)?, corpus.bits()?, queries.bits()?);
        return in_batches(meter, queries.count, most, |range| {
            Ok(kernels.search_bits(rows, batch.slice(range), metric, k, threshold)?)
        });
    }
    if corpus.is_sparse() {
        let (metric, rows, batch) =
            (metric.parse().map_err(Error::value)?, corpus.sparse()?, queries.sparse()?);
        let corpus = kernels.sparse_corpus(&rows)?.value;
        return in_batches(meter, queries.count, most, |range| {
            Ok(kernels.search_sparse(&corpus, &batch, range, metric, k, threshold)?)
        });
    }
    let metric = metric.parse().map_err(Error::value)?;
    let one_batch = queries.count <= first_batch(most);
    let preparable_dim = (kernels.kind() != BackendKind::Scalar).then_some(corpus.dim);
    let search = Search { rows: corpus.count, preparable_dim, is_index: false };
    if let Some(values) = corpus.floats().filter(|_| one_batch) {
        return in_batches(meter, queries.count, most, |range| {
            meter.read_by(search.gauge(range.len()));
            let (shape, batch) = ((corpus.count, corpus.dim), queries.searchable_part(range)?);
            kernels.search_slice(values, shape, batch, metric, k, threshold).map_err(|error| match error {
                KernelError::NonFinite { .. } | KernelError::ZeroDimension => corpus.locate(error, 0),
                other => other.into(),
            })
        });
    }
    let rows = corpus.searchable()?;
    let corpus = if one_batch { Corpus::unpacked(rows) } else { kernels.try_corpus(rows)?.value };
    in_batches(meter, queries.count, most, |range| {
        meter.read_by(search.gauge(range.len()));
        Ok(kernels.search_with_stats(&corpus, queries.searchable_part(range)?, metric, k, threshold)?.0)
    })
}
