//! Matches between lists of texts, the groups among rows, and the options that those share with duplicates.

use std::num::NonZeroUsize;

use numpy::IntoPyArray;
use pyo3::prelude::*;
use pyo3::pybacked::PyBackedStr;
use tensor_datasets::tasks::{
    self, Block, ComparedTexts, DuplicateOptions, FoundDuplicates, Linkage, Links, LongTexts, Outcome,
    PairOptions, Precedence, RowMetric, RowsView, SearchOptions, Tables, blocks,
};
use tensor_datasets::{ShingleOptions, TermOptions, TextTable};
use tensor_kernels::{Kernels, ScoredPair, Threshold};

use crate::engine::{Engine, control_of};
use crate::error::{Error, Result};
use crate::frontend::{PythonFrontend, too_large};
use crate::memory::append;
use crate::recall::{PyReport, PyTarget};
use crate::rows::{PyRows, Rows, Table};
use crate::texts::{Array, PyTermOptions, text_work};

/// The usual share of hashing long texts in the time of grouping them.
const SHINGLING_SHARE: f64 = 0.5;

/// Left rows, right rows and scores.
type Matched<'py> = (Array<'py, i64>, Array<'py, i64>, Array<'py, f64>);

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
            found = Links::from(found).one_to_one(metric, engine.threads());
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
        let pairs = neighbors.iter().map(|near| ScoredPair { left, right: near.row, score: near.score });
        append(&mut found, &Vec::from_iter(pairs))
    })?;
    Ok((found, outcome))
}

/// The settings of [`groups`] and of a search for duplicates, from a dictionary.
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
    pub(crate) unmatchable: Vec<usize>,
    target: Option<PyTarget>,
    /// Whether the rows are left in a file.
    pub(crate) is_mapped: bool,
}

impl DedupeOptions {
    pub(crate) fn of_task(&self) -> Result<DuplicateOptions> {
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
    pub(crate) cells: Vec<PyBackedStr>,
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

    pub(crate) fn duplicates(
        &self,
        engine: &Engine,
        kernels: &Kernels,
        terms: RowsView<'_>,
        (blocks, precedence): (&[Block], Precedence<'_>),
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
        tasks::text_duplicates_by_precedence(kernels, &PythonFrontend, &[texts], blocks, precedence, options)
    }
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
        let blocks = matchable_blocks([rows.rows(), 0], keys.as_deref(), &options.unmatchable)?;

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

/// The rows with equal `keys`, or else all, without the `unmatchable` ones. Those count on through the older rows, which
/// have no keys.
pub(crate) fn matchable_blocks(
    [rows, older_rows]: [usize; 2],
    keys: Option<&[PyBackedStr]>,
    unmatchable: &[usize],
) -> Result<Vec<Block>> {
    let whole = || Block::whole(rows, older_rows).map(|block| vec![block]);
    let mut blocks = keys.map_or_else(whole, |keys| blocks(keys, &[])).map_err(too_large)?;
    let (own, older) = unmatchable.split_at(unmatchable.partition_point(|&row| row < rows));
    let older = Vec::from_iter(older.iter().map(|row| row - rows));
    blocks.iter_mut().for_each(|block| block.remove(own, &older));
    Ok(blocks)
}
