//! `--skip-bad-lines`: hides the lines of JSON Lines that are no rows from every reader of the file.
//!
//! A bad line becomes a blank one. So all passes over a file agree on its rows, and later lines keep their numbers.

use std::io::{self, BufRead, Read};
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::jsonl::fields;
use super::{MAX_ROW_BYTES, as_utf8, check_row_memory};
use crate::files::cells::non_finite::Masked;
use crate::files::error::Fault;
use crate::text::json_text::is_nested;

/// The bad lines that a warning names.
const NAMED_LINES: usize = 3;
/// A long line is read in pieces of this size, with a check of memory between them.
const PIECE_BYTES: usize = 1 << 20;

/// The bad lines that the readers of one file have met.
#[derive(Debug, Default)]
pub(crate) struct BadLines(Mutex<Found>);

#[derive(Debug, Default)]
struct Found {
    count: u64,
    /// Each reader starts at the first line, so only a line after this one is new.
    last: u64,
    /// The first few, with what is wrong.
    named: Vec<(u64, &'static str)>,
}

impl BadLines {
    fn found(&self) -> MutexGuard<'_, Found> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn add(&self, line: u64, defect: &'static str) {
        let mut found = self.found();
        if line > found.last {
            found.last = line;
            found.count += 1;
            if found.named.len() < NAMED_LINES {
                found.named.push((line, defect));
            }
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.found().count == 0
    }

    /// One warning for all files, which have been read to their ends. The name of an only file may be empty.
    pub(crate) fn warning<'a>(files: impl IntoIterator<Item = (&'a Path, &'a Self)>) -> Option<String> {
        let mut count = 0;
        let mut named = Vec::new();
        for (name, lines) in files {
            let found = lines.found();
            let of_file =
                if name == Path::new("") { String::new() } else { format!(" of {}", name.display()) };
            count += found.count;
            named.extend(found.named.iter().map(|(line, defect)| format!("line {line}{of_file} {defect}")));
            named.truncate(NAMED_LINES);
        }
        (count > 0).then(|| format!("bad lines are left out ({count} in all): {}", named.join("; ")))
    }
}

/// Gives the text of a file with a blank line in the place of each bad one.
pub(super) struct GoodLines<R> {
    text: R,
    line_end: u8,
    bad_lines: Arc<BadLines>,
    line: Vec<u8>,
    /// Of `line`.
    consumed: usize,
    line_number: u64,
    /// Whether the first row was an array, as all must be then.
    holds_arrays: Option<bool>,
}

impl<R: BufRead> GoodLines<R> {
    pub(super) const fn new(text: R, line_end: u8, bad_lines: Arc<BadLines>) -> Self {
        Self { text, line_end, bad_lines, line: Vec::new(), consumed: 0, line_number: 0, holds_arrays: None }
    }

    /// Leaves `line` empty at the end of the file.
    fn next_line(&mut self) -> io::Result<()> {
        self.line.clear();
        self.line.shrink_to(PIECE_BYTES);
        self.consumed = 0;
        self.line_number += 1;

        while self.text.by_ref().take(PIECE_BYTES as u64).read_until(self.line_end, &mut self.line)? > 0
            && !self.line.ends_with(&[self.line_end])
            && self.line.len() <= MAX_ROW_BYTES
        {
            check_row_memory(2 * self.line.len() as u64)?;
        }
        if self.line.len() > MAX_ROW_BYTES && !self.line.ends_with(&[self.line_end]) {
            self.text.skip_until(self.line_end)?;
        }

        if let Some(defect) = self.defect().map_err(|_| io::Error::from(io::ErrorKind::OutOfMemory))? {
            self.bad_lines.add(self.line_number, defect);
            self.line.clear();
            self.line.push(self.line_end);
        }
        Ok(())
    }

    /// What is wrong with the line. Only a shortage of memory is an error, since that says nothing about it.
    fn defect(&mut self) -> Result<Option<&'static str>, Fault> {
        if self.line.len() > MAX_ROW_BYTES {
            return Ok(Some("is too long"));
        }
        let Some(line) = as_utf8(&self.line).map(str::trim) else { return Ok(Some("is not UTF-8")) };
        if line.is_empty() {
            return Ok(None);
        }

        let is_array = line.starts_with('[');
        let is_valid = match fields(line) {
            Ok(_) => true,
            Err(fault) if fault.is_shortage() => return Err(fault),
            Err(_) => is_array && is_nested(Masked::new(line)?.valid()),
        };
        if !is_valid {
            return Ok(Some("is not a valid JSON row"));
        }
        Ok((*self.holds_arrays.get_or_insert(is_array) != is_array).then_some("is another kind of row"))
    }
}

impl<R: BufRead> BufRead for GoodLines<R> {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        if self.consumed == self.line.len() {
            self.next_line()?;
        }
        Ok(&self.line[self.consumed..])
    }

    fn consume(&mut self, bytes: usize) {
        self.consumed += bytes;
    }
}

impl<R: BufRead> Read for GoodLines<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let bytes = self.fill_buf()?.read(buffer)?;
        self.consume(bytes);
        Ok(bytes)
    }
}
