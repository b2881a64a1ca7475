//! Deduplicates a column of vectors, which lies in memory or in a scratch file.

use std::path::PathBuf;

use pyo3::exceptions::{PyMemoryError, PyOSError};
use pyo3::prelude::*;
use tensor_datasets::files::{Dialect, Extent, Loaded, Narrowing, Preference, ReadOptions, load_with};
use tensor_datasets::tasks::corpus::{CorpusError, Duplicate, NumberedCorpus};
use tensor_datasets::tasks::{
    self, Block, DuplicateOptions, Duplicates, Limits, PairOptions, Precedence, RecallReport, RowMetric,
    RowsView,
};
use tensor_kernels::{Control, Kernels};
use tensor_tools::resources::{JOINING_SHARE, READING_SHARE, Shortage, VectorPlan};

use super::{Listing, Monitor, Output, Request, unwritable};
use crate::error::{Error, Result};
use crate::frontend::{PythonFrontend, scratch_error, too_large};
use crate::read::unreadable;
use crate::recall::PyTarget;

/// The share of reading in a job that writes nothing.
const READING_SHARE_WITHOUT_OUTPUT: f64 = 0.25;

/// How the vectors are found and compared, from a dictionary.
#[derive(FromPyObject)]
#[pyo3(from_item_all)]
pub(super) struct Vectors {
    column: String,
    metric: String,
    target: Option<PyTarget>,
}

impl Vectors {
    pub(super) fn run(
        &self,
        request: &Request,
        kernels: &Kernels,
        dialect: &Dialect,
        monitor: &Monitor<'_>,
    ) -> Result<Listing> {
        let failed = |error| request.exception(error);
        let pairs = request.threshold.as_deref().map(|threshold| self.pair_options(threshold)).transpose()?;
        let (corpus, older) = request.open_corpora(kernels, dialect, monitor)?;
        let output = request.out.as_deref().map(|path| request.open_output(path, &corpus)).transpose()?;
        let [reading_share, joining_share] = if output.is_some() {
            [READING_SHARE, JOINING_SHARE]
        } else {
            [READING_SHARE_WITHOUT_OUTPUT, 1.0]
        };

        let control = &monitor.control;
        let narrowing = pairs.map_or(Narrowing::KeepAll, |pairs| pairs.metric.narrowing());
        let reading = control.part(reading_share);
        let (mut tables, plan) = self.load(request, kernels, (dialect, narrowing), &reading, monitor)?;
        let corpora = Vec::from_iter(std::iter::once(&corpus).chain(&older));
        for (corpus, table) in corpora.iter().zip(&mut tables) {
            monitor.report_about(corpus, table.warnings.drain(..));
        }
        let loaded = &tables[0];
        let parts = Vec::from_iter(tables.iter().map(|table| RowsView::from(&table.rows)));
        let is_mapped = tables.iter().any(|table| table.rows.is_mapped());
        let (limits, warning) = plan.limits(&parts, is_mapped, loaded.ids.as_deref());
        monitor.report_about(&corpus, warning);

        let order = request.prefer.as_deref().map(|column| preferred_order(loaded, column)).transpose()?;
        let joining = kernels.with_control(&control.part(joining_share));
        let (duplicates, recall) = find(&joining, &parts, order.as_deref(), pairs, &limits)?;
        request.check_listing(duplicates.rows(), duplicates.removed().count())?;

        let number =
            |at: usize| corpora[at].number_rows(parts[at].rows(), &control.part(0.0)).map_err(failed);
        let numbered = (0..parts.len()).map(number).collect::<Result<Vec<_>>>()?;
        let stays = Vec::from_iter((0..duplicates.rows()).map(|row| duplicates.is_kept(row)));
        let warnings = match (&output, &loaded.table) {
            (Some(Output::Shards(folder)), _) => {
                numbered[0].write_shards(&|row| stays[row], folder, control).map_err(failed)?
            }
            (Some(Output::File(out)), Some(table)) => {
                out.write_table(table, &stays, &corpus.reading(control)).map_err(unwritable)?
            }
            (Some(Output::File(_)), None) => {
                return Err(failed(CorpusError::Usage("the input is no table".to_owned())));
            }
            (None, _) => Vec::new(),
        };
        monitor.report_about(&corpus, warnings);

        let listing = list(&duplicates, &numbered, &tables)?;
        request.commit(output, control)?;
        Ok(Listing { recall, ..listing })
    }

    fn pair_options(&self, threshold: &str) -> Result<PairOptions> {
        let metric: RowMetric = self.metric.parse().map_err(Error::value)?;
        let mut pairs = PairOptions::new(metric, threshold.parse()?);
        pairs.recall = self.target.map(PyTarget::checked).transpose()?;
        Ok(pairs)
    }

    /// The input, perhaps followed by the older table.
    fn load(
        &self,
        request: &Request,
        kernels: &Kernels,
        (dialect, narrowing): (&Dialect, Narrowing),
        control: &Control,
        monitor: &Monitor<'_>,
    ) -> Result<(Vec<Loaded>, VectorPlan)> {
        let options = |paths: &[PathBuf], id_column: Option<&String>| {
            let mut options = ReadOptions::default();
            options.column = Some(self.column.clone());
            options.id_column = id_column.cloned();
            options.narrow = true;
            options.narrowing = narrowing;
            options.dialect = dialect.clone();
            options.dialect.more_paths = paths[1..].to_vec();
            options
        };
        let id_column = request.id_column.as_ref();
        let mut extent = Extent::of(&request.paths[0], &options(&request.paths, id_column));
        if let Some(older) = request.against.first() {
            let of_older = Extent::of(older, &options(&request.against, None));
            extent = extent.zip(of_older).map(|(own, older)| own.beside(older));
        }

        let plan = request.resources(kernels)?.plan_vectors(extent).map_err(|shortage| match shortage {
            Shortage::Memory(message) => PyMemoryError::new_err(message),
            Shortage::Scratch(message) => {
                PyOSError::new_err(format!("{message}; scratch= names another folder"))
            }
        })?;
        plan.warnings.iter().for_each(|warning| monitor.report(warning.clone()));

        let read = |paths: &[PathBuf], id_column, control: Control| {
            let mut options = options(paths, id_column);
            let reading = plan.prepare_reading(&mut options, control);
            load_with(&paths[0], &options, &reading)
        };
        let mut tables = vec![read(&request.paths, id_column, control.part(1.0))];
        if !request.against.is_empty() && tables[0].is_ok() {
            tables.push(match read(&request.against, id_column, control.part(0.0)) {
                // The older table need not have ids.
                Err(error) if error.is_usage() => read(&request.against, None, control.part(0.0)),
                loaded => loaded,
            });
        }
        let tables = tables.into_iter().collect::<std::result::Result<_, _>>();
        let tables = tables.map_err(|error| match error.into_spill_error() {
            Ok(error) => scratch_error(&error),
            Err(error) => unreadable(error),
        })?;
        control.finish();
        Ok((tables, plan))
    }
}

fn preferred_order(loaded: &Loaded, column: &str) -> Result<Vec<u32>> {
    let table =
        loaded.table.as_ref().ok_or_else(|| Error::value("prefer: the files have no named columns"))?;
    let values = table.preferences(column).map_err(unreadable)?;
    if values.len() != loaded.rows.rows() {
        return Err(Error::value("paths: the files have changed since they were read; call this again"));
    }
    Preference::order(values).map_err(|reason| Error::value(format!("prefer: {reason}")))
}

/// Without options for `pairs`, only equal rows are duplicates.
fn find(
    kernels: &Kernels,
    parts: &[RowsView<'_>],
    order: Option<&[u32]>,
    pairs: Option<PairOptions>,
    limits: &Limits,
) -> Result<(Duplicates, Option<RecallReport>)> {
    if let Some(older) = parts.get(1).filter(|older| older.dim() != parts[0].dim()) {
        return Err(Error::value(format!(
            "against: got {} columns, expected {}",
            older.dim(),
            parts[0].dim()
        )));
    }
    let precedence = Precedence { older_rows: parts.get(1).map_or(0, |older| older.rows()), order };
    let blocks = [Block::whole(parts[0].rows(), precedence.older_rows).map_err(too_large)?];
    let Some(pairs) = pairs else {
        return Ok((tasks::equal_rows(kernels, &PythonFrontend, parts, &blocks, precedence)?, None));
    };
    let options = DuplicateOptions::new(pairs);
    let found = tasks::duplicates_by_precedence(
        kernels,
        &PythonFrontend,
        parts,
        &blocks,
        precedence,
        &options,
        limits,
    )?;
    Ok((found.duplicates, found.outcome.recall))
}

fn list(duplicates: &Duplicates, numbered: &[NumberedCorpus<'_>], tables: &[Loaded]) -> Result<Listing> {
    let rows = duplicates.rows();
    let place = |number: usize| {
        let (table, number) = number.checked_sub(rows).map_or((0, number), |older| (1, older));
        let mut row = numbered[table].row(number);
        row.id = tables[table].ids.as_ref().map(|ids| ids[number].clone());
        row
    };
    let describe = |(row, kept)| {
        let score = duplicates.score_of_pair(row);
        Ok(Duplicate { dropped: place(row), kept: place(kept), is_kept_elsewhere: kept >= rows, score })
    };
    Listing::of(rows, duplicates.removed().map(describe))
}
