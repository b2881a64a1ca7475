//! Codes the leading coordinates of centred rows, and rules out pairs by a bound on their dot product.
//!
//! # Error bound
//! Split a into its head h, the coordinates in the basis, and a tail of length r. Let ĥ = scale · codes, e = ‖h − ĥ‖ and
//! n = ‖h‖ + e ≥ ‖ĥ‖. For two rows, a·a′ ≤ ĥ·ĥ′ + rr′ + en′ + ne′. By Cauchy–Schwarz the last three terms are at most
//! ρρ′ with ρ² = r² + e²/λ + λn², for any λ > 0. So a pair is ruled out if ĥ·ĥ′ + ρρ′ < need + need′.
//!
//! The head is within 2 · 10⁻⁹‖a‖ of an exact one (see `principal`), so r² ≤ ‖a‖² − ‖h‖² + 10⁻⁸‖a‖². The test is computed
//! in f32, with at most six roundings of 2⁻²⁴ on each term. Since nn′ ≤ (n² + n′²)/2, lowering each need by 2⁻²⁰ of
//! n² + ρ² + |need| covers those and the error of the heads. Lengths are at most 10¹⁵ units, so nothing overflows, and
//! another 10⁻¹⁸ covers underflow.

use std::ops::Range;

use pulp::{Simd, WithSimd};

use super::space::JoinSpace;
use crate::coding::{Rounder, fetch, wide};
use crate::platform::isa::Level;
use crate::simd::tile::{
    BytePanels, ByteRows, DIM_LIMIT, Dots, SEVEN_BITS, SIDE, Sink, pack_both_sides, products,
};
use crate::types::SearchRows;

/// λ: the bound is tightest where this is e/n.
const BALANCE: f64 = 1.0 / 80.0;
/// Longer rows, in units of the space, are never ruled out.
const MAX_LENGTH: f64 = 1e15;

/// The coordinates that are coded.
#[derive(Clone, Copy)]
pub(super) enum Basis<'a> {
    /// So many of the row's own components.
    Axes(usize),
    /// Those along so many orthonormal directions, one padded vector after the other.
    Directions(usize, &'a [f64]),
}

impl Basis<'_> {
    /// All components, or as many as an int8 product can sum.
    pub(super) fn axes(dim: usize) -> Self {
        Self::Axes(dim.min(DIM_LIMIT - 1))
    }

    pub(super) const fn depth(self) -> usize {
        let (Self::Axes(depth) | Self::Directions(depth, _)) = self;
        depth
    }
}

/// What the bound needs of 32 rows besides their codes.
#[derive(Default)]
#[repr(align(64))]
struct BlockTerms {
    scale: [f32; SIDE],
    /// ρ.
    rest: [f32; SIDE],
    need: [f32; SIDE],
}

/// Rows coded for either side of the filter.
pub(super) struct CodedSide {
    count: usize,
    blocks: ByteRows,
    panels: BytePanels,
    terms: Vec<BlockTerms>,
}

impl CodedSide {
    /// Codes the rows `pick(0)` to `pick(count − 1)`.
    pub(super) fn new(
        space: &JoinSpace<'_>,
        basis: Basis<'_>,
        rows: SearchRows<'_>,
        count: usize,
        pick: &(dyn Fn(usize) -> usize + Sync),
    ) -> Self {
        let (blocks, panels, terms) = pack_both_sides(count, basis.depth(), 1, |block, codes, stride| {
            if space.cancellation.is_cancelled() {
                return BlockTerms::default();
            }
            let selected = block.map(pick).collect();
            space.level.dispatch(Encode { space, basis, rows, selected, codes, stride })
        });
        Self { count, blocks, panels, terms }
    }

    pub(super) const fn panel_bytes(&self) -> usize {
        self.panels.panel_bytes()
    }

    /// Appends to `lists[i]` the rows in these panels of `right` that may pair with row `first + i`. `first` is a multiple
    /// of 32.
    pub(super) fn filter(
        &self,
        level: Level,
        first: usize,
        right: &Self,
        panels: Range<usize>,
        lists: &mut [Vec<u32>],
    ) {
        let blocks = first / SIDE..(first + lists.len()).div_ceil(SIDE);
        let mut survivors = Survivors { left: self, right, first, lists };
        products(level, &self.blocks, blocks, &right.panels, panels, &mut survivors);
    }
}

/// Codes one block.
struct Encode<'a> {
    space: &'a JoinSpace<'a>,
    basis: Basis<'a>,
    rows: SearchRows<'a>,
    selected: Vec<usize>,
    codes: &'a mut [i8],
    stride: usize,
}

impl WithSimd for Encode<'_> {
    type Output = BlockTerms;

    #[inline(always)]
    fn with_simd<S: Simd>(self, simd: S) -> BlockTerms {
        let Self { space, basis, rows, selected, codes, stride } = self;
        let mut vector = wide::vector(rows.dim());
        let mut head = wide::vector(basis.depth());
        let mut rounder = Rounder::new(space.level, stride);
        let mut terms = BlockTerms::default();
        let mut scratch = rows.scratch();

        for (lane, (row, codes)) in selected.into_iter().zip(codes.chunks_exact_mut(stride)).enumerate() {
            wide::widen(fetch::row(space.level, rows, row, &mut scratch), &mut vector);
            space.centre(simd, &mut vector);
            match basis {
                Basis::Axes(depth) => head[..depth].copy_from_slice(&vector[..depth]),
                Basis::Directions(_, directions) => {
                    for (coordinate, direction) in head.iter_mut().zip(directions.chunks_exact(vector.len()))
                    {
                        *coordinate = wide::dot(simd, &vector, direction);
                    }
                }
            }

            let square = wide::dot(simd, &vector, &vector);
            let head_square = wide::dot(simd, &head, &head);
            let scale = wide::greatest_magnitude(simd, &head) / f64::from(SEVEN_BITS);
            let error_square = rounder.round(&head[..basis.depth()], scale, rows.stored(row), codes);

            // n², r² and ρ² of the error bound.
            let coded_square = (head_square.sqrt() + error_square.sqrt()).powi(2);
            let tail_square = (square - head_square).max(0.0) + 1e-8 * square;
            let rest_square = tail_square + error_square / BALANCE + BALANCE * coded_square;

            // The need is lowered for rounding, and then for underflow.
            let need = space.need(simd, &vector, square);
            let need = need - (coded_square + rest_square + need.abs()) / f64::from(1 << 20);
            let need = need / space.unit / space.unit - 1e-18;

            if (coded_square + rest_square).sqrt() > MAX_LENGTH * space.unit || need < -MAX_LENGTH.powi(2) {
                terms.need[lane] = f32::NEG_INFINITY;
            } else {
                terms.scale[lane] = (scale / space.unit) as f32;
                terms.rest[lane] = (rest_square.sqrt() / space.unit) as f32;
                terms.need[lane] = need.min(MAX_LENGTH.powi(2)) as f32;
            }
        }
        terms
    }
}

/// Collects the pairs that the bound does not rule out.
struct Survivors<'a> {
    left: &'a CodedSide,
    right: &'a CodedSide,
    first: usize,
    lists: &'a mut [Vec<u32>],
}

impl Sink for Survivors<'_> {
    #[inline(always)]
    fn take<S: Simd>(&mut self, simd: S, block: usize, panel: usize, dots: &Dots) {
        let left = &self.left.terms[block];
        let right = &self.right.terms[panel];
        let scales = S::as_simd_f32s(&right.scale).0;
        let rests = S::as_simd_f32s(&right.rest).0;
        let needs = S::as_simd_f32s(&right.need).0;
        let lanes = SIDE.min(self.right.count - panel * SIDE);
        let lists = &mut self.lists[block * SIDE - self.first..];

        for (row, (dots, list)) in dots.iter().zip(lists).enumerate() {
            // The dot products, and then the bounds less the needs of the right rows.
            let mut margins = [0.0; SIDE];
            for lane in 0..SIDE {
                margins[lane] = dots[lane] as f32;
            }

            let scale = simd.splat_f32s(left.scale[row]);
            let rest = simd.splat_f32s(left.rest[row]);
            let mut most = simd.splat_f32s(f32::NEG_INFINITY);
            for (v, margin) in S::as_mut_simd_f32s(&mut margins).0.iter_mut().enumerate() {
                let uncoded = simd.mul_add_f32s(rest, rests[v], simd.neg_f32s(needs[v]));
                *margin = simd.mul_add_f32s(simd.mul_f32s(*margin, scales[v]), scale, uncoded);
                most = simd.max_f32s(most, *margin);
            }

            if simd.reduce_max_f32s(most) >= left.need[row] {
                push_survivors(list, panel * SIDE, &margins[..lanes], left.need[row]);
            }
        }
    }
}

#[inline(always)]
fn push_survivors(list: &mut Vec<u32>, first: usize, margins: &[f32], need: f32) {
    for (row, &margin) in (first..).zip(margins) {
        if margin >= need {
            list.push(row as u32);
        }
    }
}
