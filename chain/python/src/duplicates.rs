//! The near or equal duplicates among rows in memory, and the order in which they are preferred.

use numpy::{IntoPyArray, PyReadonlyArray1};
use pyo3::prelude::*;
use pyo3::pybacked::PyBackedStr;
use tensor_datasets::TextTable;
use tensor_datasets::files::Preference;
use tensor_datasets::tasks::report::{Criterion, label, older_label};
use tensor_datasets::tasks::{self, Block, Duplicates, PairOptions, Precedence, RowsView};
use tensor_tools::resources::limits_of_mapped;

use crate::engine::Engine;
use crate::error::{Error, Result};
use crate::frontend::PythonFrontend;
use crate::matching::{DedupeOptions, PyTexts, matchable_blocks};
use crate::recall::PyReport;
use crate::rows::{PyRows, Rows, Table};
use crate::texts::{Array, text_work};

/// The removed rows, the rows that are kept in their place, their scores, the page, the warnings and the recall.
pub(crate) type Removed<'py> =
    (Array<'py, i64>, Array<'py, i64>, Array<'py, f64>, String, Vec<String>, Option<PyReport>);

/// `_dedupe.Choice`: which rows are compared, which of them stay, and how a report shows them.
#[derive(FromPyObject)]
pub(crate) struct PyChoice<'py> {
    rows: usize,
    older_rows: usize,
    order: Option<PyReadonlyArray1<'py, u32>>,
    keys: Option<Vec<PyBackedStr>>,
    labels: Option<Vec<PyBackedStr>>,
}

/// The same without the GIL.
struct Choice<'a> {
    rows: usize,
    precedence: Precedence<'a>,
    keys: Option<&'a [PyBackedStr]>,
    /// There is a report if there are labels, which may be empty.
    labels: Option<&'a [PyBackedStr]>,
}

impl PyChoice<'_> {
    fn borrow(&self) -> Result<Choice<'_>> {
        let order = self.order.as_ref().map(PyReadonlyArray1::as_slice).transpose()?;
        Ok(Choice {
            rows: self.rows,
            precedence: Precedence { older_rows: self.older_rows, order },
            keys: self.keys.as_deref(),
            labels: self.labels.as_deref(),
        })
    }
}

impl Choice<'_> {
    fn blocks(&self, unmatchable: &[usize]) -> Result<Vec<Block>> {
        matchable_blocks([self.rows, self.precedence.older_rows], self.keys, unmatchable)
    }

    /// The `rows` give the scores at the ends of chains.
    fn list(&self, found: &Duplicates, criterion: Criterion, rows: Option<RowsView<'_>>) -> Listed {
        let page = self.labels.map(|labels| {
            let label = |row: usize| match row.checked_sub(self.rows) {
                Some(older) => older_label(&row_label(older, labels.get(row))),
                None => row_label(row, labels.get(row)),
            };
            found.report(criterion, rows).to_page("Duplicates", &label)
        });
        let score = |row| match (criterion, rows) {
            (Criterion::Near(metric, _), Some(rows)) => found.score(row, rows, metric),
            _ => found.score_of_pair(row),
        };
        Listed::new(found, score, page)
    }
}

/// A row as a report shows it.
pub(crate) fn row_label(row: usize, text: Option<&PyBackedStr>) -> String {
    label(row, None, text.map_or("", |text| text))
}

/// A [`Removed`] without the GIL.
#[derive(Default)]
pub(crate) struct Listed {
    removed: Vec<i64>,
    kept: Vec<i64>,
    scores: Vec<f64>,
    page: String,
    pub(crate) warnings: Vec<String>,
    recall: Option<PyReport>,
}

impl Listed {
    pub(crate) fn new(found: &Duplicates, score: impl Fn(usize) -> f64, page: Option<String>) -> Self {
        let (removed, kept) =
            found.removed().map(|(row, kept)| (i64::from(row as u32), i64::from(kept as u32))).unzip();
        let scores = found.removed().map(|(row, _)| score(row)).collect();
        Self { removed, kept, scores, page: page.unwrap_or_default(), ..Self::default() }
    }

    pub(crate) fn into_python(self, py: Python<'_>) -> Removed<'_> {
        let Self { removed, kept, scores, page, warnings, recall } = self;
        (removed.into_pyarray(py), kept.into_pyarray(py), scores.into_pyarray(py), page, warnings, recall)
    }
}

/// The near duplicates in the `parts`, whose last rows are the older ones. With `texts`, the one part has their terms.
#[pyfunction]
fn duplicates<'py>(
    py: Python<'py>,
    engine: &Engine,
    parts: Vec<PyRows<'py>>,
    options: DedupeOptions,
    texts: Option<PyTexts>,
    choice: PyChoice<'py>,
) -> Result<Removed<'py>> {
    let parts = parts.iter().map(PyRows::borrow).collect::<Result<Vec<_>>>()?;
    let choice = choice.borrow()?;
    let task_options = options.of_task()?;
    let PairOptions { metric, threshold, .. } = task_options.pairs;

    let reading = texts.as_ref().map_or(0, |texts| text_work(&texts.cells));
    let work = parts.iter().map(|part| parts[0].work_with(part)).fold(reading, usize::saturating_add);
    let listed = engine.run_any(py, work, |kernels| {
        let tables = parts.iter().map(Rows::table).collect::<Result<Vec<_>>>()?;
        let parts = Vec::from_iter(tables.iter().map(Table::view));
        let blocks = choice.blocks(&options.unmatchable)?;
        let precedence = choice.precedence;

        let (limits, warning) =
            if options.is_mapped { limits_of_mapped(&parts, engine.threads()) } else { Default::default() };
        let result = match &texts {
            Some(texts) => {
                texts.duplicates(engine, kernels, parts[0], (&blocks, precedence), &task_options)?
            }
            None => tasks::duplicates_by_precedence(
                kernels,
                &PythonFrontend,
                &parts,
                &blocks,
                precedence,
                &task_options,
                &limits,
            )?,
        };

        let found = result.nearest.unwrap_or(result.duplicates);
        let mut listed = choice.list(&found, Criterion::Near(metric, threshold), Some(parts[0]));
        listed.warnings.extend(warning);
        listed.recall = result.outcome.recall.map(PyReport::from);
        Ok((listed, result.outcome.info))
    })?;
    Ok(listed.into_python(py))
}

/// As [`duplicates`], for equal rows.
#[pyfunction]
fn equal_rows<'py>(
    py: Python<'py>,
    engine: &Engine,
    parts: Vec<PyRows<'py>>,
    choice: PyChoice<'py>,
) -> Result<Removed<'py>> {
    let parts = parts.iter().map(PyRows::borrow).collect::<Result<Vec<_>>>()?;
    let choice = choice.borrow()?;
    let listed = engine.run_any(py, parts.iter().map(Rows::work).sum(), |kernels| {
        let tables = parts.iter().map(Rows::table).collect::<Result<Vec<_>>>()?;
        let parts = Vec::from_iter(tables.iter().map(Table::view));
        let found =
            tasks::equal_rows(kernels, &PythonFrontend, &parts, &choice.blocks(&[])?, choice.precedence)?;
        Ok((choice.list(&found, Criterion::Equal, None), None))
    })?;
    Ok(listed.into_python(py))
}

/// The same for texts of so many `cells` in a row.
#[pyfunction]
fn equal_texts<'py>(
    py: Python<'py>,
    engine: &Engine,
    cells: Vec<PyBackedStr>,
    width: usize,
    unmatchable: Vec<usize>,
    choice: PyChoice<'py>,
) -> Result<Removed<'py>> {
    let choice = choice.borrow()?;
    let listed = engine.run_any(py, text_work(&cells), |kernels| {
        let cells = Vec::from_iter(cells.iter().map(|cell| &**cell));
        let parts = [TextTable::new(&cells, width)];
        let found = tasks::equal_texts(
            kernels,
            &PythonFrontend,
            &parts,
            &choice.blocks(&unmatchable)?,
            choice.precedence,
        )?;
        Ok((choice.list(&found, Criterion::Equal, None), None))
    })?;
    Ok(listed.into_python(py))
}

/// The values of `prefer`.
#[derive(FromPyObject)]
enum Preferences<'py> {
    Floats(PyReadonlyArray1<'py, f64>),
    Integers(PyReadonlyArray1<'py, i64>),
    Texts(Vec<PyBackedStr>),
}

/// The rows, the most preferred first.
#[pyfunction]
fn preferred_order<'py>(py: Python<'py>, values: Preferences<'py>) -> Result<Array<'py, u32>> {
    let refusal = |reason| Error::value(format!("prefer: {reason}"));
    let values = match values {
        Preferences::Floats(values) => values.as_array().iter().copied().map(Preference::of_float).collect(),
        Preferences::Integers(values) => {
            values.as_array().iter().map(|&value| Preference::of_integer(value.into())).collect()
        }
        Preferences::Texts(texts) => {
            let parse = |(row, text): (usize, &PyBackedStr)| {
                Preference::parse(text).map_err(|reason| refusal(format!("row {row}: {reason}")))
            };
            texts.iter().enumerate().map(parse).collect::<Result<_>>()?
        }
    };
    Ok(py.detach(|| Preference::order(values)).map_err(refusal)?.into_pyarray(py))
}

pub(crate) fn register(module: &Bound<'_, PyModule>) -> PyResult<()> {
    module.add_function(wrap_pyfunction!(duplicates, module)?)?;
    module.add_function(wrap_pyfunction!(equal_rows, module)?)?;
    module.add_function(wrap_pyfunction!(equal_texts, module)?)?;
    module.add_function(wrap_pyfunction!(preferred_order, module)?)
}
