//! Rows whose texts have missing or unknown cells. Such a cell is never evidence that two rows are equal.

use std::io;

use super::error_codes::is_error_code;
use super::field::Field;
use super::marks::Mark;
use crate::memory::check_memory;
use crate::text::words::is_alphanumeric;

/// What programs write for a missing value. `NA` and `None` are also names.
const MISSING: [&str; 7] = ["N/A", "n/a", "<NA>", "NULL", "null", "NaN", "nan"];

/// Decides most cells by their first character: it rules out blanks, errors and all of [`MISSING`].
fn is_surely_present(cell: &str) -> bool {
    cell.starts_with(|c: char| is_alphanumeric(c) && !matches!(c, 'N' | 'n'))
}

impl Field {
    /// Whether the cell stands for a value that is not known. Our own copies keep some formulas as text.
    pub(crate) fn is_unknown(&self) -> bool {
        let text = self.text.as_deref().unwrap_or_default();
        self.marks.has(Mark::Error)
            || self.marks.has(Mark::Uncomputed)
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
    /// The names of the columns, if `--text` chose them.
    pub(crate) columns: Vec<String>,
    unknown: Tally,
    unidentified: Tally,
    incomplete: Tally,
    /// For each column, the number of unidentified rows that have a text in it.
    alternatives: Vec<usize>,
}

/// The rows of one kind.
#[derive(Debug, Default)]
pub(crate) struct Tally {
    pub(crate) first: Option<usize>,
    pub(crate) count: usize,
}

impl Tally {
    pub(crate) fn add(&mut self, row: usize) {
        self.first.get_or_insert(row);
        self.count += 1;
    }

    /// Adds later rows, whose numbers count from `offset`.
    pub(crate) fn append(&mut self, later: &Self, offset: usize) {
        self.first = self.first.or(later.first.map(|row| offset + row));
        self.count += later.count;
    }

    fn warning(&self, what: &str) -> Option<String> {
        self.first.map(|first| format!("{what} ({} in all, first: row {first})", self.count))
    }
}

/// The texts that programs write for a missing value, but that can also be names.
#[derive(Debug, Default)]
pub(crate) struct Placeholders {
    first: Option<&'static str>,
    count: usize,
}

impl Placeholders {
    const TEXTS: [&str; 2] = ["NA", "None"];

    pub(crate) fn add(&mut self, text: &str) {
        if let Some(placeholder) = Self::TEXTS.into_iter().find(|&placeholder| placeholder == text) {
            self.first.get_or_insert(placeholder);
            self.count += 1;
        }
    }

    pub(crate) fn append(&mut self, later: &Self) {
        self.first = self.first.or(later.first);
        self.count += later.count;
    }

    pub(crate) fn warning(&self) -> Option<String> {
        let Self { first: Some(first), count: count @ 2.. } = self else { return None };
        Some(format!(
            "{count} cells such as `{first}` are compared as texts; empty them if they mean a missing value"
        ))
    }
}

const UNKNOWN: &str = "rows with an error or an uncomputed formula in their texts match nothing";
const UNIDENTIFIED: &str = "rows whose first text is missing, and that have too few others, match nothing";
const INCOMPLETE: &str = "rows with a missing text are compared by their other columns";

impl Gaps {
    /// Looks at the next row. `is_unknown` says that its file marks a cell as an error or as not computed.
    ///
    /// The first column is taken to identify a row, as a name does. A city alone must not make two rows equal, but a
    /// name without a second line of the address can.
    pub fn add_row(&mut self, row: usize, cells: &[impl AsRef<str>], is_unknown: bool) -> io::Result<()> {
        if !is_unknown && cells.iter().all(|cell| is_surely_present(cell.as_ref())) {
            return Ok(());
        }

        let texts = || cells.iter().map(|cell| cell.as_ref().trim());
        let is_blank = |text: &str| !text.contains(is_alphanumeric);
        let is_missing = |text: &&str| is_blank(text) || MISSING.contains(text);
        if is_unknown || texts().any(is_error_code) {
            self.unknown.add(row);
            return self.exclude(row);
        }

        let missing = texts().filter(is_missing).count();
        // A blank row has no words to match.
        if missing == 0 || texts().all(is_blank) {
            return Ok(());
        }
        if 2 * missing < cells.len() || !texts().next().as_ref().is_some_and(is_missing) {
            self.incomplete.add(row);
            return Ok(());
        }

        self.unidentified.add(row);
        self.alternatives.resize(cells.len(), 0);
        for (count, text) in self.alternatives.iter_mut().zip(texts()) {
            *count += usize::from(!is_missing(&text));
        }
        self.exclude(row)
    }

    /// Adds what the warnings say of later rows, whose numbers count from `offset`.
    pub(crate) fn append_counts(&mut self, later: &Self, offset: usize) {
        self.unknown.append(&later.unknown, offset);
        self.unidentified.append(&later.unidentified, offset);
        self.incomplete.append(&later.incomplete, offset);

        self.alternatives.resize(self.alternatives.len().max(later.alternatives.len()), 0);
        for (count, more) in self.alternatives.iter_mut().zip(&later.alternatives) {
            *count += more;
        }
    }

    fn exclude(&mut self, row: usize) -> io::Result<()> {
        if self.unmatchable.len() == self.unmatchable.capacity() {
            check_memory(2 * size_of_val(&*self.unmatchable) as u64)?;
        }
        self.unmatchable.push(row);
        Ok(())
    }

    /// Whether a cell is the error of a spreadsheet.
    #[must_use]
    pub fn is_error(text: &str) -> bool {
        is_error_code(text)
    }

    pub fn warnings(&self) -> impl Iterator<Item = String> {
        let unidentified = self.unidentified.warning(UNIDENTIFIED).map(|warning| match self.better_order() {
            Some(remedy) => format!("{warning}; to compare them all the same, {remedy}"),
            None => warning,
        });
        [self.unknown.warning(UNKNOWN), unidentified, self.incomplete.warning(INCOMPLETE)]
            .into_iter()
            .flatten()
    }

    /// Suggests the first column that would identify most of the unidentified rows.
    fn better_order(&self) -> Option<String> {
        let most = self.alternatives.iter().max().filter(|&&count| count > 0)?;
        let best = self.alternatives.iter().position(|count| count == most)?;
        if best >= self.columns.len() {
            return Some("begin with a column that they have".to_owned());
        }

        let mut columns = self.columns.clone();
        columns[..=best].rotate_right(1);
        let list = columns.join(",");
        let is_plain = list.chars().all(|c| c.is_alphanumeric() || ",._-".contains(c));
        Some(if is_plain { format!("use --text {list}") } else { format!("use --text {list:?}") })
    }
}
