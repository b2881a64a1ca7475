//! Finds the pairs between a corpus and some texts in memory, in one pass over the shards.
//!
//! The rows that have a partner wait in a scratch file, since their numbers are known only when all shards are read.

use std::io;
use std::sync::{Mutex, PoisonError};

use serde::{Deserialize, Serialize};
use tensor_kernels::Control;

use super::hashing::{Hashed, HashedShard, Hashing, RowSink};
use super::lookup::{Counts, Lookup, SetScore};
use super::sets::BatchPosition;
use super::{Corpus, CorpusError, NumberedCorpus, Row, ScanOptions, ShingleCriteria, Summary};
use crate::files::tables::shards::TextRow;
use crate::files::{CellType, Table, Texts};
use crate::scratch::{ScratchFile, Segment};
use crate::text::ShingleOptions;
use crate::text::shingles::Shingler;

/// Up to this threshold, empty sets match others.
const MAX_THRESHOLD_OF_EMPTY_SETS: f64 = 1e-4;

/// The pairs of a corpus with other texts.
#[derive(Debug)]
pub struct Pairing<'a> {
    numbered: NumberedCorpus<'a>,
    shards: Vec<HashedShard>,
    summary: Summary,
    file: ScratchFile,
    /// Ascending. Each is a JSON list of [`StoredRow`]s.
    batches: Vec<(BatchPosition, Segment)>,
}

/// A row of the corpus with its id and its text, and the other texts that it is paired with.
#[derive(Debug)]
#[non_exhaustive]
pub struct PairedRow<'a> {
    pub row: Row<'a>,
    /// Their positions, ascending, with the scores.
    pub partners: Vec<(usize, f64)>,
}

#[derive(Serialize, Deserialize)]
struct StoredRow {
    number_in_shard: usize,
    id: Option<String>,
    text: String,
    /// The scores are bits, which no parser rounds.
    partners: Vec<(u32, u64)>,
}

impl Corpus {
    /// Reads all shards once, and finds the `others` that each row reaches the threshold with. Their cells may be
    /// respelled, as by [`Texts::align_with`].
    pub fn find_pairs(
        &self,
        others: &mut Texts,
        options: &ScanOptions,
        criteria: ShingleCriteria,
        score: SetScore,
        control: &Control,
    ) -> Result<Pairing<'_>, CorpusError> {
        if criteria.threshold.to_f64() <= MAX_THRESHOLD_OF_EMPTY_SETS {
            return Err(CorpusError::CannotStream("all texts are pairs at this threshold".to_owned()));
        }

        let own_types = self.column_types(options)?;
        let mut types = Vec::new();
        if own_types.len() == others.types.len() {
            types.extend(own_types.iter().copied().zip(others.types.iter().copied()));
            others.align(&own_types);
        }

        let lookup = Lookup::new(others, &criteria.shingles, score, criteria.threshold);
        let sink = Collector {
            lookup: lookup.map_err(CorpusError::Resources)?,
            shingles: criteria.shingles,
            types,
            file: ScratchFile::new(&self.resources.scratch).map_err(|error| self.scratch_error(error))?,
            batches: Mutex::default(),
        };
        let Hashed { shards, summary, .. } = Hashing { corpus: self, options, sink: &sink }.run(control)?;

        let mut batches = sink.batches.into_inner().unwrap_or_else(PoisonError::into_inner);
        batches.sort_unstable_by_key(|&(position, _)| position);
        let numbered = NumberedCorpus::new(self, shards.iter().map(|shard| shard.rows));
        Ok(Pairing { numbered, shards, summary, file: sink.file, batches })
    }
}

impl<'a> Pairing<'a> {
    #[must_use]
    pub const fn summary(&self) -> &Summary {
        &self.summary
    }

    /// For writing some of the rows as shards.
    #[must_use]
    pub const fn numbered(&self) -> &NumberedCorpus<'a> {
        &self.numbered
    }

    /// For writing some of the rows as one file.
    pub fn table(&self) -> Result<Table, CorpusError> {
        self.numbered.corpus.check_unchanged()?;
        self.numbered.corpus.table(&self.shards)
    }

    /// The rows that have a partner, in order.
    pub fn rows(&self) -> impl Iterator<Item = Result<PairedRow<'a>, CorpusError>> {
        self.batches.iter().flat_map(|(position, segment)| match self.read(segment) {
            Ok(rows) => rows.into_iter().map(|row| Ok(self.paired(position.shard as usize, row))).collect(),
            Err(error) => vec![Err(self.numbered.corpus.scratch_error(error))],
        })
    }

    fn read(&self, segment: &Segment) -> io::Result<Vec<StoredRow>> {
        Ok(serde_json::from_slice(&self.file.read_segment(segment)?)?)
    }

    fn paired(&self, shard: usize, stored: StoredRow) -> PairedRow<'a> {
        let place = self.numbered.row(self.numbered.rows_of(shard).start + stored.number_in_shard);
        let partners = stored.partners.into_iter().map(|(row, score)| (row as usize, f64::from_bits(score)));
        PairedRow {
            row: Row { id: stored.id, text: Some(stored.text), ..place },
            partners: partners.collect(),
        }
    }
}

/// Looks each row up, and stores those that have a partner.
struct Collector {
    lookup: Lookup,
    shingles: ShingleOptions,
    /// For each column, its type in the corpus and in the other texts. Empty if they have not equally many.
    types: Vec<(CellType, CellType)>,
    file: ScratchFile,
    batches: Mutex<Vec<(BatchPosition, Segment)>>,
}

impl RowSink for Collector {
    type Pending = (Option<Shingler>, Counts, Vec<StoredRow>);

    const HAS_SHINGLES: bool = true;

    fn add(
        &self,
        (shingler, counts, rows): &mut Self::Pending,
        row: &mut TextRow,
        is_matchable: bool,
    ) -> usize {
        for (cell, &(own, other)) in row.cells.iter_mut().zip(&self.types) {
            own.align(other, cell);
        }
        let set = shingler.get_or_insert_with(|| Shingler::new(&self.shingles)).set_of(&row.text());
        let partners = if is_matchable { self.lookup.partners(set, counts) } else { Vec::new() };
        if !partners.is_empty() {
            rows.push(StoredRow {
                number_in_shard: row.number,
                id: row.id.take(),
                text: row.take_shown_text(),
                partners: partners.into_iter().map(|(row, score)| (row, score.to_bits())).collect(),
            });
        }
        set.columns.len()
    }

    fn end_batch(&self, (.., rows): &mut Self::Pending, position: BatchPosition) -> io::Result<()> {
        if !rows.is_empty() {
            let segment =
                self.file.append_segment(position.batch, &serde_json::to_vec(&std::mem::take(rows))?)?;
            self.batches.lock().unwrap_or_else(PoisonError::into_inner).push((position, segment));
        }
        Ok(())
    }
}
