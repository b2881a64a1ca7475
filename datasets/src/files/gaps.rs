//! Rows whose texts have missing or unknown cells. Such a cell is never evidence that two rows are equal.

use std::io;

use super::changes::Mark;
use super::check_memory;
use super::field::Field;

/// What programs write for a missing value. `NA` and `None` are also names.
const MISSING: [&str; 7] = ["N/A", "n/a", "<NA>", "NULL", "null", "NaN", "nan"];

/// Whether a text is what a spreadsheet shows for an error, such as `#REF!`, or `#BEZUG!` in German.
pub(super) fn is_error_code(text: &str) -> bool {
    let name = text.strip_prefix('#').and_then(|rest| rest.strip_suffix(['!', '?']));
    text == "#N/A"
        || name.is_some_and(|name| {
            name.len() >= 3 && name.chars().all(|c| c.is_uppercase() || "/0¡¿".contains(c))
        })
}

impl Field {
    /// Whether the cell stands for a value that is not known. Our own copies keep some formulas as text.
    pub(super) fn is_unknown(&self) -> bool {
        let text = self.text.as_deref().unwrap_or_default();
        [Mark::Error, Mark::Uncomputed, Mark::Doubtful].iter().any(|&mark| self.marks.has(mark))
            || (self.marks.has(Mark::FromSheet) && text.starts_with('='))
            || is_error_code(text)
    }
}

/// The rows of a table of texts that lack something.
#[doc(hidden)]
#[derive(Debug, Default)]
pub struct Gaps {
    /// The rows that must be in no pair, ascending.
    pub unmatchable: Vec<usize>,
    /// For each of [`WARNINGS`], the first such row and their number.
    counts: [Option<(usize, usize)>; 3],
}

const WARNINGS: [&str; 3] = [
    "rows with an error or an uncomputed formula in their texts match nothing",
    "rows whose first text is missing, and that have too few others, match nothing",
    "rows with a missing text are compared by their other columns",
];

impl Gaps {
    /// Looks at the next row. `is_unknown` says that its file marks a cell as an error or as not computed.
    ///
    /// The first column is taken to identify a row, as a name does. A city alone must not make two rows equal, but a
    /// name without a second line of the address can.
    pub fn add_row(&mut self, row: usize, cells: &[impl AsRef<str>], is_unknown: bool) -> io::Result<()> {
        let texts = || cells.iter().map(|cell| cell.as_ref().trim());
        let is_blank = |text: &str| !text.contains(char::is_alphanumeric);
        let is_missing = |text: &&str| is_blank(text) || MISSING.contains(text);
        let (kind, can_match) = match texts().filter(is_missing).count() {
            _ if is_unknown || texts().any(is_error_code) => (0, false),
            // A blank row has no words to match.
            missing if missing == 0 || texts().all(is_blank) => return Ok(()),
            missing if texts().next().as_ref().is_some_and(is_missing) && 2 * missing >= cells.len() => {
                (1, false)
            }
            _ => (2, true),
        };
        self.counts[kind].get_or_insert((row, 0)).1 += 1;
        if !can_match {
            if self.unmatchable.len() == self.unmatchable.capacity() {
                check_memory(2 * size_of_val(&*self.unmatchable) as u64)?;
            }
            self.unmatchable.push(row);
        }
        Ok(())
    }

    /// Whether a cell is the error of a spreadsheet.
    #[must_use]
    pub fn is_error(text: &str) -> bool {
        is_error_code(text)
    }

    pub fn warnings(&self) -> impl Iterator<Item = String> {
        let found = WARNINGS.iter().zip(self.counts).filter_map(|(what, rows)| Some((what, rows?)));
        found.map(|(what, (first, count))| format!("{what} ({count} in all, first: row {first})"))
    }
}
