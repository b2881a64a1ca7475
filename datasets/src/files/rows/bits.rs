//! Rows of bits, held eight to a byte.

use std::io::{self, Read, Write};

use tensor_kernels::BitView;

use super::elements::{Class, Element};
use super::npy_header::Header;
use crate::files::error::Fault;
use crate::files::{Context, Rows};
use crate::memory::check_memory;

/// How a file stores rows of bits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum BitLayout {
    /// Eight bits in each uint8, as `numpy.packbits` gives them.
    Packed,
    /// One bit in each column: Booleans, or the numbers 0 and 1.
    Unpacked,
}

impl BitLayout {
    /// The type of an array in which every value is valid.
    pub(crate) const fn element(self) -> Element {
        match self {
            Self::Packed => Element::U8,
            Self::Unpacked => Element::little(Class::Bool, 1),
        }
    }

    const fn width(self, columns: usize) -> usize {
        match self {
            Self::Packed => columns,
            Self::Unpacked => columns.div_ceil(8),
        }
    }
}

/// Rows of packed bits in memory.
#[derive(Debug)]
pub struct BitRows {
    bytes: Vec<u8>,
    layout: BitLayout,
    /// Columns in the file, in that layout.
    pub(crate) columns: usize,
}

impl BitRows {
    /// No rows yet, with room for `rows`.
    pub(crate) fn with_capacity(layout: BitLayout, rows: usize, columns: usize) -> io::Result<Self> {
        let width = layout.width(columns);
        u32::try_from(rows)
            .map_err(|_| io::Error::other(format!("{rows} rows; the limit is {}", u32::MAX)))?;
        BitView::new(&[], 0, width).map_err(io::Error::other)?;
        check_memory(rows as u64 * width as u64)?;
        Ok(Self { bytes: Vec::with_capacity(rows * width), layout, columns })
    }

    /// Appends a row with a byte for each column.
    pub(crate) fn push(&mut self, row: &[u8]) {
        let pack = |bits: &[u8]| {
            bits.iter().fold(0, |byte, &bit| byte << 1 | u8::from(bit != 0)) << (8 - bits.len())
        };
        match self.layout {
            BitLayout::Packed => self.bytes.extend_from_slice(row),
            BitLayout::Unpacked => self.bytes.extend(row.chunks(8).map(pack)),
        }
    }

    /// Reads an array of the layout's [`element`](BitLayout::element) that is stored row by row.
    pub(crate) fn read(
        reader: &mut dyn Read,
        layout: BitLayout,
        rows: usize,
        columns: usize,
    ) -> Result<Self, Fault> {
        let (mut bits, mut pending) = (Self::with_capacity(layout, rows, columns)?, Vec::new());
        layout.element().pieces(reader, rows * columns, |_, piece| {
            pending.extend_from_slice(piece);
            pending.chunks_exact(columns).for_each(|row| bits.push(row));
            pending.drain(..pending.len() / columns * columns);
            Ok(())
        })?;
        Ok(bits)
    }

    /// Checks and packs rows that a decoder has read as numbers.
    pub(crate) fn from_rows(rows: Rows, layout: BitLayout, context: &Context<'_>) -> Result<Self, Fault> {
        if let Rows::Bits(bits) = rows {
            return Ok(bits);
        }
        let sparse =
            || Fault::usage("--packed and --metric hamming need dense rows, but the matrix is sparse");
        let rows = rows.dense().ok_or_else(sparse)?;
        let (most, expected) = match (layout, &*context.element_type) {
            (BitLayout::Unpacked, _) => (1, "0 or 1; for bytes of eight bits each, add --packed"),
            (BitLayout::Packed, "uint8" | "text") => (u8::MAX, "a byte from 0 to 255 with --packed"),
            (BitLayout::Packed, other) => {
                return Err(Fault::usage(format!(
                    "--packed needs uint8, as numpy.packbits gives it, but the file holds {other}"
                )));
            }
        };
        let (mut bits, mut bytes) = (Self::with_capacity(layout, rows.rows(), rows.dim())?, Vec::new());
        let numbers = (0..).filter(|row| context.skipped.binary_search(row).is_err());
        for (values, row) in rows.iter().zip(numbers) {
            bytes.clear();
            bytes.extend(values.iter().map(|&value| (value as u8).min(most)));
            if let Some(at) = values.iter().zip(&bytes).position(|(&value, &byte)| value != f32::from(byte)) {
                let column =
                    context.columns.get(at).map_or_else(|| at.to_string(), |name| format!("`{name}`"));
                return Err(Fault::content(format!(
                    "row {row}, column {column}: got {}, expected {expected}",
                    values[at]
                )));
            }
            bits.push(&bytes);
        }
        Ok(bits)
    }

    /// The rows as the kernels take them. Unpacked rows are filled up to whole bytes with zeros, as by
    /// `numpy.packbits`.
    #[must_use]
    pub fn view(&self) -> BitView<'_> {
        let width = self.layout.width(self.columns);
        BitView::new(&self.bytes, self.bytes.len() / width.max(1), width)
            .unwrap_or_else(|_| unreachable!("`with_capacity` has checked the shape"))
    }

    /// Writes the rows for which `keep` is true as a `.npy`, in the layout that they were read in.
    #[doc(hidden)]
    pub fn write_npy(&self, mut writer: impl Write, keep: &dyn Fn(usize) -> bool) -> io::Result<()> {
        let (rows, is_packed) = (self.view(), self.layout == BitLayout::Packed);
        let kept = (0..rows.rows()).filter(|&row| keep(row));
        let shape = [kept.clone().count() as u64, self.columns as u64];
        Header::write(&mut writer, if is_packed { "|u1" } else { "|b1" }, &shape)?;
        for row in kept.map(|row| rows.row(row)) {
            let unpack = || Vec::from_iter((0..self.columns).map(|at| row[at / 8] >> (7 - at % 8) & 1));
            writer.write_all((!is_packed).then(unpack).as_deref().unwrap_or(row))?;
        }
        writer.flush()
    }
}
