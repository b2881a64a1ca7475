//! Texts as sparse rows, and the warnings about them.

use std::io;
use std::num::NonZeroUsize;

use numpy::PyArray1;
use pyo3::prelude::*;
use pyo3::pybacked::PyBackedStr;
use tensor_datasets::files::Gaps;
use tensor_datasets::tasks::{UnmatchedKeys, blocks};
use tensor_datasets::{
    ShingleOptions, TermOptions, Terms, TextRows, TextTable, shingles_to_compare, text_warnings,
};
use tensor_kernels::{Control, SparseBatch};

use crate::engine::{Engine, control_of};
use crate::error::{Error, Result};
use crate::frontend::too_large;

/// Reading a byte of text takes about as long as so many multiply-adds.
const WORK_PER_BYTE: usize = 256;

pub(crate) type Array<'py, T> = Bound<'py, PyArray1<T>>;
pub(crate) type Csr<'py> = (Array<'py, usize>, Array<'py, u32>, Array<'py, f32>);

/// `_texts.TermOptions`.
#[derive(FromPyObject)]
pub(crate) struct PyTermOptions {
    terms: String,
    fold_accents: bool,
    pub(crate) weights: Option<Vec<f32>>,
    split_numbers: bool,
}

impl PyTermOptions {
    /// With the threads of an engine.
    pub(crate) fn on(&self, engine: &Engine) -> TermOptions {
        let mut options = TermOptions::new(match &*self.terms {
            "sets" => Terms::Items,
            "words" => Terms::Words,
            _ => Terms::Trigrams,
        });
        options.fold_accents = self.fold_accents;
        options.weights = self.weights.clone().unwrap_or(options.weights);
        options.whole_numbers = !self.split_numbers;
        options.threads = engine.threads();
        options
    }
}

/// An upper estimate of the work to turn texts into rows.
pub(crate) fn text_work<'a>(texts: impl IntoIterator<Item = &'a PyBackedStr>) -> usize {
    texts.into_iter().map(|text| text.len() + 1).sum::<usize>().saturating_mul(WORK_PER_BYTE)
}

/// Runs a call that turns `lists` into rows, without the GIL.
fn of_texts<T: Send>(
    py: Python<'_>,
    engine: &Engine,
    lists: &[Vec<PyBackedStr>],
    call: impl FnOnce(&[&[PyBackedStr]], &Control) -> Result<T> + Send,
) -> Result<T> {
    let slices = Vec::from_iter(lists.iter().map(Vec::as_slice));
    let work = text_work(lists.iter().flatten());
    engine.run_any(py, work, |kernels| Ok((call(&slices, &control_of(kernels))?, None)))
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
    let found = of_texts(py, engine, &lists, |lists, control| {
        TextRows::with_control(lists, &options, control).map_err(terms_error)
    })?;
    Ok((found.terms.len().max(1), found.rows.into_iter().map(|rows| arrays(py, rows)).collect()))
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

/// The weights of `width` columns, unless all weigh 1. The `cells` come row by row.
#[pyfunction]
pub(crate) fn default_weights(
    py: Python<'_>,
    engine: &Engine,
    cells: Vec<PyBackedStr>,
    width: NonZeroUsize,
    options: PyTermOptions,
) -> Result<Option<Vec<f32>>> {
    let options = options.on(engine);
    let width = width.get();
    let of_row = |row: usize| cells[row * width..][..width].iter().map(|cell| &**cell).collect();
    py.detach(|| tensor_datasets::default_weights(width, cells.len() / width, of_row, &options))
        .map_err(too_large)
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

    let found = of_texts(py, engine, &lists, |lists, control| {
        shingles_to_compare(lists, &options, control).map_err(too_large)
    })?;

    let dim = found.first().map_or(0, SparseBatch::dim);
    Ok((dim, found.into_iter().map(|rows| arrays(py, rows)).collect()))
}

pub(crate) fn arrays<'py>(py: Python<'py>, rows: SparseBatch<'_>) -> Csr<'py> {
    let (indptr, indices, values) = rows.into_arrays();
    (PyArray1::from_vec(py, indptr), PyArray1::from_vec(py, indices), PyArray1::from_vec(py, values))
}

/// For each row of `width` cells, whether shingles suit it better than terms.
#[pyfunction]
pub(crate) fn long_texts(cells: Vec<PyBackedStr>, width: usize) -> Vec<bool> {
    TextTable::new(&Vec::from_iter(cells.iter().map(|cell| &**cell)), width).long_rows()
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
