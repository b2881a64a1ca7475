//! The formats of nearest-neighbour benchmarks, all little-endian.
//!
//! `.fbin`, `.ibin`, `.u8bin`, `.i8bin`, `.f16bin`: two u32, rows and components, then the numbers row by row.
//! `.fvecs`, `.ivecs`, `.bvecs`: each row is a u32, its length, then its numbers.

use std::fs::File;
use std::io::{BufReader, Read, Seek};

use tensor_kernels::{AlignedBuf, NarrowRows};

use crate::files::error::{DAMAGED, Fault};
use crate::files::rows::dense::Array;
use crate::files::rows::elements::Element;
use crate::files::rows::matrix::{Labels, Matrix};
use crate::files::{Context, Rows, memory};

/// Bytes before the first number of a `.fbin`.
const HEADER: u64 = 8;

pub(crate) fn read(mut file: File, element: Element, context: &mut Context<'_>) -> Result<Rows, Fault> {
    let shape = [length(&mut file)?, length(&mut file)?];
    let array = Array::new(element, &shape, false)?;
    array.check_length(HEADER, file.metadata()?.len())?;
    array.read_or_map(&file, HEADER, context)
}

pub(crate) fn read_vecs(mut file: File, element: Element, context: &mut Context<'_>) -> Result<Rows, Fault> {
    let bytes = file.metadata()?.len();
    let dim = length(&mut file)?;
    let row_bytes = 4 + dim * element.size as u64;
    if dim == 0 || row_bytes > bytes {
        return Err(Fault::content(format!(
            "row 0 declares {dim} numbers in a file of {bytes} bytes; {DAMAGED}"
        )));
    }

    file.rewind()?;
    let mut reader = BufReader::with_capacity(1 << 16, file);
    let rows = bytes.div_ceil(row_bytes) as usize;
    let width = row_bytes as usize - 4;
    let mut read_row = |row: usize, numbers: &mut [u8]| {
        read_vec(&mut reader, dim, numbers).map_err(|fault| fault.at(format_args!("row {row}")))
    };
    context.element_type = element.name();

    if context.keeps_narrow()
        && let Some(stored) = element.narrow()
    {
        memory::check_narrow((rows * width) as u64)?;
        let mut values = AlignedBuf::zeroed(rows * width);
        for (row, numbers) in values.chunks_exact_mut(width).enumerate() {
            read_row(row, numbers)?;
        }
        return Ok(Rows::Narrow(NarrowRows::new(stored, values, rows, dim as usize)?));
    }

    memory::check((bytes / row_bytes * dim).saturating_mul(4).saturating_add(row_bytes))?;
    let mut numbers = vec![0; width];
    let mut matrix = Matrix::new(Labels::Positions, context);
    for row in 0..rows {
        read_row(row, &mut numbers)?;
        element.decode(&numbers, |number| matrix.push(number))?;
        matrix.end_row()?;
    }
    matrix.finish(context)
}

fn read_vec(reader: &mut impl Read, dim: u64, numbers: &mut [u8]) -> Result<(), Fault> {
    match length(reader)? {
        got if got == dim => Ok(reader.read_exact(numbers)?),
        got => Err(Fault::content(format!("{got} numbers, but the rows before it have {dim}; {DAMAGED}"))),
    }
}

fn length(reader: &mut impl Read) -> Result<u64, Fault> {
    let mut bytes = [0; 4];
    reader.read_exact(&mut bytes)?;
    Ok(u32::from_le_bytes(bytes).into())
}
