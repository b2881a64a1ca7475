//! Finds the rows of a corpus that contain a test item, in one pass over the shards.
//!
//! They wait in a scratch file, since their numbers are known only when all shards are read.

use std::io;
use std::sync::{Mutex, PoisonError};

use bytemuck::{Pod, Zeroable};
use tensor_kernels::Control;

use super::filtered::Others;
use super::hashing::{Hashed, Hashing, RowSink};
use super::scanned::ScannedCorpus;
use super::sets::{BatchPosition, SetError};
use super::{Corpus, CorpusError, DroppedRow, DroppedRows, FilteredCorpus, NumberedCorpus, ScanOptions};
use crate::files::tables::shards::TextRow;
use crate::scratch::{ScratchFile, Segment};
use crate::tasks::report::Criterion;
use crate::text::containment::{Search, TestItems};

#[derive(Clone, Copy, Pod, Zeroable)]
#[repr(C)]
struct Contaminated {
    number_in_shard: u32,
    item: u32,
    share: f64,
}

impl Corpus {
    /// Reads all shards once, and drops each row that contains one of the `items`, which were made of these `texts`.
    pub fn find_contaminated<'a>(
        &'a self,
        items: &'a TestItems,
        (texts, ids): (&'a [String], Option<&'a [String]>),
        options: &ScanOptions,
        control: &Control,
    ) -> Result<FilteredCorpus<'a>, CorpusError> {
        let scratch = &self.resources.scratch;
        let file = ScratchFile::new(scratch).map_err(|error| self.scratch_error(error))?;
        let sink = ItemSink { items, file, batches: Mutex::default() };
        let Hashed { shards, mut summary, .. } =
            Hashing { corpus: self, options, sink: &sink }.run(control)?;
        // An incomplete row is searched like any other.
        summary.gap_warnings.clear();

        let rows = summary.rows;
        if u32::try_from(rows + items.count()).is_err() {
            let error = SetError::TooManyRows { rows: (rows + items.count()) as u64 };
            return Err(CorpusError::Resources(io::Error::other(error.to_string())));
        }

        let numbered = NumberedCorpus::new(self, shards.iter().map(|shard| shard.rows));
        let mut batches = sink.batches.into_inner().unwrap_or_else(PoisonError::into_inner);
        batches.sort_unstable_by_key(|&(position, _)| position);
        let found = batches.iter().flat_map(|(position, segment)| {
            let first_row = numbered.rows_of(position.shard as usize).start;
            let dropped = |found: Contaminated| {
                let row = first_row + found.number_in_shard as usize;
                Ok(DroppedRow { row, kept: rows + found.item as usize, score: found.share })
            };
            match sink.file.read_segment(segment) {
                Ok(found) => found.into_iter().map(dropped).collect(),
                Err(error) => vec![Err(error)],
            }
        });
        let dropped =
            DroppedRows::of_ascending(scratch, rows, found).map_err(|error| self.scratch_error(error))?;

        Ok(FilteredCorpus {
            own: ScannedCorpus::new(self, shards, options, &dropped, 0)?,
            others: Others::Items(items, texts, ids),
            criterion: Criterion::Contains(items.threshold()),
            summary,
            dropped,
        })
    }
}

struct ItemSink<'a> {
    items: &'a TestItems,
    file: ScratchFile,
    batches: Mutex<Vec<(BatchPosition, Segment)>>,
}

impl RowSink for ItemSink<'_> {
    type Pending = (Search, Vec<Contaminated>);

    const HAS_SHINGLES: bool = false;

    fn add(&self, (search, found): &mut Self::Pending, row: &mut TextRow, _: bool) -> usize {
        if let Some((item, share)) = self.items.find(&row.text(), search) {
            found.push(Contaminated { number_in_shard: row.number as u32, item, share });
        }
        search.document_letters()
    }

    fn end_batch(&self, (_, found): &mut Self::Pending, position: BatchPosition) -> io::Result<()> {
        if !found.is_empty() {
            let segment = self.file.append_segment(position.batch, &std::mem::take(found))?;
            self.batches.lock().unwrap_or_else(PoisonError::into_inner).push((position, segment));
        }
        Ok(())
    }
}
