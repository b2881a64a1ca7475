//! Eight f32 lanes with operators, for kernels whose layout does not depend on the level: one register on x86-64, two
//! on Arm. A fixed width gives what pulp's generic vectors lack: masks as bits, and transposing loads.
//!
//! Code that uses [`F32x8`] must be inlined into [`Cpu::run`]. Closures are not, so it is written as plain loops.

pub(crate) use super::arch::f32x8::{Cpu, F32x8};
pub(crate) use crate::platform::bits::set_bits as bits;

impl Cpu {
    #[inline(always)]
    pub(crate) fn zero(self) -> F32x8 {
        self.splat(0.0)
    }

    #[inline(always)]
    pub(crate) fn load_halves(self, values: &[f32; 16]) -> [F32x8; 2] {
        let halves = values.as_chunks().0;
        [self.load(&halves[0]), self.load(&halves[1])]
    }
}

impl F32x8 {
    #[inline(always)]
    pub(crate) fn sum(self) -> f32 {
        let halves = self + self.swap_halves();
        let pairs = halves + halves.swap_pairs();
        (pairs + pairs.swap_neighbours()).to_array()[0]
    }

    /// The least lane, in every lane.
    #[inline(always)]
    pub(crate) fn least(self) -> Self {
        let halves = self.min(self.swap_halves());
        let pairs = halves.min(halves.swap_pairs());
        pairs.min(pairs.swap_neighbours())
    }

    /// The greatest lane, in every lane.
    #[inline(always)]
    pub(crate) fn greatest(self) -> Self {
        let halves = self.max(self.swap_halves());
        let pairs = halves.max(halves.swap_pairs());
        pairs.max(pairs.swap_neighbours())
    }

    #[inline(always)]
    pub(crate) fn first(self) -> f32 {
        self.to_array()[0]
    }

    /// A bit for each lane that is at most the other's.
    #[inline(always)]
    pub(crate) fn at_most(self, other: Self) -> u32 {
        self.le(other).signs()
    }
}

/// Eight rows of one length, which are read with one row in each lane.
#[derive(Clone, Copy)]
pub(crate) struct EightRows<'a> {
    /// Each has `dim` values, on which unchecked loads rely.
    pub(super) rows: [&'a [f32]; 8],
    pub(super) dim: usize,
}

impl<'a> EightRows<'a> {
    /// Takes the first `dim` values of `row(lane)`.
    #[inline(always)]
    pub(crate) fn new(dim: usize, row: impl Fn(usize) -> &'a [f32]) -> Self {
        let mut rows: [&[f32]; 8] = [&[]; 8];
        for (lane, out) in rows.iter_mut().enumerate() {
            *out = &row(lane)[..dim];
        }
        Self { rows, dim }
    }

    /// Starts loading a quarter of the cache lines around a quad of columns, so four quads load them all.
    #[inline(always)]
    pub(crate) fn prefetch(&self, quad: usize) {
        for row in &self.rows.as_chunks::<2>().0[quad % 4] {
            crate::platform::prefetch::prefetch(*row, quad / 4 * 64);
        }
    }
}

/// The positions of the set bits of each byte.
pub(super) static POSITIONS: [[u32; 8]; 256] = {
    let mut table = [[0; 8]; 256];
    let mut byte = 0usize;
    while byte < 256 {
        let mut rest = byte;
        let mut at = 0;
        while rest != 0 {
            table[byte][at] = rest.trailing_zeros();
            rest &= rest - 1;
            at += 1;
        }
        byte += 1;
    }
    table
};

/// Appends `first` plus the position of each set bit of an eight-bit mask to `list[..len]`, without a branch, and
/// returns the new length. The list needs space for eight more entries.
#[inline(always)]
pub(crate) fn append(list: &mut [u32], len: usize, first: usize, mask: u32) -> usize {
    let mut positions = POSITIONS[mask as usize % 256];
    for position in &mut positions {
        *position = position.wrapping_add(first as u32);
    }
    list[len..][..8].copy_from_slice(&positions);
    len + mask.count_ones() as usize
}
