//! A corpus that has been read once. It is read again for the ids and texts of a few rows.

use std::collections::{BTreeMap, BTreeSet};

use tensor_kernels::Control;

use super::hashing::HashedShard;
use super::labels::LabelStore;
use super::pass::{COPYING_GROWTH, Pass, Reader};
use super::{Corpus, CorpusError, DroppedRows, NumberedCorpus, ScanOptions};
use crate::files::Table;
use crate::files::tables::shards::{Batch, TextRow};

#[derive(Debug)]
pub(super) struct ScannedCorpus<'a> {
    pub(super) numbered: NumberedCorpus<'a>,
    pub(super) shards: Vec<HashedShard>,
    pub(super) labels: LabelStore,
}

impl Corpus {
    /// The table of those of its hashed `shards` that have columns.
    pub(super) fn table(&self, shards: &[HashedShard]) -> Result<Table, CorpusError> {
        let with_columns = (0..shards.len()).filter(|&index| shards[index].columns.is_some());
        Ok(self.listing.table(with_columns, shards.iter().map(|shard| shard.rows).sum())?)
    }
}

impl<'a> ScannedCorpus<'a> {
    /// Among the `dropped` rows and their kept ones, its rows are numbered from `first_number` on.
    pub(super) fn new(
        corpus: &'a Corpus,
        shards: Vec<HashedShard>,
        options: &ScanOptions,
        dropped: &DroppedRows,
        first_number: usize,
    ) -> Result<Self, CorpusError> {
        let numbered = NumberedCorpus::new(corpus, shards.iter().map(|shard| shard.rows));
        let numbers = first_number..first_number + numbered.rows();
        let labels = LabelStore::new(&corpus.resources.scratch, options, dropped, numbers);
        Ok(Self { numbered, shards, labels: labels.map_err(|error| corpus.scratch_error(error))? })
    }

    pub(super) fn collect_remaining_labels(&self, control: &Control) -> Result<(), CorpusError> {
        if self.labels.last_lacking(0..self.numbered.rows()).is_none() {
            return Ok(());
        }

        Pass::new(self.numbered.corpus, control, COPYING_GROWTH).run(|reader| {
            let index = reader.index;
            let last = self.labels.last_lacking(self.numbered.rows_of(index));
            self.read_up_to(reader, last, move |batch| self.collect_labels(index, batch), |()| {})
        })?;
        Ok(())
    }

    /// Stores the labels that are wanted from a batch of a shard.
    pub(super) fn collect_labels(&self, shard: usize, batch: Batch) -> Result<(), CorpusError> {
        let mut writer = self.labels.writer();
        self.decode(shard, batch, |row| self.labels.lacks(row), |number, row| writer.add(number, row))?;
        writer.finish().map_err(|error| self.numbered.corpus.scratch_error(error))
    }

    /// What `describe` makes of the number and the content of each wanted row.
    pub(super) fn describe(
        &self,
        wanted: &BTreeSet<usize>,
        control: &Control,
        describe: &(dyn Fn(usize, &mut TextRow) -> String + Sync),
    ) -> Result<BTreeMap<usize, String>, CorpusError> {
        let by_shard = Pass::new(self.numbered.corpus, control, COPYING_GROWTH).run(|reader| {
            let index = reader.index;
            let of_batch = move |batch| {
                let mut described = Vec::new();
                let add = |number, row: &mut TextRow| described.push((number, describe(number, row)));
                self.decode(index, batch, |row| wanted.contains(&row), add)?;
                Ok(described)
            };

            let mut found = Vec::new();
            let last = wanted.range(self.numbered.rows_of(index)).next_back().copied();
            self.read_up_to(reader, last, of_batch, |described| found.extend(described))?;
            Ok(found)
        })?;
        Ok(by_shard.into_iter().flatten().collect())
    }

    /// Visits the wanted rows of a batch, with their numbers in the corpus.
    fn decode(
        &self,
        shard: usize,
        batch: Batch,
        is_wanted: impl Fn(usize) -> bool,
        mut visit: impl FnMut(usize, &mut TextRow),
    ) -> Result<(), CorpusError> {
        let Some(columns) = &self.shards[shard].columns else { return Ok(()) };
        let first_row = self.numbered.rows_of(shard).start;
        let take = |row: &mut TextRow| {
            visit(first_row + row.number, row);
            Ok(())
        };
        self.numbered.corpus.shards()[shard].decode(batch, columns, |row| is_wanted(first_row + row), take)
    }

    /// Reads a shard as far as the `last` row that is wanted of it.
    fn read_up_to<'s, T: 's>(
        &'s self,
        reader: &mut Reader<'_, '_, 's, (), (usize, T)>,
        last: Option<usize>,
        process: impl Fn(Batch) -> Result<T, CorpusError> + Send + Sync + 's,
        mut collect: impl FnMut(T),
    ) -> Result<(), CorpusError> {
        let Some(last) = last else { return Ok(()) };
        let first_row = self.numbered.rows_of(reader.index).start;
        let with_end =
            move |(): &mut (), batch: Batch| Ok((first_row + batch.first_row + batch.rows, process(batch)?));

        let mut is_done = false;
        let read = reader.read(self.shards[reader.index].columns.as_deref(), with_end, |(end, result)| {
            collect(result);
            is_done = end > last;
            // Only an error can end the reading.
            if is_done { Err(CorpusError::Cancelled) } else { Ok(()) }
        });
        if is_done { Ok(()) } else { Err(read.err().unwrap_or_else(|| reader.shard.changed().into())) }
    }
}
