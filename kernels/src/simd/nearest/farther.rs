//! The seeding filter: finds the rows that a new centroid cannot be nearer to than their current one.

use pulp::{Simd, WithSimd};

use super::centroids::Limits;
use super::{ByteCentroids, BytePoints, SIDE};
use crate::platform::isa::Level;
use crate::simd::tile::{self, Dots, Sink};

/// Lists a row of `points` and a centroid in `near` for all pairs but those whose distance is surely no less
/// than the row's in `squares`. Distances are squared and in the frame of the rows.
pub(crate) fn perhaps_nearer(
    level: Level,
    points: &BytePoints,
    centroids: &ByteCentroids,
    squares: &[f32],
    near: &mut Vec<(u32, u32)>,
) {
    for_near_pairs(level, points, centroids, squares, |row, id, _, _| near.push((row, id)));
}

/// For each centroid the rows that [`perhaps_nearer`] lists, and a bound on what it can take off the sum of `squares`.
///
/// # Error bound
/// Let d be what [`farther_than`](ByteCentroids::farther_than) raises a row's square to, and m the excess of a key over
/// the limit (‖y‖² − d)/2 − E. The real squared distance is ‖y‖² − 2K ≥ d − 2m. Its f32 sum keeps at least the share of
/// it that takes d back to the square, so the sum is at least the square less 2m. The bound is Σ 2m, in f64; it is NaN or
/// infinite where nothing is known.
pub(crate) fn perhaps_gains(
    level: Level,
    points: &BytePoints,
    centroids: &ByteCentroids,
    squares: &[f32],
) -> Vec<Gain> {
    let mut gains = vec![Gain::default(); centroids.len()];
    for_near_pairs(level, points, centroids, squares, |row, id, key, limit| {
        let gain = &mut gains[id as usize];
        gain.rows.push(row);
        gain.most += 2.0 * (f64::from(key) - f64::from(limit));
    });
    gains
}

/// What a new centroid may change.
#[derive(Debug, Clone, Default)]
pub(crate) struct Gain {
    /// The rows that it may be nearer to.
    pub(crate) rows: Vec<u32>,
    /// No less than what their squared distances lose in all.
    pub(crate) most: f64,
}

/// Calls `near` with the row, the centroid, the key and the limit of each pair that is not surely far.
fn for_near_pairs(
    level: Level,
    points: &BytePoints,
    centroids: &ByteCentroids,
    squares: &[f32],
    near: impl FnMut(u32, u32, f32, f32),
) {
    let limits = level.dispatch(AllLimits { points, centroids, squares });
    let mut sink = Nearer { centroids, limits: &limits, near };
    let (blocks, panels) = (0..centroids.rows().blocks(), 0..limits.len());
    tile::products(level, centroids.rows(), blocks, points.panels(), panels, &mut sink);
}

/// The limits of each panel.
struct AllLimits<'a> {
    points: &'a BytePoints,
    centroids: &'a ByteCentroids,
    squares: &'a [f32],
}

impl WithSimd for AllLimits<'_> {
    type Output = Vec<Limits>;

    #[inline(always)]
    fn with_simd<S: Simd>(self, _: S) -> Vec<Limits> {
        let mut limits = Vec::with_capacity(self.squares.len().div_ceil(SIDE));
        for (panel, squares) in self.squares.chunks(SIDE).enumerate() {
            let mut padded = [0.0; SIDE];
            padded[..squares.len()].copy_from_slice(squares);
            let mut of_panel = self.centroids.farther_than(self.points.terms(panel), &padded);
            of_panel.limits[squares.len()..].fill(f32::INFINITY);
            limits.push(of_panel);
        }
        limits
    }
}

struct Nearer<'a, F> {
    centroids: &'a ByteCentroids,
    limits: &'a [Limits],
    near: F,
}

impl<F: FnMut(u32, u32, f32, f32)> Sink for Nearer<'_, F> {
    #[inline(always)]
    fn take<S: Simd>(&mut self, _: S, block: usize, panel: usize, dots: &Dots) {
        let (first, first_row) = (block * SIDE, (panel * SIDE) as u32);
        let centroids = &self.centroids.of_block(block)[..(self.centroids.len() - first).min(SIDE)];
        let Limits { scales, limits } = self.limits[panel];
        for ((id, centroid), dots) in (first as u32..).zip(centroids).zip(dots) {
            let (mut keys, mut reached) = ([0.0; SIDE], 0u32);
            for lane in 0..SIDE {
                keys[lane] = (dots[lane] as f32).mul_add(scales[lane] * centroid.scale, centroid.offset);
                // A limit that is no number says nothing is far.
                let far = keys[lane] <= limits[lane];
                reached |= u32::from(!far) << lane;
            }
            while reached != 0 {
                let lane = reached.trailing_zeros() as usize;
                (self.near)(first_row + lane as u32, id, keys[lane], limits[lane]);
                reached &= reached - 1;
            }
        }
    }
}
