//! `.npy`: one array, as numpy's `save` writes it.

use std::fs::File;
use std::io::{self, BufReader, BufWriter, Read, Write};
use std::path::Path;

use tensor_kernels::DenseView;

use crate::files::error::Fault;
use crate::files::rows::dense::Array;
use crate::files::rows::elements::Element;
use crate::files::rows::npy_header::Header;
use crate::files::source::{Dialect, Source};
use crate::files::{Context, FileError, Rows};

pub(crate) fn read(mut file: File, context: &mut Context<'_>) -> Result<Rows, Fault> {
    let header = header(&mut file)?;
    let array = array(&header)?;
    array.check_length(header.bytes, file.metadata()?.len())?;
    array.read_or_map(&file, header.bytes, context)
}

pub(crate) fn header(reader: &mut impl Read) -> Result<Header, Fault> {
    Header::read(reader).map_err(|error| match &error {
        FileError::BadHeader { got, .. } if got.contains("'descr': [") => Fault::new(
            error,
            "the array has named fields; save numpy.lib.recfunctions.structured_to_unstructured(array)",
        ),
        _ => error.into(),
    })
}

/// The matrix that a header describes.
pub(crate) fn array(header: &Header) -> Result<Array, Fault> {
    Array::new(Element::of(&header.descr)?, &header.shape, header.fortran_order)
}

/// Copies the rows of a `.npy` for which `keep` is true, in their own type. Returns `false`, and writes nothing, for
/// any other input than one matrix that is stored row by row.
pub fn copy_npy(path: &Path, keep: &dyn Fn(usize) -> bool, to: File) -> io::Result<bool> {
    let source = Source::new(path, &Dialect::default(), &mut Vec::new());
    let Some(source) = source.ok().filter(|source| source.extension == "npy") else { return Ok(false) };
    let (mut from, mut to) = (BufReader::new(source.open()?), BufWriter::new(to));
    let mut copy = || {
        let header = header(&mut from)?;
        let (&[rows @ 1..=u64::MAX, dim], false) = (&*header.shape, header.fortran_order) else {
            return Ok(false);
        };
        let row_bytes = array(&header)?.bytes() / rows;
        Header::write(
            &mut to,
            &header.descr,
            &[(0..rows).filter(|&row| keep(row as usize)).count() as u64, dim],
        )?;
        let mut bytes = Vec::new();
        for row in 0..rows {
            bytes.clear();
            if from.by_ref().take(row_bytes).read_to_end(&mut bytes)? as u64 != row_bytes {
                return Err(io::Error::from(io::ErrorKind::UnexpectedEof).into());
            }
            to.write_all(if keep(row as usize) { &bytes } else { &[] })?;
        }
        to.flush()?;
        Ok::<_, Fault>(true)
    };
    copy().map_err(|fault| fault.into_io_error(path))
}

/// Writes rows as a `.npy` of f32 that numpy reads, and that [`map`](crate::files::map) maps.
///
/// # Errors
/// Whatever the writer refuses.
pub fn write_npy(writer: &mut impl Write, rows: DenseView<'_>) -> io::Result<()> {
    Header::write(writer, "<f4", &[rows.rows() as u64, rows.dim() as u64])?;
    let mut bytes = Vec::with_capacity(rows.dim() * size_of::<f32>());
    for row in rows.iter() {
        bytes.clear();
        bytes.extend(row.iter().flat_map(|value| value.to_le_bytes()));
        writer.write_all(&bytes)?;
    }
    Ok(())
}
