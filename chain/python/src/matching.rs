//! Texts as sparse rows, and the duplicates among rows.

use std::io;
use std::num::NonZeroUsize;

use numpy::{IntoPyArray, PyArray1, PyReadonlyArray1};
use pyo3::exceptions::PyMemoryError;
use pyo3::prelude::*;
use pyo3::pybacked::PyBackedStr;
use tensor_datasets::files::Gaps;
use tensor_datasets::matching::{
    Block, Duplicates, JoinOptions, Joiner, Links, Pair, RowMetric, RowsView, UnmatchedKeys, blocks, join,
};
use tensor_datasets::{ShingleOptions, TermOptions, Terms, TextRows, shingles_with_progress, text_warnings};
use tensor_kernels::{Kernels, SparseBatch, SparseMetric, Threads};

use crate::engine::Engine;
use crate::error::{Error, Result};
use crate::join::PythonFrontend;
use crate::memory::check_bytes;
use crate::recall::{PyReport, PyTarget};
use crate::rows::PyRows;

/// Characters of a label in a report.
const LABEL_CHARS: usize = 300;
/// Reading a byte of text takes about as long as so many multiply-adds.
const WORK_PER_BYTE: usize = 256;
/// The usual share of counting terms in the time that it takes to make rows of texts.
const COUNTING_SHARE: f64 = 0.8;
/// The usual share of the search for the nearest kept rows in the time of a block.
const NEAREST_SHARE: f64 = 0.2;
/// What a row of a block costs beside its pairs, in pairs.
const PAIRS_PER_ROW: f64 = 1_000.0;

type Array<'py, T> = Bound<'py, PyArray1<T>>;
pub(crate) type Csr<'py> = (Array<'py, usize>, Array<'py, u32>, Array<'py, f32>);
/// The removed rows, the rows that are kept in their place, their scores, the page, the warnings and the recall.
type Removed<'py> =
    (Array<'py, i64>, Array<'py, i64>, Array<'py, f64>, String, Vec<String>, Option<PyReport>);
/// Left rows, right rows and scores.
type Linked<'py> = (Array<'py, i64>, Array<'py, i64>, Array<'py, f64>);

/// `_texts.TermOptions`.
#[derive(FromPyObject)]
pub(crate) struct PyTermOptions {
    terms: String,
    fold_accents: bool,
    weights: Option<Vec<f32>>,
    split_numbers: bool,
}

impl PyTermOptions {
    /// With the threads of an engine.
    pub(crate) fn on(self, engine: &Engine) -> TermOptions {
        let mut options = TermOptions::new(match &*self.terms {
            "sets" => Terms::Items,
            "words" => Terms::Words,
            _ => Terms::Trigrams,
        });
        options.fold_accents = self.fold_accents;
        options.weights = self.weights.unwrap_or(options.weights);
        options.whole_numbers = !self.split_numbers;
        options.threads = engine.threads();
        options
    }
}

/// An upper estimate of the work to turn texts into rows.
pub(crate) fn text_work<'a>(texts: impl IntoIterator<Item = &'a PyBackedStr>) -> usize {
    texts.into_iter().map(|text| text.len() + 1).sum::<usize>().saturating_mul(WORK_PER_BYTE)
}

/// Runs a call that turns `lists` into rows, as [`Engine::read_texts`] describes.
fn of_texts<T: Send>(
    py: Python<'_>,
    engine: &Engine,
    lists: &[Vec<PyBackedStr>],
    call: impl FnOnce(&[&[PyBackedStr]], &dyn Fn(usize) -> io::Result<()>) -> Result<T> + Send,
) -> Result<T> {
    let slices = Vec::from_iter(lists.iter().map(Vec::as_slice));
    let texts = lists.iter().map(Vec::len).sum();
    engine.run_any(py, text_work(lists.iter().flatten()), |kernels| {
        let rows = engine.read_texts(kernels, texts, COUNTING_SHARE, |on_texts| call(&slices, on_texts))?;
        Ok((rows, None))
    })
}

/// Why texts could not be turned into rows.
pub(crate) fn terms_error(error: io::Error) -> Error {
    match error.kind() {
        io::ErrorKind::InvalidInput => Error::value(format!("weights: {error}")),
        _ => too_large(error),
    }
}

/// The number of columns, and a matrix for each list of texts, which has one text for each weight in each row.
#[pyfunction]
pub(crate) fn tfidf<'py>(
    py: Python<'py>,
    engine: &Engine,
    lists: Vec<Vec<PyBackedStr>>,
    options: PyTermOptions,
) -> Result<(usize, Vec<Csr<'py>>)> {
    let options = options.on(engine);
    let found = of_texts(py, engine, &lists, |lists, on_texts| {
        TextRows::with_progress(lists, &options, on_texts).map_err(terms_error)
    })?;
    Ok((found.terms.len().max(1), found.rows.iter().map(|rows| arrays(py, rows)).collect()))
}

/// A warning if `split_numbers` would make some texts of the one or two lists equal.
#[pyfunction]
pub(crate) fn number_punctuation_warning(
    py: Python<'_>,
    engine: &Engine,
    lists: Vec<Vec<PyBackedStr>>,
) -> Option<String> {
    let left = lists.first()?;
    let right = lists.get(1).map(Vec::as_slice);
    py.detach(|| text_warnings::of_number_punctuation(left, right, "split_numbers=True", engine.threads()))
}

/// The number of columns, and for each list the set of shingles of each text.
#[pyfunction]
pub(crate) fn shingles<'py>(
    py: Python<'py>,
    engine: &Engine,
    lists: Vec<Vec<PyBackedStr>>,
    words: NonZeroUsize,
    fold_accents: bool,
) -> Result<(u32, Vec<Csr<'py>>)> {
    let mut options = ShingleOptions::new(words);
    options.fold_accents = fold_accents;
    options.threads = engine.threads();

    let found = of_texts(py, engine, &lists, |lists, on_texts| {
        shingles_with_progress(lists, &options, on_texts).map_err(too_large)
    })?;
    check_bytes(found.iter().map(|rows| 8 * (rows.nnz() + rows.rows())).sum(), "the shingles")?;

    let dim = found.first().map_or(0, SparseBatch::dim);
    Ok((dim, found.iter().map(|rows| arrays(py, rows)).collect()))
}

pub(crate) fn arrays<'py>(py: Python<'py>, rows: &SparseBatch<'_>) -> Csr<'py> {
    (
        PyArray1::from_slice(py, rows.indptr()),
        PyArray1::from_slice(py, rows.indices()),
        PyArray1::from_slice(py, rows.values()),
    )
}

/// The rows that must be in no pair, and the warnings about them. Each row has `width` cells.
#[pyfunction]
pub(crate) fn text_gaps(cells: Vec<PyBackedStr>, width: NonZeroUsize) -> Result<(Vec<usize>, Vec<String>)> {
    let mut gaps = Gaps::default();
    for (row, cells) in cells.chunks(width.get()).enumerate() {
        gaps.add_row(row, cells, false).map_err(too_large)?;
    }
    let warnings = gaps.warnings().collect();
    Ok((gaps.unmatchable, warnings))
}

/// The cells that are errors of a spreadsheet.
#[pyfunction]
pub(crate) fn error_cells(cells: Vec<PyBackedStr>) -> Vec<usize> {
    (0..cells.len()).filter(|&at| Gaps::is_error(&cells[at])).collect()
}

/// A warning if some `right` rows have a key that no `left` row has.
#[pyfunction]
pub(crate) fn unmatched_keys(left: Vec<PyBackedStr>, right: Vec<PyBackedStr>) -> Result<Option<String>> {
    let blocks = blocks(&left, &right).map_err(too_large)?;
    let warning = |UnmatchedKeys { rows, example, first_example }| {
        format!(
            "rows with a value that block lacks match nothing ({rows} in all), such as {example}; block has \
             {first_example}"
        )
    };
    Ok(UnmatchedKeys::find(&blocks, &left, &right).map(warning))
}

/// Those of the pairs that link two lists one to one. A higher score is better.
#[pyfunction]
pub(crate) fn one_to_one<'py>(
    py: Python<'py>,
    left: PyReadonlyArray1<'py, i64>,
    right: PyReadonlyArray1<'py, i64>,
    scores: PyReadonlyArray1<'py, f64>,
) -> Result<Linked<'py>> {
    let mut links = Links::default();
    for ((&left, &right), &score) in left.as_slice()?.iter().zip(right.as_slice()?).zip(scores.as_slice()?) {
        links.push((left as u32, right as u32, score)).map_err(too_large)?;
    }
    let links = py.detach(|| links.one_to_one(SparseMetric::Cosine.into()));
    let (left, right, scores): (Vec<_>, Vec<_>, Vec<_>) =
        links.into_iter().map(|(left, right, score)| (i64::from(left), i64::from(right), score)).collect();
    Ok((left.into_pyarray(py), right.into_pyarray(py), scores.into_pyarray(py)))
}

/// The settings of [`duplicates`], from a dictionary.
#[derive(FromPyObject)]
#[pyo3(from_item_all)]
pub(crate) struct DedupeOptions {
    metric: String,
    threshold: String,
    /// Keeps one row of each chain of pairs.
    chains: bool,
    /// Names the nearest kept row instead of the first.
    nearest: bool,
    /// The rows that must be in no pair, ascending.
    unmatchable: Vec<usize>,
    target: Option<PyTarget>,
}

/// The duplicates among rows with equal `keys`. There is a report if there are `labels`, which may be empty. The
/// warnings are about the cells of `text_columns`, if there are any.
#[pyfunction]
pub(crate) fn duplicates<'py>(
    py: Python<'py>,
    engine: &Engine,
    rows: PyRows<'py>,
    options: DedupeOptions,
    keys: Option<Vec<PyBackedStr>>,
    labels: Option<Vec<PyBackedStr>>,
    text_columns: Vec<Vec<PyBackedStr>>,
) -> Result<Removed<'py>> {
    let rows = rows.borrow()?;
    let metric: RowMetric = options.metric.parse().map_err(Error::value)?;
    let threshold = options.threshold.parse()?;
    let mut join_options = JoinOptions::new(metric, threshold);
    join_options.skip_empty_rows = true;
    join_options.recall = options.target.map(PyTarget::checked).transpose()?;

    let work = rows.work_with(&rows);
    let (removed, kept, scores, page, warnings, recall) = engine.run_any(py, work, |kernels| {
        let sparse = rows.is_sparse().then(|| rows.sparse()).transpose()?;
        let rows = match &sparse {
            Some(rows) => RowsView::Sparse(rows),
            None if rows.is_bits() => RowsView::Bits(rows.bits()?),
            None => rows.searchable()?.into(),
        };
        let whole = || Block::whole(rows.rows(), 0).map(|block| vec![block]);
        let blocks = keys.as_ref().map_or_else(whole, |keys| blocks(keys, &[])).map_err(too_large)?;

        let mut joiner =
            Join { kernels, options: join_options, frontend: PythonFrontend::new(&engine.meter), share: 0.0 };
        let mut found = Duplicates::new(rows.rows()).map_err(too_large)?;
        let all_work: f64 = blocks.iter().map(block_work).sum();
        let nearest_share = if options.nearest { NEAREST_SHARE } else { 0.0 };
        for mut block in blocks {
            let share = block_work(&block) / all_work.max(1.0);
            block.remove(&options.unmatchable, &[]);
            joiner.share = share * (1.0 - nearest_share);
            found.add_block(&mut joiner, rows, &block.first, options.chains)?;
            if options.nearest {
                joiner.share = share * nearest_share;
                found.assign_nearest(&mut joiner, rows, &block.first, metric)?;
            }
        }
        found.recall = options.target.map(|_| joiner.frontend.recall);

        let cells = |row: usize| text_columns.iter().map(|column| &*column[row]).collect();
        let warnings = text_warnings::of_dropped_rows(found.removed(), cells, engine.threads());

        let (removed, kept): (Vec<i64>, Vec<i64>) =
            found.removed().map(|(row, kept)| (i64::from(row as u32), i64::from(kept as u32))).unzip();
        let scores: Vec<f64> = found.removed().map(|(row, _)| found.score(row, rows, metric)).collect();
        let report = |labels: &Vec<PyBackedStr>| {
            let text = |row: usize| {
                labels.get(row).map(|text| format!(": {text:.LABEL_CHARS$}")).unwrap_or_default()
            };
            found.report("Duplicates", rows, (metric, threshold), &|row| format!("row {row}{}", text(row)))
        };
        let page = labels.as_ref().map(report).unwrap_or_default();
        Ok(((removed, kept, scores, page, warnings, found.recall.map(PyReport::from)), joiner.frontend.info))
    })?;
    Ok((removed.into_pyarray(py), kept.into_pyarray(py), scores.into_pyarray(py), page, warnings, recall))
}

/// In pairs of rows.
fn block_work(block: &Block) -> f64 {
    let rows = block.first.len() as f64;
    rows * (rows / 2.0 + PAIRS_PER_ROW)
}

struct Join<'a> {
    kernels: &'a Kernels,
    options: JoinOptions,
    frontend: PythonFrontend<'a>,
    /// The share of the call that the next passes divide among themselves.
    share: f64,
}

impl Joiner for Join<'_> {
    type Error = Error;

    fn pairs(&mut self, left: RowsView<'_>, right: Option<RowsView<'_>>, pair: &mut Pair<'_>) -> Result<()> {
        join(self.kernels, &mut self.frontend, left, right, &self.options, &mut |pairs| {
            for found in pairs {
                pair(found.left as usize, found.right as usize, found.score);
            }
            Ok(())
        })
    }

    fn begin_pass(&mut self, share: f64) {
        self.frontend.meter.begin_step(self.share * share);
    }

    fn threads(&self) -> Threads {
        Threads::from_count(self.kernels.threads())
    }

    fn too_large(&self, error: io::Error) -> Error {
        too_large(error)
    }
}

fn too_large(error: io::Error) -> Error {
    PyMemoryError::new_err(error.to_string()).into()
}
