//! Locates the data rows of a CSV file. Vectors, texts and copies all use this, so their row numbers agree.

use super::cell::Cell;
use super::records::{Records, stray_quote};
use super::text_record::TextRecord;
use super::totals::Candidate;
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
        mut take: impl FnMut(Option<&TextRecord>, u64) -> Result<(), Fault>,
    ) -> Result<(), Fault> {
        let mut records = self.open_rows(source)?;
        let mut skipped = None;
        // Each record waits for the next, since the last may be a total.
        let mut waiting = None;
        loop {
            let advanced = records.advance();
            if let Some(line) = waiting {
                let record = &records.previous;
                let is_total =
                    matches!(advanced, Ok(false)) && self.is_total(source, record, line, warnings)?;
                if !is_total && !self.is_comment(record) {
                    take(Some(record), line)?;
                }
            }
            if !advanced? {
                break;
            }

            match records.empty_rows {
                (0, _) => {}
                // Without a header, nothing says that the table has begun.
                _ if waiting.is_none() && !self.has_header => {}
                (count, line) if self.has_empty_rows => {
                    (line..).take(count).try_for_each(|line| take(None, line))?
                }
                (count, line) => skipped.get_or_insert((0, line)).0 += count,
            }
            waiting = Some(records.line());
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

    fn open_rows(&self, source: &Source) -> Result<Records, Fault> {
        let mut records = Records::open(source, self.delimiter)?;
        for _ in 0..self.skip {
            records.advance()?;
        }
        Ok(records)
    }

    fn is_comment(&self, record: &TextRecord) -> bool {
        self.has_comments
            && record.cell(0).starts_with("# ")
            && !record.iter().any(|cell| Cell::of(cell.trim()).is_numeric())
    }

    /// Whether the last record, on this line, is a total. Only a file in which it has such a label is read again.
    fn is_total(
        &self,
        source: &Source,
        last: &TextRecord,
        line: u64,
        warnings: &mut Vec<String>,
    ) -> Result<bool, Fault> {
        let Some(mut candidate) = Candidate::of(last) else { return Ok(false) };
        let mut records = self.open_rows(source)?;
        while candidate.has_numbers() && records.advance()? && records.line() < line {
            candidate.add(&records.record);
        }

        let is_total = candidate.is_total();
        if is_total {
            warnings.push(format!(
                "line {line} holds the totals of the rows above and is left out; if it is a row, move it up"
            ));
        } else if candidate.is_plain {
            warnings.push(format!("line {line} {TOTAL}"));
        }
        Ok(is_total)
    }

    /// Warnings about the names that differ from the cells of the header.
    pub(crate) fn changed_names(&self, source: &Source) -> Result<Vec<String>, Fault> {
        let mut records = Records::open(source, self.delimiter)?;
        let mut warnings = Vec::new();
        let mut padded = Vec::new();
        for _ in 0..self.skip {
            records.advance()?;
            for (name, cell) in self.names.iter().map(String::as_str).zip(records.record.iter()) {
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
    pub(super) fn is_too_wide(&self, record: &TextRecord) -> bool {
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
        let mut fields = Vec::new();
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
                let cell = record.map_or("", |record| record.cell(at));
                let is_text = !cell.is_empty() && (purpose != Purpose::Typed || self.may_have_thousands(cell));
                fields.push(if is_text { Field::new(Scalar::Text, cell) } else { Field::of_csv(cell.to_owned()) });
            }
            visit(&mut fields)
        })
    }

    /// Where semicolons are usual, `1.234` is a thousand times more.
    fn may_have_thousands(&self, cell: &str) -> bool {
        self.delimiter == b';'
            && cell.trim_start_matches('-').split_once('.').is_some_and(|(whole, fraction)| {
                fraction.len() == 3 && whole.len() <= 3 && !whole.starts_with('0')
            })
    }
}
