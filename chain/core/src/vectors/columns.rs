//! The metadata of a part's documents as one inverted column for each field.
//!
//! A column lists its distinct [terms](crate::document::metadata) in order, each with its rows, so a condition is a
//! slice of those rows. That takes 4 bytes for each value, and 8 and the term for each distinct one. A saved part
//! leaves terms in its file if they take more than 16 bytes for each value, so no field costs more than 28 bytes of
//! memory a value.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::ops::Range;
use std::sync::Arc;

use super::mask::Mask;
use crate::document::filter::{Condition, StoredTest};
use crate::document::metadata::string_of;
use crate::error::ChainError;
use crate::primitives::encoding::{DecodeError, Reader, Writer};
use crate::primitives::platform::FileExt;
use crate::storage::dir::VECTORS;
use crate::storage::log::LogError;

const TERM_BYTES_IN_MEMORY: usize = 16;

/// The paths and terms of one document.
#[derive(Debug, Clone, Default)]
pub(super) struct Terms(Vec<u8>);

impl Terms {
    pub(super) fn push(&mut self, path: &str, term: &[u8]) {
        for part in [path.as_bytes(), term] {
            self.0.extend((part.len() as u32).to_le_bytes());
            self.0.extend(part);
        }
    }

    pub(super) const fn bytes(&self) -> usize {
        self.0.len()
    }

    fn iter(&self) -> impl Iterator<Item = (&[u8], &[u8])> {
        let mut rest = &self.0[..];
        let mut next = move || {
            let (len, after) = rest.split_first_chunk()?;
            let part;
            (part, rest) = after.split_at_checked(u32::from_le_bytes(*len) as usize)?;
            Some(part)
        };
        std::iter::from_fn(move || next().zip(next()))
    }
}

/// By path.
#[derive(Debug, Default)]
pub(super) struct Columns(BTreeMap<Box<str>, Column>);

#[derive(Debug)]
struct Column {
    /// Where each term ends in `terms`, and where its rows end in `rows`.
    ends: Vec<[u32; 2]>,
    terms: Stored,
    rows: Vec<u32>,
}

#[derive(Debug)]
enum Stored {
    Memory(Vec<u8>),
    /// From this offset on.
    File(Arc<File>, u64),
}

impl Columns {
    pub(super) fn of<'t>(rows: impl Iterator<Item = &'t Terms>) -> Self {
        let mut cells = BTreeMap::<&[u8], Vec<(&[u8], u32)>>::new();
        for (row, terms) in (0..).zip(rows) {
            terms.iter().for_each(|(path, term)| cells.entry(path).or_default().push((term, row)));
        }
        let column = |(path, mut cells): (&[u8], Vec<(&[u8], u32)>)| {
            // Stable, as merged parts are sorted runs.
            cells.sort_by_key(|&(term, _)| term);
            cells.dedup();
            let (mut ends, mut terms, mut rows) = (Vec::new(), Vec::new(), 0);
            for equal in cells.chunk_by(|a, b| a.0 == b.0) {
                terms.extend(equal[0].0);
                rows += equal.len() as u32;
                ends.push([terms.len() as u32, rows]); // the weight of a part bounds both
            }
            ends.shrink_to_fit();
            terms.shrink_to_fit();
            let rows = cells.iter().map(|&(_, row)| row).collect();
            (String::from_utf8_lossy(path).into(), Column { ends, terms: Stored::Memory(terms), rows })
        };
        Self(cells.into_iter().map(column).collect())
    }

    /// The inverse of [`of`](Self::of).
    pub(super) fn by_row(&self, rows: usize) -> io::Result<Vec<Terms>> {
        let mut all = vec![Terms::default(); rows];
        for (path, column) in &self.0 {
            let terms = column.read(0..column.start(column.ends.len())[0])?;
            for nth in 0..column.ends.len() {
                let ([first, from], [last, to]) = (column.start(nth), column.start(nth + 1));
                column.rows[from..to]
                    .iter()
                    .for_each(|&row| all[row as usize].push(path, &terms[first..last]));
            }
        }
        Ok(all)
    }

    /// What [`Terms::bytes`] gives for all rows together.
    pub(super) fn bytes(&self) -> usize {
        let of_column = |path: &str, column: &Column| {
            let spans = (0..column.ends.len()).map(|nth| (column.start(nth), column.start(nth + 1)));
            spans
                .map(|([first, from], [last, to])| (8 + path.len() + last - first) * (to - from))
                .sum::<usize>()
        };
        self.0.iter().map(|(path, column)| of_column(path, column)).sum()
    }

    /// Those of the rows `among` that satisfy a condition. `test` reads a row's document.
    pub(super) fn mask(
        &self,
        condition: &Condition,
        among: Mask,
        test: &dyn Fn(usize, &StoredTest) -> Result<bool, ChainError>,
    ) -> Result<Mask, ChainError> {
        let failing =
            |among: Mask, part| Ok::<_, ChainError>(self.mask(part, among.clone(), test)?.not().and(&among));
        let (column, spans) = match condition {
            Condition::All(parts) => {
                return parts.iter().try_fold(among, |among, part| self.mask(part, among, test));
            }
            Condition::Any(parts) => {
                return Ok(parts.iter().try_fold(among.clone(), failing)?.not().and(&among));
            }
            Condition::Not(inner) => return failing(among, inner),
            Condition::Stored(stored) => {
                let mut mask = among.cleared();
                for row in among.rows() {
                    if test(row, stored)? {
                        mask.set(row);
                    }
                }
                return Ok(mask);
            }
            Condition::Terms { path, ranges } if let Some(column) = self.0.get(&**path) => {
                (column, column.spans_within(ranges))
            }
            Condition::Substring { path, part } if let Some(column) = self.0.get(&**path) => {
                (column, column.spans_containing(part))
            }
            _ => return Ok(among.cleared()),
        };
        let mut mask = among.cleared();
        spans
            .map_err(unreadable)?
            .into_iter()
            .flat_map(|span| &column.rows[span])
            .for_each(|&row| mask.set(row as usize));
        Ok(mask.and(&among))
    }

    pub(super) fn encode(&self, writer: &mut Writer) -> io::Result<()> {
        writer.varint(self.0.len() as u64);
        for (path, column) in &self.0 {
            writer.str(path);
            for numbers in [column.ends.as_flattened(), &column.rows] {
                writer.varint(numbers.len() as u64);
                numbers.iter().for_each(|number| writer.u32(*number));
            }
            writer.bytes(&column.read(0..column.start(column.ends.len())[0])?);
        }
        Ok(())
    }

    /// Reads the columns of `rows` rows. The reader's bytes end at offset `end` of the file.
    pub(super) fn decode(
        reader: &mut Reader<'_>,
        rows: usize,
        (file, end): (File, usize),
    ) -> Result<Self, DecodeError> {
        let (file, mut columns) = (Arc::new(file), BTreeMap::new());
        for _ in 0..reader.count(1)? {
            let path = reader.str()?.into();
            let mut numbers = || {
                let count = reader.count(4)?;
                Ok::<Vec<u32>, DecodeError>(
                    reader.raw(4 * count)?.as_chunks().0.iter().copied().map(u32::from_le_bytes).collect(),
                )
            };
            let (ends, listed) = (numbers()?.as_chunks::<2>().0.to_vec(), numbers()?);
            let terms = reader.bytes()?;
            let is_valid = ends.is_sorted_by(|a, b| a[0] <= b[0] && a[1] <= b[1])
                && ends.last() == Some(&[terms.len() as u32, listed.len() as u32])
                && listed.iter().all(|&row| (row as usize) < rows);
            if !is_valid {
                return Err(DecodeError::Invalid { what: "column" });
            }
            let terms = match terms.len() <= TERM_BYTES_IN_MEMORY * listed.len() {
                true => Stored::Memory(terms.to_vec()),
                false => Stored::File(Arc::clone(&file), (end - reader.remaining() - terms.len()) as u64),
            };
            columns.insert(path, Column { ends, terms, rows: listed });
        }
        Ok(Self(columns))
    }
}

impl Column {
    /// Where a term starts in `terms`, and its rows in `rows`.
    fn start(&self, nth: usize) -> [usize; 2] {
        nth.checked_sub(1).map_or([0; 2], |before| self.ends[before].map(|end| end as usize))
    }

    fn read(&self, range: Range<usize>) -> io::Result<Cow<'_, [u8]>> {
        match &self.terms {
            Stored::Memory(terms) => Ok(Cow::Borrowed(&terms[range])),
            Stored::File(file, offset) => {
                let mut bytes = vec![0; range.len()];
                file.read_exact_at(&mut bytes, offset + range.start as u64).map(|()| Cow::Owned(bytes))
            }
        }
    }

    /// The parts of `rows` whose terms are in one of these ranges.
    fn spans_within(&self, ranges: &[Range<Vec<u8>>]) -> io::Result<Vec<Range<usize>>> {
        let spans =
            ranges.iter().map(|range| Ok(self.rows_below(&range.start)?..self.rows_below(&range.end)?));
        let mut spans = spans.collect::<io::Result<Vec<_>>>()?;
        // A list may name one frequent value many times.
        spans.sort_unstable_by_key(|span| (span.start, span.end));
        spans.dedup();
        Ok(spans)
    }

    /// The parts of `rows` whose terms are strings with this substring. It reads every term.
    fn spans_containing(&self, part: &str) -> io::Result<Vec<Range<usize>>> {
        let terms = self.read(0..self.start(self.ends.len())[0])?;
        let span = |nth| {
            let ([first, from], [last, to]) = (self.start(nth), self.start(nth + 1));
            string_of(&terms[first..last])?.contains(part).then_some(from..to)
        };
        Ok((0..self.ends.len()).filter_map(span).collect())
    }

    /// The position in `rows` after those of all lesser terms.
    fn rows_below(&self, term: &[u8]) -> io::Result<usize> {
        let (mut low, mut high) = (0, self.ends.len());
        while low < high {
            let middle = low.midpoint(high);
            let (first, last) = (self.start(middle)[0], self.start(middle + 1)[0]);
            match *self.read(first..last.min(first + term.len()))? < *term {
                true => low = middle + 1,
                false => high = middle,
            }
        }
        Ok(self.start(low)[1])
    }
}

pub(super) fn unreadable(error: io::Error) -> ChainError {
    LogError::io(VECTORS.as_ref(), error).into()
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;

    #[test]
    fn long_terms_stay_in_the_file_and_are_found_there() {
        let term = |row: usize| format!("https://example.org/a/long/path/{row:03}").into_bytes();
        let mut rows = vec![Terms::default(); 100];
        for (row, terms) in rows.iter_mut().enumerate() {
            terms.push("short", &[row as u8; 11]);
            terms.push("url", &term(row));
        }
        let (mut writer, mut file) = (Writer::new(), tempfile::tempfile().unwrap());
        Columns::of(rows.iter()).encode(&mut writer).unwrap();
        file.write_all(writer.as_bytes()).unwrap();
        let columns =
            Columns::decode(&mut Reader::new(writer.as_bytes()), 100, (file, writer.as_bytes().len()))
                .unwrap();
        for column in columns.0.values() {
            let terms = if let Stored::Memory(terms) = &column.terms { terms.capacity() } else { 0 };
            assert!(terms + 8 * column.ends.capacity() + 4 * column.rows.capacity() <= 28 * 100);
        }
        let condition = Condition::Terms { path: "url".to_owned(), ranges: vec![term(7)..term(9)] };
        assert_eq!(
            columns
                .mask(&condition, Mask::none(100).not(), &|_, _| Ok(false))
                .unwrap()
                .rows()
                .collect::<Vec<_>>(),
            [7, 8]
        );
        assert!(columns.by_row(100).unwrap().iter().zip(&rows).all(|(read, written)| read.0 == written.0));
        assert_eq!(columns.bytes(), rows.iter().map(Terms::bytes).sum::<usize>());
    }
}
