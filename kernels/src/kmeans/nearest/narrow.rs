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
use crate::types::DenseView;

/// The most columns of a short row.
pub(crate) const MAX_COLUMNS: usize = 64;
/// Centroids whose keys are in registers at once.
pub(crate) const TILE: usize = 4;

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

    /// The keys of sixteen rows for the centroids of one tile.
    #[inline(always)]
    pub(crate) fn keys(&self, cpu: Cpu, rows: &LaneRows, tile: usize) -> [[F32x8; 2]; TILE] {
        let tile = &self.tiles[tile * (self.dim + 1)..][..=self.dim];
        let mut keys = [[cpu.zero(); 2]; TILE];
        for (keys, &offset) in keys.iter_mut().zip(&tile[0]) {
            *keys = [cpu.splat(offset); 2];
        }
        for (y, factors) in rows.columns.iter().zip(&tile[1..]) {
            for (keys, &factor) in keys.iter_mut().zip(factors) {
                *keys = [y[0].mul_add(cpu.splat(factor), keys[0]), y[1].mul_add(cpu.splat(factor), keys[1])];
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
    fn least_keys(&self, cpu: Cpu, frame: &Frame, rows: &LaneRows) -> ([u32; 16], u32) {
        // A key carries its centroid's position in the panel in its four lowest bits.
        let high_bits = cpu.splat(f32::from_bits(!15));
        let low_bits = cpu.splat(f32::from_bits(15));
        let mut least = [cpu.splat(FAR); 2];
        let mut second = [cpu.splat(FAR); 2];
        let mut best_panels = [cpu.zero(); 2];
        let mut positions = [cpu.zero(); PANEL];
        for (position, out) in (0..).zip(&mut positions) {
            *out = cpu.splat(f32::from_bits(position));
        }

        for first in (0..self.len).step_by(PANEL) {
            let before = least;
            let tiles = first / TILE..self.len.div_ceil(TILE);
            for (tile, positions) in tiles.zip(positions.as_chunks::<TILE>().0) {
                let keys = self.keys(cpu, rows, tile);
                for at in 0..TILE {
                    for half in 0..2 {
                        let key = (keys[at][half] & high_bits) | positions[at];
                        second[half] = key.max(least[half]).min(second[half]);
                        least[half] = key.min(least[half]);
                    }
                }
            }
            for half in 0..2 {
                let here = cpu.splat(f32::from_bits(first as u32));
                best_panels[half] = before[half].le(least[half]).select(best_panels[half], here);
            }
        }

        // The least key decides if the second least exceeds it by the margin.
        let mut ids = [[0.0; 8]; 2];
        let mut sure = 0;
        for half in 0..2 {
            ids[half] = (best_panels[half] | (least[half] & low_bits)).to_array();
            let reach = least[half] + margin(cpu, frame, self.longest, rows.squares[half], least[half]);
            let is_in_range = rows.squares[half].le(cpu.splat(MAX_NORM * MAX_NORM));
            sure |= (reach.le(second[half]) & is_in_range).signs() << (8 * half);
        }
        (bytemuck::cast(ids), sure)
    }
}

/// Sixteen rows in the frame, one in each lane.
pub(crate) struct LaneRows {
    columns: [[F32x8; 2]; MAX_COLUMNS],
    /// Y.
    squares: [F32x8; 2],
}

impl LaneRows {
    #[inline(always)]
    pub(crate) fn new(cpu: Cpu) -> Self {
        Self { columns: [[cpu.zero(); 2]; MAX_COLUMNS], squares: [cpu.zero(); 2] }
    }

    /// Replaces the first or the second eight rows.
    #[inline(always)]
    pub(crate) fn fill(&mut self, cpu: Cpu, frame: &Frame, half: usize, rows: &EightRows<'_>) {
        let scale = cpu.splat(frame.scale);
        let mut square = cpu.zero();
        let centre = &frame.centre.as_flattened().as_chunks::<4>().0[..frame.dim().div_ceil(4)];
        for (quad, (out, centre)) in self.columns.as_chunks_mut::<4>().0.iter_mut().zip(centre).enumerate() {
            let columns = cpu.columns(rows, quad);
            for at in 0..4 {
                let y = columns[at].mul_sub(scale, cpu.splat(centre[at]));
                out[at][half] = y;
                square = y.mul_add(y, square);
            }
        }
        self.squares[half] = square;
    }

    /// Lower bounds on the squared distances behind the keys of eight rows.
    #[inline(always)]
    pub(crate) fn lower(&self, cpu: Cpu, frame: &Frame, half: usize, keys: F32x8) -> F32x8 {
        self.squares[half].mul_add(cpu.splat(1.0 - relative_error(frame.dim())), keys) - cpu.splat(TINY)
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
    cpu.run(
        #[inline(always)]
        || {
            let mut lanes = LaneRows::new(cpu);
            let mut squares = vec![[cpu.zero(); 2]; panels];
            let mut candidates = vec![0; panels * PANEL + 8];
            let mut scratch = Vec::new();

            for (first, out) in (0usize..).step_by(16).zip(out.chunks_mut(16)) {
                for half in 0..2 {
                    let row = |lane: usize| rows.row((first + 8 * half + lane).min(rows.rows() - 1));
                    lanes.fill(cpu, frame, half, &EightRows::new(rows.dim(), row));
                }

                let (mut ids, sure) = centroids.least_keys(cpu, frame, &lanes);
                let unsure = !sure & ((1 << out.len()) - 1);
                for lane in bits(unsure) {
                    let x = rows.row(first + lane);
                    let is_in_range = lanes.squares[lane / 8].to_array()[lane % 8] <= MAX_NORM * MAX_NORM;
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
        },
    );
}
