//! The report, which shows a user whether the right rows were dropped.
//!
//! It needs the texts of only a few rows, for which their shards are read once more.

use std::collections::{BTreeMap, BTreeSet};

use tensor_kernels::{Control, SparseMetric};

use super::pass::{COPYING_GROWTH, Pass};
use super::{CorpusError, Deduplication, DroppedRow};
use crate::files::tables::shards::TextRow;
use crate::tasks::report::{DuplicatesReport, label};

impl Deduplication<'_> {
    /// An HTML page with the scores of the duplicates and examples of them, as for rows in memory.
    pub fn report(&self, title: &str, control: &Control) -> Result<String, CorpusError> {
        let mut report = DuplicatesReport::new(SparseMetric::Jaccard.into(), self.threshold);
        self.for_each_dropped(|dropped| report.add(dropped.kept, dropped.row, dropped.score))?;

        let labels = self.describe(report.shown_rows().collect(), control, |number, row| {
            let text = row.take_shown_text();
            label(number, row.id.as_deref(), &text)
        })?;
        Ok(report.to_page(title, self.summary().rows, None, &|row| labels[&row].clone()))
    }

    fn for_each_dropped(&self, mut visit: impl FnMut(DroppedRow)) -> Result<(), CorpusError> {
        let visited = self.dropped().iter().try_for_each(|dropped| dropped.map(&mut visit));
        visited.map_err(|error| self.numbered.corpus.scratch_error(error))
    }

    /// What `describe` makes of the number and the content of each wanted row.
    fn describe(
        &self,
        wanted: BTreeSet<usize>,
        control: &Control,
        describe: fn(usize, &mut TextRow) -> String,
    ) -> Result<BTreeMap<usize, String>, CorpusError> {
        let wanted = &wanted;
        let by_shard = Pass::new(self.numbered.corpus, control, COPYING_GROWTH).run(|reader| {
            let shard = reader.shard;
            let rows = self.numbered.rows_of(reader.index);
            let first_row = rows.start;
            let has_wanted_rows = wanted.range(rows).next().is_some();
            let mut found = Vec::new();
            let Some(columns) = self.shards[reader.index].columns.as_deref().filter(|_| has_wanted_rows)
            else {
                return Ok(found);
            };

            let of_batch = move |(): &mut (), batch| {
                let mut described = Vec::new();
                let add = |row: &mut TextRow| {
                    let number = first_row + row.number;
                    described.push((number, describe(number, row)));
                    Ok::<(), CorpusError>(())
                };
                shard.decode(batch, columns, |row| wanted.contains(&(first_row + row)), add)?;
                Ok(described)
            };
            let count = reader.read(Some(columns), of_batch, |described| {
                found.extend(described);
                Ok(())
            })?;
            self.numbered.check_rows(reader.index, count).map(|()| found)
        })?;
        Ok(by_shard.into_iter().flatten().collect())
    }
}
