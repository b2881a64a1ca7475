//! Deduplicates a column of vectors, which lies in memory or in a scratch file.

use pyo3::exceptions::{PyMemoryError, PyOSError};
use pyo3::prelude::*;
use tensor_datasets::files::{Dialect, Extent, Loaded, ReadOptions, load_with};
use tensor_datasets::tasks::corpus::{CorpusError, Duplicate, NumberedCorpus};
use tensor_datasets::tasks::{self, DuplicateOptions, Duplicates, PairOptions, RowMetric, RowsView};
use tensor_kernels::{Control, Kernels};
use tensor_tools::resources::{JOINING_SHARE, READING_SHARE, Shortage, VectorPlan};

use super::{Listing, Monitor, Output, Request, unwritable};
use crate::error::{Error, Result};
use crate::frontend::{PythonFrontend, scratch_error};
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
        let mut pairs =
            PairOptions::new(self.metric.parse().map_err(Error::value)?, request.threshold.parse()?);
        pairs.recall = self.target.map(PyTarget::checked).transpose()?;
        let corpus = request.open_corpus(kernels, dialect, monitor)?;
        let output = request.out.as_deref().map(|path| request.open_output(path, &corpus)).transpose()?;
        let [reading_share, joining_share] = if output.is_some() {
            [READING_SHARE, JOINING_SHARE]
        } else {
            [READING_SHARE_WITHOUT_OUTPUT, 1.0]
        };

        let control = &monitor.control;
        let (mut loaded, plan) =
            self.load(request, kernels, dialect, &control.part(reading_share), monitor)?;
        let rows = RowsView::from(&loaded.rows);
        let (limits, warning) = plan.limits(rows, loaded.rows.is_mapped(), loaded.ids.as_deref());
        monitor.report_about(&corpus, loaded.warnings.drain(..).chain(warning));

        let joining = kernels.with_control(&control.part(joining_share));
        let options = DuplicateOptions::new(pairs);
        let found = tasks::duplicates_within(&joining, &PythonFrontend, rows, None, &options, &limits)?;
        let duplicates = &found.duplicates;
        request.check_listing(rows.rows(), duplicates.removed().count())?;

        let numbered = corpus.number_rows(rows.rows(), &control.part(0.0)).map_err(failed)?;
        let stays = Vec::from_iter((0..rows.rows()).map(|row| duplicates.is_kept(row)));
        let warnings = match (&output, &loaded.table) {
            (Some(Output::Shards(folder)), _) => {
                numbered.write_shards(&|row| stays[row], folder, control).map_err(failed)?
            }
            (Some(Output::File(out)), Some(table)) => {
                out.write_table(table, &stays, control).map_err(unwritable)?
            }
            (Some(Output::File(_)), None) => {
                return Err(failed(CorpusError::Usage("the input is no table".to_owned())));
            }
            (None, _) => Vec::new(),
        };
        monitor.report_about(&corpus, warnings);

        let listing = list(duplicates, &numbered, &loaded)?;
        request.commit(output, control)?;
        Ok(Listing { recall: found.outcome.recall, ..listing })
    }

    fn load(
        &self,
        request: &Request,
        kernels: &Kernels,
        dialect: &Dialect,
        control: &Control,
        monitor: &Monitor<'_>,
    ) -> Result<(Loaded, VectorPlan)> {
        let path = &request.paths[0];
        let mut options = ReadOptions::default();
        options.column = Some(self.column.clone());
        options.id_column.clone_from(&request.id_column);
        options.narrow = true;
        options.narrowing = self.metric.parse::<RowMetric>().map_err(Error::value)?.narrowing();
        options.dialect = dialect.clone();
        options.dialect.more_paths = request.paths[1..].to_vec();

        let plan = request.resources(kernels)?.plan_vectors(Extent::of(path, &options));
        let plan = plan.map_err(|shortage| match shortage {
            Shortage::Memory(message) => PyMemoryError::new_err(message),
            Shortage::Scratch(message) => {
                PyOSError::new_err(format!("{message}; scratch= names another folder"))
            }
        })?;
        plan.warnings.iter().for_each(|warning| monitor.report(warning.clone()));

        let reading = plan.prepare_reading(&mut options, control.clone());
        let loaded = load_with(path, &options, &reading).map_err(|error| match error.into_spill_error() {
            Ok(error) => scratch_error(&error),
            Err(error) => unreadable(error),
        })?;
        control.finish();
        Ok((loaded, plan))
    }
}

fn list(duplicates: &Duplicates, numbered: &NumberedCorpus<'_>, loaded: &Loaded) -> Result<Listing> {
    let place = |number: usize| {
        let mut row = numbered.row(number);
        row.id = loaded.ids.as_ref().map(|ids| ids[number].clone());
        row
    };
    let describe = |(row, kept)| {
        Ok(Duplicate { dropped: place(row), kept: place(kept), score: duplicates.score_of_pair(row) })
    };
    Listing::of(loaded.rows.rows(), duplicates.removed().map(describe))
}
