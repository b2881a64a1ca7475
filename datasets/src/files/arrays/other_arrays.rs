//! The arrays that a file holds beside its vectors, such as labels, and their copy for some of the rows.

use std::fs::File;
use std::io::{self, BufWriter, Read, Write};
use std::path::{Path, PathBuf};

use zip::write::SimpleFileOptions;
use zip::{CompressionMethod, ZipArchive, ZipWriter};

use super::npz::Archive;
use crate::files::error::Fault;
use crate::files::rows::npy_header::Header;
use crate::files::source::{Dialect, Source};
use crate::files::write::zip_output::write_zip;

/// The names of the arrays in a file.
#[doc(hidden)]
#[derive(Debug, Clone, Default)]
pub struct Arrays {
    /// The one that holds dense vectors.
    pub vectors: Option<String>,
    pub others: Vec<String>,
    /// The files that have rows, if all are `.npy`.
    pub(crate) npy_parts: Vec<PathBuf>,
}

impl Arrays {
    pub(crate) fn new<'a>(vectors: Option<&str>, all: impl Iterator<Item = &'a str>) -> Self {
        let others = all.filter(|&name| Some(name) != vectors).map(str::to_owned).collect();
        Self { vectors: vectors.map(str::to_owned), others, npy_parts: Vec::new() }
    }

    /// Like [`copy_npy`](crate::files::copy_npy), also for the parts of a folder if they have one type.
    pub fn copy_npy(&self, keep: &dyn Fn(usize) -> bool, to: File) -> io::Result<bool> {
        super::npy_copy::copy_parts(&self.npy_parts, keep, to)
    }

    /// Adds the other arrays of the `.npz` at `path` to the archive `to`, in their own types. Those with an entry for
    /// each row keep the entries that are true in `keep`. Returns the names of the arrays that it cannot copy.
    pub fn append(&self, path: &Path, keep: &[bool], to: File) -> io::Result<Vec<&str>> {
        let mut left_out: Vec<&str> = self.others.iter().map(String::as_str).collect();
        let source = Source::new(path, &Dialect::default(), &mut Vec::new()).ok();
        let Some(source) = source.filter(|source| source.extension == "npz" && !left_out.is_empty()) else {
            return Ok(left_out);
        };
        let written = ZipArchive::new(to.try_clone()?)?;

        let copied = write_zip(to, |output| {
            let mut to = ZipWriter::new_append(output).map_err(io::Error::from)?;
            let mut from = Archive::open(source.open()?)?;
            for array in from.arrays()? {
                let (name, entry) = (&*array.name, format!("{}.npy", array.name));
                if !left_out.contains(&name) || written.index_for_name(&entry).is_some() {
                    continue;
                }
                let Some(item_bytes) = from.header(name).and_then(|header| item_bytes(&header.descr)) else {
                    continue;
                };
                let options = SimpleFileOptions::default()
                    .compression_method(CompressionMethod::Stored)
                    .large_file(true);
                to.start_file(entry, options).map_err(io::Error::from)?;
                from.array(name, |header, reader| Ok(copy_rows(header, item_bytes, reader, keep, &mut to)?))?;
                left_out.retain(|&other| other != name);
            }
            to.finish().map_err(io::Error::from)?;
            Ok::<_, Fault>(())
        });
        copied.map_err(|fault| fault.into_io_error(path))?;
        Ok(left_out)
    }
}

/// The size of a type such as `<f4`, `<U12` or `<M8[ns]`. `None` for pickled objects.
fn item_bytes(descr: &str) -> Option<u64> {
    let (kind, size) = descr.trim_start_matches(['<', '>', '|', '=']).split_at_checked(1)?;
    let size: u32 = size.split('[').next()?.parse().ok()?;
    (kind != "O").then(|| u64::from(size) * if kind == "U" { 4 } else { 1 })
}

fn copy_rows(
    header: &Header,
    item_bytes: u64,
    from: &mut dyn Read,
    keep: &[bool],
    to: impl Write,
) -> io::Result<()> {
    let (mut shape, mut from, mut to) = (header.shape.clone(), io::BufReader::new(from), BufWriter::new(to));
    let has_rows = shape.first() == Some(&(keep.len() as u64));
    if has_rows {
        shape[0] = keep.iter().filter(|&&stays| stays).count() as u64;
    }
    Header::write_in_order(&mut to, &header.descr, &shape, header.fortran_order)?;
    if !has_rows {
        io::copy(&mut from, &mut to)?;
        return to.flush();
    }
    let row_items = shape[1..].iter().fold(1_u64, |count, &length| count.saturating_mul(length));
    let (passes, bytes) = if header.fortran_order {
        (row_items, item_bytes)
    } else {
        (1, row_items.saturating_mul(item_bytes))
    };
    for &stays in (0..passes).flat_map(|_| keep) {
        let mut piece = from.by_ref().take(bytes);
        if bytes
            != if stays { io::copy(&mut piece, &mut to)? } else { io::copy(&mut piece, &mut io::sink())? }
        {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
    }
    to.flush()
}
