//! Writes batches of sets to a scratch file, in any order, and then numbers their rows.

use std::io;
use std::ops::Range;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError, RwLock};

use bytemuck::{Pod, Zeroable};

use super::Scratch;
use crate::scratch::ScratchFile;
use crate::tasks::corpus::sets::error::SetError;
use crate::tasks::corpus::sets::jaccard::MAX_SIZE;
use crate::text::shingles::ShingleSet;

/// Rows are numbered in the order of their batches' positions, which may have gaps.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct BatchPosition {
    pub shard: u32,
    pub batch: u32,
}

/// The first 96 bits of [`ShingleSet::fingerprint`].
pub type Fingerprint = [u32; 3];

fn first_bits(fingerprint: u128) -> Fingerprint {
    [0, 32, 64].map(|shift| (fingerprint >> shift) as u32)
}

/// Where a set starts among the words of its batch, and the lengths of the three lists that follow.
#[derive(Debug, Clone, Copy, Pod, Zeroable)]
#[repr(C)]
pub(super) struct RowHeader {
    pub start: u32,
    pub columns: u32,
    pub hashes: u32,
    pub messages: u32,
    pub fingerprint: Fingerprint,
}

/// The sets of consecutive rows.
#[derive(Debug, Default)]
pub(crate) struct SetBatch {
    headers: Vec<RowHeader>,
    words: Vec<u32>,
}

impl SetBatch {
    pub(crate) fn push(&mut self, set: ShingleSet<'_>) {
        let fingerprint = set.fingerprint();
        // The store refuses a batch in which these numbers overflow.
        self.headers.push(RowHeader {
            start: self.words.len() as u32,
            columns: set.columns.len() as u32,
            hashes: set.hashes.len() as u32,
            messages: set.messages.len() as u32,
            fingerprint: first_bits(fingerprint),
        });
        self.words.extend_from_slice(set.columns);
        self.words.extend_from_slice(bytemuck::cast_slice(set.hashes));
        self.words.extend_from_slice(set.messages);
    }

    /// Stores the bytes of some cells, each after its length, in the place of a set. Without cells that set is empty.
    pub(crate) fn push_cells(&mut self, cells: &[String]) {
        let start = self.words.len();
        for cell in cells {
            self.words.push(cell.len() as u32);
            let first = self.words.len();
            self.words.resize(first + cell.len().div_ceil(size_of::<u32>()), 0);
            bytemuck::cast_slice_mut(&mut self.words[first..])[..cell.len()].copy_from_slice(cell.as_bytes());
        }

        let columns = &self.words[start..];
        let fingerprint = ShingleSet { columns, hashes: &[], messages: &[] }.fingerprint();
        self.headers.push(RowHeader {
            start: start as u32,
            columns: columns.len() as u32,
            fingerprint: first_bits(fingerprint),
            ..RowHeader::zeroed()
        });
    }

    /// Makes all rows collide.
    #[cfg(test)]
    pub(crate) fn clear_fingerprints(&mut self) {
        self.headers.iter_mut().for_each(|header| header.fingerprint = Fingerprint::default());
    }

    pub(crate) fn clear(&mut self) {
        self.headers.clear();
        self.words.clear();
    }
}

#[derive(Debug)]
pub(super) struct StoredBatch {
    position: BatchPosition,
    /// Starts at 0 until all batches are there.
    pub rows: Range<u32>,
    pub headers_offset: u64,
    pub words_offset: u64,
}

/// Collects the sets of a corpus from any number of threads. It buffers nothing.
#[derive(Debug)]
pub(crate) struct SetStore {
    file: Scratch,
    budget: u64,
    batches: Mutex<Vec<StoredBatch>>,
    columns: AtomicU64,
}

impl SetStore {
    /// `budget` is the bytes of memory for the search.
    pub(crate) fn new(scratch: &Path, budget: u64) -> io::Result<Self> {
        Ok(Self::with_file(Scratch::File(ScratchFile::new(scratch)?), budget))
    }

    /// Holds in memory what would go to scratch files, outside the budget.
    pub(crate) fn in_memory(budget: u64) -> Self {
        Self::with_file(Scratch::Memory(RwLock::default()), budget)
    }

    pub(super) fn with_file(file: Scratch, budget: u64) -> Self {
        Self { file, budget, batches: Mutex::default(), columns: AtomicU64::new(0) }
    }

    pub(crate) const fn budget(&self) -> u64 {
        self.budget
    }

    pub(crate) fn append(&self, position: BatchPosition, sets: &SetBatch) -> io::Result<()> {
        self.append_rows(position, &sets.headers, &sets.words)
    }

    pub(super) fn append_rows(
        &self,
        position: BatchPosition,
        headers: &[RowHeader],
        words: &[u32],
    ) -> io::Result<()> {
        if words.len().max(headers.len()) > MAX_SIZE {
            let message = format!("a batch of texts has more than {MAX_SIZE} rows or shingles");
            return Err(io::Error::new(io::ErrorKind::InvalidInput, message));
        }

        let batch = StoredBatch {
            position,
            rows: 0..headers.len() as u32,
            headers_offset: self.file.append(headers)?,
            words_offset: self.file.append(words)?,
        };
        self.batches.lock().unwrap_or_else(PoisonError::into_inner).push(batch);

        let columns = headers.iter().map(|header| u64::from(header.columns)).sum();
        self.columns.fetch_add(columns, Ordering::Relaxed);
        Ok(())
    }

    pub(crate) fn finish(self) -> Result<StoredSets, SetError> {
        let mut batches = self.batches.into_inner().unwrap_or_else(PoisonError::into_inner);
        let rows: u64 = batches.iter().map(|batch| u64::from(batch.rows.end)).sum();
        let rows = u32::try_from(rows).map_err(|_| SetError::TooManyRows { rows })?;

        batches.sort_unstable_by_key(|batch| batch.position);
        let mut next_row = 0;
        for batch in &mut batches {
            batch.rows = next_row..next_row + batch.rows.end;
            next_row = batch.rows.end;
        }
        Ok(StoredSets { file: self.file, batches, rows, columns: self.columns.into_inner() })
    }
}

/// All sets, with their rows numbered.
pub struct StoredSets {
    pub(super) file: Scratch,
    pub(super) batches: Vec<StoredBatch>,
    pub rows: u32,
    /// The sum of the sets' sizes.
    pub columns: u64,
}

impl StoredSets {
    pub fn new_scratch(&self) -> io::Result<Scratch> {
        self.file.sibling()
    }

    pub fn batch_count(&self) -> usize {
        self.batches.len()
    }

    pub fn rows_of(&self, batch: usize) -> Range<u32> {
        self.batches[batch].rows.clone()
    }
}
