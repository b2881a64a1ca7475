//! `.npy`: one array, as numpy's `save` writes it.

use std::fs::File;
use std::io::{self, Read, Write};

use tensor_kernels::DenseView;

use crate::files::error::Fault;
use crate::files::rows::dense::Array;
use crate::files::rows::elements::Element;
use crate::files::rows::npy_header::Header;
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
