//! `.npz`: a zip of arrays, as numpy's `savez` or scipy's `save_npz` writes it.

use std::fs::File;
use std::io::{self, BufReader, Read, Seek, Write};

use tensor_kernels::{NarrowRows, NarrowType, SparseBatch};
use zip::result::ZipError;
use zip::write::SimpleFileOptions;
use zip::{CompressionMethod, ZipArchive, ZipWriter};

use super::{npy, quantized};
use crate::files::columns::{NamedArray, choose_array, read_row_arrays, warn_of_unused_scales};
use crate::files::error::{DAMAGED, Fault};
use crate::files::rows::elements::Element;
use crate::files::rows::narrow::Location;
use crate::files::rows::npy_header::Header;
use crate::files::rows::sparse::{self, Layout, Member, Members};
use crate::files::write::zip_output::write_zip;
use crate::files::{Arrays, Context, FileError, Rows, memory};

/// Deflate packs at most this many bytes into one.
const MAX_RATIO: u64 = 1_032;
/// The arrays in which SciPy stores a matrix.
const SPARSE_ARRAYS: [&str; 9] =
    ["format", "shape", "data", "indices", "indptr", "row", "col", "coords", "_is_array"];

pub(crate) fn read(file: File, context: &mut Context<'_>) -> Result<Rows, Fault> {
    let mut archive = Archive::open(file)?;
    let rows = if archive.has("format") && archive.has("shape") && archive.has("data") {
        context.refuse_options(false)?;
        let arrays = archive.arrays().unwrap_or_default();
        context.arrays = Arrays::new(
            None,
            arrays.iter().map(|array| &*array.name).filter(|name| !SPARSE_ARRAYS.contains(name)),
        );
        read_sparse(&mut archive, context)?
    } else {
        read_dense(&mut archive, context)?
    };
    if context.options.id_column.is_some() || context.options.value_column.is_some() {
        let arrays = archive.arrays()?;
        read_row_arrays(&arrays, rows.rows(), context, |position, _| archive.texts(&arrays[position].name))?;
    }
    Ok(rows)
}

fn read_dense(archive: &mut Archive, context: &mut Context<'_>) -> Result<Rows, Fault> {
    let arrays = archive.arrays()?;
    let name = &arrays[choose_array(&arrays, context)?].name;

    // `--column codes` asks for that array itself.
    let wants_values = context.options.column.is_none() && context.options.bits.is_none();
    if wants_values && let Some(rows) = quantized::read(archive, name, context)? {
        return Ok(rows);
    }

    warn_of_unused_scales(context);
    if let Some(header) = archive.header(name)
        && let Ok(array) = npy::array(&header)
        && let Some(stored) = array.kept_type(context)
    {
        return archive.narrow_rows(name, stored, context).map(Rows::Narrow);
    }
    archive.array(name, |header, reader| npy::array(header)?.read(reader, context))
}

fn read_sparse(archive: &mut Archive, context: &mut Context<'_>) -> Result<Rows, Fault> {
    let format = archive.texts("format")?.concat();
    let layout = match &*format {
        "csr" => Layout::Csr,
        "csc" => Layout::Csc,
        "coo" => Layout::Coo,
        _ => return Err(Fault::from(FileError::NotCsr { got: format }).remedy("save matrix.tocsr()")),
    };
    let shape = sparse::integers(archive, "shape", "lengths in the shape", Some(2))?;
    sparse::read(archive, layout, [shape[0], shape[1]], context).map(Rows::Sparse)
}

/// The zip, and its arrays by name.
pub(crate) struct Archive {
    zip: ZipArchive<BufReader<File>>,
    /// The same file, to be mapped.
    file: File,
    bytes: u64,
}

impl Archive {
    pub(crate) fn open(file: File) -> Result<Self, Fault> {
        let bytes = file.metadata()?.len();
        let zip = ZipArchive::new(BufReader::new(file.try_clone()?));
        Ok(Self { zip: zip.map_err(|error| damaged_zip("the archive", error))?, file, bytes })
    }

    pub(crate) fn has(&self, name: &str) -> bool {
        self.zip.index_for_name(&format!("{name}.npy")).is_some()
    }

    /// `None` for an array with named fields.
    pub(crate) fn header(&mut self, name: &str) -> Option<Header> {
        Header::read(&mut self.zip.by_name(&format!("{name}.npy")).ok()?).ok()
    }

    /// Names and shapes of all arrays.
    pub(crate) fn arrays(&mut self) -> Result<Vec<NamedArray>, Fault> {
        let mut arrays = Vec::new();
        for position in 0..self.zip.len() {
            let damaged = |error| damaged_zip("the archive", error);
            let mut entry = self.zip.by_index(position).map_err(damaged)?;
            let Some(name) = entry.name().map_err(damaged)?.strip_suffix(".npy").map(str::to_owned) else {
                continue;
            };
            let (numeric, shape) = match Header::read(&mut entry) {
                Ok(header) => (Element::of(&header.descr).is_ok(), header.shape),
                // An array with named fields is no reason to refuse the others.
                Err(FileError::BadHeader { got, .. }) if got.contains("'descr': [") => (false, Vec::new()),
                Err(error) => return Err(Fault::from(error).at(format_args!("array `{name}`"))),
            };
            arrays.push(NamedArray { name, shape, numeric });
        }
        Ok(arrays)
    }

    /// Reads an array to the end of its entry, where the zip's checksum is verified.
    pub(crate) fn array<T>(
        &mut self,
        name: &str,
        read: impl FnOnce(&Header, &mut dyn Read) -> Result<T, Fault>,
    ) -> Result<T, Fault> {
        let limit = self.bytes.saturating_mul(MAX_RATIO);
        let whole = || -> Result<T, Fault> {
            let entry = self.zip.by_name(&format!("{name}.npy"));
            let mut entry = entry.map_err(|error| damaged_zip("an array", error))?;
            let header = npy::header(&mut entry)?;
            // No memory is reserved for a shape that an archive of this size cannot hold.
            let count = header.shape.iter().fold(1_u64, |count, &length| count.saturating_mul(length));
            if count > limit {
                let what = "bytes that the archive can hold";
                return Err(FileError::Length { what, got: limit, expected: count }.into());
            }
            let values = read(&header, &mut entry)?;
            match io::copy(&mut entry, &mut io::sink()) {
                Ok(0) => Ok(values),
                Ok(got) => {
                    Err(FileError::Length { what: "bytes after the last number", got, expected: 0 }.into())
                }
                Err(error) => Err(Fault::from(error).remedy(DAMAGED)),
            }
        };
        whole().map_err(|fault| fault.at(format_args!("array `{name}`")))
    }

    /// A matrix in its narrow type, which may be mapped unless it is compressed.
    pub(crate) fn narrow_rows(
        &mut self,
        name: &str,
        stored: NarrowType,
        context: &mut Context<'_>,
    ) -> Result<NarrowRows, Fault> {
        let start = match self.zip.by_name(&format!("{name}.npy")) {
            Ok(entry) if entry.compression() == CompressionMethod::Stored => entry.data_start(),
            _ => None,
        };
        let file = self.file.try_clone()?;

        self.array(name, |header, reader| {
            let array = npy::array(header)?;
            let location = start.map(|start| Location { file: &file, offset: start + header.bytes });
            let mut numbers = reader.take(array.bytes());
            let rows = array.load_narrow(stored, &mut numbers, location, context)?;

            // Mapped numbers must pass the zip's checksum too.
            let unread = numbers.limit() as usize / array.element.size;
            array.element.pieces(&mut numbers, unread, |_, _| Ok(()))?;
            Ok(rows)
        })
    }

    /// The elements of an array of strings or numbers, as text.
    pub(crate) fn texts(&mut self, name: &str) -> Result<Vec<String>, Fault> {
        let limit = self.bytes.saturating_mul(MAX_RATIO);
        self.array(name, |header, reader| {
            let count = header.shape.iter().fold(1_u64, |count, &length| count.saturating_mul(length));
            let (order, kind) = (header.descr.get(..1), header.descr.get(1..2));
            let width = header.descr.get(2..).and_then(|width| width.parse::<u32>().ok());
            let (Some(kind @ ("U" | "S")), Some(width)) = (kind, width) else {
                return Element::of(&header.descr)?.texts(reader, count as usize);
            };
            let width = u64::from(width) * if kind == "U" { 4 } else { 1 };
            if width.saturating_mul(count.max(1)) > limit {
                return Err(Fault::content(DAMAGED));
            }
            memory::check(count.max(1).saturating_mul(width + size_of::<String>() as u64))?;
            let decode = if order == Some(">") { u32::from_be_bytes } else { u32::from_le_bytes };
            let (mut bytes, mut texts) = (vec![0; width as usize], Vec::new());
            for _ in 0..count {
                reader.read_exact(&mut bytes)?;
                let text: String = if kind == "U" {
                    let character =
                        |&unit| char::from_u32(decode(unit)).unwrap_or(char::REPLACEMENT_CHARACTER);
                    bytes.as_chunks::<4>().0.iter().map(character).collect()
                } else {
                    String::from_utf8_lossy(&bytes).into_owned()
                };
                texts.push(text.trim_end_matches('\0').to_owned());
            }
            Ok(texts)
        })
    }
}

impl Members for Archive {
    fn contains(&self, name: &str) -> bool {
        self.has(name)
    }

    fn read<T>(
        &mut self,
        name: &str,
        read: impl FnOnce(&Member<'_>, &mut dyn Read) -> Result<T, Fault>,
    ) -> Result<T, Fault> {
        self.array(name, |header, reader| {
            let member = Member {
                element: Element::of(&header.descr)?,
                type_name: &header.descr,
                shape: &header.shape,
                column_major: header.fortran_order,
            };
            read(&member, reader)
        })
    }
}

/// Writes sparse rows as scipy's `save_npz(compressed=False)` does, and like it with i32 indices where
/// they fit. The same rows give the same bytes.
///
/// # Errors
/// Whatever the writer refuses.
pub fn write_npz(writer: impl Write + Seek, rows: &SparseBatch<'_>) -> Result<(), FileError> {
    write_zip(writer, |output| write_csr(output, rows))
}

fn write_csr(writer: impl Write + Seek, rows: &SparseBatch<'_>) -> Result<(), FileError> {
    let narrow = i32::try_from(rows.dim()).is_ok() && i32::try_from(rows.nnz()).is_ok();
    let mut archive = Writer { zip: ZipWriter::new(writer), narrow };
    archive.indices("indices.npy", rows.nnz(), rows.indices().iter().map(|&index| index.into()))?;
    archive.indices("indptr.npy", rows.rows() + 1, rows.indptr().iter().map(|&at| at as u64))?;
    archive.start("format.npy", "|S3", &[], 3)?;
    archive.zip.write_all(b"csr")?;
    archive.start("shape.npy", "<i8", &[2], 16)?;
    archive.zip.write_all(&(rows.rows() as u64).to_le_bytes())?;
    archive.zip.write_all(&u64::from(rows.dim()).to_le_bytes())?;
    archive.start("data.npy", "<f4", &[rows.nnz()], 4 * rows.nnz())?;
    archive.numbers(rows.values().iter().map(|value| value.to_le_bytes()))?;
    archive.zip.finish().map_err(written)?;
    Ok(())
}

struct Writer<W: Write + Seek> {
    zip: ZipWriter<W>,
    narrow: bool,
}

impl<W: Write + Seek> Writer<W> {
    fn start(&mut self, name: &str, descr: &str, shape: &[usize], bytes: usize) -> Result<(), FileError> {
        // Stored, so that the bytes do not depend on who compresses; a fixed date comes with the default.
        let options = SimpleFileOptions::default()
            .compression_method(CompressionMethod::Stored)
            .large_file(u32::try_from(bytes + 128).is_err());
        self.zip.start_file(name, options).map_err(written)?;
        let shape: Vec<u64> = shape.iter().map(|&length| length as u64).collect();
        Ok(Header::write(&mut self.zip, descr, &shape)?)
    }

    /// Indices never reach the sign bit: no dimension and no slice is that long.
    fn indices(
        &mut self,
        name: &str,
        len: usize,
        indices: impl Iterator<Item = u64>,
    ) -> Result<(), FileError> {
        if self.narrow {
            self.start(name, "<i4", &[len], 4 * len)?;
            self.numbers(indices.map(|index| (index as u32).to_le_bytes()))
        } else {
            self.start(name, "<i8", &[len], 8 * len)?;
            self.numbers(indices.map(u64::to_le_bytes))
        }
    }

    fn numbers<const N: usize>(&mut self, numbers: impl Iterator<Item = [u8; N]>) -> Result<(), FileError> {
        let mut piece = Vec::with_capacity(1 << 16);
        for number in numbers {
            piece.extend(number);
            if piece.len() >= 1 << 16 {
                self.zip.write_all(&piece)?;
                piece.clear();
            }
        }
        Ok(self.zip.write_all(&piece)?)
    }
}

fn written(error: ZipError) -> FileError {
    match error {
        ZipError::Io(error) => error.into(),
        error => damaged_zip("the archive", error),
    }
}

fn damaged_zip(what: &'static str, error: ZipError) -> FileError {
    FileError::Zip { what, error: error.into() }
}
