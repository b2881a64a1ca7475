//! Locates the data rows of a CSV file. Vectors, texts and copies all use this, so their row numbers agree.

use std::borrow::Cow;

use csv::ByteRecord;

use super::cell::Cell;
use super::decode::{recoded, text};
use super::records::{Records, stray_quote};
use crate::files::cells::field::{Field, Scalar};
use crate::files::error::Fault;
use crate::files::rows::matrix::TOTAL;
use crate::files::source::Source;
use crate::files::tables::encoding::{Purpose, Visit};

#[derive(Debug, Clone)]
pub(crate) struct Shape {
    pub(crate) delimiter: u8,
    /// Records before the first row.
    pub(super) skip: usize,
    pub(crate) names: Vec<String>,
    /// Cells that every row must have. Some programs leave out the last ones if they are empty.
    pub(super) width: usize,
    pub(crate) has_header: bool,
    /// Among numbers, a line such as `# text` is no row.
    pub(super) has_comments: bool,
    /// A row of empty cells between others counts as a row.
    pub(super) has_empty_rows: bool,
}

/// Turns quoting off for a file of tabs or spaces in which a quote is an ordinary character, as it often is.
pub(super) fn detect_quoting(
    source: &mut Source,
    delimiter: u8,
    warnings: &mut Vec<String>,
) -> Result<(), Fault> {
    if matches!(delimiter, b'\t' | b' ')
        && !source.no_quotes
        && let Some(line) = stray_quote(source, delimiter)?
    {
        source.no_quotes = true;
        if delimiter == b'\t' {
            warnings.push(format!("line {line}: a cell begins with a quote that does not enclose it, so all quotes are read as text"));
        }
    }
    Ok(())
}

impl Shape {
    /// Calls `take` with each row and its line; a row of empty cells has no record.
    pub(super) fn for_each_row(
        &self,
        source: &Source,
        warnings: &mut Vec<String>,
        mut take: impl FnMut(Option<&ByteRecord>, u64) -> Result<(), Fault>,
    ) -> Result<(), Fault> {
        let mut records = Records::open(source, self.delimiter)?;
        for _ in 0..self.skip {
            records.advance()?;
        }
        let (mut skipped, mut last_line) = (None, None);
        while records.advance()? {
            match records.empty_rows {
                (0, _) => {}
                // Without a header, nothing says that the table has begun.
                _ if last_line.is_none() && !self.has_header => {}
                (count, line) if self.has_empty_rows => {
                    (line..).take(count).try_for_each(|line| take(None, line))?
                }
                (count, line) => skipped.get_or_insert((0, line)).0 += count,
            }
            last_line = Some(records.line());
            let record = &records.record;
            let is_numeric = |cell: &[u8]| Cell::of(text(cell).trim()).is_numeric();
            if !(self.has_comments && record[0].starts_with(b"# ") && !record.iter().any(is_numeric)) {
                take(Some(record), records.line())?;
            }
        }
        // The last rows of a sheet may hold nothing but formulas without results.
        if let Some(sheet) = &source.sheet {
            let (count, line) = records.empty_rows;
            match sheet.rows_to_last_formula(line.saturating_sub(1)).min(count) {
                0 => {}
                count if self.has_empty_rows => (line..).take(count).try_for_each(|line| take(None, line))?,
                count => skipped.get_or_insert((0, line)).0 += count,
            }
        }
        warnings.extend(
            last_line.filter(|_| is_total(&records.previous)).map(|line| format!("line {line} {TOTAL}")),
        );
        if let Some((count, line)) = skipped {
            warnings.push(format!(
                "rows of empty cells are skipped ({count} in all, the first on line {line}); row numbers do not \
                 count them, unless you give --skip-missing"
            ));
        }
        if records.has_long_cells
            && source.converted_from.is_none()
            && let Some(line) = stray_quote(source, self.delimiter)?
        {
            warnings.push(format!(
                "line {line}: a quote at the start of a cell may have joined several rows; if it is an ordinary \
                 character, use --no-quotes"
            ));
        }
        Ok(())
    }

    /// Warnings about the names that differ from the cells of the header.
    pub(crate) fn changed_names(&self, source: &Source) -> Result<Vec<String>, Fault> {
        let mut records = Records::open(source, self.delimiter)?;
        let mut warnings = Vec::new();
        let mut padded = Vec::new();
        for _ in 0..self.skip {
            records.advance()?;
            for (name, cell) in self.names.iter().map(String::as_str).zip(records.record.iter().map(text)) {
                if cell.trim() == name && cell != name {
                    padded.push(name);
                } else if cell.trim().strip_prefix("# ") == Some(name) {
                    warnings.push(format!(
                        "column `{name}`: the `#` before its name is removed as a comment sign"
                    ));
                }
            }
        }

        if !padded.is_empty() {
            warnings.push(format!(
                "the spaces around the names of columns are removed: `{}`",
                padded.join("`, `")
            ));
        }
        Ok(warnings)
    }

    /// Whether a record has a cell beyond the last column.
    pub(super) fn is_too_wide(&self, record: &ByteRecord) -> bool {
        record.len() > self.names.len()
            && record.iter().skip(self.names.len()).any(|cell| !cell.trim_ascii().is_empty())
    }

    pub(crate) fn scan(
        &self,
        source: &Source,
        wanted: &[usize],
        purpose: Purpose,
        warnings: &mut Vec<String>,
        visit: &mut Visit<'_>,
    ) -> Result<(), Fault> {
        let (mut is_recoded, mut fields) = (false, Vec::new());
        self.for_each_row(source, warnings, |record, line| {
            if let Some(record) = record.filter(|record| self.is_too_wide(record) || record.len() < self.width) {
                return Err(Fault::content(format!(
                    "line {line}: the row has {} cells, but the header has {}; correct the row, and quote cells that \
                     contain the delimiter",
                    record.len(),
                    self.names.len()
                )));
            }
            fields.clear();
            if let Some(sheet) = &source.sheet {
                fields.extend(wanted.iter().map(|&at| sheet.cell(line - 1, at)));
                return visit(&mut fields);
            }
            for &at in wanted {
                let cell = text(record.and_then(|record| record.get(at)).unwrap_or_default());
                is_recoded |= matches!(cell, Cow::Owned(_));
                let is_text = !cell.is_empty() && (purpose != Purpose::Typed || self.may_have_thousands(&cell));
                fields.push(if is_text { Field::new(Scalar::Text, cell) } else { Field::of_csv(cell.into_owned()) });
            }
            visit(&mut fields)
        })?;
        warnings.extend(is_recoded.then(|| recoded("the file", "is")));
        Ok(())
    }

    /// Where semicolons are usual, `1.234` is a thousand times more.
    fn may_have_thousands(&self, cell: &str) -> bool {
        self.delimiter == b';'
            && cell.trim_start_matches('-').split_once('.').is_some_and(|(whole, fraction)| {
                fraction.len() == 3 && whole.len() <= 3 && !whole.starts_with('0')
            })
    }
}

/// Whether the first text of a record is a label such as `Total` or `Grand total:`.
fn is_total(record: &ByteRecord) -> bool {
    let Some(label) = record.iter().map(text).find(|cell| Cell::of(cell.trim()) == Cell::Text) else {
        return false;
    };
    let label = label.to_lowercase();
    let label = label.trim_matches(|c: char| !c.is_alphanumeric()).trim_start_matches("grand ");
    ["total", "totals", "subtotal", "sum", "totale", "totaal", "summe", "gesamt", "итого", "合計", "合计"]
        .contains(&label)
}
