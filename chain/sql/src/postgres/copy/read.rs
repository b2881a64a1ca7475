//! Reads rows in the formats of `COPY`, from data that arrives in pieces of any size.

use bytes::{Buf, BytesMut};

use super::super::binary::take_field;
use super::super::socket::MAX_MESSAGE;
use super::super::types::Field;
use super::{BINARY_HEADER, Format, Style};
use crate::error::{Error, Result, SqlState};
use crate::value::{Row, Value};

const PAGE_ROWS: usize = 1_000;

/// The bytes of each value of a row, or `None` for NULL.
type Cells = Vec<Option<Vec<u8>>>;

pub(super) struct Decoder {
    format: Format,
    fields: Vec<Field>,
    data: BytesMut,
    /// The search for the end of the line has come this far, and is inside quotes or not.
    scanned: usize,
    is_quoted: bool,
    /// The number of rows so far, with a header line.
    line: u64,
    awaits_header: bool,
    saw_end_marker: bool,
    has_ended: bool,
    /// Whether lines end with a carriage return alone, once the first has ended.
    ends_with_return: Option<bool>,
    /// Whether the data began with a byte order mark, once that is known.
    had_mark: Option<bool>,
    /// The most data that it has held, since its buffer does not shrink.
    largest: usize,
}

fn malformed(message: impl Into<String>) -> Error {
    Error::new(SqlState("22P04"), message)
}

impl Decoder {
    pub(super) fn new(format: Format, fields: Vec<Field>) -> Self {
        Self {
            awaits_header: format.has_header || format.style == Style::Binary,
            format,
            fields,
            data: BytesMut::new(),
            scanned: 0,
            is_quoted: false,
            line: 0,
            saw_end_marker: false,
            has_ended: false,
            ends_with_return: None,
            had_mark: None,
            largest: 0,
        }
    }

    pub(super) fn push(&mut self, bytes: &[u8]) {
        self.data.extend_from_slice(bytes);
        self.largest = self.largest.max(self.data.len());
    }

    pub(super) fn buffered(&self) -> usize {
        self.data.len()
    }

    pub(super) const fn largest(&self) -> usize {
        self.largest
    }

    pub(super) fn had_mark(&self) -> bool {
        self.had_mark == Some(true)
    }

    /// Notes that no more data will come.
    pub(super) fn end(&mut self) {
        self.has_ended = true;
    }

    pub(super) fn has_ended(&self) -> bool {
        self.has_ended
    }

    /// The next rows that are complete, if there are any.
    pub(super) fn page(&mut self) -> Result<Option<Vec<Row>>> {
        let mut rows = Vec::new();
        while rows.len() < PAGE_ROWS {
            match self.row() {
                Ok(Some(row)) => rows.push(row),
                Ok(None) => break,
                Err(error) => {
                    return Err(Error { message: format!("COPY, line {}: {error}", self.line + 1), ..error });
                }
            }
            self.line += 1;
        }
        Ok((!rows.is_empty()).then_some(rows))
    }

    fn row(&mut self) -> Result<Option<Row>> {
        let cells = match self.format.style {
            _ if self.saw_end_marker => None,
            Style::Binary => self.binary_cells()?,
            Style::Text | Style::Csv => self.line_cells()?,
        };
        let Some(cells) = cells else { return self.check_rest().map(|()| None) };
        if let Some(field) = self.fields.get(cells.len()) {
            let hint =
                "Each line needs every column: remove titles and empty lines, and name the file's DELIMITER.";
            return Err(malformed(format!("missing data for column \"{}\"", field.name)).with_hint(hint));
        }
        if cells.len() > self.fields.len() {
            return Err(malformed("extra data after last expected column"));
        }
        let encoding = self.format.encoding();
        let values = self.fields.iter().zip(cells);
        let row = values
            .map(|(field, cell)| cell.map_or(Ok(Value::Null), |bytes| field.ty.decode(&bytes, encoding)));
        row.collect::<Result<_>>().map(Some)
    }

    /// Checks the data that is not a whole row yet.
    fn check_rest(&self) -> Result<()> {
        match self.data.len() {
            0 if self.has_ended && self.awaits_header && self.format.style == Style::Binary => {
                Err(malformed("COPY file signature not recognized"))
            }
            0 => Ok(()),
            _ if self.saw_end_marker => Err(malformed("data after the end-of-copy marker")),
            _ if self.has_ended && self.is_quoted => Err(malformed("unterminated CSV quoted field")),
            _ if self.has_ended => Err(malformed("the data ends within a row")),
            length if length > MAX_MESSAGE => Err(Error::new(
                SqlState::PROGRAM_LIMIT_EXCEEDED,
                format!("the row has more than {MAX_MESSAGE} bytes"),
            )),
            _ => Ok(()),
        }
    }

    fn binary_cells(&mut self) -> Result<Option<Cells>> {
        if self.awaits_header {
            let Some(header) = self.data.get(..BINARY_HEADER.len()) else { return Ok(None) };
            if header != BINARY_HEADER {
                return Err(malformed("COPY file signature not recognized"));
            }
            self.data.advance(BINARY_HEADER.len());
            self.awaits_header = false;
        }
        let mut rest = &self.data[..];
        let fields = match rest.try_get_u16() {
            Err(_) => return Ok(None),
            Ok(u16::MAX) => {
                self.data.advance(2);
                self.saw_end_marker = true;
                return Ok(None);
            }
            Ok(count) if usize::from(count) != self.fields.len() => {
                return Err(malformed(format!("row field count is {count}, expected {}", self.fields.len())));
            }
            Ok(count) => (0..count).map(|_| take_field(&mut rest)).collect::<Option<Vec<_>>>(),
        };
        let Some(fields) = fields else { return Ok(None) };
        let cells = fields.into_iter().map(|field| field.map(<[u8]>::to_vec)).collect();
        self.data.advance(self.data.len() - rest.len());
        Ok(Some(cells))
    }

    fn line_cells(&mut self) -> Result<Option<Cells>> {
        if self.had_mark.is_none() {
            const MARK: &[u8] = "\u{feff}".as_bytes();
            match self.data[..] {
                [0xff, 0xfe, ..] | [0xfe, 0xff, ..] => {
                    let error = Error::new(SqlState::CHARACTER_NOT_IN_REPERTOIRE, "the data is in UTF-16");
                    return Err(error.with_hint("Save the file as UTF-8."));
                }
                [] | [0x80..=0xff] | [0xef, 0xbb] if !self.has_ended => return Ok(None),
                _ => self.had_mark = Some(self.data.starts_with(MARK)),
            }
            self.data.advance(if self.had_mark() { MARK.len() } else { 0 });
        }
        let Some(line) = self.take_line()? else { return Ok(None) };
        if std::mem::take(&mut self.awaits_header) {
            self.line += 1;
            return self.line_cells();
        }
        let line = &line[..];
        if line == b"\\." {
            self.saw_end_marker = true;
            return Ok(None);
        }
        let (mut rest, mut cells) = (line, Vec::new());
        // One cell too many is enough for the error.
        while cells.len() <= self.fields.len() {
            let start = rest;
            let cell = if self.format.style == Style::Csv {
                self.csv_cell(&mut rest)
            } else {
                self.text_cell(&mut rest)
            };
            cells.push((start[..start.len() - rest.len()] != *self.format.null.as_bytes()).then_some(cell));
            if rest.split_off_first().is_none() {
                break;
            }
        }
        Ok(Some(cells))
    }

    /// A line without its end. The first line decides whether a carriage return alone ends one.
    fn take_line(&mut self) -> Result<Option<BytesMut>> {
        let is_csv = self.format.style == Style::Csv;
        while let Some(&byte) = self.data.get(self.scanned) {
            let next = self.data.get(self.scanned + 1).copied();
            if byte == b'\r' && next.is_none() && !self.has_ended {
                return Ok(None);
            }
            self.scanned += 1;
            match byte {
                b'\n' | b'\r' if !self.is_quoted => {
                    let is_pair = byte == b'\r' && next == Some(b'\n');
                    let is_return = byte == b'\r' && !is_pair;
                    if *self.ends_with_return.get_or_insert(is_return) != is_return {
                        let error = malformed("the line ends otherwise than the first");
                        return Err(error.with_hint(
                            "In CSV, quote a value with a line break. In text, write \\r or \\n.",
                        ));
                    }
                    let line = self.data.split_to(std::mem::take(&mut self.scanned) - 1);
                    self.data.advance(1 + usize::from(is_pair));
                    return Ok(Some(line));
                }
                b'\\' if !is_csv => self.scanned += 1,
                _ if is_csv && byte == self.format.quote => self.is_quoted = !self.is_quoted,
                _ => {}
            }
        }
        // The last line needs no line break.
        Ok((self.has_ended && !self.is_quoted && !self.data.is_empty()).then(|| self.data.split()))
    }

    /// Takes the bytes before the next delimiter, and replaces the escapes.
    fn text_cell(&self, rest: &mut &[u8]) -> Vec<u8> {
        let mut cell = Vec::new();
        while let [byte, tail @ ..] = *rest
            && *byte != self.format.delimiter
        {
            *rest = tail;
            cell.push(match (byte, tail) {
                (b'\\', [b'0'..=b'7', ..]) => take_number(rest, 8, 3),
                (b'\\', [b'x', digit, ..]) if digit.is_ascii_hexdigit() => {
                    *rest = &tail[1..];
                    take_number(rest, 16, 2)
                }
                (b'\\', [letter, after @ ..]) => {
                    *rest = after;
                    b"btnvfr"
                        .iter()
                        .position(|known| known == letter)
                        .map_or(*letter, |index| 0x08 + index as u8)
                }
                _ => *byte,
            });
        }
        cell
    }

    /// Takes the bytes before the next delimiter outside quotes, and removes the quotes.
    fn csv_cell(&self, rest: &mut &[u8]) -> Vec<u8> {
        let (mut cell, mut is_quoted) = (Vec::new(), false);
        while let [byte, tail @ ..] = *rest
            && (is_quoted || *byte != self.format.delimiter)
        {
            *rest = tail;
            if *byte != self.format.quote {
                cell.push(*byte);
            } else if is_quoted && tail.first() == Some(byte) {
                cell.push(*byte);
                *rest = &tail[1..];
            } else {
                is_quoted = !is_quoted;
            }
        }
        cell
    }
}

fn take_number(rest: &mut &[u8], radix: u32, most_digits: usize) -> u8 {
    let digits = rest.iter().take(most_digits).map_while(|&digit| char::from(digit).to_digit(radix));
    let (count, number) = digits.fold((0, 0), |(count, number), digit| (count + 1, number * radix + digit));
    rest.advance(count);
    number as u8
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::super::super::types::TEXT;
    use super::*;

    fn fields() -> Vec<Field> {
        vec![Field::new("key", TEXT), Field::new("value", TEXT)]
    }

    fn read(format: &Format, data: &[u8], piece: usize) -> Result<Vec<Row>> {
        let (mut decoder, mut rows) = (Decoder::new(format.clone(), fields()), Vec::new());
        for piece in data.chunks(piece) {
            decoder.push(piece);
            rows.extend(decoder.page()?.into_iter().flatten());
        }
        decoder.end();
        rows.extend(decoder.page()?.into_iter().flatten());
        Ok(rows)
    }

    fn styles() -> impl Strategy<Value = Style> {
        prop::sample::select(&[Style::Text, Style::Csv, Style::Binary][..])
    }

    #[test]
    fn escapes_line_ends_and_the_end_marker_are_understood() {
        let rows = read(&Format::new(Style::Text), b"\\101\\x42\\q\t\\N\r\n\\\\N\t\n\\.\n", 1).unwrap();
        assert_eq!(rows, [vec!["ABq".into(), Value::Null], vec!["\\N".into(), "".into()]]);
        assert_eq!(read(&Format::new(Style::Csv), b"\"\",", 1).unwrap(), [vec!["".into(), Value::Null]]);
    }

    #[test]
    fn errors_name_their_line() {
        for (style, data, message) in [
            (Style::Text, &b"a\tb\nc\n"[..], "line 2: missing data for column \"value\""),
            (Style::Text, b"a\tb\tc", "line 1: extra data after last expected column"),
            (Style::Text, b"\\.\na\tb\n", "line 1: data after the end-of-copy marker"),
            (Style::Text, b"a\t\xff", "line 1: invalid byte sequence for encoding \"UTF8\": 0xff"),
            (Style::Csv, b"a,\"b\n", "line 1: unterminated CSV quoted field"),
            (
                Style::Binary,
                &[BINARY_HEADER, b"\0\x02\x7f\0\0\0"].concat(),
                "line 1: the data ends within a row",
            ),
        ] {
            assert_eq!(read(&Format::new(style), data, 3).unwrap_err().message, format!("COPY, {message}"));
        }
    }

    proptest! {
        #[test]
        fn written_rows_are_read_back_from_pieces_of_any_size(
            rows in prop::collection::vec(prop::collection::vec(prop::option::of("[aNé.,\"\\\\\t\r\n]{0,4}"), 2), 0..4),
            style in styles(),
            has_header: bool,
            piece in 1..9_usize,
        ) {
            let rows: Vec<Row> = rows.into_iter().map(|row| row.into_iter().map(Value::from).collect()).collect();
            let (format, mut data) = (Format { has_header, ..Format::new(style) }, BytesMut::new());
            format.write_header(&fields(), &mut data);
            rows.iter().for_each(|row| format.write_row(&fields(), row, &mut data).unwrap());
            prop_assert_eq!(read(&format, &data, piece), Ok(rows));
        }

        #[test]
        fn the_size_of_the_pieces_does_not_matter(data in "[x7.,\"\\\\\t\r\n\0\u{2}]{0,16}", style in styles()) {
            let data = [if style == Style::Binary { BINARY_HEADER } else { &[] }, data.as_bytes()].concat();
            prop_assert_eq!(read(&Format::new(style), &data, 1), read(&Format::new(style), &data, 64));
        }
    }
}
