//! Texts as sparse rows, and the duplicates among rows.

use std::io;
use std::num::NonZeroUsize;
use std::ops::ControlFlow;

use numpy::{IntoPyArray, PyArray1};
use pyo3::exceptions::PyMemoryError;
use pyo3::prelude::*;
use pyo3::pybacked::PyBackedStr;
use tensor_datasets::matching::{Block, Duplicates, Pair, RowMetric, RowsView, blocks};
use tensor_datasets::{ShingleOptions, Terms, TextRows};
use tensor_kernels::{
    BitPairs, DensePairs, Kernels, Pairs, RunInfo, ScoredPair, Similarity, SparseBatch, SparseJoinOptions,
    Threads, Threshold,
};

use crate::engine::Engine;
use crate::error::{Error, Result};
use crate::memory::check_bytes;
use crate::rows::PyRows;

/// Characters of a label in a report.
const LABEL_CHARS: usize = 300;

type Array<'py, T> = Bound<'py, PyArray1<T>>;
type Csr<'py> = (Array<'py, usize>, Array<'py, u32>, Array<'py, f32>);
/// The removed rows, the rows that are kept in their place, their scores, and the report.
type Removed<'py> = (Array<'py, i64>, Array<'py, i64>, Array<'py, f64>, String);

/// The number of columns, and a matrix for each list of texts.
#[pyfunction]
pub(crate) fn tfidf<'py>(
    py: Python<'py>,
    lists: Vec<Vec<PyBackedStr>>,
    terms: &str,
    fold_accents: bool,
) -> Result<(usize, Vec<Csr<'py>>)> {
    let terms = match terms {
        "sets" => Terms::Items,
        "words" => Terms::Words,
        _ => Terms::Trigrams,
    };
    let lists: Vec<&[PyBackedStr]> = lists.iter().map(Vec::as_slice).collect();
    let found = py.detach(|| TextRows::new(&lists, terms, fold_accents)).map_err(too_large)?;
    Ok((found.terms.len().max(1), found.rows.iter().map(|rows| arrays(py, rows)).collect()))
}

/// The number of columns, and the set of shingles of each text.
#[pyfunction]
pub(crate) fn shingles<'py>(
    py: Python<'py>,
    engine: &Engine,
    texts: Vec<PyBackedStr>,
    words: NonZeroUsize,
    fold_accents: bool,
) -> Result<(u32, Csr<'py>)> {
    let mut options = ShingleOptions::new(words);
    (options.fold_accents, options.threads) = (fold_accents, Threads::from_count(engine.kernels.threads()));
    let rows = py.detach(|| tensor_datasets::shingles(&texts, &options)).map_err(too_large)?;
    check_bytes(8 * (rows.nnz() + rows.rows()), "the shingles")?;
    Ok((rows.dim(), arrays(py, &rows)))
}

fn arrays<'py>(py: Python<'py>, rows: &SparseBatch<'_>) -> Csr<'py> {
    (
        PyArray1::from_slice(py, rows.indptr()),
        PyArray1::from_slice(py, rows.indices()),
        PyArray1::from_slice(py, rows.values()),
    )
}

/// `wanted` is the metric, the threshold, and whether chains count. There is a report if there are `labels`, which may
/// be empty.
#[pyfunction]
pub(crate) fn duplicates<'py>(
    py: Python<'py>,
    engine: &Engine,
    rows: PyRows<'py>,
    wanted: (String, String, bool),
    keys: Option<Vec<PyBackedStr>>,
    labels: Option<Vec<PyBackedStr>>,
) -> Result<Removed<'py>> {
    let (rows, (name, threshold, chains)) = (rows.borrow()?, wanted);
    let (metric, threshold) = (name.parse::<RowMetric>().map_err(Error::value)?, threshold.parse()?);
    let (removed, kept, scores, page) = engine.run_any(py, rows.work_with(&rows), |kernels| {
        let sparse = rows.is_sparse().then(|| rows.sparse()).transpose()?;
        let rows = match &sparse {
            Some(rows) => RowsView::Sparse(rows),
            None if rows.is_bits() => RowsView::Bits(rows.bits()?),
            None => RowsView::Dense(rows.dense()?),
        };
        let whole = || Block::whole(rows.rows(), 0).map(|block| vec![block]);
        let (blocks, mut info) =
            (keys.as_ref().map_or_else(whole, |keys| blocks(keys, &[])).map_err(too_large)?, None);
        let found = Duplicates::find(rows, blocks, chains, too_large, |rows, pair| {
            join(kernels, rows, &name, threshold, pair).map(|ran| info = Some(ran))
        })?;
        let (removed, kept): (Vec<i64>, Vec<i64>) =
            found.removed().map(|(row, kept)| (i64::from(row as u32), i64::from(kept as u32))).unzip();
        let scores: Vec<f64> = found.removed().map(|(row, _)| found.score(row, rows, metric)).collect();
        let report = |labels: &Vec<PyBackedStr>| {
            let text = |row: usize| {
                labels.get(row).map(|text| format!(": {text:.LABEL_CHARS$}")).unwrap_or_default()
            };
            found.report("Duplicates", rows, (metric, threshold), &|row| format!("row {row}{}", text(row)))
        };
        Ok(((removed, kept, scores, labels.as_ref().map(report).unwrap_or_default()), info))
    })?;
    Ok((removed.into_pyarray(py), kept.into_pyarray(py), scores.into_pyarray(py), page))
}

fn join(
    kernels: &Kernels,
    rows: RowsView<'_>,
    metric: &str,
    threshold: Threshold,
    pair: &mut Pair<'_>,
) -> Result<RunInfo> {
    let sink = &mut |chunk: &[ScoredPair]| {
        chunk.iter().for_each(|found| pair(found.left as usize, found.right as usize, found.score));
        ControlFlow::Continue(())
    };
    Ok(match rows {
        RowsView::Dense(rows) => {
            kernels
                .dense_join_into(
                    DensePairs::of(rows),
                    metric.parse().map_err(Error::value)?,
                    threshold,
                    sink,
                )?
                .info
        }
        RowsView::Bits(rows) => {
            let pairs = BitPairs::of(rows).skip_empty_rows(metric == "jaccard");
            kernels.bit_join_into(pairs, metric.parse().map_err(Error::value)?, threshold, sink)?.info
        }
        RowsView::Sparse(rows) => {
            let similarity = if metric == "jaccard" { Similarity::Jaccard } else { Similarity::Cosine };
            let options = SparseJoinOptions::new(similarity, threshold).skip_empty_rows(true);
            kernels.sparse_join_into(&Pairs::of(rows), &options, sink)?.info
        }
    })
}

fn too_large(error: io::Error) -> Error {
    PyMemoryError::new_err(error.to_string()).into()
}
