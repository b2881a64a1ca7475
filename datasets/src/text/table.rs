//! The cells of texts in memory, and which score suits each row if the user has chosen none.

use std::borrow::Cow;
use std::num::NonZeroUsize;

use super::shingles::messages::messages_of;

/// A row with more characters is long. One changed word in so many still leaves a Jaccard index of 0.8.
pub const LONG_TEXT_CHARS: usize = 300;
/// The words in a shingle, unless the user says otherwise.
pub const DEFAULT_SHINGLE_WORDS: NonZeroUsize = NonZeroUsize::new(5).unwrap();
/// Stands between the cells of a row. It is no part of a word or a number.
const SEPARATOR: &str = " | ";

/// Rows of texts that all have as many cells.
#[derive(Debug, Clone, Copy)]
pub struct TextTable<'a> {
    cells: &'a [&'a str],
    width: usize,
}

impl<'a> TextTable<'a> {
    /// The `cells` come row by row.
    #[must_use]
    pub fn new(cells: &'a [&'a str], width: usize) -> Self {
        Self { cells, width: width.max(1) }
    }

    /// The number of rows.
    #[must_use]
    pub const fn rows(self) -> usize {
        self.cells.len() / self.width
    }

    /// The number of cells in a row.
    #[must_use]
    pub const fn width(self) -> usize {
        self.width
    }

    /// Which of some tables has a row that is numbered through all of them, and its number there.
    pub(crate) fn locate(tables: &[Self], mut row: usize) -> (usize, usize) {
        let mut part = 0;
        while row >= tables[part].rows() {
            row -= tables[part].rows();
            part += 1;
        }
        (part, row)
    }

    /// The cells of a row, including the empty ones.
    #[must_use]
    pub fn cells(self, row: usize) -> &'a [&'a str] {
        &self.cells[row * self.width..][..self.width]
    }

    /// The cells of a row as one text.
    #[must_use]
    pub fn text(self, row: usize) -> Cow<'a, str> {
        match self.cells(row) {
            &[only] => only.into(),
            cells => cells.join(SEPARATOR).into(),
        }
    }

    /// The bytes of a row's cells, which are at least as many as their characters.
    pub(crate) fn bytes(self, row: usize) -> usize {
        self.cells(row).iter().map(|cell| cell.len()).sum()
    }

    /// Whether the cells of a row have more than so many characters together.
    pub(crate) fn is_longer_than(self, row: usize, chars: usize) -> bool {
        let characters = || self.cells(row).iter().flat_map(|cell| cell.chars());
        self.bytes(row) > chars && characters().nth(chars).is_some()
    }

    /// Whether a row is compared by its shingles by default: a long text, or a list of messages.
    ///
    /// Trigrams suit names, but all long texts of one language have nearly the same.
    #[must_use]
    pub fn needs_shingles(self, row: usize) -> bool {
        let is_chat = |(column, cell): (usize, &&str)| messages_of(cell, column).is_some();
        self.is_longer_than(row, LONG_TEXT_CHARS) || self.cells(row).iter().enumerate().any(is_chat)
    }

    /// For each row, whether it [needs shingles](Self::needs_shingles).
    #[must_use]
    pub fn long_rows(self) -> Vec<bool> {
        (0..self.rows()).map(|row| self.needs_shingles(row)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_texts_and_chats_need_shingles() {
        let [short, long] = [LONG_TEXT_CHARS, LONG_TEXT_CHARS + 1].map(|chars| "é".repeat(chars));
        let texts = [&*short, &long, r#"[{"content":"Hi"}]"#, r#"["Hi"]"#, "[1, 2]", r#"["Hi"] there"#];
        assert_eq!(TextTable::new(&texts, 1).long_rows(), [false, true, true, true, false, false]);

        let cells = [&*short, "a", "Spade", r#"["garden","steel"]"#, "Be brief", r#"[{"content":"Hi"}]"#];
        assert_eq!(TextTable::new(&cells, 2).long_rows(), [true, false, true]);
    }
}
