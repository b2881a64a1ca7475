//! The first pass: gives each row to a sink, which may hash it, and notes what the user should know about the texts.

use std::io;
use std::sync::Arc;

use tensor_kernels::Control;

use super::pass::{HASHING_GROWTH, Pass, Reader};
use super::sets::BatchPosition;
use super::{Corpus, CorpusError, ScanOptions};
use crate::files::tables::shards::{Batch, Shard, TextColumns, TextRow};
use crate::files::{CellType, Gaps, Placeholders, Preference, Tally, TextOptions};
use crate::memory::check_memory;

/// What was read.
#[derive(Debug)]
#[non_exhaustive]
pub struct Summary {
    /// `jsonl`, `json` or `parquet`.
    pub format: &'static str,
    /// The column of texts, or several with commas.
    pub column: String,
    pub id_column: Option<String>,
    pub rows: usize,
    /// The sum of the sizes of all sets, if the rows were compared by their shingles.
    pub shingles: Option<usize>,
    /// As [`Texts::warnings`](crate::files::Texts::warnings).
    pub warnings: Vec<String>,
    /// As [`Gaps::warnings`].
    pub gap_warnings: Vec<String>,
    /// The rows with nothing to compare.
    pub empty_rows: usize,
    pub first_empty_row: Option<usize>,
}

/// What later passes need to know of a shard.
#[derive(Debug, Default)]
pub(super) struct HashedShard {
    /// `None` if it has none, and so no rows.
    pub(super) columns: Option<Arc<TextColumns>>,
    pub(super) rows: usize,
    /// The bytes of each row in one file of JSON Lines, which let all threads write to that.
    pub(super) line_bytes: Vec<u32>,
}

#[derive(Default)]
struct Statistics {
    shingles: usize,
    preferences: Vec<Preference>,
    empty: Tally,
    gaps: Gaps,
    placeholders: Placeholders,
}

impl Statistics {
    /// Adds those of later rows, whose numbers count from `offset`.
    fn append(&mut self, later: &Self, offset: usize) -> Result<(), CorpusError> {
        if later.preferences.len() > self.preferences.capacity() - self.preferences.len() {
            let bytes = size_of_val(&*self.preferences) + size_of_val(&*later.preferences);
            check_memory(2 * bytes as u64).map_err(CorpusError::Resources)?;
        }
        self.preferences.extend_from_slice(&later.preferences);
        self.shingles += later.shingles;
        self.empty.append(&later.empty, offset);
        self.gaps.append_counts(&later.gaps, offset);
        self.placeholders.append(&later.placeholders);
        Ok(())
    }
}

struct HashedBatch {
    statistics: Statistics,
    line_bytes: Vec<u32>,
}

/// Takes the rows, a batch at a time on any thread.
pub(super) trait RowSink: Sync {
    /// One thread's buffers, and its work on a batch.
    type Pending: Default;

    /// Whether the sizes that it returns count shingles.
    const HAS_SHINGLES: bool;

    /// Returns the size of what is compared of the row. Unless it `is_matchable`, it is too incomplete to be in a pair.
    fn add(&self, pending: &mut Self::Pending, row: &mut TextRow, is_matchable: bool) -> usize;

    /// Writes the batch to a scratch file, and leaves `pending` ready for the next.
    fn end_batch(&self, pending: &mut Self::Pending, position: BatchPosition) -> io::Result<()>;
}

/// The result of the pass.
pub(super) struct Hashed {
    pub(super) shards: Vec<HashedShard>,
    pub(super) summary: Summary,
    /// For each row, if the options name such a column.
    pub(super) preferences: Vec<Preference>,
}

pub(super) struct Hashing<'a, S> {
    pub(super) corpus: &'a Corpus,
    pub(super) options: &'a ScanOptions,
    pub(super) sink: &'a S,
}

impl<S: RowSink> Hashing<'_, S> {
    pub(super) fn run(&self, control: &Control) -> Result<Hashed, CorpusError> {
        let (first, columns) = self.corpus.first_columns(self.options)?;
        // Every shard must have the columns of the first.
        let text_options =
            TextOptions { column: Some(columns.texts().join(",")), ..self.options.text_options() };
        let prefer = self.options.prefer.as_deref().map(|name| first.preferred_column(name)).transpose()?;
        let results = Pass::new(self.corpus, control, HASHING_GROWTH).run(|reader| {
            self.hash_shard(reader, &text_options, prefer.as_deref())
                .map_err(|error| self.corpus.explain(reader.index, error))
        })?;

        let mut shards = Vec::new();
        let mut statistics = Statistics::default();
        let mut rows = 0;
        for (shard, own) in results {
            statistics.append(&own, rows)?;
            rows += shard.rows;
            shards.push(shard);
        }
        let preferences = std::mem::take(&mut statistics.preferences);
        let summary = self.summarize(&shards, statistics, rows)?;
        Ok(Hashed { shards, summary, preferences })
    }

    fn hash_shard<'a>(
        &'a self,
        reader: &mut Reader<'_, '_, 'a, S::Pending, HashedBatch>,
        text_options: &TextOptions,
        prefer: Option<&str>,
    ) -> Result<(HashedShard, Statistics), CorpusError> {
        let mut statistics = Statistics::default();
        let shard = reader.shard;
        let Some(mut columns) = shard.text_columns(text_options, || reader.admit_long_line())? else {
            return Ok((HashedShard::default(), statistics));
        };
        if let Some(name) = prefer {
            // A line without the key has no value.
            columns.add_preferences(if shard.has_lines() {
                name.to_owned()
            } else {
                shard.preferred_column(name)?
            });
        }
        let columns = Arc::new(columns);

        let index = reader.index;
        let shared = Arc::clone(&columns);
        let hash = move |buffers: &mut S::Pending, batch| self.hash_batch(index, &shared, batch, buffers);
        let mut line_bytes = Vec::new();
        let rows = reader.read(Some(&columns), hash, |batch| {
            statistics.append(&batch.statistics, 0)?;
            line_bytes.extend(batch.line_bytes);
            Ok(())
        })?;

        line_bytes.shrink_to_fit();
        Ok((HashedShard { columns: Some(columns), rows, line_bytes }, statistics))
    }

    fn hash_batch(
        &self,
        index: usize,
        columns: &TextColumns,
        batch: Batch,
        buffers: &mut S::Pending,
    ) -> Result<HashedBatch, CorpusError> {
        let shard = &self.corpus.shards()[index];
        let position = BatchPosition { shard: index as u32, batch: batch.first_row as u32 };
        let mut line_bytes = Vec::new();
        if let Some(lines) = batch.lines() {
            line_bytes.extend((0..batch.rows).map(|at| shard.trim_line(lines.row(at)).len() as u32 + 1));
        }

        let mut statistics = Statistics::default();
        if batch.rows > 0 {
            shard.decode(batch, columns, |_| true, |row| self.hash_row(row, buffers, &mut statistics))?;
            self.sink.end_batch(buffers, position).map_err(|error| self.corpus.scratch_error(error))?;
        }
        Ok(HashedBatch { statistics, line_bytes })
    }

    fn hash_row(
        &self,
        row: &mut TextRow,
        buffers: &mut S::Pending,
        statistics: &mut Statistics,
    ) -> Result<(), CorpusError> {
        statistics.gaps.add_row(row.number, &row.cells, row.is_unknown).map_err(CorpusError::Resources)?;
        let is_matchable = statistics.gaps.unmatchable.pop().is_none();

        statistics.preferences.extend(row.preference);
        let mut filled = row.cells.iter().filter(|cell| !cell.is_empty());
        if let (Some(only), None) = (filled.next(), filled.next()) {
            statistics.placeholders.add(only);
        }

        let size = self.sink.add(buffers, row, is_matchable);
        statistics.shingles += size;
        if size == 0 {
            statistics.empty.add(row.number);
        }
        Ok(())
    }

    fn summarize(
        &self,
        shards: &[HashedShard],
        mut statistics: Statistics,
        rows: usize,
    ) -> Result<Summary, CorpusError> {
        let listing = &self.corpus.listing;
        let mut backwards = listing.shards.iter().zip(shards).rev();
        let last = backwards.find_map(|(shard, hashed)| Some((shard.format(), hashed.columns.as_ref()?)));
        let Some((format, columns)) = last.filter(|_| rows > 0) else {
            return Err(listing.no_rows().into());
        };

        statistics.gaps.columns = columns.texts().to_vec();
        Ok(Summary {
            format,
            column: columns.texts().join(","),
            id_column: columns.id().cloned(),
            rows,
            shingles: S::HAS_SHINGLES.then_some(statistics.shingles),
            warnings: listing
                .warnings
                .iter()
                .cloned()
                .chain(listing.bad_lines_warning())
                .chain(statistics.placeholders.warning())
                .collect(),
            gap_warnings: statistics.gaps.warnings().collect(),
            empty_rows: statistics.empty.count,
            first_empty_row: statistics.empty.first,
        })
    }
}

impl Corpus {
    /// The types of the compared columns, by the first rows.
    pub(super) fn column_types(&self, options: &ScanOptions) -> Result<Vec<CellType>, CorpusError> {
        let (shard, columns) = self.first_columns(options)?;
        Ok(shard.sample_types(&columns))
    }

    pub(super) fn first_columns(&self, options: &ScanOptions) -> Result<(&Shard, TextColumns), CorpusError> {
        for (index, shard) in self.shards().iter().enumerate() {
            let explain = |error| self.explain(index, self.listing.mention_left_out(error).into());
            if let Some(columns) = shard.text_columns(&options.text_options(), || Ok(())).map_err(explain)? {
                return Ok((shard, columns));
            }
        }
        Err(self.listing.no_rows().into())
    }

    /// Tells a bad line from JSON that only the reader of whole files understands.
    fn explain(&self, index: usize, error: CorpusError) -> CorpusError {
        let shard = &self.shards()[index];
        match error {
            CorpusError::Input(error) if !error.is_usage() && shard.is_valid_as_a_whole() => {
                CorpusError::CannotStream(format!(
                    "{} does not have one row on each line",
                    shard.path().display()
                ))
            }
            error => error,
        }
    }
}
