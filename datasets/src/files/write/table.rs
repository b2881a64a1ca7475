//! Writes a table row by row, in any of the table formats.

use std::fmt;
use std::fs::File;
use std::io::{self, BufWriter, ErrorKind, Write};

use tensor_kernels::Threads;

use super::csv_table::CsvTable;
use super::excel_table::ExcelTable;
use super::format::FileFormat;
#[cfg(feature = "parquet")]
use super::parquet_table::{KeptArrays, ParquetTable};
use super::record::{Cell, Column, Record};
use crate::files::cells::field::{Field, Heading};
use crate::workers::Workers;

/// The size that the values of a [piece](TableWriter::write_pieces) should have.
#[doc(hidden)]
pub const PIECE_BYTES: usize = 4 << 20;

/// Takes the arguments of [`TableWriter::row_with`].
#[doc(hidden)]
pub type TakeRow<'a> = dyn FnMut(&[Cell<'_>], &[Option<&str>]) -> io::Result<()> + 'a;

/// Gives the rows of the piece with some number.
pub(super) type FillPiece<'a> = dyn Fn(usize, &mut TakeRow<'_>) -> io::Result<()> + Sync + 'a;

/// A streaming table writer. The file is complete only after [`finish`](Self::finish).
pub struct TableWriter {
    columns: Vec<Column>,
    headings: Vec<Heading>,
    encoder: Encoder,
}

enum Encoder {
    Csv(Box<CsvTable>),
    Excel(Box<ExcelTable>),
    JsonLines(BufWriter<File>),
    #[cfg(feature = "parquet")]
    Parquet(Box<ParquetTable>),
}

impl TableWriter {
    /// Starts a table in an empty file.
    ///
    /// # Errors
    /// An I/O error, or a format that is not in [`FileFormat::TABLES`].
    pub fn new(file: File, format: FileFormat, columns: &[Column]) -> io::Result<Self> {
        Self::with_headings(file, format, columns, &[])
    }

    /// Like [`new`](Self::new), with columns of an input table after the others.
    pub fn with_headings(
        file: File,
        format: FileFormat,
        columns: &[Column],
        headings: &[Heading],
    ) -> io::Result<Self> {
        let encoder = match format {
            FileFormat::Csv => Encoder::Csv(Box::new(CsvTable::new(file, b',', columns, headings)?)),
            FileFormat::Tsv => Encoder::Csv(Box::new(CsvTable::new(file, b'\t', columns, headings)?)),
            FileFormat::Excel => Encoder::Excel(Box::new(ExcelTable::new(file, columns, headings)?)),
            FileFormat::JsonLines => Encoder::JsonLines(BufWriter::new(file)),
            #[cfg(feature = "parquet")]
            FileFormat::Parquet => {
                Encoder::Parquet(Box::new(ParquetTable::new(file, columns, headings, &[])?))
            }
            other => {
                let message = format!("cannot write a table as .{}", other.extension());
                return Err(io::Error::new(ErrorKind::Unsupported, message));
            }
        };
        Ok(Self { columns: columns.to_vec(), headings: headings.to_vec(), encoder })
    }

    /// Starts a Parquet table, in which the headings that have `arrays` take their cells from those.
    #[cfg(feature = "parquet")]
    pub(crate) fn with_arrays(
        file: File,
        columns: &[Column],
        headings: &[Heading],
        arrays: &[Option<KeptArrays>],
    ) -> io::Result<Self> {
        let encoder = Encoder::Parquet(Box::new(ParquetTable::new(file, columns, headings, arrays)?));
        Ok(Self { columns: columns.to_vec(), headings: headings.to_vec(), encoder })
    }

    /// Stores a named value for the whole table, if the format has a place for it. Only Parquet does.
    #[doc(hidden)]
    #[cfg_attr(not(feature = "parquet"), expect(unused_variables, reason = "only Parquet has properties"))]
    pub fn set_property(&mut self, name: &str, value: &str) {
        #[cfg(feature = "parquet")]
        if let Encoder::Parquet(table) = &mut self.encoder {
            table.set_property(name, value);
        }
    }

    /// Appends one row.
    ///
    /// # Errors
    /// An I/O error, or cells that do not match the columns.
    pub fn row(&mut self, cells: &[Cell<'_>]) -> io::Result<()> {
        self.row_with(cells, &[])
    }

    /// Like [`row`](Self::row), with a cell for each heading, as [`Cells::row`](crate::files::Cells::row) gives them.
    pub fn row_with(&mut self, cells: &[Cell<'_>], fields: &[Option<&str>]) -> io::Result<()> {
        check_row(&self.columns, &self.headings, cells, fields)?;
        match &mut self.encoder {
            Encoder::Csv(table) => table.row(cells, &self.headings, fields),
            Encoder::Excel(table) => table.row(cells, &self.headings, fields),
            Encoder::JsonLines(file) => {
                write_line(file, Record::new(&self.columns, cells).with(&self.headings, fields))
            }
            #[cfg(feature = "parquet")]
            Encoder::Parquet(table) => table.row(cells, fields),
        }
    }

    /// Appends so many pieces of at least one row, which the threads fill and encode. The bytes do not depend on those.
    #[doc(hidden)]
    pub fn write_pieces(&mut self, threads: Threads, count: usize, fill: &FillPiece<'_>) -> io::Result<()> {
        let Self { columns, headings, encoder } = self;
        let workers = &Workers::for_long_tasks(threads, count);
        let fill = |piece, take: &mut TakeRow<'_>| {
            fill(piece, &mut |cells, fields| {
                check_row(columns, headings, cells, fields)?;
                take(cells, fields)
            })
        };

        match encoder {
            Encoder::Csv(table) => table.pieces(workers, count, headings, &fill),
            Encoder::Excel(table) => (0..count)
                .try_for_each(|piece| fill(piece, &mut |cells, fields| table.row(cells, headings, fields))),
            Encoder::JsonLines(file) => {
                let encode = |piece| -> io::Result<Vec<u8>> {
                    let mut lines = Vec::new();
                    fill(piece, &mut |cells, fields| {
                        write_line(&mut lines, Record::new(columns, cells).with(headings, fields))
                    })?;
                    Ok(lines)
                };
                workers.map_in_order(0..count, encode, |lines| file.write_all(&lines?))
            }
            #[cfg(feature = "parquet")]
            Encoder::Parquet(table) => table.pieces(workers, count, &fill),
        }
    }

    /// In a copy of a whole table to a workbook, hides the columns that were hidden in the input.
    pub(crate) fn keep_columns_hidden(&mut self) -> io::Result<()> {
        match &mut self.encoder {
            Encoder::Excel(table) => table.keep_columns_hidden(&self.headings),
            _ => Ok(()),
        }
    }

    /// Appends a whole row of an input table.
    pub(crate) fn copy_row(&mut self, fields: &[Field]) -> io::Result<()> {
        match &mut self.encoder {
            Encoder::Excel(table) => table.copy_row(&self.headings, fields),
            _ => self.row_with(&[], &fields.iter().map(|field| field.text.as_deref()).collect::<Vec<_>>()),
        }
    }

    /// Writes the buffered rows and the footer, if the format has one.
    ///
    /// # Errors
    /// An I/O error.
    pub fn finish(self) -> io::Result<()> {
        match self.encoder {
            Encoder::Csv(mut table) => table.flush(),
            Encoder::Excel(table) => table.finish(),
            Encoder::JsonLines(mut file) => file.flush(),
            #[cfg(feature = "parquet")]
            Encoder::Parquet(table) => table.finish(),
        }
    }
}

fn check_row(
    columns: &[Column],
    headings: &[Heading],
    cells: &[Cell<'_>],
    fields: &[Option<&str>],
) -> io::Result<()> {
    let kinds = columns.iter().map(|column| column.kind);
    if fields.len() != headings.len() || !cells.iter().map(Cell::kind).eq(kinds) {
        return Err(io::Error::new(ErrorKind::InvalidInput, "the cells do not match the columns"));
    }
    Ok(())
}

fn write_line(out: &mut impl Write, record: Record<'_>) -> io::Result<()> {
    serde_json::to_writer(&mut *out, &record)?;
    out.write_all(b"\n")
}

impl fmt::Debug for TableWriter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TableWriter").field("columns", &self.columns).finish_non_exhaustive()
    }
}
