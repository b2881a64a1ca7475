//! A sparse matrix in the arrays of SciPy, as an `.npz` or AnnData stores them. Indices may be in any order.

use std::io::Read;

use tensor_kernels::{KernelError, SparseBatch};

use super::elements::{Class, Element};
use super::precision::{Loss, is_large};
use super::rounding::{self, Number};
use crate::files::error::{DAMAGED, Fault};
use crate::files::{Context, FileError, Mode, Narrowing, memory};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Layout {
    Csr,
    Csc,
    Coo,
}

/// One array of a matrix, such as `indptr`.
pub(crate) struct Member<'a> {
    pub(crate) element: Element,
    /// The type as the file names it.
    pub(crate) type_name: &'a str,
    pub(crate) shape: &'a [u64],
    pub(crate) column_major: bool,
}

/// The arrays of a matrix, by name.
pub(crate) trait Members {
    fn contains(&self, name: &str) -> bool;

    /// Calls `read` with an array's description and its numbers.
    fn read<T>(
        &mut self,
        name: &str,
        read: impl FnOnce(&Member<'_>, &mut dyn Read) -> Result<T, Fault>,
    ) -> Result<T, Fault>;
}

pub(crate) fn read(
    members: &mut impl Members,
    layout: Layout,
    shape: [u64; 2],
    context: &mut Context<'_>,
) -> Result<SparseBatch<'static>, Fault> {
    let rows = limit("rows", shape[0])?;
    let dim = limit("dimension", shape[1])?;

    let (indptr, indices, (values, class)) = if layout == Layout::Csr {
        let (indptr, indices) = compressed(members, rows)?;
        let place = |at| (indptr.partition_point(|&start| start <= at).saturating_sub(1), indices[at]);
        let values = values(members, indices.len(), place, context)?;
        (indptr, indices, values)
    } else {
        let (entry_rows, columns) = if layout == Layout::Csc { csc(members, dim)? } else { coo(members)? };
        let (values, class) =
            values(members, columns.len(), |at| (entry_rows[at] as usize, columns[at]), context)?;
        let (indptr, indices, values) = by_row(rows, &entry_rows, &columns, &values)?;
        (indptr, indices, (values, class))
    };

    let batch = SparseBatch::from_unsorted(dim, indptr, indices, values)?;
    if class == Class::Bool && batch.values().iter().any(|&value| value > 1.0) {
        // True stored twice is still true.
        let ones = vec![1.0; batch.nnz()];
        return Ok(SparseBatch::new(dim, batch.indptr().to_vec(), batch.indices().to_vec(), ones)?);
    }
    Ok(batch)
}

fn limit(what: &'static str, got: u64) -> Result<u32, KernelError> {
    let limit = u32::MAX as usize;
    let as_usize = usize::try_from(got).unwrap_or(usize::MAX);
    u32::try_from(got).map_err(|_| KernelError::TooLarge { what, got: as_usize, limit })
}

/// The pointers and indices of `lines` rows or columns.
fn compressed(members: &mut impl Members, lines: u32) -> Result<(Vec<usize>, Vec<u32>), Fault> {
    let indptr: Vec<usize> = integers(members, "indptr", "row pointers", Some(u64::from(lines) + 1))?;
    let count = limit("entries", indptr.last().map_or(0, |&end| end as u64))?;
    Ok((indptr, integers(members, "indices", "indices", Some(count.into()))?))
}

/// Row and column of each entry of a CSC matrix.
fn csc(members: &mut impl Members, dim: u32) -> Result<(Vec<u32>, Vec<u32>), Fault> {
    let (indptr, rows) = compressed(members, dim)?;
    if indptr[0] != 0 || !indptr.is_sorted() {
        return Err(Fault::content(format!("the column pointers do not ascend from 0; {DAMAGED}")));
    }
    memory::check(size_of_val(rows.as_slice()) as u64)?;
    let mut columns = Vec::with_capacity(rows.len());
    for (column, &end) in (0..dim).zip(&indptr[1..]) {
        columns.resize(end, column);
    }
    Ok((rows, columns))
}

/// Row and column of each entry of a COO matrix, from two arrays or, in newer SciPy, from one of two rows.
fn coo(members: &mut impl Members) -> Result<(Vec<u32>, Vec<u32>), Fault> {
    if members.contains("coords") {
        let mut rows: Vec<u32> = integers(members, "coords", "indices", None)?;
        let columns = rows.split_off(rows.len().div_ceil(2));
        return Ok((rows, columns));
    }
    let rows: Vec<u32> = integers(members, "row", "indices", None)?;
    let columns = integers(members, "col", "indices", Some(rows.len() as u64))?;
    Ok((rows, columns))
}

type Csr = (Vec<usize>, Vec<u32>, Vec<f32>);

/// Groups entries by row with a counting sort, which keeps their order within a row.
fn by_row(rows: u32, entry_rows: &[u32], columns: &[u32], values: &[f32]) -> Result<Csr, Fault> {
    if let Some(row) = entry_rows.iter().find(|&&row| row >= rows) {
        return Err(Fault::content(format!("an entry is in row {row} of {rows} rows; {DAMAGED}")));
    }
    memory::check(8 * (u64::from(rows) + values.len() as u64))?;
    let mut indptr = vec![0; rows as usize + 1];
    let entries = || entry_rows.iter().map(|&row| row as usize).zip(columns.iter().zip(values));
    entries().for_each(|(row, _)| indptr[row] += 1);
    let mut end = 0;
    for pointer in &mut indptr {
        end += *pointer;
        *pointer = end;
    }
    // Filling each row from its end leaves its pointer at its start.
    let mut indices = vec![0; end];
    let mut sorted = vec![0.0; end];
    for (row, (&column, &value)) in entries().rev() {
        indptr[row] -= 1;
        indices[indptr[row]] = column;
        sorted[indptr[row]] = value;
    }
    Ok((indptr, indices, sorted))
}

/// The number of elements of an array. It is checked before the array is unpacked.
fn count(shape: &[u64], what: &'static str, expected: Option<u64>) -> Result<usize, Fault> {
    let got = shape.iter().fold(1_u64, |count, &length| count.saturating_mul(length));
    match expected {
        Some(expected) if got != expected => Err(FileError::Length { what, got, expected }.into()),
        _ => Ok(usize::try_from(got).map_err(|_| FileError::TooLarge { rows: got, dim: 1 })?),
    }
}

pub(crate) fn integers<T: TryFrom<i64>>(
    members: &mut impl Members,
    name: &str,
    what: &'static str,
    expected: Option<u64>,
) -> Result<Vec<T>, Fault> {
    members.read(name, |member, reader| {
        let element = member.element;
        if !matches!(element.class, Class::Int | Class::UInt) {
            return Err(FileError::UnsupportedType {
                got: member.type_name.to_owned(),
                expected: "an integer type",
            }
            .into());
        }
        if member.column_major && member.shape.len() > 1 {
            return Err(FileError::FortranOrder.into());
        }
        let mut list = Vec::new();
        element.stream(reader, count(member.shape, what, expected)?, |number| {
            let value = match number {
                Number::Int(value) => Some(value),
                Number::UInt(value) => i64::try_from(value).ok(),
                _ => None,
            };
            let Some(value) = value.and_then(|value| T::try_from(value).ok()) else {
                let position = list.len();
                let got = number.to_string();
                let expected = "an index from 0 to 2^32 - 1";
                return Err(FileError::Value { what: "index", position, got, expected }.into());
            };
            memory::push(&mut list, value)
        })?;
        Ok(list)
    })
}

/// The values as f32, and their class. `place` gives the row and column of a position.
fn values(
    members: &mut impl Members,
    expected: usize,
    place: impl Fn(usize) -> (usize, u32),
    context: &mut Context<'_>,
) -> Result<(Vec<f32>, Class), Fault> {
    members.read("data", |member, reader| {
        let element = member.element;
        let mut values = Vec::new();
        let mut vanished = 0_usize;
        let mut large = Vec::new();
        element.stream(reader, count(member.shape, "values", Some(expected as u64))?, |number| {
            let position = values.len();
            let (rounded, error) = number.round();
            let vanishes = rounded == 0.0 && error > 0.0;
            if !number.fits((rounded, error), context.mode) || (vanishes && context.mode != Mode::Load) {
                let (row, column) = place(position);
                return Err(number.refuse(position, row, column));
            }
            vanished += usize::from(vanishes);
            if context.options.narrowing != Narrowing::Round
                && !element.is_single()
                && is_large(number.to_f64())
            {
                memory::push(&mut large, (place(position).1 as usize, number.to_f64()))?;
            }
            memory::push(&mut values, rounded)
        })?;

        context.element_type = element.name();
        if let Some(loss) = Loss::of_entries(large) {
            return Err(rounding::refusal(loss, &[]));
        }
        if vanished > 0 {
            context.warnings.push(format!("stored values too small for f32 are dropped: {vanished}"));
        }
        Ok((values, element.class))
    })
}
