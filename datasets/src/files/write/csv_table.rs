//! CSV and TSV output, with text that a spreadsheet cannot run as a formula.

use std::fmt::{self, Write as _};
use std::fs::File;
use std::io::{self, Write};

use super::record::{Cell, Column, ColumnType};
use super::table::FillPiece;
use crate::files::Heading;
use crate::files::cells::marks::Mark;
use crate::workers::Workers;

pub(super) struct CsvTable<W: Write = File> {
    writer: csv::Writer<W>,
    delimiter: u8,
    /// Reused for every formatted field.
    field: String,
}

impl CsvTable {
    pub(super) fn new(
        file: File,
        delimiter: u8,
        columns: &[Column],
        headings: &[Heading],
    ) -> io::Result<Self> {
        let mut table = Self::without_header(file, delimiter);
        for Column { name, kind } in columns {
            match *kind {
                ColumnType::Vector(dim) => {
                    (0..dim).try_for_each(|component| table.field(format_args!("{name}_{component}")))?;
                }
                _ => table.text(name)?,
            }
        }
        headings.iter().try_for_each(|heading| table.text(&heading.name))?;
        table.end_row()?;
        Ok(table)
    }

    pub(super) fn pieces(
        &mut self,
        workers: &Workers,
        count: usize,
        headings: &[Heading],
        fill: &FillPiece<'_>,
    ) -> io::Result<()> {
        self.flush()?;
        let delimiter = self.delimiter;
        let encode = |piece| -> io::Result<Vec<u8>> {
            let mut table = CsvTable::without_header(Vec::new(), delimiter);
            fill(piece, &mut |cells, fields| table.row(cells, headings, fields))?;
            table.writer.into_inner().map_err(csv::IntoInnerError::into_error)
        };
        workers.map_in_order(0..count, encode, |text| self.writer.get_ref().write_all(&text?))
    }
}

impl<W: Write> CsvTable<W> {
    fn without_header(out: W, delimiter: u8) -> Self {
        let writer = csv::WriterBuilder::new().delimiter(delimiter).from_writer(out);
        Self { writer, delimiter, field: String::new() }
    }

    pub(super) fn row(
        &mut self,
        cells: &[Cell<'_>],
        headings: &[Heading],
        fields: &[Option<&str>],
    ) -> io::Result<()> {
        for cell in cells {
            // Unlike `Display`, `Debug` writes very large and very small floats with an exponent.
            match *cell {
                Cell::Integer(value) => self.field(format_args!("{value}"))?,
                Cell::Float(value) => self.field(format_args!("{value:?}"))?,
                Cell::Text(text) => self.text(text)?,
                Cell::Vector(values) => values.iter().try_for_each(|x| self.field(format_args!("{x:?}")))?,
            }
        }
        for (heading, text) in headings.iter().zip(fields) {
            match text.unwrap_or_default() {
                number @ ("-inf" | "-Infinity") if heading.marks.has(Mark::NotFinite) => {
                    self.field(format_args!("{number}"))?
                }
                text => self.text(text)?,
            }
        }
        self.end_row()
    }

    pub(super) fn flush(&mut self) -> io::Result<()> {
        self.writer.flush()
    }

    fn text(&mut self, text: &str) -> io::Result<()> {
        let prefix = if looks_like_formula(text) { "'" } else { "" };
        self.field(format_args!("{prefix}{text}"))
    }

    fn field(&mut self, value: fmt::Arguments<'_>) -> io::Result<()> {
        self.field.clear();
        self.field.write_fmt(value).map_err(io::Error::other)?;
        self.writer.write_field(&self.field).map_err(io_error)
    }

    fn end_row(&mut self) -> io::Result<()> {
        self.writer.write_record(None::<&[u8]>).map_err(io_error)
    }
}

/// Whether a spreadsheet may evaluate this text. A signed number such as `-5` is only a number, and stays unchanged.
#[must_use]
pub fn looks_like_formula(text: &str) -> bool {
    let has_trigger = text.starts_with(['\t', '\r']) || text.trim_start().starts_with(['=', '+', '-', '@']);
    has_trigger && !text.parse().is_ok_and(f64::is_finite)
}

/// Keeps the system's error, by which callers recognise a full disk or a closed pipe.
fn io_error(error: csv::Error) -> io::Error {
    match error.into_kind() {
        csv::ErrorKind::Io(cause) => cause,
        other => io::Error::other(format!("{other:?}")),
    }
}
