//! Matches between lists of texts, and the duplicates and groups among rows.

use std::num::NonZeroUsize;

use numpy::IntoPyArray;
use pyo3::prelude::*;
use pyo3::pybacked::PyBackedStr;
use tensor_datasets::tasks::{
    self, Block, ComparedTexts, DuplicateOptions, FoundDuplicates, Linkage, Links, LongTexts, Outcome,
    PairOptions, RowMetric, RowsView, SearchOptions, Tables, blocks,
};
use tensor_datasets::{ShingleOptions, TermOptions, TextTable};
use tensor_kernels::{Kernels, ScoredPair, Threshold};
use tensor_tools::resources::limits_of_mapped;

use crate::engine::{Engine, control_of};
use crate::error::{Error, Result};
use crate::frontend::{PythonFrontend, too_large};
use crate::memory::append;
use crate::recall::{PyReport, PyTarget};
use crate::rows::{PyRows, Rows, Table};
use crate::texts::{Array, PyTermOptions, text_work};

/// Characters of a label in a report.
const LABEL_CHARS: usize = 300;
/// The usual share of hashing long texts in the time of grouping them.
const SHINGLING_SHARE: f64 = 0.5;

/// Left rows, right rows and scores.
type Matched<'py> = (Array<'py, i64>, Array<'py, i64>, Array<'py, f64>);
/// The removed rows, the rows that are kept in their place, their scores, the page, the warnings and the recall.
type Removed<'py> =
    (Array<'py, i64>, Array<'py, i64>, Array<'py, f64>, String, Vec<String>, Option<PyReport>);

/// The settings of [`matches`], from a dictionary.
#[derive(FromPyObject)]
#[pyo3(from_item_all)]
pub(crate) struct MatchOptions {
    metric: String,
    threshold: String,
    k: Option<usize>,
    one_to_one: bool,
}

/// The pairs of a left and a right row with equal `keys`, of which there is a list for each side or none. Without `right`, the
/// left rows are matched with each other. An empty row matches nothing.
///
/// The pairs are sorted by their left rows. With a `k`, the best pair of each comes first.
#[pyfunction]
pub(crate) fn matches<'py>(
    py: Python<'py>,
    engine: &Engine,
    left: PyRows<'py>,
    right: Option<PyRows<'py>>,
    options: MatchOptions,
    mut keys: Vec<Vec<PyBackedStr>>,
) -> Result<Matched<'py>> {
    let left = left.borrow()?;
    let right = right.as_ref().map(PyRows::borrow).transpose()?;
    let metric = options.metric.parse().map_err(Error::value)?;
    let threshold = options.threshold.parse()?;

    let found = engine.run_any(py, left.work_with(&right.unwrap_or(left)), |kernels| {
        let left_table = left.table()?;
        let right_table = right.as_ref().map(Rows::table).transpose()?;
        let mut sides = Vec::from_iter(std::iter::once(&left_table).chain(&right_table).map(Table::view));
        // A search has its queries in the second table.
        if options.k.is_some() {
            sides.reverse();
            keys.reverse();
        }

        let blocks = keys.first().map(|first| blocks(first, keys.get(1).map_or(&[], Vec::as_slice)));
        let blocks = blocks.transpose().map_err(too_large)?;
        let tables = Tables { first: sides[0], second: sides.get(1).copied(), blocks: blocks.as_deref() };

        let (mut found, outcome) = match options.k {
            Some(k) => best_pairs(kernels, tables, metric, threshold, k)?,
            None => all_pairs(kernels, tables, metric, threshold)?,
        };
        if options.one_to_one {
            found = Links::from(found).one_to_one(metric);
        } else if blocks.is_some() {
            found.sort_by_key(|pair| pair.left);
        }
        Ok((found, outcome.info))
    })?;

    let rows =
        |row_of: fn(&ScoredPair) -> u32| Vec::from_iter(found.iter().map(|pair| i64::from(row_of(pair))));
    let scores = Vec::from_iter(found.iter().map(|pair| pair.score));
    Ok((
        rows(|pair| pair.left).into_pyarray(py),
        rows(|pair| pair.right).into_pyarray(py),
        scores.into_pyarray(py),
    ))
}

fn all_pairs(
    kernels: &Kernels,
    tables: Tables<'_>,
    metric: RowMetric,
    threshold: Threshold,
) -> Result<(Vec<ScoredPair>, Outcome)> {
    let mut options = PairOptions::new(metric, threshold);
    options.skip_empty_rows = true;

    let mut found = Vec::new();
    let outcome =
        tasks::pairs(kernels, &PythonFrontend, tables, &options, &mut |pairs| append(&mut found, pairs))?;
    Ok((found, outcome))
}

/// The best `k` pairs of each query, which is their left row.
fn best_pairs(
    kernels: &Kernels,
    tables: Tables<'_>,
    metric: RowMetric,
    threshold: Threshold,
    k: usize,
) -> Result<(Vec<ScoredPair>, Outcome)> {
    let mut options = SearchOptions::new(metric);
    options.k = Some(k);
    options.threshold = Some(threshold);
    options.skip_empty_queries = true;
    options.keeps_results = true;

    let mut found = Vec::new();
    let outcome = tasks::search(kernels, &PythonFrontend, tables, &options, &mut |query, neighbors| {
        let left = query as u32;
        found.extend(neighbors.iter().map(|near| ScoredPair { left, right: near.row, score: near.score }));
        Ok(())
    })?;
    Ok((found, outcome))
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
    /// Whether the rows are left in a file.
    is_mapped: bool,
}

impl DedupeOptions {
    fn of_task(&self) -> Result<DuplicateOptions> {
        let mut pairs = PairOptions::new(self.metric.parse().map_err(Error::value)?, self.threshold.parse()?);
        pairs.skip_empty_rows = true;
        pairs.recall = self.target.map(PyTarget::checked).transpose()?;

        let mut options = DuplicateOptions::new(pairs);
        options.chains = self.chains;
        options.count_pairs = false;
        options.nearest = self.nearest;
        Ok(options)
    }
}

/// `_compared.ComparedTexts`.
#[derive(FromPyObject)]
pub(crate) struct PyTexts {
    cells: Vec<PyBackedStr>,
    width: usize,
    is_long: Vec<bool>,
    shingles: NonZeroUsize,
    shingle_metric: String,
    options: PyTermOptions,
}

impl PyTexts {
    fn cells(&self) -> Vec<&str> {
        self.cells.iter().map(|cell| &**cell).collect()
    }

    fn shingle_options(&self, terms: &TermOptions) -> ShingleOptions {
        let mut options = ShingleOptions::new(self.shingles);
        options.fold_accents = terms.fold_accents;
        options.threads = terms.threads;
        options
    }

    fn long_texts(&self, engine: &Engine, kernels: &Kernels) -> Result<LongTexts> {
        let cells = self.cells();
        let table = TextTable::new(&cells, self.width);
        let options = self.shingle_options(&self.options.on(engine));
        let metric = self.shingle_metric.parse().map_err(Error::value)?;
        let control = control_of(kernels).part(SHINGLING_SHARE);
        LongTexts::new(table, &self.is_long, &options, metric, &control).map_err(too_large)
    }

    fn duplicates(
        &self,
        engine: &Engine,
        kernels: &Kernels,
        terms: RowsView<'_>,
        blocks: &[Block],
        options: &DuplicateOptions,
    ) -> Result<FoundDuplicates> {
        let cells = self.cells();
        let term_options = self.options.on(engine);
        let texts = ComparedTexts {
            table: TextTable::new(&cells, self.width),
            is_long: &self.is_long,
            terms,
            unweighted: self.options.weights.is_none().then_some(&term_options),
            whole_numbers: term_options.whole_numbers,
            shingles: self.shingle_options(&term_options),
            shingle_metric: self.shingle_metric.parse().map_err(Error::value)?,
        };
        tasks::text_duplicates(kernels, &PythonFrontend, texts, blocks, options)
    }
}

/// The duplicates among rows with equal `keys`. There is a report if there are `labels`, which may be empty. With
/// `texts`, the rows are their terms.
#[pyfunction]
pub(crate) fn duplicates<'py>(
    py: Python<'py>,
    engine: &Engine,
    rows: PyRows<'py>,
    options: DedupeOptions,
    keys: Option<Vec<PyBackedStr>>,
    labels: Option<Vec<PyBackedStr>>,
    texts: Option<PyTexts>,
) -> Result<Removed<'py>> {
    let rows = rows.borrow()?;
    let task_options = options.of_task()?;
    let PairOptions { metric, threshold, .. } = task_options.pairs;

    let work =
        rows.work_with(&rows).saturating_add(texts.as_ref().map_or(0, |texts| text_work(&texts.cells)));
    let (removed, kept, scores, page, warnings, recall) = engine.run_any(py, work, |kernels| {
        let table = rows.table()?;
        let rows = table.view();
        let blocks = matchable_blocks(rows.rows(), keys.as_deref(), &options.unmatchable)?;

        let (limits, warning) =
            if options.is_mapped { limits_of_mapped(rows, engine.threads()) } else { Default::default() };
        let result = match &texts {
            Some(texts) => texts.duplicates(engine, kernels, rows, &blocks, &task_options)?,
            None => tasks::duplicates_within(
                kernels,
                &PythonFrontend,
                rows,
                Some(&blocks),
                &task_options,
                &limits,
            )?,
        };
        let found = result.nearest.unwrap_or(result.duplicates);
        let warnings = Vec::from_iter(warning);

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
        Ok((
            (removed, kept, scores, page, warnings, result.outcome.recall.map(PyReport::from)),
            result.outcome.info,
        ))
    })?;
    Ok((removed.into_pyarray(py), kept.into_pyarray(py), scores.into_pyarray(py), page, warnings, recall))
}

/// The lowest row of each row's group, and the recall. There are `texts` if some of them are long.
#[pyfunction]
pub(crate) fn groups<'py>(
    py: Python<'py>,
    engine: &Engine,
    rows: PyRows<'py>,
    options: DedupeOptions,
    linkage: &str,
    keys: Option<Vec<PyBackedStr>>,
    texts: Option<PyTexts>,
) -> Result<(Array<'py, i64>, Option<PyReport>)> {
    let rows = rows.borrow()?;
    let task_options = options.of_task()?;
    let pairs = &task_options.pairs;

    let linkage = match linkage {
        "single" => Linkage::Single,
        "average" => Linkage::Average,
        _ => Linkage::Third,
    };

    let work =
        rows.work_with(&rows).saturating_add(texts.as_ref().map_or(0, |texts| text_work(&texts.cells)));
    let (labels, recall) = engine.run_any(py, work, |kernels| {
        let table = rows.table()?;
        let rows = table.view();
        let blocks = matchable_blocks(rows.rows(), keys.as_deref(), &options.unmatchable)?;

        let found = if let Some(texts) = &texts {
            texts.long_texts(engine, kernels)?.groups(
                kernels,
                &PythonFrontend,
                rows,
                &blocks,
                pairs,
                linkage,
            )?
        } else if linkage == Linkage::Single {
            // No pairs are counted here, so the components are those of `dedupe`.
            tasks::duplicates(kernels, &PythonFrontend, rows, Some(&blocks), &task_options)?
        } else {
            tasks::groups(kernels, &PythonFrontend, rows, &blocks, pairs, linkage)?
        };

        let mut labels = Vec::from_iter((0..).take(rows.rows()));
        for (row, lowest) in found.duplicates.removed() {
            labels[row] = i64::from(lowest as u32);
        }
        Ok(((labels, found.outcome.recall.map(PyReport::from)), found.outcome.info))
    })?;
    Ok((labels.into_pyarray(py), recall))
}

/// Why `dedupe` has no default metric for so many named numeric columns, if it has none.
#[pyfunction]
pub(crate) fn why_metric_is_needed(columns: usize) -> Option<&'static str> {
    tasks::why_metric_is_needed(columns)
}

/// The rows with equal `keys`, or else all, without the `unmatchable` ones.
fn matchable_blocks(rows: usize, keys: Option<&[PyBackedStr]>, unmatchable: &[usize]) -> Result<Vec<Block>> {
    let whole = || Block::whole(rows, 0).map(|block| vec![block]);
    let mut blocks = keys.map_or_else(whole, |keys| blocks(keys, &[])).map_err(too_large)?;
    blocks.iter_mut().for_each(|block| block.remove(unmatchable, &[]));
    Ok(blocks)
}
