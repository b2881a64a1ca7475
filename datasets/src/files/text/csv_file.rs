//! `.csv`, `.tsv` and `.txt`: streams the records of a file into rows.

use std::borrow::Cow;
use std::io::{self, BufRead, Read};
use std::path::Path;

use csv::{ByteRecord, ReaderBuilder};

use super::cell::{Cell, push_number, push_vector};
use super::csv_layout::{Layout, Record, ends_in_vector, notation, score};
use super::decode::{open, text};
use super::{MAX_ROW_BYTES, SAMPLE_BYTES, SAMPLE_ROWS};
use crate::files::columns::choose;
use crate::files::error::Fault;
use crate::files::matrix::Matrix;
use crate::files::{Context, Rows, memory};

pub(in crate::files) fn read(path: &Path, context: &mut Context<'_>) -> Result<Rows, Fault> {
    read_table(path, None, context)
}

pub(in crate::files) fn read_tsv(path: &Path, context: &mut Context<'_>) -> Result<Rows, Fault> {
    read_table(path, Some(b'\t'), context)
}

fn read_table(path: &Path, expected: Option<u8>, context: &mut Context<'_>) -> Result<Rows, Fault> {
    let (delimiter, sample) = sniff(path, expected)?;
    let layout = Layout::find(&sample, context)?;
    let choice = choose(&layout.columns, context)?;
    if !layout.has_header {
        context.columns.clear();
    }
    let notation = notation(&sample[layout.skip..], &choice.components, delimiter, &mut context.warnings)?;
    drop(sample);

    let mut matrix = Matrix::new(choice.labels(&layout.columns), context);
    let (mut ids, mut recoded, mut total) = (Vec::new(), false, None);
    let (mut values, mut recoded_values) = (Vec::new(), false);
    let mut records = Records::open(path, delimiter)?;
    for _ in 0..layout.skip {
        records.advance()?;
    }
    // Empty rows count only between the header and the last row, where they shift the row numbers.
    records.empty_rows = None;
    let mut empty_rows = None;
    while records.advance()? {
        let record = &records.record;
        let is_numeric = |cell: &[u8]| Cell::of(text(cell).trim()).is_numeric();
        if record[0].starts_with(b"# ") && !record.iter().any(is_numeric) {
            continue;
        }
        let mut push = || -> Result<(), Fault> {
            let has_extra =
                record.iter().skip(layout.columns.len()).any(|cell| !cell.trim_ascii().is_empty());
            if has_extra || record.len() < layout.width {
                return Err(Fault::content(format!(
                    "row {} has {} cells, but the table has {} columns; correct the row, and quote cells that \
                     contain the delimiter",
                    matrix.rows(),
                    record.len(),
                    layout.columns.len()
                )));
            }
            for &at in &choice.components {
                let cell = text(record.get(at).unwrap_or_default());
                if choice.is_vector {
                    push_vector(&mut matrix, cell.trim())?;
                } else {
                    push_number(&mut matrix, cell.trim(), notation)?;
                }
            }
            matrix.end_row()
        };
        push().map_err(|fault| fault.at(format_args!("line {}", records.line())))?;
        if let Some(at) = choice.id {
            let id = text(record.get(at).unwrap_or_default());
            recoded |= matches!(id, Cow::Owned(_));
            memory::push(&mut ids, id.trim().to_owned())?;
        }
        if let Some(at) = choice.value {
            let value = text(record.get(at).unwrap_or_default());
            recoded_values |= matches!(value, Cow::Owned(_));
            memory::push(&mut values, value.into_owned().into_bytes())?;
        }
        let is_total =
            [&b"total"[..], b"sum"].iter().any(|word| record[0].trim_ascii().eq_ignore_ascii_case(word));
        total = is_total.then(|| records.line());
        empty_rows = records.empty_rows;
    }
    context.warnings.extend(empty_rows.map(skipped_rows));
    if let Some(line) = total {
        context
            .warnings
            .push(format!("line {line} looks like a total but is read as a row; if it is one, delete it"));
    }
    if recoded {
        context.warnings.push("the ids are not UTF-8 and are read as Windows-1252".to_owned());
    }
    if recoded_values {
        context.warnings.push("the values are not UTF-8 and are read as Windows-1252".to_owned());
    }
    context.ids = choice.id.map(|_| ids);
    context.values = choice.value.map(|_| values);
    "text".clone_into(&mut context.element_type);
    matrix.finish(context)
}

/// The warning for [`Records::empty_rows`].
pub(super) fn skipped_rows((line, count): (u64, u64)) -> String {
    format!(
        "rows of empty cells are skipped ({count} in all, the first on line {line}); row numbers do not count them"
    )
}

/// The delimiter that splits the start of the file best, and the records that it gives. The one that the
/// extension implies is taken if it splits the file at all.
fn sniff(path: &Path, expected: Option<u8>) -> Result<(u8, Vec<Record>), Fault> {
    // Under a wrong delimiter a quote may open that never closes, so only the chosen one may fail.
    let short = |delimiter| sample(path, delimiter, SAMPLE_BYTES / 16).unwrap_or_default();
    let by_comma = short(b',');
    let declared = by_comma.first().and_then(Record::declared_delimiter);
    let declared = declared.or_else(|| expected.filter(|&delimiter| score(&short(delimiter)) > 0));
    let delimiter = declared.unwrap_or_else(|| {
        // The last of equal scores wins: a comma is the likeliest to stand inside cells.
        let others = [b'|', b';', b'\t'].map(|delimiter| (score(&short(delimiter)), delimiter));
        match [(score(&by_comma), b',')].into_iter().chain(others).max_by_key(|&(score, _)| score) {
            Some((1.., delimiter)) => delimiter,
            _ if !ends_in_vector(&by_comma) && score(&short(b' ')) > 0 => b' ',
            _ => b',',
        }
    });
    Ok((delimiter, sample(path, delimiter, SAMPLE_BYTES)?))
}

fn sample(path: &Path, delimiter: u8, max_bytes: usize) -> Result<Vec<Record>, Fault> {
    let (mut records, mut sample, mut bytes) = (Records::open(path, delimiter)?, Vec::new(), 0);
    // A header and a few rows are needed however wide they are.
    while sample.len() < SAMPLE_ROWS && (bytes < max_bytes || sample.len() < 4) && records.advance()? {
        let record = &records.record;
        bytes += record.as_slice().len() + record.len();
        memory::check(record.len() as u64 * 128)?;
        sample.push(Record::new(
            records.line(),
            record.iter().map(|cell| text(cell).trim().to_owned()).collect(),
        ));
    }
    Ok(sample)
}

/// The records of a file that are not blank.
pub(super) struct Records {
    reader: csv::Reader<Lines>,
    pub(super) record: ByteRecord,
    /// Set where runs of spaces separate cells, as `numpy.savetxt` writes them.
    spare: Option<ByteRecord>,
    /// The line of the first skipped row of empty cells, and the number of such rows.
    pub(super) empty_rows: Option<(u64, u64)>,
}

impl Records {
    pub(super) fn open(path: &Path, delimiter: u8) -> Result<Self, Fault> {
        let mut inner = open(path)?;
        let start = inner.fill_buf()?;
        let line_end = if start.contains(&b'\r') && !start.contains(&b'\n') { b'\r' } else { b'\n' };
        let lines = Lines { inner, line_end, line: 0, at_line_start: true, row_bytes: 0, ended: false };
        let reader =
            ReaderBuilder::new().delimiter(delimiter).has_headers(false).flexible(true).from_reader(lines);
        Ok(Self {
            reader,
            record: ByteRecord::new(),
            spare: (delimiter == b' ').then(ByteRecord::new),
            empty_rows: None,
        })
    }

    /// The line on which the current record ends, from 1.
    pub(super) fn line(&self) -> u64 {
        self.reader.get_ref().line
    }

    pub(super) fn advance(&mut self) -> Result<bool, Fault> {
        loop {
            let start = self.line() + 1;
            self.reader.get_mut().row_bytes = 0;
            let found =
                self.reader.read_byte_record(&mut self.record).map_err(|error| match error.into_kind() {
                    csv::ErrorKind::Io(error) => Fault::from(error),
                    other => Fault::content(format!("{other:?}")),
                });
            if !found.map_err(|fault| fault.at(format_args!("line {start}")))? {
                return Ok(false);
            }
            // Every line ends in a line break, so only an open quote makes a record run to the end.
            if self.reader.get_ref().ended {
                return Err(Fault::content(format!(
                    "line {start}: a quote is never closed; close it, or double it"
                )));
            }
            if let Some(spare) = &mut self.spare {
                spare.clear();
                let mut cells = self.record.iter().filter(|cell| !cell.is_empty()).peekable();
                // The `#` that `numpy.savetxt` puts before its header is not a cell.
                if cells.next_if(|cell| matches!(**cell, [b'#'])).is_some() {
                    spare.push_field(&[&b"# "[..], cells.next().unwrap_or_default()].concat());
                }
                spare.extend(cells);
                std::mem::swap(spare, &mut self.record);
            }
            if !self.record.as_slice().trim_ascii().is_empty() {
                return Ok(true);
            }
            // Delimiters alone, or `""` in a table of one column, unlike a line of spaces.
            if self.record.len() > 1 || self.record.get(0).is_some_and(<[u8]>::is_empty) {
                let (line, count) = self.empty_rows.unwrap_or((self.line(), 0));
                self.empty_rows = Some((line, count + 1));
            }
        }
    }
}

/// Gives the CSV parser at most one line at a time, and a line break after the last.
///
/// The parser's own line count is off after blank lines and CRLF, and it accepts a quote that never closes.
struct Lines {
    inner: Box<dyn BufRead>,
    line_end: u8,
    line: u64,
    at_line_start: bool,
    row_bytes: usize,
    ended: bool,
}

impl Read for Lines {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let available = self.inner.fill_buf()?;
        let available = &available[..available.len().min(buffer.len())];
        if available.is_empty() {
            self.ended = std::mem::replace(&mut self.at_line_start, true);
            return if self.ended { Ok(0) } else { (&b"\n"[..]).read(buffer) };
        }
        let len = { available }.skip_until(self.line_end)?;
        buffer[..len].copy_from_slice(&available[..len]);
        self.inner.consume(len);
        self.line += u64::from(self.at_line_start);
        self.at_line_start = buffer[len - 1] == self.line_end;
        self.row_bytes += len;
        if self.row_bytes > MAX_ROW_BYTES {
            let message = format!(
                "a row is longer than {} MiB; look for a quote that is never closed",
                MAX_ROW_BYTES >> 20
            );
            return Err(io::Error::new(io::ErrorKind::InvalidData, message));
        }
        Ok(len)
    }
}
