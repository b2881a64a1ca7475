//! The documents that contain a test item, a sample of rows, and their outliers.

use std::num::NonZeroUsize;

use numpy::IntoPyArray;
use pyo3::prelude::*;
use pyo3::pybacked::PyBackedStr;
use tensor_datasets::tasks::report::{Criterion, ExamplesReport, item_label, label};
use tensor_datasets::tasks::{self, ContainmentOptions, OutlierOptions, SampleOptions, TestItems};
use tensor_kernels::Metric;

use crate::duplicates::{Listed, Removed, row_label};
use crate::engine::{Engine, control_of};
use crate::error::{Error, Result};
use crate::frontend::{PythonFrontend, too_large};
use crate::recall::PyTarget;
use crate::rows::PyRows;
use crate::texts::{Array, text_work};

/// The usual share of indexing the test items in a call.
const INDEXING_SHARE: f64 = 0.1;

/// The items are numbered on from the documents, as the rows that are kept for those.
#[pyfunction]
fn contaminated<'py>(
    py: Python<'py>,
    engine: &Engine,
    documents: Vec<PyBackedStr>,
    texts: Vec<PyBackedStr>,
    threshold: &str,
    min_words: NonZeroUsize,
    has_report: bool,
) -> Result<Removed<'py>> {
    let threshold = threshold.parse()?;
    let listed = engine.run_any(py, text_work(documents.iter().chain(&texts)), |kernels| {
        let control = control_of(kernels);
        let options = ContainmentOptions { threshold, min_words };
        let items = TestItems::new(&texts, options, &control.part(INDEXING_SHARE)).map_err(too_large)?;
        if items.are_all_empty() {
            return Err(Error::value(
                "items: got none with a letter or a digit, expected the texts of a test set",
            ));
        }
        let found = tasks::contaminated(&documents, &items, engine.threads(), &control).map_err(too_large)?;

        let label = |row: usize| match row.checked_sub(documents.len()) {
            Some(item) => item_label(item, None, &texts[item]),
            None => label(row, None, &items.excerpt(&documents[row], found.kept_for(row) - documents.len())),
        };
        let page = has_report
            .then(|| found.report(Criterion::Contains(threshold), None).to_page("Test items", &label));
        let mut listed = Listed::new(&found, |row| found.score_of_pair(row), page);
        listed.warnings = items.warnings();
        Ok((listed, None))
    })?;
    Ok(listed.into_python(py))
}

/// The rows, of which there may be too few, and the page if there are `labels`.
#[pyfunction]
fn sample<'py>(
    py: Python<'py>,
    engine: &Engine,
    rows: PyRows<'py>,
    size: usize,
    by_cosine: bool,
    seed: u64,
    labels: Option<Vec<PyBackedStr>>,
) -> Result<(Array<'py, i64>, String)> {
    let rows = rows.borrow()?;
    let options = SampleOptions { size, metric: metric(by_cosine), seed };
    let (chosen, page) = engine.run_any(py, usize::MAX, |kernels| {
        let found = tasks::sample(kernels, &PythonFrontend, rows.table()?.view(), options)?;
        let page = labels.map(|labels| page(&found.report(rows.count), "Sample", &labels));
        let chosen = Vec::from_iter(found.rows.iter().map(|sampled| i64::from(sampled.row)));
        Ok(((chosen, page.unwrap_or_default()), Some(found.info)))
    })?;
    Ok((chosen.into_pyarray(py), page))
}

/// The scores, and the page if there are `labels`.
#[pyfunction]
fn outliers<'py>(
    py: Python<'py>,
    engine: &Engine,
    rows: PyRows<'py>,
    neighbors: usize,
    by_cosine: bool,
    target: Option<PyTarget>,
    labels: Option<Vec<PyBackedStr>>,
) -> Result<(Array<'py, f64>, String)> {
    let rows = rows.borrow()?;
    let recall = target.map(PyTarget::checked).transpose()?;
    let options = OutlierOptions { metric: metric(by_cosine), neighbors, recall };
    let (scores, page) = engine.run_any(py, rows.work_with(&rows), |kernels| {
        let found = tasks::outliers(kernels, &PythonFrontend, rows.table()?.view(), options)?;
        let page = labels.map(|labels| page(&found.report(&found.ranking(), 0), "Outliers", &labels));
        Ok(((found.scores, page.unwrap_or_default()), found.outcome.info))
    })?;
    Ok((scores.into_pyarray(py), page))
}

const fn metric(by_cosine: bool) -> Metric {
    if by_cosine { Metric::Cosine } else { Metric::L2 }
}

fn page(report: &ExamplesReport, title: &str, labels: &[PyBackedStr]) -> String {
    report.to_page(title, &|row| row_label(row, labels.get(row)))
}

pub(crate) fn register(module: &Bound<'_, PyModule>) -> PyResult<()> {
    module.add_function(wrap_pyfunction!(contaminated, module)?)?;
    module.add_function(wrap_pyfunction!(sample, module)?)?;
    module.add_function(wrap_pyfunction!(outliers, module)?)
}
