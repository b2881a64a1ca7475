//! Writes and lists the result of a corpus that streams.

use std::fmt::Display;

use serde::Serialize;
use tensor_datasets::tasks::corpus::{Corpus, Duplicate, FilteredCorpus, Row};

use super::Removal;
use super::listing::{ListedRow, Listing};
use super::outputs::Outputs;
use crate::commands::files::input::Description;
use crate::commands::files::shards::Monitor;
use crate::exit::Failure;

/// The usual share of reading the examples of a report, in what follows the comparison.
const REPORT_SHARE: f64 = 0.3;

/// The rows that a corpus loses.
pub(in crate::commands::files) struct StreamedResult<'a> {
    pub(in crate::commands::files) corpus: &'a Corpus,
    pub(in crate::commands::files) found: &'a FilteredCorpus<'a>,
    /// That of the corpus is the first.
    pub(in crate::commands::files) inputs: Vec<Description>,
    /// Of the report. The name of the corpus follows it.
    pub(in crate::commands::files) title: &'static str,
}

impl Removal<'_> {
    /// Writes the kept rows and lists the others.
    pub(in crate::commands::files) fn finish_streamed(
        &self,
        result: StreamedResult<'_>,
        outputs: Outputs,
        monitor: Monitor<'_>,
        comparison: impl Display + Serialize,
    ) -> Result<(), Failure> {
        let StreamedResult { corpus, found, mut inputs, title } = result;
        let failure = |error| self.failure(error);
        outputs.check_dropped_rows(found.dropped().count())?;
        if let Some(report) = &outputs.report {
            let title = format!("{title} {}", monitor.path.display());
            report
                .write_text(&found.report(&title, &monitor.control.part(REPORT_SHARE)).map_err(failure)?)?;
        }
        monitor.add_warnings(&outputs.kept.write_streamed(corpus, found, &monitor.control)?);

        let duplicates = found.dropped_rows(&monitor.control).map_err(failure)?;
        inputs[0].warnings = monitor.finish();

        let mut listing = Listing::new(self, outputs, found.summary().id_column.is_some())?;
        for duplicate in duplicates {
            let Duplicate { dropped, kept, is_kept_elsewhere, score } = duplicate.map_err(failure)?;
            if listing.only_counts() {
                listing.count_row();
                continue;
            }
            let partner = ListedRow { score: Some(score), is_elsewhere: is_kept_elsewhere, ..listed(&kept) };
            listing.push(&[listed(&dropped), partner])?;
        }
        listing.finish(inputs, comparison)
    }
}

fn listed<'a>(row: &'a Row<'_>) -> ListedRow<'a> {
    ListedRow {
        number: row.number,
        id: row.id.as_deref().unwrap_or_default(),
        text: row.text.as_deref().unwrap_or_default(),
        shard: row.shard.to_string_lossy(),
        number_in_shard: row.number_in_shard,
        ..ListedRow::default()
    }
}
