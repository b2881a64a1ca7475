//! Splits a CSV file into records, and detects whether `"` is used for quoting.

use std::io::{self, BufRead, Read};

use csv::{ByteRecord, ReaderBuilder};

use super::cell::Notation;
use super::decode::open_lines;
use super::text_record::TextRecord;
use super::{MAX_ROW_BYTES, NOT_UTF_8};
use crate::files::error::Fault;
use crate::files::source::Source;
use crate::memory::check_memory;

/// The records of a file that are not blank.
pub(super) struct Records {
    reader: csv::Reader<Lines>,
    bytes: ByteRecord,
    pub(super) record: TextRecord,
    /// The record before it. At the end of the file, this is the last one.
    pub(super) previous: TextRecord,
    /// The records are the rows of a sheet.
    is_sheet: bool,
    /// Set where runs of spaces separate cells, as `numpy.savetxt` writes them.
    spare: Option<TextRecord>,
    /// The rows of empty cells just before the current record, and the line of the first.
    pub(super) empty_rows: (usize, u64),
    /// Some cell had a line break in it.
    pub(super) has_long_cells: bool,
}

impl Records {
    pub(super) fn open(source: &Source, delimiter: u8) -> Result<Self, Fault> {
        let (inner, line_end) = open_lines(source)?;
        let lines = Lines { inner, line_end, line: 0, at_line_start: true, row_bytes: 0, ended: false };
        let mut builder = ReaderBuilder::new();
        builder.delimiter(delimiter).quoting(!source.no_quotes).has_headers(false).flexible(true);
        Ok(Self {
            reader: builder.from_reader(lines),
            bytes: ByteRecord::new(),
            record: TextRecord::default(),
            previous: TextRecord::default(),
            is_sheet: source.sheet.is_some(),
            spare: (delimiter == b' ').then(TextRecord::default),
            empty_rows: (0, 0),
            has_long_cells: false,
        })
    }

    /// The line on which the current record ends, or its row in a sheet, from 1.
    pub(super) fn line(&self) -> u64 {
        if self.is_sheet { self.reader.position().record() } else { self.reader.get_ref().line }
    }

    pub(super) fn advance(&mut self) -> Result<bool, Fault> {
        self.empty_rows = (0, 0);
        std::mem::swap(&mut self.previous, &mut self.record);
        loop {
            let start = self.line() + 1;
            self.reader.get_mut().row_bytes = 0;
            let found =
                self.reader.read_byte_record(&mut self.bytes).map_err(|error| match error.into_kind() {
                    csv::ErrorKind::Io(error) => Fault::from(error),
                    other => Fault::content(format!("{other:?}")),
                });
            if !found.map_err(|fault| fault.at(format_args!("line {start}")))? {
                return Ok(false);
            }
            if self.record.fill(&self.bytes).is_none() {
                return Err(Fault::content(NOT_UTF_8).at(format_args!("line {}", self.line())));
            }
            // Every line ends in a line break, so only an open quote makes a record run to the end.
            if self.reader.get_ref().ended {
                return Err(Fault::content(format!(
                    "line {start}: a quote is never closed; close it, double it, or use --no-quotes"
                )));
            }
            let line_end = char::from(self.reader.get_ref().line_end);
            self.has_long_cells |= self.line() > start && self.record.joined().contains(line_end);
            if let Some(spare) = &mut self.spare {
                spare.clear();
                let cells = || self.record.iter().filter(|cell| !cell.is_empty());
                // The `#` that `numpy.savetxt` puts before its header is not a cell. Before floats, it is a word.
                let is_word = || {
                    cells().skip(1).all(|cell| Notation::PLAIN.parse(cell).is_some())
                        && self.record.joined().contains('.')
                };
                let mut cells = cells().peekable();
                if cells.next_if(|cell| *cell == "#" && !is_word()).is_some() {
                    spare.push(&["# ", cells.next().unwrap_or_default()].concat());
                }
                cells.for_each(|cell| spare.push(cell));
                std::mem::swap(spare, &mut self.record);
            }
            if !self.record.joined().trim_ascii().is_empty() {
                return Ok(true);
            }
            // Delimiters alone, or `""` in a table of one column, unlike a line of spaces.
            if self.is_sheet
                || self.record.len() > 1
                || (self.record.len() == 1 && self.record.cell(0).is_empty())
            {
                let (count, line) = self.empty_rows;
                self.empty_rows = (count + 1, if count == 0 { self.line() } else { line });
            }
        }
    }
}

/// The line of a `"` at the start of a cell that is an ordinary character, if the file has one.
///
/// Such a quote is never closed, or is closed within a cell, or would join lines that each have all their cells. A
/// file whose first line has a properly quoted cell is taken to quote all along.
pub(super) fn stray_quote(source: &Source, delimiter: u8) -> Result<Option<u64>, Fault> {
    #[derive(Clone, Copy, PartialEq)]
    enum State {
        CellStart,
        Plain,
        Quoted,
        AfterQuote,
    }
    let ((mut reader, line_end), mut bytes) = (open_lines(source)?, Vec::new());
    let (mut state, mut opened) = (State::CellStart, 0);
    // The delimiters of the last line that began a row, and whether the lines that it joins have as many.
    let (mut width, mut joins_rows) = (0, false);
    for line in 1.. {
        bytes.clear();
        if reader.by_ref().take(1 << 20).read_until(line_end, &mut bytes)? == 0 {
            break;
        }
        if state == State::CellStart && !bytes.contains(&b'"') {
            state = if bytes.ends_with(&[line_end]) { state } else { State::Plain };
            continue;
        }
        let (continues, own) =
            (state == State::Quoted, bytes.iter().filter(|&&byte| byte == delimiter).count());
        (width, joins_rows) = if continues { (width, joins_rows && own == width) } else { (own, own > 0) };
        for &byte in &bytes {
            let ends_cell = byte == delimiter || byte == b'\n' || byte == b'\r';
            state = match (state, byte) {
                (State::CellStart, b'"') => {
                    opened = line;
                    State::Quoted
                }
                (State::Quoted, b'"') => State::AfterQuote,
                (State::Quoted, _) | (State::AfterQuote, b'"') => State::Quoted,
                (State::AfterQuote, _) if !ends_cell || (opened < line && joins_rows) => {
                    return Ok(Some(opened));
                }
                (State::AfterQuote, _) if line == 1 && delimiter != b',' => return Ok(None),
                _ if ends_cell => State::CellStart,
                _ => State::Plain,
            };
        }
        if state == State::AfterQuote && opened < line && joins_rows {
            return Ok(Some(opened));
        }
    }
    Ok((state == State::Quoted).then_some(opened))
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
        let len = memchr::memchr(self.line_end, available).map_or(available.len(), |end| end + 1);
        buffer[..len].copy_from_slice(&available[..len]);
        self.inner.consume(len);
        self.line += u64::from(self.at_line_start);
        self.at_line_start = buffer[len - 1] == self.line_end;
        let before = self.row_bytes;
        self.row_bytes += len;
        if self.row_bytes > MAX_ROW_BYTES {
            let message = format!(
                "a row is longer than {} MiB; look for a quote that is never closed",
                MAX_ROW_BYTES >> 20
            );
            return Err(io::Error::new(io::ErrorKind::InvalidData, message));
        }
        // Each byte may end a cell, whose position takes eight bytes in a list that doubles, and four as text.
        if before >> 20 != self.row_bytes >> 20 {
            check_memory(self.row_bytes as u64 * 22)?;
        }
        Ok(len)
    }
}
