//! The filter for short rows: f32 products with one row in each lane, and no codes.
//!
//! # Error bound
//! Let y be a row and a a centroid in the frame, with d columns, Y = ‖y‖², A = ‖a‖² and u = 2⁻²⁴. Their squared
//! distance is D = Y + (A − 2 y·a). Rounding y and a changes D by at most 4u(Y + A). The two squares are off by du(Y +
//! A), and the chain that adds the products to A by du(A + 2‖y‖‖a‖) ≤ du(Y + 2A). With the last additions that is less
//! than γ(Y + A) for γ = (4d + 16)u, apart from underflows of less than [`TINY`].
//!
//! So the *key* K = (1 − γ)A − 2 y·a satisfies K + (1 − γ)Y ≤ D ≤ K + (1 − γ)Y + 2γ(Y + A). Each centroid carries its
//! own error, and a distant one does not loosen the bounds of the others.

use super::{MAX_CANDIDATES, PreparedCentroids, UNDECIDED};
use crate::coding::{FAR, Frame, MAX_NORM, PANEL, Rounding, TINY};
use crate::simd::f32x8::{Cpu, EightRows, F32x8, append, bits};
use crate::simd::{F32x16, FloatSimd, with_floats};
use crate::types::DenseView;

/// The most columns of a short row.
pub(crate) const MAX_COLUMNS: usize = 64;
/// Centroids whose keys are in registers at once.
pub(crate) const TILE: usize = 4;
/// The most vectors of sixteen rows whose keys are in registers at once.
pub(crate) const MAX_VECTORS: usize = 2;

/// How many of them a level takes.
#[inline(always)]
pub(crate) const fn row_vectors<S: FloatSimd>(_: S) -> usize {
    S::SUMS / TILE
}

/// γ.
#[inline(always)]
fn relative_error(dim: usize) -> f32 {
    (2 * dim + 8) as f32 * f32::EPSILON
}

/// Calls `set` with the terms of a centroid's keys: (1 − γ)A at 0, and −2a from 1 on. Returns ‖a‖.
pub(super) fn key_terms(frame: &Frame, centroid: &[f32], mut set: impl FnMut(usize, f32)) -> f32 {
    let mut square = 0.0f32;
    for (column, (c, centre)) in centroid.iter().zip(frame.centre.as_flattened()).enumerate() {
        let a = c * frame.scale - centre;
        set(column + 1, -2.0 * a);
        square += a * a;
    }
    set(0, if frame.is_euclidean { square * (1.0 - relative_error(frame.dim())) } else { 0.0 });
    square.sqrt()
}

/// By how much another key must exceed the `least` for its centroid to be farther, given Y and the greatest ‖a‖.
///
/// # Error bound
/// The interval of the least key is 2γ(Y + A) wide. Since ‖a‖ ≤ ‖y‖ + √D, A ≤ 2Y + 2D, and γ(7Y + 5(K + Y)) covers
/// that width. Without the squares, each of two keys is off by less than γ‖y‖‖a‖. Replacing four bits moves each
/// key by less than 32u of itself.
#[inline(always)]
pub(super) fn margin(cpu: Cpu, frame: &Frame, longest: f32, squares: F32x8, least: F32x8) -> F32x8 {
    let width = if frame.is_euclidean {
        squares.mul_add(cpu.splat(12.0), least * cpu.splat(5.0))
    } else {
        (squares + cpu.splat(TINY)).sqrt() * cpu.splat(2.0 * longest)
    };
    let replaced = least.abs().mul_add(cpu.splat(36.0 * f32::EPSILON), cpu.splat(TINY));
    width.mul_add(cpu.splat(relative_error(frame.dim())), replaced)
}

/// Centroids in two layouts, each padded to whole panels with centroids that are far from every row.
pub(crate) struct FloatCentroids {
    dim: usize,
    len: usize,
    /// For rows in lanes. Each tile has the [`key_terms`] of its centroids.
    tiles: Vec<[f32; TILE]>,
    /// For a single row: `[panel][column][lane]`, scaled but not centred.
    panels: Vec<[[f32; 8]; 2]>,
    /// The greatest ‖a‖.
    longest: f32,
}

impl FloatCentroids {
    pub(crate) fn new<'a>(frame: &Frame, centroids: impl ExactSizeIterator<Item = &'a [f32]>) -> Self {
        let dim = frame.dim();
        let len = centroids.len();
        let mut tiles = vec![[0.0; TILE]; len.next_multiple_of(PANEL) / TILE * (dim + 1)];
        for offsets in tiles.iter_mut().step_by(dim + 1) {
            *offsets = [FAR; TILE];
        }
        let mut panels = vec![[[f32::INFINITY; 8]; 2]; len.div_ceil(PANEL) * dim];

        let mut longest = 0.0f32;
        for (slot, centroid) in centroids.enumerate() {
            let tile = &mut tiles[slot / TILE * (dim + 1)..];
            let panel = &mut panels[slot / PANEL * dim..];
            let norm = key_terms(frame, centroid, |at, term| tile[at][slot % TILE] = term);
            longest = longest.max(norm);
            for (lanes, c) in panel.iter_mut().zip(centroid) {
                lanes.as_flattened_mut()[slot % PANEL] = c * frame.scale;
            }
        }
        Self { dim, len, tiles, panels, longest }
    }

    /// The keys of each vector of rows for the centroids of one tile.
    #[inline(always)]
    pub(crate) fn keys<S: FloatSimd>(
        &self,
        simd: S,
        rows: &LaneRows,
        tile: usize,
    ) -> [[S::Floats; MAX_VECTORS]; TILE] {
        let tile = &self.tiles[tile * (self.dim + 1)..][..=self.dim];
        let mut keys = [[simd.zero(); MAX_VECTORS]; TILE];
        for (keys, &offset) in keys.iter_mut().zip(&tile[0]) {
            *keys = [simd.splat(offset); MAX_VECTORS];
        }
        for (y, factors) in rows.columns.iter().zip(&tile[1..]) {
            for (keys, &factor) in keys.iter_mut().zip(factors) {
                for v in 0..row_vectors(simd) {
                    keys[v] = simd.load(&y[v]).mul_add(simd.splat(factor), keys[v]);
                }
            }
        }
        keys
    }

    /// Writes the squared distances of one row from as many panels as fit `out`, and returns the least in every lane.
    /// They are chains of squared differences, so their [`Rounding`] is relative even for rows far from the centre.
    #[inline(always)]
    pub(crate) fn distances(
        &self,
        cpu: Cpu,
        frame: &Frame,
        x: &[f32],
        first: usize,
        out: &mut [[F32x8; 2]],
    ) -> F32x8 {
        let scale = cpu.splat(frame.scale);
        let mut least = cpu.splat(FAR);
        for (panel, out) in (first..).zip(out) {
            let mut sums = [cpu.zero(); 2];
            for (&x, lanes) in x.iter().zip(&self.panels[panel * self.dim..][..self.dim]) {
                for (sum, lanes) in sums.iter_mut().zip(lanes) {
                    let difference = cpu.splat(x).mul_sub(scale, cpu.load(lanes));
                    *sum = difference.mul_add(difference, *sum);
                }
            }
            *out = sums;
            least = sums[0].min(sums[1]).min(least);
        }
        least.least()
    }

    /// The centroid with the least key for each row, and a bit for each row that it is surely nearest to.
    #[inline(always)]
    fn least_keys<S: FloatSimd>(
        &self,
        simd: S,
        frame: &Frame,
        rows: &LaneRows,
    ) -> ([u32; 16 * MAX_VECTORS], u32) {
        // A key carries its centroid's position in the panel in its four lowest bits.
        let high_bits = simd.splat(f32::from_bits(!15));
        let low_bits = simd.splat(f32::from_bits(15));
        let positions: [f32; PANEL] = std::array::from_fn(|position| f32::from_bits(position as u32));
        let mut least = [simd.splat(FAR); MAX_VECTORS];
        let mut second = [simd.splat(FAR); MAX_VECTORS];
        let mut best_panels = [simd.zero(); MAX_VECTORS];

        for first in (0..self.len).step_by(PANEL) {
            let before = least;
            let tiles = first / TILE..self.len.div_ceil(TILE);
            for (tile, positions) in tiles.zip(positions.as_chunks::<TILE>().0) {
                let keys = self.keys(simd, rows, tile);
                for at in 0..TILE {
                    for v in 0..row_vectors(simd) {
                        let key = (keys[at][v] & high_bits) | simd.splat(positions[at]);
                        second[v] = key.max(least[v]).min(second[v]);
                        least[v] = key.min(least[v]);
                    }
                }
            }
            let here = simd.splat(f32::from_bits(first as u32));
            for v in 0..row_vectors(simd) {
                best_panels[v] = here.replace(before[v].le(least[v]), best_panels[v]);
            }
        }

        // The least key decides if the second least exceeds it by the margin.
        let mut ids = [[0.0; 16]; MAX_VECTORS];
        let mut sure = 0;
        for v in 0..row_vectors(simd) {
            let squares = simd.load(&rows.squares[v]);
            let low = margin(simd.cpu(), frame, self.longest, squares.halves()[0], least[v].halves()[0]);
            let high = margin(simd.cpu(), frame, self.longest, squares.halves()[1], least[v].halves()[1]);
            let is_clear = (least[v] + simd.join([low, high])).at_most(second[v]);
            let is_in_range = squares.at_most(simd.splat(MAX_NORM * MAX_NORM));
            sure |= (is_clear & is_in_range) << (16 * v);
            ids[v] = (best_panels[v] | (least[v] & low_bits)).to_array();
        }
        (bytemuck::cast(ids), sure)
    }
}

/// Vectors of sixteen rows in the frame, one in each lane.
#[repr(align(64))]
pub(crate) struct LaneRows {
    columns: [[[f32; 16]; MAX_VECTORS]; MAX_COLUMNS],
    /// Y.
    squares: [[f32; 16]; MAX_VECTORS],
}

impl LaneRows {
    pub(crate) const ZERO: Self =
        Self { columns: [[[0.0; 16]; MAX_VECTORS]; MAX_COLUMNS], squares: [[0.0; 16]; MAX_VECTORS] };

    /// Puts `row(lane)` into each lane of one vector.
    #[inline(always)]
    pub(crate) fn fill<'a>(
        &mut self,
        simd: impl FloatSimd,
        frame: &Frame,
        vector: usize,
        row: impl Fn(usize) -> &'a [f32],
    ) {
        let first_rows = EightRows::new(frame.dim(), &row);
        let last_rows = EightRows::new(frame.dim(), |lane| row(8 + lane));
        let scale = simd.splat(frame.scale);
        let centre = &frame.centre.as_flattened().as_chunks::<4>().0[..frame.dim().div_ceil(4)];

        let mut squares = simd.zero();
        for (quad, (out, centre)) in self.columns.as_chunks_mut::<4>().0.iter_mut().zip(centre).enumerate() {
            let low = simd.cpu().columns(&first_rows, quad);
            let high = simd.cpu().columns(&last_rows, quad);
            for at in 0..4 {
                let y = simd.join([low[at], high[at]]).mul_sub(scale, simd.splat(centre[at]));
                out[at][vector] = y.to_array();
                squares = y.mul_add(y, squares);
            }
        }
        self.squares[vector] = squares.to_array();
    }

    /// Lower bounds on the squared distances behind the keys of one vector.
    #[inline(always)]
    pub(crate) fn lower<S: FloatSimd>(
        &self,
        simd: S,
        frame: &Frame,
        vector: usize,
        keys: S::Floats,
    ) -> S::Floats {
        let factor = simd.splat(1.0 - relative_error(frame.dim()));
        simd.load(&self.squares[vector]).mul_add(factor, keys) - simd.splat(TINY)
    }
}

/// Writes the nearest centroid of each row, or [`UNDECIDED`].
pub(super) fn label(
    nearest: &PreparedCentroids<'_>,
    centroids: &FloatCentroids,
    rows: DenseView<'_>,
    out: &mut [u32],
) {
    let cpu = Cpu::of(nearest.level);
    let frame = &nearest.frame;
    let panels = centroids.len.div_ceil(PANEL);
    with_floats!(nearest.level, |simd| {
        let mut lanes = LaneRows::ZERO;
        let mut squares = vec![[cpu.zero(); 2]; panels];
        let mut candidates = vec![0; panels * PANEL + 8];
        let mut scratch = Vec::new();

        let step = 16 * row_vectors(simd);
        for (first, out) in (0usize..).step_by(step).zip(out.chunks_mut(step)) {
            for v in 0..row_vectors(simd) {
                lanes.fill(simd, frame, v, |lane| rows.row((first + 16 * v + lane).min(rows.rows() - 1)));
            }

            let (mut ids, sure) = centroids.least_keys(simd, frame, &lanes);
            let unsure = !sure & u32::MAX >> (32 - out.len());
            for lane in bits(unsure) {
                let x = rows.row(first + lane);
                let is_in_range = lanes.squares.as_flattened()[lane] <= MAX_NORM * MAX_NORM;
                ids[lane] = if frame.is_euclidean && is_in_range {
                    let least = centroids.distances(cpu, frame, x, 0, &mut squares);
                    let reach = Rounding::of_chain(x.len()).reach(cpu, least);
                    let mut len = 0;
                    for (part, squares) in squares.as_flattened().iter().enumerate() {
                        len = append(&mut candidates, len, 8 * part, squares.at_most(reach));
                    }
                    nearest.decide(x, candidates[..len].iter().copied())
                } else if is_in_range && centroids.len <= 2 * MAX_CANDIDATES {
                    let all: [u32; 2 * MAX_CANDIDATES] = std::array::from_fn(|id| id as u32);
                    nearest.refine(cpu, x, &all[..centroids.len], &mut scratch)
                } else {
                    UNDECIDED
                };
            }
            out.copy_from_slice(&ids[..out.len()]);
        }
    });
}
