//! The cells of a column as text, in one allocation.

use std::ops::Range;

/// Cells that may be null.
#[derive(Clone, Default)]
pub(super) struct TextBuffer {
    text: String,
    cells: Vec<Option<Range<usize>>>,
}

impl TextBuffer {
    /// Appends a cell and returns the memory that it takes.
    pub(super) fn push(&mut self, cell: Option<&str>) -> usize {
        let start = self.text.len();
        self.text.push_str(cell.unwrap_or_default());
        self.cells.push(cell.map(|_| start..self.text.len()));
        size_of::<Option<Range<usize>>>() + self.text.len() - start
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = Option<&str>> {
        self.cells.iter().map(|cell| cell.clone().map(|range| &self.text[range]))
    }

    /// The text of all cells.
    pub(super) fn text(&self) -> &str {
        &self.text
    }

    /// Where each cell is in the [text](Self::text).
    pub(super) fn cells(&self) -> &[Option<Range<usize>>] {
        &self.cells
    }
}
