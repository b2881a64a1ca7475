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
            fingerprint: [0, 32, 64].map(|shift| (fingerprint >> shift) as u32),
        });
        self.words.extend_from_slice(set.columns);
        self.words.extend_from_slice(bytemuck::cast_slice(set.hashes));
        self.words.extend_from_slice(set.messages);
    }

    pub(crate) fn len(&self) -> usize {
        self.headers.len()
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

    fn with_file(file: Scratch, budget: u64) -> Self {
        Self { file, budget, batches: Mutex::default(), columns: AtomicU64::new(0) }
    }

    pub(crate) const fn budget(&self) -> u64 {
        self.budget
    }

    pub(crate) fn append(&self, position: BatchPosition, sets: &SetBatch) -> io::Result<()> {
        if sets.words.len().max(sets.len()) > MAX_SIZE {
            let message = format!("a batch of texts has more than {MAX_SIZE} rows or shingles");
            return Err(io::Error::new(io::ErrorKind::InvalidInput, message));
        }

        let batch = StoredBatch {
            position,
            rows: 0..sets.len() as u32,
            headers_offset: self.file.append(&sets.headers)?,
            words_offset: self.file.append(&sets.words)?,
        };
        self.batches.lock().unwrap_or_else(PoisonError::into_inner).push(batch);

        let columns = sets.headers.iter().map(|header| u64::from(header.columns)).sum();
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
