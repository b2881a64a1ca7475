//! The ids and texts of dropped rows and of their kept rows, in a scratch file.

use std::io;
use std::ops::Range;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use super::{DroppedRows, Labels, Row, ScanOptions};
use crate::files::tables::shards::TextRow;
use crate::scratch::ScratchFile;

/// The offset of a label that has not been collected.
const LACKING: u64 = u64::MAX;
const WORD_BITS: usize = u64::BITS as usize;
const HEADER_BYTES: usize = 2 * size_of::<u32>();
const READ_AHEAD_BYTES: u64 = 4 << 10;

/// Takes two bits of memory for each row, and eight bytes for each label.
#[derive(Debug)]
pub(super) struct LabelStore {
    /// Each label is the lengths of its id and its text as two `u32`, then the text, and then the id.
    file: ScratchFile,
    has_ids: bool,
    has_texts: bool,
    /// A bit for each row that gets a label.
    wanted: Vec<u64>,
    /// For each word of `wanted`, the number of ones before it.
    ranks: Vec<usize>,
    offsets: Vec<AtomicU64>,
}

impl LabelStore {
    /// For a corpus whose rows have these `numbers` among the `dropped` ones and their kept rows.
    pub(super) fn new(
        scratch: &Path,
        options: &ScanOptions,
        dropped: &DroppedRows,
        numbers: Range<usize>,
    ) -> io::Result<Self> {
        let has_ids = options.labels != Labels::None && options.id_column.is_some();
        let has_texts = options.labels == Labels::IdsAndTexts;
        let labeled_rows = if has_ids || has_texts { options.labeled_rows.unwrap_or(usize::MAX) } else { 0 };

        let mut wanted = vec![0_u64; numbers.len().div_ceil(WORD_BITS)];
        for pair in dropped.iter().take(labeled_rows) {
            let pair = pair?;
            for number in [pair.row, pair.kept].into_iter().filter(|number| numbers.contains(number)) {
                let row = number - numbers.start;
                wanted[row / WORD_BITS] |= 1 << (row % WORD_BITS);
            }
        }

        let mut ranks = Vec::with_capacity(wanted.len());
        let mut count = 0;
        for word in &wanted {
            ranks.push(count);
            count += word.count_ones() as usize;
        }
        let offsets = (0..count).map(|_| AtomicU64::new(LACKING)).collect();
        Ok(Self { file: ScratchFile::new(scratch)?, has_ids, has_texts, wanted, ranks, offsets })
    }

    /// `None` for a row that gets no label.
    fn offset_of(&self, row: usize) -> Option<&AtomicU64> {
        let word = self.wanted.get(row / WORD_BITS)?;
        let bit = 1 << (row % WORD_BITS);
        if word & bit == 0 {
            return None;
        }
        Some(&self.offsets[self.ranks[row / WORD_BITS] + (word & (bit - 1)).count_ones() as usize])
    }

    /// Whether a row's label is wanted, and not collected yet.
    pub(super) fn lacks(&self, row: usize) -> bool {
        self.offset_of(row).is_some_and(|offset| offset.load(Relaxed) == LACKING)
    }

    pub(super) fn last_lacking(&self, mut rows: Range<usize>) -> Option<usize> {
        rows.rfind(|&row| self.lacks(row))
    }

    pub(super) const fn writer(&self) -> LabelWriter<'_> {
        LabelWriter { store: self, bytes: Vec::new(), starts: Vec::new() }
    }

    pub(super) const fn reader(&self) -> LabelReader<'_> {
        LabelReader { store: self, start: 0, buffer: Vec::new() }
    }
}

/// Reads labels through a buffer, since short ones of nearby rows lie together.
pub(super) struct LabelReader<'a> {
    store: &'a LabelStore,
    /// The offset of the buffer in the file.
    start: u64,
    buffer: Vec<u8>,
}

impl LabelReader<'_> {
    /// Gives a row its id and text, and returns whether it has a label.
    pub(super) fn label(&mut self, row: &mut Row<'_>) -> io::Result<bool> {
        let store = self.store;
        let Some(offset) = store.offset_of(row.number) else { return Ok(false) };
        let offset = offset.load(Relaxed);
        let lengths: [[u8; 4]; 2] = bytemuck::pod_read_unaligned(self.read(offset, HEADER_BYTES)?);
        let [id_bytes, text_bytes] = lengths.map(|length| u32::from_le_bytes(length) as usize);

        let label = self.read(offset, HEADER_BYTES + text_bytes + id_bytes)?;
        let (text, id) = label[HEADER_BYTES..].split_at(text_bytes);
        let string = |bytes: &[u8]| String::from_utf8(bytes.to_vec()).map_err(io::Error::other);
        if store.has_ids {
            row.id = Some(string(id)?);
        }
        if store.has_texts {
            row.text = Some(string(text)?);
        }
        Ok(true)
    }

    fn read(&mut self, offset: u64, len: usize) -> io::Result<&[u8]> {
        if offset < self.start || offset.saturating_add(len as u64) > self.start + self.buffer.len() as u64 {
            let ahead = self.store.file.bytes().saturating_sub(offset).min(READ_AHEAD_BYTES);
            self.buffer.resize(len.max(ahead as usize), 0);
            self.store.file.read(offset, &mut self.buffer)?;
            self.start = offset;
        }
        Ok(&self.buffer[(offset - self.start) as usize..][..len])
    }
}

/// Stores the labels of one batch with one write.
pub(super) struct LabelWriter<'a> {
    store: &'a LabelStore,
    bytes: Vec<u8>,
    /// Each label's entry in the store, and its start in `bytes`.
    starts: Vec<(&'a AtomicU64, u64)>,
}

impl LabelWriter<'_> {
    pub(super) fn add(&mut self, number: usize, row: &mut TextRow) {
        let Some(offset) = self.store.offset_of(number) else { return };
        self.starts.push((offset, self.bytes.len() as u64));

        let id = row.id.take().unwrap_or_default();
        let text = if self.store.has_texts { row.take_shown_text() } else { String::new() };
        self.bytes.extend((id.len() as u32).to_le_bytes());
        self.bytes.extend((text.len() as u32).to_le_bytes());
        self.bytes.extend_from_slice(text.as_bytes());
        self.bytes.extend_from_slice(id.as_bytes());
    }

    pub(super) fn finish(self) -> io::Result<()> {
        let base = self.store.file.append(&self.bytes)?;
        for (offset, start) in self.starts {
            offset.store(base + start, Relaxed);
        }
        Ok(())
    }
}
