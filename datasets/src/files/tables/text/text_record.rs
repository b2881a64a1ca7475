//! The cells of one CSV record, as text.

use csv::ByteRecord;

use super::decode::as_utf8;

/// A shorter row does not repay the start of the validation with SIMD.
const SHORT_ROW_BYTES: usize = 64;

/// Like the library's `StringRecord`, which is slower on wide rows beyond ASCII because it validates each cell apart.
#[derive(Default)]
pub(super) struct TextRecord {
    text: String,
    /// Where each cell ends. A row is far shorter than 4 GiB.
    ends: Vec<u32>,
}

impl TextRecord {
    /// Takes the cells of a record. `None` unless each is UTF-8.
    #[inline]
    pub(super) fn fill(&mut self, record: &ByteRecord) -> Option<()> {
        let bytes = record.as_slice();
        let text = if bytes.len() < SHORT_ROW_BYTES { str::from_utf8(bytes).ok() } else { as_utf8(bytes) }?;
        self.text.clear();
        self.text.push_str(text);

        self.ends.resize(record.len(), 0);
        for (at, end) in self.ends.iter_mut().enumerate() {
            *end = record.range(at).filter(|cell| text.is_char_boundary(cell.end))?.end as u32;
        }
        Some(())
    }

    pub(super) fn clear(&mut self) {
        self.text.clear();
        self.ends.clear();
    }

    pub(super) fn push(&mut self, cell: &str) {
        self.text.push_str(cell);
        self.ends.push(self.text.len() as u32);
    }

    /// The number of cells.
    pub(super) const fn len(&self) -> usize {
        self.ends.len()
    }

    /// All cells, with nothing between them.
    pub(super) fn joined(&self) -> &str {
        &self.text
    }

    /// A cell beyond the last is empty.
    #[inline]
    pub(super) fn cell(&self, at: usize) -> &str {
        let Some(&end) = self.ends.get(at) else { return "" };
        let start = at.checked_sub(1).map_or(0, |before| self.ends[before]);
        &self.text[start as usize..end as usize]
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &str> {
        (0..self.len()).map(|at| self.cell(at))
    }
}
