//! Reads stored sets by their row, through a cache so that short rows do not cost a system call each.

use std::io;

use bytemuck::Zeroable;

use super::store::{Fingerprint, RowHeader, StoredSets};
use crate::text::conditions::Wording;

const PAGE_BYTES: usize = 2048;
const MIN_PAGES: usize = 16;

#[derive(Debug, Clone, Copy)]
pub struct SetLocation {
    /// The number of columns.
    pub size: u32,
    hashes: u32,
    /// The length of the list of its messages.
    pub messages: u32,
    pub fingerprint: Fingerprint,
    offset: u64,
}

impl SetLocation {
    /// The columns of the text and of its messages.
    pub const fn words(self) -> u32 {
        self.size + self.messages
    }

    /// All words that the set takes in its batch.
    pub(super) const fn stored_words(self) -> u32 {
        self.words() + 2 * self.hashes
    }

    /// Its header in a batch in which it has this `start`.
    pub(super) const fn header(self, start: u32) -> RowHeader {
        let Self { size, hashes, messages, fingerprint, .. } = self;
        RowHeader { start, columns: size, hashes, messages, fingerprint }
    }
}

/// The buffers that a [`ShingleSet`](crate::text::shingles::ShingleSet) is read back into.
#[derive(Debug, Default)]
pub struct OwnedSet {
    pub columns: Vec<u32>,
    pub hashes: Vec<u64>,
    pub messages: Vec<u32>,
}

impl OwnedSet {
    pub fn wording(&self) -> Wording<'_> {
        Wording { columns: &self.columns, messages: &self.messages }
    }
}

pub struct SetReader<'a> {
    sets: &'a StoredSets,
    last_batch: usize,
    /// The page of the file that each place of the direct-mapped cache holds. Their number is a power of two.
    cached: Vec<Option<u64>>,
    pages: Vec<u8>,
}

impl<'a> SetReader<'a> {
    pub fn new(sets: &'a StoredSets, cache_bytes: usize) -> Self {
        let useful_bytes = (2 * sets.file.bytes()).min(cache_bytes as u64) as usize;
        let pages = 1 << (useful_bytes / PAGE_BYTES).max(MIN_PAGES).ilog2();
        Self { sets, last_batch: 0, cached: vec![None; pages], pages: vec![0; pages * PAGE_BYTES] }
    }

    /// For ascending rows, which need only the smallest cache.
    pub fn sequential(sets: &'a StoredSets) -> Self {
        Self::new(sets, 0)
    }

    pub fn locate(&mut self, row: u32) -> io::Result<SetLocation> {
        let batches = &self.sets.batches;
        if !batches[self.last_batch].rows.contains(&row) {
            self.last_batch = batches.partition_point(|batch| batch.rows.end <= row);
        }
        let batch = &batches[self.last_batch];

        let mut header = RowHeader::zeroed();
        let skipped = u64::from(row - batch.rows.start) * size_of::<RowHeader>() as u64;
        self.read_bytes(batch.headers_offset + skipped, bytemuck::bytes_of_mut(&mut header))?;

        let offset = batch.words_offset + u64::from(header.start) * size_of::<u32>() as u64;
        let RowHeader { columns, hashes, messages, fingerprint, .. } = header;
        Ok(SetLocation { size: columns, hashes, messages, fingerprint, offset })
    }

    pub fn read_columns(&mut self, location: SetLocation, columns: &mut Vec<u32>) -> io::Result<()> {
        columns.resize(location.size as usize, 0);
        self.read_bytes(location.offset, bytemuck::cast_slice_mut(columns))
    }

    /// Fills `words` with the [stored ones](SetLocation::stored_words).
    pub(super) fn read_stored(&mut self, location: SetLocation, words: &mut [u32]) -> io::Result<()> {
        self.read_bytes(location.offset, bytemuck::cast_slice_mut(words))
    }

    pub fn read_set(&mut self, location: SetLocation, set: &mut OwnedSet) -> io::Result<()> {
        self.read_columns(location, &mut set.columns)?;

        let offset = location.offset + size_of_val(set.columns.as_slice()) as u64;
        set.hashes.resize(location.hashes as usize, 0);
        self.read_bytes(offset, bytemuck::cast_slice_mut(&mut set.hashes))?;

        let offset = offset + size_of_val(set.hashes.as_slice()) as u64;
        set.messages.resize(location.messages as usize, 0);
        self.read_bytes(offset, bytemuck::cast_slice_mut(&mut set.messages))
    }

    fn read_bytes(&mut self, mut offset: u64, mut bytes: &mut [u8]) -> io::Result<()> {
        if bytes.len() > PAGE_BYTES / 2 {
            return self.sets.file.read(offset, bytes);
        }

        while !bytes.is_empty() {
            let page = self.page(offset / PAGE_BYTES as u64)?;
            let available = &page[(offset % PAGE_BYTES as u64) as usize..];
            let count = available.len().min(bytes.len());
            bytes[..count].copy_from_slice(&available[..count]);
            bytes = &mut bytes[count..];
            offset += count as u64;
        }
        Ok(())
    }

    fn page(&mut self, number: u64) -> io::Result<&[u8]> {
        let place = number as usize & (self.cached.len() - 1);
        let page = &mut self.pages[place * PAGE_BYTES..][..PAGE_BYTES];
        if self.cached[place] != Some(number) {
            let offset = number * PAGE_BYTES as u64;
            let len = (self.sets.file.bytes() - offset).min(PAGE_BYTES as u64) as usize;
            self.sets.file.read(offset, &mut page[..len])?;
            self.cached[place] = Some(number);
        }
        Ok(page)
    }
}
