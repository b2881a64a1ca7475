//! Places vectors in a space where all metrics are distances, and rounds their principal coordinates to bytes.
//!
//! A *placed* vector is a = (x − centre) / step, where x is the row or, for a cosine, its unit vector.
//!
//! # Error bound
//! Each of these maps shortens no distance or leaves it as it is: pulling a into the ball of [`RADIUS`], taking its
//! coordinates h along orthonormal directions, replacing those after a band by their length, and clipping the others to
//! ±[`CLIP`]. Let g be the exact result and c the codes. Then ‖c − c′‖ ≤ ‖a − a′‖ + ‖c − g‖ + ‖c′ − g′‖.
//!
//! ‖c − g‖ is the measured rounding to integers plus the error of computing g. With u = 2⁻²⁴, a coordinate is off by at
//! most (dim + 4) · u · RADIUS, which includes rounding a and the directions to f32. The length of the rest adds
//! depth · u · RADIUS. Normalising moves a by at most γ / step.

use std::ops::RangeInclusive;

use pulp::{Simd, WithSimd};
use rayon::prelude::*;

use crate::platform::aligned::AlignedBuf;
use crate::platform::isa::Level;
use crate::simd::rounding::round;
use crate::simd::search::picks::{median, sample};
use crate::simd::search::{fetch, principal, wide};
use crate::types::{Metric, SearchRows, Watch};

/// Columns of a band.
pub(super) const BAND: usize = 64;
/// The most bands.
pub(crate) const MAX_BANDS: usize = 16;
/// Longer rows are not prepared: their covariance matrix would take too long, and their rounding errors grow too large.
pub(crate) const MAX_DIM: usize = 4_096;
/// Shorter rows than these have only one band, which saves no columns.
pub(crate) const DIMS: RangeInclusive<usize> = 112..=MAX_DIM;
/// The greatest magnitude of a code. Two products of 2 · 90 and 90 fit 16 bits.
pub(super) const CLIP: i8 = 90;
/// Longer vectors are shortened to this many steps, so that an outlier does not widen the error bound of all rows.
const RADIUS: f32 = 512.0;
/// Half the square of a distance of more steps than this no longer fits 16 bits.
const REACH: f64 = 360.0;
/// Nothing is known of a vector that is farther from the centre. Squares of such lengths still fit f32.
const MAX_LENGTH: f64 = 1e15;
/// Rows from which the centre is taken, and rows from which the step and the directions are.
const CENTRE_ROWS: usize = 255;
const SAMPLE_ROWS: usize = 4_096;
/// Each multiplies by the covariance matrix twice. Only the band in which a direction lies matters.
const ITERATIONS: usize = 3;
/// Vectors that are rotated together.
pub(super) const TOGETHER: usize = 32;

/// Bands of a row of `dim` components. A last one that would be mostly padding is left out.
pub(crate) fn bands(dim: usize) -> usize {
    ((dim + BAND / 4) / BAND).clamp(1, MAX_BANDS)
}

/// The centre, step and directions of some rows.
#[derive(Debug)]
pub(crate) struct Projection {
    /// `Cosine` or `L2`.
    pub(crate) metric: Metric,
    pub(crate) step: f64,
    pub(crate) centre: Vec<f32>,
    /// By band and component, the weights of the band's 64 coordinates.
    pub(crate) rotation: AlignedBuf<f32>,
}

/// What is known of a placed vector.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Placed {
    length: f32,
    /// How far its f32 values are from the exact ones at most; infinite if it is too long.
    pub(super) error: f32,
    /// A zero vector has no unit vector, so its cosine is not a function of its distance.
    pub(super) lacks_direction: bool,
}

/// One band of one vector. The sums run over this band and those before it.
#[derive(Debug, Clone, Copy)]
pub(super) struct Coded {
    pub(super) codes: [i8; BAND],
    /// The length of the coordinates after this band.
    pub(super) tail: i32,
    /// ⌈(Σ codes² + tail²) / 2⌉.
    pub(super) half_square: i32,
    /// Σ codes.
    pub(super) sum: i32,
    /// At least ‖c − g‖.
    pub(super) rounding: f32,
}

impl Projection {
    /// Fits a sample of at least one row.
    pub(crate) fn fit(level: Level, rows: SearchRows<'_>, metric: Metric, watch: &Watch) -> Self {
        let mut projection = Self::without_directions(level, rows, metric);
        let (dim, count) = (rows.dim(), (bands(rows.dim()) * BAND).min(rows.dim()));
        let covariance = projection.covariance(level, rows, watch);
        let directions = principal::directions(level, &covariance, (dim, count), ITERATIONS, watch);
        projection.set_directions(&directions);
        projection
    }

    fn without_directions(level: Level, rows: SearchRows<'_>, metric: Metric) -> Self {
        let dim = rows.dim();
        let rotation = AlignedBuf::zeroed(Self::rotation_len(dim));
        let mut projection = Self { metric, step: 1.0, centre: vec![0.0; dim], rotation };
        let mut room = rows.room();
        let mut vector = |index| {
            let row = fetch::row(level, rows, sample(rows, index), &mut room);
            let length = row.iter().map(|&x| f64::from(x).powi(2)).sum::<f64>().sqrt();
            let factor = if metric == Metric::Cosine && length > 0.0 { length.recip() } else { 1.0 };
            row.iter().map(|&x| f64::from(x) * factor).collect::<Vec<_>>()
        };
        let vectors: Vec<_> = (0..CENTRE_ROWS).map(&mut vector).collect();
        for (column, centre) in projection.centre.iter_mut().enumerate() {
            *centre = median(vectors.iter().map(|vector| vector[column]).collect()) as f32;
        }
        let distance =
            |a: &[f64], b: &[f64]| a.iter().zip(b).map(|(a, b)| (a - b).powi(2)).sum::<f64>().sqrt();
        let pairs = [1, 2, 3, 5].iter().flat_map(|&gap| vectors.iter().zip(&vectors[gap..]));
        let mut distances: Vec<f64> = pairs.map(|(a, b)| distance(a, b)).filter(|&d| d > 0.0).collect();
        distances.sort_unstable_by(f64::total_cmp);
        if let Some(&typical) = distances.get(distances.len() / 2) {
            // A pair whose sum has just wrapped looks very near, so hardly any may.
            let farthest = 1.03 * distances[distances.len() * 499 / 500];
            projection.step = farthest.min(2.0 * typical) / REACH;
        }
        projection
    }

    /// The covariance matrix of a sample as padded vectors. A ridge gives it full rank.
    fn covariance(&self, level: Level, rows: SearchRows<'_>, watch: &Watch) -> AlignedBuf<f64> {
        let (dim, count) = (self.dim(), SAMPLE_ROWS.min(rows.rows()));
        let (width, stride) = (dim.next_multiple_of(BAND), wide::padded(dim));
        // The sample twice: column by column, and in the layout of a rotation.
        let (mut columns, mut matrix) = (vec![0.0; width * count], AlignedBuf::zeroed(width * count));
        let mut batch = Batch::new(self);
        for first in (0..count).step_by(TOGETHER) {
            let picked: Vec<u32> =
                (first..count.min(first + TOGETHER)).map(|index| sample(rows, index) as u32).collect();
            level.dispatch(Place { level, batch: &mut batch, rows, picked: &picked });
            for (at, index) in (first..).take(picked.len()).enumerate() {
                let factor = batch.placed[at].shortening();
                for (column, value) in batch.values(at)[..dim].iter().enumerate() {
                    columns[column * count + index] = value * factor;
                    matrix[(column / BAND * count + index) * BAND + column % BAND] = value * factor;
                }
            }
        }
        let mut products = AlignedBuf::zeroed(width * width);
        let tasks = products.par_chunks_mut(TOGETHER * width).zip(columns.par_chunks(TOGETHER * count));
        tasks.filter(|_| !watch.is_cancelled()).for_each(|(out, left)| {
            level.dispatch(Product { left, len: count, matrix: &matrix, out });
        });
        let trace: f64 = (0..dim).map(|at| f64::from(products[at * width + at])).sum();
        let mut covariance = AlignedBuf::zeroed(dim * stride);
        for (at, vector) in covariance.chunks_exact_mut(stride).enumerate() {
            wide::widen(&products[at * width..][..dim], vector);
            vector[at] += (trace / dim as f64).max(1.0) / 100.0;
        }
        covariance
    }

    /// Takes orthonormal padded vectors. A Hadamard matrix mixes those of each band, so that all its coordinates have the
    /// same spread and few are clipped.
    fn set_directions(&mut self, directions: &[f64]) {
        let (dim, stride) = (self.dim(), wide::padded(self.dim()));
        for (at, weights) in self.rotation.as_chunks_mut::<BAND>().0.iter_mut().enumerate() {
            let weight = |lane| directions.get((at / dim * BAND + lane) * stride + at % dim).copied();
            let mut mixed: [f64; BAND] = std::array::from_fn(|lane| weight(lane).unwrap_or(0.0));
            for half in [1, 2, 4, 8, 16, 32] {
                for low in (0..BAND).filter(|low| low & half == 0) {
                    let (a, b) = (mixed[low], mixed[low + half]);
                    (mixed[low], mixed[low + half]) = (a + b, a - b);
                }
            }
            *weights = mixed.map(|weight| (weight / 8.0) as f32);
        }
    }

    pub(crate) fn rotation_len(dim: usize) -> usize {
        bands(dim) * dim * BAND
    }

    pub(crate) fn dim(&self) -> usize {
        self.centre.len()
    }

    /// Values of a placed vector: its components, then zeros up to a whole vector of any instruction set.
    pub(super) fn stride(&self) -> usize {
        self.dim().next_multiple_of(16)
    }

    /// How far normalising moves a placed vector at most.
    fn drift(&self) -> f32 {
        if self.metric == Metric::Cosine { (wide::gamma(self.dim()) / self.step) as f32 } else { 0.0 }
    }

    /// A bound on the error of computing g.
    fn arithmetic_error(&self) -> f32 {
        let (dim, depth) = (self.dim() as f32, (bands(self.dim()) * BAND) as f32);
        self.drift() + (depth.sqrt() * (dim + 8.0) + depth + 16.0) * RADIUS * f32::EPSILON / 2.0
    }
}

impl Placed {
    /// What pulls the vector into the ball.
    fn shortening(self) -> f32 {
        (RADIUS / self.length).min(1.0)
    }
}

/// Up to [`TOGETHER`] vectors on their way to codes.
pub(super) struct Batch<'a> {
    projection: &'a Projection,
    pub(super) placed: Vec<Placed>,
    values: AlignedBuf<f32>,
    rotated: AlignedBuf<f32>,
    vector: AlignedBuf<f64>,
}

impl<'a> Batch<'a> {
    pub(super) fn new(projection: &'a Projection) -> Self {
        Self::with_room(projection, TOGETHER)
    }

    pub(super) fn with_room(projection: &'a Projection, vectors: usize) -> Self {
        let (dim, room) = (projection.dim(), vectors.min(TOGETHER));
        let values = AlignedBuf::zeroed(room * projection.stride());
        let rotated = AlignedBuf::zeroed(room * bands(dim) * BAND);
        Self { projection, placed: Vec::with_capacity(room), values, rotated, vector: wide::vector(dim) }
    }

    /// The padded values of a placed vector.
    #[inline(always)]
    pub(super) fn values(&self, at: usize) -> &[f32] {
        &self.values[at * self.projection.stride()..][..self.projection.stride()]
    }

    /// Appends a vector.
    #[inline(always)]
    pub(super) fn place<S: Simd>(&mut self, simd: S, row: &[f32]) {
        let Projection { metric, step, ref centre, .. } = *self.projection;
        let (vector, stride) = (&mut self.vector[..], self.projection.stride());
        wide::widen(row, vector);
        let lacks_direction = metric == Metric::Cosine && wide::normalise(simd, vector) == 0.0;
        let inverse = step.recip();
        for (x, &centre) in vector.iter_mut().zip(centre) {
            *x = (*x - f64::from(centre)) * inverse;
        }
        let length = wide::dot(simd, vector, vector).sqrt();
        // A vector that is too long keeps its direction, which is all that its bands need.
        let (factor, error) = match length <= MAX_LENGTH {
            true => (1.0, self.projection.drift() + (length as f32).max(1e-9) * f32::EPSILON),
            false => (MAX_LENGTH / length, f32::INFINITY),
        };
        for (out, x) in self.values[self.placed.len() * stride..][..row.len()].iter_mut().zip(vector) {
            *out = (*x * factor) as f32;
        }
        self.placed.push(Placed { length: (length * factor) as f32, error, lacks_direction });
    }

    /// Computes the coordinates of all placed vectors.
    #[inline(always)]
    pub(super) fn rotate<S: Simd>(&mut self, simd: S) {
        let (count, stride) = (self.placed.len(), self.projection.stride());
        let (dim, depth) = (self.projection.dim(), bands(self.projection.dim()) * BAND);
        let (left, out) = (&self.values[..count * stride], &mut self.rotated[..count * depth]);
        product(simd, (left, stride, dim), &self.projection.rotation, out);
    }

    /// Writes the bands of a rotated vector.
    #[inline(always)]
    pub(super) fn code<S: Simd>(&self, simd: S, at: usize, out: &mut Vec<Coded>) {
        let (count, factor) = (bands(self.projection.dim()), self.placed[at].shortening());
        let rotated = self.rotated[at * count * BAND..][..count * BAND].as_chunks::<BAND>().0;
        let mut tails = [0.0f32; MAX_BANDS];
        for band in (1..count).rev() {
            let mut square = simd.splat_f32s(0.0);
            for &x in S::as_simd_f32s(&rotated[band]).0 {
                let x = simd.mul_f32s(x, simd.splat_f32s(factor));
                square = simd.mul_add_f32s(x, x, square);
            }
            tails[band - 1] = tails[band] + simd.reduce_sum_f32s(square);
        }
        let (mut square, mut sum, mut rest) = (0, 0, 0.0);
        let error = self.projection.arithmetic_error();
        out.clear();
        for (coordinates, tail) in rotated.iter().zip(tails) {
            let (mut clipped, mut codes) = ([0.0; BAND], [0; BAND]);
            for (clipped, x) in clipped.iter_mut().zip(coordinates) {
                *clipped = (x * factor).clamp((-CLIP).into(), CLIP.into());
            }
            let rounded = round(simd, &clipped, (1.0, 1.0), &mut codes);
            // Whole numbers below 2²⁴ are summed exactly.
            square += rounded.codes as i32;
            sum += codes.iter().map(|&code| i32::from(code)).sum::<i32>();
            rest += rounded.rest;
            let (length, tail) = (tail.sqrt(), (tail.sqrt() + 0.5) as i32);
            // The sums of the rests are off by less than a thousandth.
            let rounding = (rest + (length - tail as f32).powi(2)).sqrt() * 1.001 + error;
            out.push(Coded { codes, tail, half_square: (square + tail * tail + 1) / 2, sum, rounding });
        }
    }
}

/// Fills a batch with some rows.
pub(super) struct Place<'a, 'p> {
    pub(super) level: Level,
    pub(super) batch: &'a mut Batch<'p>,
    pub(super) rows: SearchRows<'a>,
    pub(super) picked: &'a [u32],
}

impl WithSimd for Place<'_, '_> {
    type Output = ();

    #[inline(always)]
    fn with_simd<S: Simd>(self, simd: S) {
        let Self { level, batch, rows, picked } = self;
        let mut room = rows.room();
        batch.placed.clear();
        for (at, &row) in picked.iter().enumerate() {
            if let Some(&next) = picked.get(at + 1) {
                fetch::prefetch_row(rows, next as usize);
            }
            batch.place(simd, fetch::row(level, rows, row as usize, &mut room));
        }
    }
}

/// [`product`] of vectors without padding.
struct Product<'a> {
    left: &'a [f32],
    len: usize,
    matrix: &'a [f32],
    out: &'a mut [f32],
}

impl WithSimd for Product<'_> {
    type Output = ();

    #[inline(always)]
    fn with_simd<S: Simd>(self, simd: S) {
        product(simd, (self.left, self.len, self.len), self.matrix, self.out);
    }
}

/// Multiplies vectors of `len` values, `stride` apart, by a matrix in the layout of [`Projection::rotation`].
#[inline(always)]
fn product<S: Simd>(simd: S, (left, stride, len): (&[f32], usize, usize), matrix: &[f32], out: &mut [f32]) {
    let (count, width) = (left.len() / stride, matrix.len() / len);
    for (band, weights) in matrix.chunks_exact(len * BAND).enumerate() {
        let (weights, mut first) = (weights.as_chunks().0, 0);
        while first < count {
            let (left, out) = (&left[first * stride..], &mut out[first * width + band * BAND..]);
            // AVX2 has 16 registers, and the others 32.
            first += match count - first {
                4.. if S::F32_LANES == 8 => tile::<S, 4, 2>(simd, (left, stride), weights, (out, width)),
                4.. => tile::<S, 4, 4>(simd, (left, stride), weights, (out, width)),
                _ => tile::<S, 1, 4>(simd, (left, stride), weights, (out, width)),
            };
        }
    }
}

/// One band of `R` vectors, `V` registers at a time; returns `R`.
#[inline(always)]
fn tile<S: Simd, const R: usize, const V: usize>(
    simd: S,
    (left, stride): (&[f32], usize),
    weights: &[[f32; BAND]],
    (out, width): (&mut [f32], usize),
) -> usize {
    let mut rows: [&[f32]; R] = [&[]; R];
    for (r, row) in rows.iter_mut().enumerate() {
        *row = &left[r * stride..][..weights.len()];
    }
    for part in 0..BAND / (V * S::F32_LANES) {
        let mut sums = [[simd.splat_f32s(0.0); V]; R];
        for (at, weights) in weights.iter().enumerate() {
            let weights = &S::as_simd_f32s(weights).0[part * V..][..V];
            for r in 0..R {
                let value = simd.splat_f32s(rows[r][at]);
                for v in 0..V {
                    sums[r][v] = simd.mul_add_f32s(value, weights[v], sums[r][v]);
                }
            }
        }
        for (r, sums) in sums.iter().enumerate() {
            S::as_mut_simd_f32s(&mut out[r * width..][..BAND]).0[part * V..][..V].copy_from_slice(sums);
        }
    }
    R
}
