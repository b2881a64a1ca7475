//! The first pass: makes the set of shingles of each row, and notes what the user should know about the texts.

use std::io;
use std::sync::Arc;

use tensor_kernels::Control;

use super::pass::{HASHING_GROWTH, Pass, Reader};
use super::sets::{BatchPosition, SetBatch, SetStore};
use super::{Corpus, CorpusError, DedupeOptions};
use crate::files::tables::shards::{Batch, Shard, TextColumns, TextRow};
use crate::files::{CellType, Gaps, Placeholders, Table, Tally, TextOptions};
use crate::text::shingles::{ShingleSet, Shingler};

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
    /// The sum of the sizes of all sets.
    pub shingles: usize,
    /// As [`Texts::warnings`](crate::files::Texts::warnings).
    pub warnings: Vec<String>,
    /// As [`Gaps::warnings`].
    pub gap_warnings: Vec<String>,
    /// The rows without a word.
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
    empty: Tally,
    gaps: Gaps,
    placeholders: Placeholders,
}

impl Statistics {
    /// Adds those of later rows, whose numbers count from `offset`.
    fn append(&mut self, later: &Self, offset: usize) {
        self.shingles += later.shingles;
        self.empty.append(&later.empty, offset);
        self.gaps.append_counts(&later.gaps, offset);
        self.placeholders.append(&later.placeholders);
    }
}

struct HashedBatch {
    statistics: Statistics,
    line_bytes: Vec<u32>,
}

/// Takes the sets of the rows, a batch at a time on any thread.
pub(super) trait SetSink: Sync {
    /// One thread's work on a batch.
    type Pending: Default;

    /// Whether the sets must have their messages.
    const NEEDS_MESSAGES: bool = false;

    /// May respell the cells before their text is made.
    fn spell(&self, _cells: &mut [String]) {}

    fn add(&self, pending: &mut Self::Pending, row: &mut TextRow, set: ShingleSet<'_>);

    /// Writes the batch to a scratch file, and leaves `pending` ready for the next.
    fn end_batch(&self, pending: &mut Self::Pending, position: BatchPosition) -> io::Result<()>;
}

impl SetSink for SetStore {
    type Pending = SetBatch;

    const NEEDS_MESSAGES: bool = true;

    fn add(&self, sets: &mut SetBatch, _: &mut TextRow, set: ShingleSet<'_>) {
        sets.push(set);
    }

    fn end_batch(&self, sets: &mut SetBatch, position: BatchPosition) -> io::Result<()> {
        let appended = self.append(position, sets);
        sets.clear();
        appended
    }
}

#[derive(Default)]
struct Buffers<P> {
    shingler: Option<Shingler>,
    pending: P,
}

pub(super) struct Hashing<'a, S> {
    pub(super) corpus: &'a Corpus,
    pub(super) options: &'a DedupeOptions,
    pub(super) sink: &'a S,
}

impl<S: SetSink> Hashing<'_, S> {
    pub(super) fn run(&self, control: &Control) -> Result<(Vec<HashedShard>, Summary), CorpusError> {
        let text_options = self.corpus.text_options(self.options)?;
        let results = Pass::new(self.corpus, control, HASHING_GROWTH).run(|reader| {
            self.hash_shard(reader, &text_options).map_err(|error| self.corpus.explain(reader.index, error))
        })?;

        let mut shards = Vec::new();
        let mut statistics = Statistics::default();
        let mut rows = 0;
        for (shard, own) in results {
            statistics.append(&own, rows);
            rows += shard.rows;
            shards.push(shard);
        }
        let summary = self.summarize(&shards, statistics, rows)?;
        Ok((shards, summary))
    }

    fn hash_shard<'a>(
        &'a self,
        reader: &mut Reader<'_, '_, 'a, Buffers<S::Pending>, HashedBatch>,
        text_options: &TextOptions,
    ) -> Result<(HashedShard, Statistics), CorpusError> {
        let mut statistics = Statistics::default();
        let shard = reader.shard;
        let Some(columns) = shard.text_columns(text_options, || reader.admit_long_line())?.map(Arc::new)
        else {
            return Ok((HashedShard::default(), statistics));
        };

        let index = reader.index;
        let shared = Arc::clone(&columns);
        let hash =
            move |buffers: &mut Buffers<S::Pending>, batch| self.hash_batch(index, &shared, batch, buffers);
        let mut line_bytes = Vec::new();
        let rows = reader.read(Some(&columns), hash, |batch| {
            statistics.append(&batch.statistics, 0);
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
        buffers: &mut Buffers<S::Pending>,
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
            self.sink
                .end_batch(&mut buffers.pending, position)
                .map_err(|error| self.corpus.scratch_error(error))?;
        }
        Ok(HashedBatch { statistics, line_bytes })
    }

    fn hash_row(
        &self,
        row: &mut TextRow,
        buffers: &mut Buffers<S::Pending>,
        statistics: &mut Statistics,
    ) -> Result<(), CorpusError> {
        statistics.gaps.add_row(row.number, &row.cells, row.is_unknown).map_err(CorpusError::Resources)?;
        let is_matchable = statistics.gaps.unmatchable.pop().is_none();

        self.sink.spell(&mut row.cells);
        let text = row.text();
        let shingler = buffers.shingler.get_or_insert_with(|| Shingler::new(&self.options.shingles));
        let set = if S::NEEDS_MESSAGES {
            shingler.set_with_messages(&text, &row.cells)
        } else {
            shingler.set_of(&text)
        };
        statistics.placeholders.add(&text);
        statistics.shingles += set.columns.len();
        if set.columns.is_empty() {
            statistics.empty.add(row.number);
        }

        let set = if is_matchable { set } else { ShingleSet { columns: &[], hashes: &[], messages: &[] } };
        self.sink.add(&mut buffers.pending, row, set);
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
            shingles: statistics.shingles,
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
    pub(super) fn column_types(&self, options: &DedupeOptions) -> Result<Vec<CellType>, CorpusError> {
        let (shard, columns) = self.first_columns(options)?;
        Ok(shard.sample_types(&columns))
    }

    /// Every shard must have the columns of the first.
    fn text_options(&self, options: &DedupeOptions) -> Result<TextOptions, CorpusError> {
        let (_, columns) = self.first_columns(options)?;
        Ok(TextOptions { column: Some(columns.texts().join(",")), ..options.text_options() })
    }

    fn first_columns(&self, options: &DedupeOptions) -> Result<(&Shard, TextColumns), CorpusError> {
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

    /// The table of those of its hashed `shards` that have columns.
    pub(super) fn table(&self, shards: &[HashedShard]) -> Result<Table, CorpusError> {
        let with_columns = (0..shards.len()).filter(|&index| shards[index].columns.is_some());
        Ok(self.listing.table(with_columns, shards.iter().map(|shard| shard.rows).sum())?)
    }
}
