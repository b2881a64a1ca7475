//! Rules out a leaf for most of its queries by dot products, which take half the operations of differences.
//!
//! With p and y the offsets of a query and a point from the batch's centre, their squared distance is
//! ‖p‖² + ‖y‖² − 2 p·y. The queries of a batch are close together, so few digits cancel.
//!
//! # The bound
//! Let S = ‖p‖² + ‖y‖² and u = 2⁻²⁴. To first order, rounding the offsets moves the result by at most 4uS, the two
//! squared norms and their scaling by 17uS, the products by uS, and seventeen additions by 2uS each. That is 56uS, and
//! [`SHRINK`] takes 64uS off. So the estimate is at most the true squared distance, which for a wanted point is below
//! the query's [limit](super::bounds). That has room for underflow here too, and [`MAX_SQUARE`] prevents overflow.

use bytemuck::Zeroable;

use super::MAX_DIM;
use super::bounds::bits;
use super::tree::{LEAF, LeafColumn};
use crate::simd::LaneSimd;

const SHRINK: f32 = 1.0 - 32.0 * f32::EPSILON;
const MAX_SQUARE: f32 = f32::MAX / 8.0;
/// In fewer columns, too many of the leaves that a query reads have a hit.
const MIN_DIM: usize = 7;
/// Fewer queries do not repay centring a leaf.
const MIN_QUERIES: usize = 6;
/// The queries that share each load of a leaf's values.
const TILE_QUERIES: usize = 4;
/// The most vectors of points in such a tile.
const MAX_TILE_VECTORS: usize = 4;
const MIN_LANES: usize = 4;

#[derive(Default)]
pub(super) struct Screen {
    centre: [f32; MAX_DIM],
    /// For each query −2p, and then the shrunk ‖p‖². Empty if the batch is not screened.
    queries: Vec<f32>,
    /// The columns of y for the current leaf, and then the shrunk ‖y‖².
    leaf: Vec<LeafColumn>,
}

impl Screen {
    /// Starts a batch with these points.
    pub(super) fn reset(&mut self, points: &[f32], dim: usize) {
        self.queries.clear();
        if dim < MIN_DIM || points.len() < MIN_QUERIES * dim {
            return;
        }

        self.leaf.resize(dim + 1, LeafColumn::zeroed());
        self.centre[..dim].copy_from_slice(&points[..dim]);
        for point in points.chunks_exact(dim) {
            let offsets = point.iter().zip(&self.centre).map(|(x, centre)| x - centre);
            let square: f32 = offsets.clone().map(|offset| offset * offset).sum();
            if square > MAX_SQUARE {
                return self.queries.clear();
            }
            self.queries.extend(offsets.map(|offset| -2.0 * offset));
            self.queries.push(square * SHRINK);
        }
    }

    /// Makes a leaf the current one, if it can be screened and that pays for so many queries.
    #[inline(always)]
    pub(super) fn load<S: LaneSimd>(&mut self, simd: S, leaf: &[LeafColumn], queries: usize) -> bool {
        if self.queries.is_empty() || queries < MIN_QUERIES {
            return false;
        }

        let (offsets, squares) = self.leaf.split_at_mut(leaf.len());
        let sums = &mut [simd.zero(); LEAF / MIN_LANES][..LEAF / S::LANES];
        for ((column, offsets), &centre) in leaf.iter().zip(offsets).zip(&self.centre) {
            for (v, sum) in sums.iter_mut().enumerate() {
                let offset = simd.sub_f32(simd.load(&column.0, v), simd.splat_f32(centre));
                simd.store(&mut offsets.0, v, offset);
                *sum = simd.add_product_f32(*sum, offset, offset);
            }
        }

        let mut greatest = simd.zero();
        for (v, &sum) in sums.iter().enumerate() {
            simd.store(&mut squares[0].0, v, simd.mul_f32(sum, simd.splat_f32(SHRINK)));
            greatest = simd.max(greatest, sum);
        }
        simd.greater_bits(greatest, simd.splat(bits(MAX_SQUARE))) == 0
    }

    /// A bit for each of 1 to 64 queries that may have a point of the current leaf below its limit.
    #[inline(always)]
    pub(super) fn passing<S: LaneSimd>(&self, simd: S, queries: &[u32], limits: &[i32]) -> u64 {
        let mut passing = 0;
        for first in (0..queries.len()).step_by(TILE_QUERIES) {
            // The last query fills up the last tile.
            let mut tile = [0; TILE_QUERIES];
            for (at, query) in tile.iter_mut().enumerate() {
                *query = queries[(first + at).min(queries.len() - 1)] as usize;
            }

            // A negative estimate is negative as an integer too.
            let estimates = self.least_estimates(simd, tile);
            let mut of_tile = 0;
            for (at, &least) in estimates.iter().enumerate() {
                of_tile |= u64::from(simd.greater_bits(simd.splat(limits[tile[at]]), least) != 0) << at;
            }
            passing |= of_tile << first;
        }
        passing & u64::MAX >> (u64::BITS as usize - queries.len())
    }

    /// For each query, the least estimate in each lane.
    #[inline(always)]
    fn least_estimates<S: LaneSimd>(&self, simd: S, tile: [usize; TILE_QUERIES]) -> [S::Words; TILE_QUERIES] {
        // Only the widest level is certain to have 32 registers.
        let vectors = if S::LINE_VECTORS == 1 { MAX_TILE_VECTORS } else { MAX_TILE_VECTORS / 2 };
        let stride = self.leaf.len();
        let dim = stride - 1;
        let squares = &self.leaf[dim];
        let mut queries: [&[f32]; TILE_QUERIES] = [&[]; TILE_QUERIES];
        for (values, query) in queries.iter_mut().zip(tile) {
            *values = &self.queries[query * stride..][..stride];
        }

        let mut least = [simd.splat_f32(f32::INFINITY); TILE_QUERIES];
        for part in 0..LEAF / S::LANES / vectors {
            let sums = &mut [[simd.zero(); TILE_QUERIES]; MAX_TILE_VECTORS][..vectors];
            for (v, sums) in sums.iter_mut().enumerate() {
                *sums = [simd.load(&squares.0, part * vectors + v); TILE_QUERIES];
            }
            for column in 0..dim {
                for (v, sums) in sums.iter_mut().enumerate() {
                    let offsets = simd.load(&self.leaf[column].0, part * vectors + v);
                    for (sum, query) in sums.iter_mut().zip(&queries) {
                        *sum = simd.add_product_f32(*sum, offsets, simd.splat_f32(query[column]));
                    }
                }
            }
            for sums in &*sums {
                for (least, &sum) in least.iter_mut().zip(sums) {
                    *least = simd.min_f32(*least, sum);
                }
            }
        }

        for (least, query) in least.iter_mut().zip(&queries) {
            *least = simd.add_f32(*least, simd.splat_f32(query[dim]));
        }
        least
    }
}
