//! A binary matrix whose shape is known before its numbers are read.

use std::fs::File;
use std::io::Read;

use tensor_kernels::{AlignedBuf, DenseRows, KernelError, MapError, MappedRows};

use super::elements::{Class, Element};
use super::matrix::{Labels, Matrix};
use super::narrow::Location;
use super::precision::EMBEDDING_COLUMNS;
use super::rounding::{Number, Rounding};
use super::wide::{Given, WideRows};
use crate::files::error::Fault;
use crate::files::{BitRows, Context, FileError, Mode, Narrowing, Rows, memory};

/// From this size on `load` maps a file. Below it a copy is cheap, and is scanned faster on huge pages.
const MAP_FROM: u64 = 256 << 20;

/// Type, shape and order of a matrix.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Array {
    pub(crate) element: Element,
    pub(crate) rows: usize,
    pub(crate) dim: usize,
    pub(crate) column_major: bool,
}

/// The shape without axes of length 1, as long as more than two axes are left.
pub(crate) fn squeeze(shape: &[u64]) -> Vec<u64> {
    let mut spare = shape.len().saturating_sub(2);
    let mut shape = shape.to_vec();
    shape.retain(|&length| {
        let drop = length == 1 && spare > 0;
        spare -= usize::from(drop);
        !drop
    });
    shape
}

pub(crate) fn not_a_matrix(shape: &[u64]) -> Fault {
    let error = FileError::Dimensions { what: "the array", got: shape.len(), expected: 2 };
    let remedy = "save one vector per row, such as array.reshape(len(array), -1)";
    Fault::new(error, format!("the array has shape {shape:?}, not that of a matrix; {remedy}"))
}

impl Array {
    /// An array of one dimension is one row.
    pub(crate) fn new(element: Element, shape: &[u64], column_major: bool) -> Result<Self, Fault> {
        let (rows, dim) = match *squeeze(shape) {
            [dim] => (u64::from(dim > 0), dim),
            [rows, dim] => (rows, dim),
            _ => return Err(not_a_matrix(shape)),
        };
        let bytes = rows.checked_mul(dim).and_then(|count| count.checked_mul(element.size.max(4) as u64));
        // An empty matrix may declare any length on its other side.
        match (bytes.map(isize::try_from), usize::try_from(rows), usize::try_from(dim)) {
            (Some(Ok(_)), Ok(rows), Ok(dim)) => {
                Ok(Self { element, rows, dim, column_major: column_major && rows > 1 && dim > 1 })
            }
            _ => Err(FileError::TooLarge { rows, dim }.into()),
        }
    }

    /// Bytes of the numbers in the file.
    pub(crate) const fn bytes(&self) -> u64 {
        (self.rows * self.dim * self.element.size) as u64
    }

    /// Checks that a file of `got` bytes is a header and exactly this array.
    pub(crate) fn check_length(&self, header: u64, got: u64) -> Result<(), Fault> {
        let expected = header + self.bytes();
        if got == expected {
            Ok(())
        } else {
            Err(FileError::Length { what: "bytes in the file", got, expected }.into())
        }
    }

    /// Maps or reads the array, which the file is known to hold at `offset`, its current position.
    pub(crate) fn read_or_map(
        &self,
        mut file: &File,
        offset: u64,
        context: &mut Context<'_>,
    ) -> Result<Rows, Fault> {
        if let Some(stored) = self.kept_type(context) {
            let location = Location { file, offset };
            return self.load_narrow(stored, &mut file, Some(location), context).map(Rows::Narrow);
        }

        let native = self.element == Element::F32 && cfg!(target_endian = "little");
        let map = match context.mode {
            Mode::Read => false,
            Mode::Map if !native => {
                return Err(
                    FileError::NotMappable { got: format!("this array of {}", self.element.name()) }.into()
                );
            }
            Mode::Map if self.column_major => return Err(FileError::FortranOrder.into()),
            Mode::Map => true,
            Mode::Load if context.options.needs_all_rows() => false,
            Mode::Load => {
                let large = || self.bytes() >= MAP_FROM || memory::check(self.bytes()).is_err();
                native
                    && !self.column_major
                    && offset.is_multiple_of(4)
                    && (context.options.spill.is_some() || large())
            }
        };
        if !map {
            return self.read(&mut file, context);
        }
        context.element_type = self.element.name();
        match MappedRows::new(file, offset, self.rows, self.dim) {
            Ok(rows) => Ok(Rows::Mapped(rows)),
            // Some file systems cannot map.
            Err(MapError::Io(_)) if context.mode == Mode::Load => self.read(&mut file, context),
            Err(error) => Err(self.locate(error)),
        }
    }

    /// Names the row and the column of a value that is not finite.
    pub(crate) fn locate(&self, error: MapError) -> Fault {
        let MapError::Rows(KernelError::NonFinite { position }) = error else { return error.into() };
        let row = position / self.dim;
        let column = position % self.dim;
        let message =
            format!("row {row}, column {column}: not a finite number; drop the row or fill in the value");
        Fault::new(error, message)
    }

    /// Reads the array, whose size the caller has checked against the file.
    pub(crate) fn read(&self, reader: &mut dyn Read, context: &mut Context<'_>) -> Result<Rows, Fault> {
        if let Some(stored) = self.kept_type(context) {
            return self.load_narrow(stored, reader, None, context).map(Rows::Narrow);
        }

        let Self { element, rows, dim, column_major } = *self;
        context.element_type = element.name();
        // The values that rounding changes are collected row by row.
        let is_rounded =
            element.size >= 4 && !element.is_single() && context.options.narrowing != Narrowing::Round;
        if context.options.needs_all_rows() || (column_major && is_rounded) {
            return self.read_wide(reader, context);
        }
        // Bits in any other form are read as f32, and packed afterwards.
        if let Some(layout) = context.options.bits.filter(|layout| layout.element() == element)
            && !(column_major || context.has_parts || dim == 0)
        {
            return BitRows::read(reader, layout, rows, dim).map(Rows::Bits);
        }
        if context.options.spill.is_some() && !column_major && rows * dim > 0 {
            let (mut matrix, mut column) = (Matrix::new(Labels::Positions, context), 0);
            element.stream(reader, rows * dim, |number| {
                matrix.push(number)?;
                column = if column + 1 == dim { matrix.end_row().map(|()| 0)? } else { column + 1 };
                Ok(())
            })?;
            return matrix.finish(context);
        }
        if is_rounded
            && (element.class, element.size) == (Class::Float, 8)
            && dim < EMBEDDING_COLUMNS
            && context.options.bits.is_none()
        {
            return self.read_doubles(reader);
        }
        memory::check((rows * dim * size_of::<f32>()) as u64)?;
        let mut buffer = AlignedBuf::<f32>::zeroed(rows * dim);
        let values = &mut buffer[..];
        let mut rounding = Rounding::new(context);
        if element == Element::F32 && !column_major {
            element.pieces(reader, values.len(), |start, bytes| {
                let (piece, mut finite) = (&mut values[start..][..bytes.len() / 4], true);
                for (value, &bytes) in piece.iter_mut().zip(bytes.as_chunks().0) {
                    *value = f32::from_le_bytes(bytes);
                    finite &= value.is_finite();
                }
                let bad = if finite { None } else { piece.iter().position(|value| !value.is_finite()) };
                bad.map_or(Ok(()), |at| {
                    let position = start + at;
                    Err(Number::Single(piece[at]).refuse(position, position / dim, position % dim))
                })
            })?;
        } else {
            let (mut row, mut column) = (0, 0);
            element.stream(reader, values.len(), |number| {
                let position = row * dim + column;
                values[position] =
                    rounding.round(position, number).ok_or_else(|| number.refuse(position, row, column))?;
                if column + 1 == dim {
                    rounding.given.end_row(position + 1, dim)?;
                }
                (row, column) = match column_major {
                    true if row + 1 == rows => (0, column + 1),
                    true => (row + 1, column),
                    false if column + 1 == dim => (row + 1, 0),
                    false => (row, column + 1),
                };
                Ok(())
            })?;
        }
        rounding.given.finish(Rows::Dense(DenseRows::new(buffer, rows, dim)?))
    }

    /// Rows of f64 that are too short for embeddings. All their given values are kept, so none needs a step of its own.
    fn read_doubles(&self, reader: &mut dyn Read) -> Result<Rows, Fault> {
        let Self { element, rows, dim, .. } = *self;
        memory::check((rows * dim * (size_of::<f32>() + size_of::<f64>())) as u64)?;
        let mut rounded = AlignedBuf::<f32>::zeroed(rows * dim);
        let mut given = Vec::with_capacity(rows * dim);
        let mut is_changed = false;

        element.pieces(reader, rows * dim, |start, bytes| {
            given.extend(bytes.as_chunks().0.iter().copied().map(f64::from_le_bytes));
            let mut are_finite = true;
            for (rounded, &value) in rounded[start..].iter_mut().zip(&given[start..]) {
                *rounded = value as f32;
                are_finite &= rounded.is_finite();
                is_changed |= f64::from(*rounded) != value;
            }

            let is_bad = |&at: &usize| !rounded[at].is_finite();
            let bad = if are_finite { None } else { (start..given.len()).find(is_bad) };
            bad.map_or(Ok(()), |at| Err(Number::Double(given[at]).refuse(at, at / dim, at % dim)))
        })?;

        let rounded = Rows::Dense(DenseRows::new(rounded, rows, dim)?);
        Ok(if is_changed { Rows::Wide(WideRows::new(Given::Memory(given), rounded)) } else { rounded })
    }

    fn read_wide(&self, reader: &mut dyn Read, context: &mut Context<'_>) -> Result<Rows, Fault> {
        let Self { element, rows, dim, column_major } = *self;
        let (mut values, mut matrix) = (Vec::new(), Matrix::new(Labels::Positions, context));
        let rounding = Rounding::new(context);
        element.stream(reader, rows * dim, |number| {
            if rounding.may_widen(number) {
                return memory::push(&mut values, number.to_f64());
            }
            let at = values.len();
            let (row, column) = if column_major { (at % rows, at / rows) } else { (at / dim, at % dim) };
            Err(number.refuse(row * dim + column, row, column))
        })?;
        for row in (0..rows).take_while(|_| dim > 0) {
            let position = |column| if column_major { column * rows + row } else { row * dim + column };
            (0..dim).try_for_each(|column| matrix.push(Number::Double(values[position(column)])))?;
            matrix.end_row()?;
        }
        drop(values);
        matrix.finish(context)
    }
}
