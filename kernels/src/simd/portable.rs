//! The arithmetic of the portable level: sums over all pairs of two sets of rows, in 128-bit vectors of `wide`.
//!
//! Processors at this level may lack a fused multiply-add, which then costs a library call for each lane. The generic
//! kernels rely on it, so this level has small filters of its own, and they multiply and add separately.

use std::ops::{Add, Range};

use bytemuck::{Pod, Zeroable};
use wide::{f32x4, i16x8, u32x4};

use crate::platform::prefetch::prefetch;

/// Rows whose sums share a vector, one lane each.
pub(crate) const GROUP: usize = 4;
/// Bytes between the end of a group and the memory that it prefetches.
const AHEAD: usize = 1_024;

/// What is summed over the dimensions of a pair. Two zeros add nothing.
pub(crate) trait Term {
    type Value: Pod;
    /// The values of one vector, at any alignment.
    type Values: Pod;
    type Sums: Pod + Add<Output = Self::Sums>;

    fn of(a: Self::Values, b: Self::Values) -> Self::Sums;
}

/// The most roundings that an f32 product meets in its sum: its own, one for each further vector, and two to add the
/// lanes.
pub(crate) const fn depth(dim: usize) -> usize {
    dim.div_ceil(4) + 2
}

/// Σ aᵢbᵢ in f32.
pub(crate) struct Product;

impl Term for Product {
    type Value = f32;
    type Values = [f32; 4];
    type Sums = f32x4;

    #[inline(always)]
    fn of(a: [f32; 4], b: [f32; 4]) -> f32x4 {
        f32x4::from(a) * f32x4::from(b)
    }
}

/// Σ (aᵢ − bᵢ)² in f32.
pub(crate) struct Distance;

impl Term for Distance {
    type Value = f32;
    type Values = [f32; 4];
    type Sums = f32x4;

    #[inline(always)]
    fn of(a: [f32; 4], b: [f32; 4]) -> f32x4 {
        let difference = f32x4::from(a) - f32x4::from(b);
        difference * difference
    }
}

/// Σ (aᵢ − bᵢ)² of bytes that were widened to 16 bits, modulo 2³².
pub(crate) struct CodeDistance;

impl Term for CodeDistance {
    type Value = i16;
    type Values = [i16; 8];
    type Sums = u32x4;

    #[inline(always)]
    fn of(a: [i16; 8], b: [i16; 8]) -> u32x4 {
        let difference = i16x8::from(a) - i16x8::from(b);
        difference.dot(difference).cast_unsigned()
    }
}

/// Rows that are padded with zeros to whole vectors.
pub(crate) struct Padded<T: Term> {
    dim: usize,
    /// Vectors of a row.
    width: usize,
    rows: usize,
    vectors: Vec<T::Values>,
}

impl<T: Term> Padded<T> {
    /// `rows` rows of `dim` values, each written by `fill`.
    pub(crate) fn new(rows: usize, dim: usize, fill: impl FnMut(usize, &mut [T::Value])) -> Self {
        let width = (dim * size_of::<T::Value>()).div_ceil(size_of::<T::Values>());
        let mut padded = Self { dim, width, rows, vectors: vec![T::Values::zeroed(); rows * width] };
        padded.refill(0..rows, fill);
        padded
    }

    /// Scratch space for [`group`](Self::group).
    pub(crate) fn scratch(dim: usize) -> Self {
        Self::new(GROUP, dim, |_, _| ())
    }

    /// Copies the first [`GROUP`] of `rows` here. If there are fewer, the other lanes hold earlier rows or zeros.
    #[inline(always)]
    pub(crate) fn group(
        &mut self,
        rows: Range<usize>,
        fill: impl FnMut(usize, &mut [T::Value]),
    ) -> Group<'_, T> {
        self.refill(rows, fill);
        Group([self.vectors(0), self.vectors(1), self.vectors(2), self.vectors(3)])
    }

    #[inline(always)]
    fn refill(&mut self, rows: Range<usize>, mut fill: impl FnMut(usize, &mut [T::Value])) {
        for (at, row) in (0..self.rows).zip(rows) {
            let vectors = &mut self.vectors[at * self.width..][..self.width];
            fill(row, &mut bytemuck::cast_slice_mut(vectors)[..self.dim]);
        }
    }

    pub(crate) const fn rows(&self) -> usize {
        self.rows
    }

    pub(crate) fn row(&self, row: usize) -> &[T::Value] {
        &bytemuck::cast_slice(self.vectors(row))[..self.dim]
    }

    #[inline(always)]
    fn vectors(&self, row: usize) -> &[T::Values] {
        &self.vectors[row * self.width..][..self.width]
    }
}

/// Rows of equally many whole vectors.
pub(crate) struct Group<'a, T: Term>(pub(crate) [&'a [T::Values]; GROUP]);

impl<T: Term> Group<'_, T> {
    /// The sums of each row with itself and with the first of `others`, in the one pass that reads the rows from
    /// memory.
    #[inline(always)]
    pub(crate) fn with_itself_and_first(&self, others: &Padded<T>) -> [T::Sums; 2] {
        let other = others.vectors(0);
        let rows = self.truncated(other.len());
        let mut own = [T::Sums::zeroed(); GROUP];
        let mut sums = [T::Sums::zeroed(); GROUP];
        for at in 0..other.len() {
            // Hardware prefetchers do not follow several short rows at once.
            prefetch(&rows[GROUP - 1][0], (other.len() + at * GROUP) * size_of::<T::Values>() + AHEAD);
            for r in 0..GROUP {
                own[r] = own[r] + T::of(rows[r][at], rows[r][at]);
                sums[r] = sums[r] + T::of(rows[r][at], other[at]);
            }
        }
        [totals(own), totals(sums)]
    }

    /// Calls `take(other, sums)` for each of `others` from `first` on, in ascending order.
    #[inline(always)]
    pub(crate) fn with_each(
        &self,
        others: &Padded<T>,
        mut first: usize,
        mut take: impl FnMut(usize, T::Sums),
    ) {
        while first + 1 < others.rows {
            let [upper, lower] = self.tile([others.vectors(first), others.vectors(first + 1)]);
            take(first, upper);
            take(first + 1, lower);
            first += 2;
        }
        if first < others.rows {
            take(first, self.tile([others.vectors(first)])[0]);
        }
    }

    /// Two other rows take 8 sums and 6 operands; SSE2 has 16 registers.
    #[inline(always)]
    fn tile<const N: usize>(&self, others: [&[T::Values]; N]) -> [T::Sums; N] {
        let width = others[0].len();
        let rows = self.truncated(width);
        let mut sums = [[T::Sums::zeroed(); GROUP]; N];
        for at in 0..width {
            for r in 0..GROUP {
                for n in 0..N {
                    sums[n][r] = sums[n][r] + T::of(rows[r][at], others[n][at]);
                }
            }
        }
        std::array::from_fn(|n| totals(sums[n]))
    }

    /// Lengths that the compiler knows to be equal spare the loops their bounds checks.
    #[inline(always)]
    fn truncated(&self, width: usize) -> [&[T::Values]; GROUP] {
        let [a, b, c, d] = self.0;
        [&a[..width], &b[..width], &c[..width], &d[..width]]
    }
}

/// Lane `r` is the sum of the lanes of `sums[r]`.
#[inline(always)]
fn totals<S: Pod + Add<Output = S>>(sums: [S; GROUP]) -> S {
    let [a, b, c, d]: [S; GROUP] = bytemuck::cast(u32x4::transpose(bytemuck::cast(sums)));
    (a + b) + (c + d)
}
