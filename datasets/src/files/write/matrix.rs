//! Writes a dense matrix or its int8 codes, with the ids of its rows.

use std::fs::File;
use std::io::{self, BufWriter, ErrorKind, Write};

use tensor_kernels::{DenseView, Int8Mode, Int8Rows, Threads};
use zip::write::SimpleFileOptions;
use zip::{CompressionMethod, ZipWriter};

use super::format::FileFormat;
use super::record::{Cell, Column, ColumnType};
use super::table::{PIECE_BYTES, TableWriter};
use crate::files::rows::npy_header::Header;
use crate::files::write::zip_output::{ZipOutput, write_zip};
use crate::files::{Heading, write_npy};
use crate::memory::affordable_threads;

/// The most memory that the text of a value takes while it grows, for each of its bytes.
const TEXT_GROWTH: u64 = 8;

/// Writes a matrix of f32.
///
/// A `.npz` holds the arrays `vectors` and `ids`. A table has the columns `id` and `vector`. A `.npy` has no room for
/// ids.
///
/// # Errors
/// An I/O error, or a number of ids other than the number of rows.
pub fn write_matrix(
    file: File,
    format: FileFormat,
    rows: DenseView<'_>,
    ids: Option<&[String]>,
) -> io::Result<()> {
    write_matrix_on(Threads::default(), file, format, rows, ids)
}

/// [`write_matrix`] on at most so many threads.
#[doc(hidden)]
pub fn write_matrix_on(
    threads: Threads,
    file: File,
    format: FileFormat,
    rows: DenseView<'_>,
    ids: Option<&[String]>,
) -> io::Result<()> {
    check_ids(ids, rows.rows())?;
    format.check_rows(rows.rows())?;

    match format {
        FileFormat::Npy => {
            let mut file = BufWriter::new(file);
            write_npy(&mut file, rows)?;
            file.flush()
        }
        FileFormat::Npz => Archive::write(file, ids, |archive| {
            let values = rows.iter().flatten().map(|value| value.to_le_bytes());
            archive.array("vectors", "<f4", &[rows.rows(), rows.dim()], values)
        }),
        _ => {
            let id = ids.map(|_| Column::new("id", ColumnType::Text));
            let vector = Column::new("vector", ColumnType::Vector(rows.dim()));
            let columns: Vec<_> = id.into_iter().chain([vector]).collect();
            let mut table = TableWriter::new(file, format, &columns)?;
            let piece_rows = PIECE_BYTES.div_ceil(rows.dim() * size_of::<f32>());
            let threads = affordable_threads(threads, TEXT_GROWTH * PIECE_BYTES as u64);
            table.write_pieces(threads, rows.rows().div_ceil(piece_rows), &|piece, take| {
                (piece * piece_rows..rows.rows()).take(piece_rows).try_for_each(|row| {
                    let vector = Cell::Vector(rows.row(row));
                    match ids {
                        Some(ids) => take(&[Cell::Text(&ids[row]), vector], &[]),
                        None => take(&[vector], &[]),
                    }
                })
            })?;
            table.finish()
        }
    }
}

/// As [`write_matrix`], for rows of `dim` f64 values. In a table, each component is a column: with these `names`, or as
/// `vector_0` and so on.
///
/// # Errors
/// An I/O error, or a number of ids other than the number of rows.
pub fn write_wide_matrix(
    file: File,
    format: FileFormat,
    values: &[f64],
    dim: usize,
    names: &[String],
    ids: Option<&[String]>,
) -> io::Result<()> {
    let rows = values.len() / dim;
    check_ids(ids, rows)?;
    format.check_rows(rows)?;
    let mut bytes = values.iter().map(|value| value.to_le_bytes());

    match format {
        FileFormat::Npy => {
            let mut file = BufWriter::new(file);
            Header::write(&mut file, "<f8", &[rows as u64, dim as u64])?;
            bytes.try_for_each(|value| file.write_all(&value))?;
            file.flush()
        }
        FileFormat::Npz => {
            Archive::write(file, ids, |archive| archive.array("vectors", "<f8", &[rows, dim], bytes))
        }
        _ => {
            let name = |at: usize| names.get(at).cloned().unwrap_or_else(|| format!("vector_{at}"));
            let headings = Vec::from_iter((0..dim).map(|at| Heading::of_f64(&name(at))));
            let id = ids.map(|_| Column::new("id", ColumnType::Text));
            let mut table = TableWriter::with_headings(file, format, id.as_slice(), &headings)?;
            for (at, row) in values.chunks_exact(dim).enumerate() {
                let id = ids.map(|ids| Cell::Text(&ids[at]));
                let texts = Vec::from_iter(row.iter().map(|value| format!("{value:?}")));
                table
                    .row_with(id.as_slice(), &Vec::from_iter(texts.iter().map(|text| Some(text.as_str()))))?;
            }
            table.finish()
        }
    }
}

/// The names of arrays in an archive of int8 rows.
pub(crate) const CODES: &str = "codes";
pub(crate) const CENTRED_CODES: &str = "centred_codes";
pub(crate) const CENTRE: &str = "centre";

/// Writes int8 rows as a `.npz` with the arrays `codes`, `scales`, `ids` and, for [`Int8Mode::MinMax`], `offsets`.
///
/// # Errors
/// An I/O error, or a number of ids other than the number of rows.
pub fn write_int8(file: File, rows: &Int8Rows, ids: Option<&[String]>) -> io::Result<()> {
    write_int8_around(file, rows, None, ids)
}

/// [`write_int8`] for rows that may be differences from a `centre`. That is then another array, and the codes are called
/// `centred_codes`, so that a program that knows nothing of it fails instead of reading wrong values.
#[doc(hidden)]
pub fn write_int8_around(
    file: File,
    rows: &Int8Rows,
    centre: Option<&[f32]>,
    ids: Option<&[String]>,
) -> io::Result<()> {
    check_ids(ids, rows.rows())?;
    Archive::write(file, ids, |archive| {
        let codes = [bytemuck::cast_slice::<_, u8>(rows.codes())].into_iter();
        let name = if centre.is_some() { CENTRED_CODES } else { CODES };
        archive.array(name, "|i1", &[rows.rows(), rows.dim()], codes)?;
        if let Some(centre) = centre {
            archive.array(CENTRE, "<f4", &[centre.len()], centre.iter().map(|value| value.to_le_bytes()))?;
        }
        let scales = rows.scales().iter().map(|row| row.scale.to_le_bytes());
        archive.array("scales", "<f4", &[rows.rows()], scales)?;
        if rows.mode() == Int8Mode::MinMax {
            let offsets = rows.scales().iter().map(|row| row.offset.to_le_bytes());
            archive.array("offsets", "<f4", &[rows.rows()], offsets)?;
        }
        Ok(())
    })
}

fn check_ids(ids: Option<&[String]>, rows: usize) -> io::Result<()> {
    match ids.map(<[String]>::len) {
        Some(ids) if ids != rows => {
            Err(io::Error::new(ErrorKind::InvalidInput, format!("{ids} ids for {rows} rows")))
        }
        _ => Ok(()),
    }
}

/// An uncompressed `.npz`, as NumPy's `savez` writes it.
struct Archive<'a>(ZipWriter<&'a mut ZipOutput<BufWriter<File>>>);

impl Archive<'_> {
    fn write(
        file: File,
        ids: Option<&[String]>,
        add_arrays: impl FnOnce(&mut Archive<'_>) -> io::Result<()>,
    ) -> io::Result<()> {
        write_zip(BufWriter::new(file), |output| {
            let mut archive = Archive(ZipWriter::new(output));
            add_arrays(&mut archive)?;
            archive.finish(ids)
        })
    }

    fn array(
        &mut self,
        name: &str,
        dtype: &str,
        shape: &[usize],
        values: impl Iterator<Item = impl AsRef<[u8]>>,
    ) -> io::Result<()> {
        // Like NumPy, always use ZIP64, so that an array may exceed 4 GiB.
        let options =
            SimpleFileOptions::default().compression_method(CompressionMethod::Stored).large_file(true);
        self.0.start_file(format!("{name}.npy"), options)?;
        let mut entry = BufWriter::new(&mut self.0);
        let shape: Vec<u64> = shape.iter().map(|&length| length as u64).collect();
        Header::write(&mut entry, dtype, &shape)?;
        for value in values {
            entry.write_all(value.as_ref())?;
        }
        entry.flush()
    }

    /// Adds the ids as fixed-width UTF-32, which NumPy loads without pickle, and closes the archive.
    fn finish(mut self, ids: Option<&[String]>) -> io::Result<()> {
        if let Some(ids) = ids {
            let width = ids.iter().map(|id| id.chars().count()).max().unwrap_or(0).max(1);
            let padded = ids.iter().flat_map(|id| id.chars().chain(std::iter::repeat('\0')).take(width));
            let values = padded.map(|character| u32::from(character).to_le_bytes());
            self.array("ids", &format!("<U{width}"), &[ids.len()], values)?;
        }
        self.0.finish()?.flush()
    }
}
