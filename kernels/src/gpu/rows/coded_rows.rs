//! Device layout of rows of integer codes: int8 planes, then presence bits.

use std::ops::Range;

use rayon::prelude::*;
use tensor_shaders::conflict_matrix::{INTERLEAVED, Job};

use crate::exact::SquaredNorm;
use crate::types::{ByteView, DeltaBatch};

/// Bytes that a kernel loads at a time; planes are whole chunks.
const CHUNK: usize = 16;

/// Rows whose components are 256 · high + low with both in −128..=127.
#[derive(Debug, Clone, Copy)]
pub(in crate::gpu) enum CodedRows<'a> {
    Deltas(&'a DeltaBatch),
    /// Bytes are the high digits: a common factor of 256 does not matter to a direction.
    Bytes(ByteView<'a>),
}

/// A component that is not zero.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::gpu) struct Component {
    pub(in crate::gpu) position: usize,
    pub(in crate::gpu) high: i8,
    pub(in crate::gpu) low: i8,
}

impl Component {
    pub(in crate::gpu) fn code(self) -> i64 {
        i64::from(self.high) * 256 + i64::from(self.low)
    }

    fn of_code(position: u32, code: i16) -> Self {
        // −32,639 ≤ code ≤ 32,639: what the low digit leaves is a multiple of 256 in −32,768..=32,512.
        #[expect(clippy::cast_possible_truncation, reason = "the low byte is meant")]
        let low = code as i8;
        #[expect(clippy::cast_possible_truncation, reason = "in −128..=127")]
        let high = ((i32::from(code) - i32::from(low)) / 256) as i8;
        Self { position: position as usize, high, low }
    }
}

impl<'a> CodedRows<'a> {
    pub(in crate::gpu) fn rows(self) -> usize {
        match self {
            Self::Deltas(rows) => rows.rows(),
            Self::Bytes(rows) => rows.rows(),
        }
    }

    pub(in crate::gpu) fn dim(self) -> usize {
        match self {
            Self::Deltas(rows) => rows.dim() as usize,
            Self::Bytes(rows) => rows.dim(),
        }
    }

    /// Components of a row that are not zero, ascending by position.
    pub(in crate::gpu) fn components(self, row: usize) -> impl Iterator<Item = Component> + 'a {
        // One half of the chain is empty. That gives both kinds of row the same iterator type.
        let (deltas, bytes) = match self {
            Self::Deltas(rows) => (Some(rows.row(row)), None),
            Self::Bytes(rows) => (None, Some(rows.row(row))),
        };
        let deltas = deltas.into_iter().flat_map(|(positions, codes)| {
            positions.iter().zip(codes).map(|(&position, &code)| Component::of_code(position, code))
        });
        let bytes = bytes.into_iter().flatten().enumerate().filter(|&(_, &byte)| byte != 0);
        deltas.chain(bytes.map(|(position, &high)| Component { position, high, low: 0 }))
    }

    /// The squared norm of a row of codes, below 2^43 for as many dimensions as the kernels take.
    pub(in crate::gpu) fn squared_norm(self, row: usize) -> u64 {
        match self {
            Self::Deltas(rows) => SquaredNorm::of_codes(rows.row(row).1).squared,
            Self::Bytes(rows) => SquaredNorm::of_bytes(rows.row(row)).squared << 16,
        }
    }

    /// Number of positions of a row; for dense rows all.
    pub(in crate::gpu) fn positions(self, row: usize) -> usize {
        match self {
            Self::Deltas(rows) => rows.row(row).0.len(),
            Self::Bytes(rows) => rows.dim(),
        }
    }
}

/// Chunks of a row on the device.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::gpu) struct Layout {
    /// 1 where there are no low digits.
    pub(in crate::gpu) planes: usize,
    pub(in crate::gpu) code_chunks: usize,
    /// 0 for bytes, which have every position.
    pub(in crate::gpu) bit_chunks: usize,
}

impl Layout {
    pub(in crate::gpu) fn of(rows: CodedRows<'_>) -> Self {
        let (planes, bit_chunks) = match rows {
            CodedRows::Deltas(_) => (2, rows.dim().div_ceil(8 * CHUNK)),
            CodedRows::Bytes(_) => (1, 0),
        };
        Self { planes, code_chunks: rows.dim().div_ceil(CHUNK), bit_chunks }
    }

    pub(in crate::gpu) const fn row_chunks(self) -> usize {
        self.planes * self.code_chunks + self.bit_chunks
    }

    pub(in crate::gpu) const fn row_bytes(self) -> usize {
        self.row_chunks() * CHUNK
    }

    /// Products of 16 bytes that a pair takes.
    pub(in crate::gpu) fn products(self) -> u64 {
        (self.code_chunks * self.planes * self.planes + self.bit_chunks).max(1) as u64
    }

    /// A uniform with only the fields of the layout set.
    pub(in crate::gpu) fn job(self) -> Job {
        Job {
            row_chunks: self.row_chunks() as u32,
            planes: self.planes as u32,
            code_chunks: self.code_chunks as u32,
            bit_chunks: self.bit_chunks as u32,
            ..Job::default()
        }
    }

    /// Some rows in the device's layout, padded to whole groups of interleaved rows.
    pub(in crate::gpu) fn pack(self, rows: CodedRows<'_>, range: Range<usize>) -> Vec<u8> {
        let mut packed = vec![0; range.len().next_multiple_of(INTERLEAVED) * self.row_bytes()];
        let groups = packed.par_chunks_mut((INTERLEAVED * self.row_bytes()).max(1)).enumerate();
        groups.for_each_with(vec![[0; CHUNK]; self.row_chunks()], |chunks, (group, bytes)| {
            let out = bytes.as_chunks_mut::<CHUNK>().0.as_chunks_mut::<INTERLEAVED>().0;
            let first = range.start + group * INTERLEAVED;
            for (slot, row) in (first..range.end).take(INTERLEAVED).enumerate() {
                self.write(rows, row, chunks.as_flattened_mut());
                for (out, chunk) in out.iter_mut().zip(&*chunks) {
                    out[slot] = *chunk;
                }
            }
        });
        packed
    }

    /// The planes and bits of one row, one after the other.
    fn write(self, rows: CodedRows<'_>, row: usize, bytes: &mut [u8]) {
        bytes.fill(0);
        let (positions, codes) = match rows {
            CodedRows::Deltas(rows) => rows.row(row),
            CodedRows::Bytes(rows) => {
                bytes[..rows.dim()].copy_from_slice(bytemuck::cast_slice(rows.row(row)));
                return;
            }
        };

        let (highs, rest) = bytes.split_at_mut(self.code_chunks * CHUNK);
        let (lows, bits) = rest.split_at_mut(highs.len());
        for (&position, &code) in positions.iter().zip(codes) {
            let Component { position, high, low } = Component::of_code(position, code);
            highs[position] = high.cast_unsigned();
            lows[position] = low.cast_unsigned();
            bits[position / 8] |= 1 << (position % 8);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::{DeltaVector, MIN_EXPONENT};

    #[test]
    fn both_digits_of_every_code_make_it_again() {
        for code in -DeltaVector::MAX_CODE..=DeltaVector::MAX_CODE {
            let Component { high, low, .. } = Component::of_code(0, code);
            assert_eq!(i32::from(high) * 256 + i32::from(low), i32::from(code));
        }
    }

    #[test]
    fn planes_and_bits_lie_one_behind_the_other() {
        let delta = |position: u32, code: i16| {
            DeltaVector::from_canonical(2, vec![position], vec![code], MIN_EXPONENT).unwrap()
        };
        let batch = DeltaBatch::pack(2, &[delta(0, 259), delta(1, -DeltaVector::MAX_CODE)]).unwrap();
        let rows = CodedRows::Deltas(&batch);
        let layout = Layout::of(rows);
        assert_eq!((layout.row_chunks(), layout.row_bytes()), (3, 48));
        let packed = layout.pack(rows, 0..2);
        assert_eq!((packed[0], packed[128], packed[256]), (1, 3, 1));
        assert_eq!((packed[16 + 1], packed[128 + 17], packed[256 + 16]), (0x81, 0x81, 2));
        assert_eq!(packed.iter().filter(|&&byte| byte != 0).count(), 6);

        let codes = [1i8, 0, -128, 127];
        let rows = CodedRows::Bytes(ByteView::new(&codes, 2, 2).unwrap());
        let packed = Layout::of(rows).pack(rows, 0..2);
        assert_eq!((packed.len(), packed[0], packed[16], packed[17]), (128, 1, 0x80, 0x7F));
    }
}
