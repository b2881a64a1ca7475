//! Finds the duplicates of a corpus, and lists them.

use std::io;

use tensor_kernels::{Control, Threshold};

use super::hashing::{HashedShard, Hashing};
use super::labels::LabelStore;
use super::pass::{COPYING_GROWTH, Pass};
use super::scheduler::thread_pool;
use super::sets::{BudgetWarning, SetError, SetStore};
use super::{Corpus, CorpusError, DedupeOptions, DroppedRow, DroppedRows, NumberedCorpus, Row, Summary};
use crate::files::tables::shards::{Batch, TextRow};

/// The usual share of reading and hashing the texts in finding the duplicates.
const HASHING_SHARE: f64 = 0.75;

/// The rows of a corpus that are dropped. Nothing is written until it is asked for.
#[derive(Debug)]
pub struct Deduplication<'a> {
    pub(super) numbered: NumberedCorpus<'a>,
    pub(super) shards: Vec<HashedShard>,
    pub(super) threshold: Threshold,
    summary: Summary,
    dropped: DroppedRows,
    labels: LabelStore,
}

/// A dropped row, the first kept row that it is a duplicate of, and their Jaccard index.
#[derive(Debug, Clone, PartialEq)]
pub struct Duplicate<'a> {
    pub dropped: Row<'a>,
    pub kept: Row<'a>,
    pub score: f64,
}

impl Corpus {
    /// Reads all shards once, and drops each row that reaches the threshold with an earlier row that is kept, unless
    /// it says something of its own.
    ///
    /// `warn` is called at most once, on any thread, if the budget makes the comparison slow.
    pub fn find_duplicates(
        &self,
        options: &DedupeOptions,
        control: &Control,
        warn: &(dyn Fn(BudgetWarning) + Sync),
    ) -> Result<Deduplication<'_>, CorpusError> {
        if options.threshold.to_f64() <= 0.0 {
            return Err(CorpusError::Usage("the threshold must be above 0".to_owned()));
        }
        let scratch = &self.resources.scratch;
        let store =
            SetStore::new(scratch, self.resources.budget).map_err(|error| self.scratch_error(error))?;
        let hashing = Hashing { corpus: self, options, sink: &store };
        let (shards, summary) = hashing.run(&control.part(HASHING_SHARE))?;

        let dropped = thread_pool(store.useful_threads(self.threads()))?
            .install(|| store.find_duplicates(options.threshold, options.shingles.words, control, warn));
        let dropped = dropped.map_err(|error| match error {
            SetError::Cancelled => CorpusError::Cancelled,
            SetError::Io(error) if error.kind() == io::ErrorKind::OutOfMemory => {
                CorpusError::Resources(error)
            }
            SetError::Io(error) => self.scratch_error(error),
            SetError::TooManyRows { .. } => CorpusError::Resources(io::Error::other(error.to_string())),
        })?;

        let labels =
            LabelStore::new(scratch, options, &dropped).map_err(|error| self.scratch_error(error))?;
        let numbered = NumberedCorpus::new(self, shards.iter().map(|shard| shard.rows));
        Ok(Deduplication { numbered, shards, threshold: options.threshold, summary, dropped, labels })
    }
}

impl Deduplication<'_> {
    #[must_use]
    pub const fn summary(&self) -> &Summary {
        &self.summary
    }

    #[must_use]
    pub const fn dropped(&self) -> &DroppedRows {
        &self.dropped
    }

    /// The dropped rows in order. Write the output first: that collects most labels, and saves a pass here.
    pub fn dropped_rows<'s>(
        &'s self,
        control: &Control,
    ) -> Result<impl Iterator<Item = Result<Duplicate<'s>, CorpusError>> + use<'s>, CorpusError> {
        self.collect_remaining_labels(control)?;

        Ok(duplicates(&self.numbered, &self.labels, &self.dropped))
    }

    fn collect_remaining_labels(&self, control: &Control) -> Result<(), CorpusError> {
        let corpus = self.numbered.corpus;
        if !self.labels.lacks_any(0..self.summary.rows) {
            return Ok(());
        }

        Pass::new(corpus, control, COPYING_GROWTH).run(|reader| {
            let index = reader.index;
            if !self.labels.lacks_any(self.numbered.rows_of(index)) {
                return Ok(());
            }
            let columns = self.shards[index].columns.as_deref();
            let rows =
                reader.read(columns, move |(): &mut (), batch| self.collect_labels(index, batch), Ok)?;
            self.numbered.check_rows(index, rows)
        })?;
        Ok(())
    }

    /// Stores the labels that are wanted from a batch of a shard.
    pub(super) fn collect_labels(&self, shard: usize, batch: Batch) -> Result<(), CorpusError> {
        let Some(columns) = &self.shards[shard].columns else { return Ok(()) };
        let corpus = self.numbered.corpus;
        let first_row = self.numbered.rows_of(shard).start;

        let mut writer = self.labels.writer();
        let add = |row: &mut TextRow| {
            writer.add(first_row + row.number, row);
            Ok::<(), CorpusError>(())
        };
        corpus.shards()[shard].decode(batch, columns, |row| self.labels.lacks(first_row + row), add)?;
        writer.finish().map_err(|error| corpus.scratch_error(error))
    }
}

fn duplicates<'a>(
    numbered: &'a NumberedCorpus<'a>,
    labels: &'a LabelStore,
    dropped: &'a DroppedRows,
) -> impl Iterator<Item = Result<Duplicate<'a>, CorpusError>> {
    let mut of_dropped = labels.reader();
    let mut of_kept = labels.reader();
    let mut describe = move |DroppedRow { row, kept, score }| {
        let mut duplicate = Duplicate { dropped: numbered.row(row), kept: numbered.row(kept), score };
        if of_dropped.label(&mut duplicate.dropped)? {
            of_kept.label(&mut duplicate.kept)?;
        }
        Ok(duplicate)
    };
    dropped
        .iter()
        .map(move |row| row.and_then(&mut describe).map_err(|error| numbered.corpus.scratch_error(error)))
}
