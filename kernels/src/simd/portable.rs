//! The arithmetic of the portable level: sums over all pairs of two sets of rows, in 128-bit vectors of `wide`.
//!
//! Processors at this level may lack a fused multiply-add, which then costs a library call for each lane. The generic
//! kernels rely on it, so this level has small filters of its own, and they multiply and add separately.

use std::ops::Range;

use bytemuck::{Pod, Zeroable};
use wide::{f32x4, i16x8, i32x4};

/// Right rows that are multiplied together.
const GROUP: usize = 4;
/// Right rows to copy at a time: few enough to stay in the first-level cache while all left rows pass.
const BLOCK: usize = 2 * GROUP;

/// What is summed over the dimensions of a pair. Two zeros add nothing.
pub(super) trait Term {
    type Value: Pod;
    type Values: Pod;
    type Sums: Pod;
    type Sum;

    fn add(sums: Self::Sums, a: Self::Values, b: Self::Values) -> Self::Sums;
    fn total(sums: Self::Sums) -> Self::Sum;
}

/// Σ aᵢbᵢ in f32.
pub(super) struct Product;

impl Product {
    /// The most roundings that a product meets: its own, one for each vector, and three to add the lanes.
    pub(super) const fn depth(dim: usize) -> usize {
        dim.div_ceil(4) + 4
    }
}

impl Term for Product {
    type Value = f32;
    type Values = f32x4;
    type Sums = f32x4;
    type Sum = f32;

    #[inline(always)]
    fn add(sums: f32x4, a: f32x4, b: f32x4) -> f32x4 {
        sums + a * b
    }

    #[inline(always)]
    fn total(sums: f32x4) -> f32 {
        sums.reduce_add()
    }
}

/// Σ (aᵢ − bᵢ)² in f32.
pub(super) struct Distance;

impl Term for Distance {
    type Value = f32;
    type Values = f32x4;
    type Sums = f32x4;
    type Sum = f32;

    #[inline(always)]
    fn add(sums: f32x4, a: f32x4, b: f32x4) -> f32x4 {
        let difference = a - b;
        sums + difference * difference
    }

    #[inline(always)]
    fn total(sums: f32x4) -> f32 {
        sums.reduce_add()
    }
}

/// Σ (aᵢ − bᵢ)² of bytes that were widened to 16 bits, modulo 2³².
pub(super) struct CodeDistance;

impl Term for CodeDistance {
    type Value = i16;
    type Values = i16x8;
    type Sums = i32x4;
    type Sum = u32;

    #[inline(always)]
    fn add(sums: i32x4, a: i16x8, b: i16x8) -> i32x4 {
        let difference = a - b;
        sums + difference.dot(difference)
    }

    #[inline(always)]
    fn total(sums: i32x4) -> u32 {
        sums.to_array().into_iter().fold(0, i32::wrapping_add).cast_unsigned()
    }
}

/// Rows that are padded with zeros to whole vectors.
pub(super) struct Padded<T: Term> {
    dim: usize,
    /// Vectors of a row.
    width: usize,
    rows: usize,
    vectors: Vec<T::Values>,
}

impl<T: Term> Padded<T> {
    /// `rows` rows of `dim` values, each written by `fill`.
    pub(super) fn new(rows: usize, dim: usize, fill: impl FnMut(usize, &mut [T::Value])) -> Self {
        let width = (dim * size_of::<T::Value>()).div_ceil(size_of::<T::Values>());
        let vectors = vec![T::Values::zeroed(); rows.next_multiple_of(GROUP) * width];
        let mut padded = Self { dim, width, rows, vectors };
        padded.refill(0..rows, fill);
        padded
    }

    /// Copies `rows` a block at a time, and hands each block to `take` with the number of its first row.
    pub(super) fn in_blocks(
        rows: Range<usize>,
        dim: usize,
        mut fill: impl FnMut(usize, &mut [T::Value]),
        mut take: impl FnMut(usize, &Self),
    ) {
        let mut block = Self::new(BLOCK, dim, |_, _| ());
        for first in rows.clone().step_by(BLOCK) {
            block.refill(first..(first + BLOCK).min(rows.end), &mut fill);
            take(first, &block);
        }
    }

    fn refill(&mut self, rows: Range<usize>, mut fill: impl FnMut(usize, &mut [T::Value])) {
        self.rows = rows.len();
        for (at, row) in rows.enumerate() {
            let vectors = &mut self.vectors[at * self.width..][..self.width];
            fill(row, &mut bytemuck::cast_slice_mut(vectors)[..self.dim]);
        }
    }

    pub(super) const fn rows(&self) -> usize {
        self.rows
    }

    pub(super) fn row(&self, row: usize) -> &[T::Value] {
        &bytemuck::cast_slice(self.vectors(row))[..self.dim]
    }

    #[inline(always)]
    fn vectors(&self, row: usize) -> &[T::Values] {
        &self.vectors[row * self.width..][..self.width]
    }

    /// Calls `take(row, sum)` with the sum of each row with itself.
    pub(super) fn with_themselves(&self, mut take: impl FnMut(usize, T::Sum)) {
        for first in (0..self.rows).step_by(GROUP) {
            let rows = [0, 1, 2, 3].map(|row| self.vectors(first + row));
            let mut sums = [T::Sums::zeroed(); GROUP];
            for at in 0..self.width {
                for (sums, row) in sums.iter_mut().zip(rows) {
                    *sums = T::add(*sums, row[at], row[at]);
                }
            }
            (first..self.rows).zip(sums).for_each(|(row, sums)| take(row, T::total(sums)));
        }
    }

    /// Calls `take(left, right, sum)` for each of these rows and each of `right`. For one right row, left rows ascend.
    #[inline(always)]
    pub(super) fn with_all(&self, right: &Self, mut take: impl FnMut(usize, usize, T::Sum)) {
        for left in (0..self.rows).step_by(2) {
            for first in (0..right.rows).step_by(GROUP) {
                let mut take = |left, sums: [T::Sums; GROUP]| {
                    (first..right.rows).zip(sums).for_each(|(right, sums)| take(left, right, T::total(sums)));
                };
                if left + 1 < self.rows {
                    let [upper, lower] = self.tile(left, right, first);
                    take(left, upper);
                    take(left + 1, lower);
                } else {
                    take(left, self.tile::<1>(left, right, first)[0]);
                }
            }
        }
    }

    /// `L` rows from `left` on with a group of `right`. Two take 8 sums and 6 operands; SSE2 has 16 registers.
    #[inline(never)]
    #[expect(clippy::needless_range_loop, reason = "indices of registers")]
    fn tile<const L: usize>(&self, left: usize, right: &Self, first: usize) -> [[T::Sums; GROUP]; L] {
        let mut lefts: [&[T::Values]; L] = [&[]; L];
        let mut rights: [&[T::Values]; GROUP] = [&[]; GROUP];
        for l in 0..L {
            lefts[l] = self.vectors(left + l);
        }
        for r in 0..GROUP {
            rights[r] = &right.vectors(first + r)[..self.width];
        }
        let mut sums = [[T::Sums::zeroed(); GROUP]; L];
        for at in 0..self.width {
            for l in 0..L {
                for r in 0..GROUP {
                    sums[l][r] = T::add(sums[l][r], rights[r][at], lefts[l][at]);
                }
            }
        }
        sums
    }
}
