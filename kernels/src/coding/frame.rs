//! The coordinates in which filters compute, and the error of an f32 distance in them.

use crate::exact::nearest::quick_squared_distance;
use crate::simd::f32x8::{Cpu, F32x8};
use crate::simd::vectors::greatest_magnitude;
use crate::types::DenseView;

/// The most columns for which the bounds of this module are derived.
pub(crate) const MAX_DIM: usize = 1 << 20;
/// The greatest norm in a frame for which they hold: no square or product overflows.
pub(crate) const MAX_NORM: f32 = (1u64 << 60) as f32;
/// The squared distance of padding, which is greater than any real one.
pub(crate) const FAR: f32 = (1u128 << 126) as f32;
/// 2⁻¹⁰⁰, which is more than a sum of squares or products can lose by underflow.
pub(crate) const TINY: f32 = 1.0 / (1u128 << 100) as f32;

/// A vector x counts as y = σx − μ, with a power of two σ. Each component of y is rounded once.
#[derive(Debug)]
pub(crate) struct Frame {
    dim: usize,
    /// σ.
    pub(crate) scale: f32,
    /// μ, padded with zeros.
    pub(crate) centre: Vec<[f32; 8]>,
    /// Whether vectors are ranked by ‖y − a‖². Otherwise their "squared distance" is −2 y·a, and μ is zero.
    pub(crate) is_euclidean: bool,
}

impl Frame {
    /// The most rows that are read to find a centre.
    pub(crate) const CENTRE_ROWS: usize = 160;

    /// A frame around `rows`, with σ as near to 2^`exponent` as an f32 can be.
    pub(crate) fn around(rows: DenseView<'_>, exponent: i32) -> Self {
        Self::new(&centre_of(rows), exponent, true)
    }

    /// A frame for comparing `rows` with `centroids`, without reading all rows. Some may exceed [`MAX_NORM`] in it.
    pub(crate) fn for_centroids(centroids: DenseView<'_>, rows: DenseView<'_>, is_euclidean: bool) -> Self {
        let centre = if is_euclidean { centre_of(rows) } else { vec![0.0; centroids.dim()] };
        let greatest = centroids.iter().map(greatest_magnitude).fold(greatest_magnitude(&centre), f32::max);
        // By distance, rows are about as large as their centroids. Otherwise they may be of any size.
        let target = if is_euclidean { 40 } else { 10 };
        let exponent = if greatest > 0.0 { target - libm::ilogbf(greatest) } else { 0 };
        Self::new(&centre, exponent, is_euclidean)
    }

    pub(crate) fn new(centre: &[f32], exponent: i32, is_euclidean: bool) -> Self {
        let scale = libm::ldexpf(1.0, exponent.clamp(-126, 127));
        let mut padded = vec![[0.0; 8]; centre.len().div_ceil(8)];
        for (out, x) in padded.as_flattened_mut().iter_mut().zip(centre) {
            *out = x * scale;
        }
        Self { dim: centre.len(), scale, centre: padded, is_euclidean }
    }

    /// Whether typical distances between these rows are well above [`TINY`]. If an outlier is some 10²⁴ times larger
    /// than those, they are not, and no filter can tell one centroid from another.
    pub(crate) fn resolves(&self, rows: DenseView<'_>) -> bool {
        const SAMPLE_ROWS: usize = 16;
        /// How many times [`TINY`] a squared distance must be.
        const HEADROOM: f64 = 1e6;

        let step = rows.rows().div_ceil(SAMPLE_ROWS).max(1);
        let square = |row| quick_squared_distance(rows.row(row - step), rows.row(row));
        let squares = (step..rows.rows()).step_by(step).map(square).filter(|&square| square > 0.0);
        let least = f64::from(TINY) * HEADROOM / f64::from(self.scale).powi(2);
        let votes: i32 = squares.map(|square| if square < least { -1 } else { 1 }).sum();
        votes >= 0
    }

    pub(crate) const fn dim(&self) -> usize {
        self.dim
    }

    /// The error of [`squared_distance`](Self::squared_distance), and of any other sum along a row in eight lanes.
    #[inline(always)]
    pub(crate) fn rounding(&self) -> Rounding {
        Rounding::of_chain(self.dim / 8 + 8)
    }

    /// ‖σx − σc‖² in f32.
    #[inline(always)]
    pub(crate) fn squared_distance(&self, cpu: Cpu, x: &[f32], c: &[f32]) -> f32 {
        let (c, c_tail) = c[..x.len()].as_chunks::<8>();
        let (x, x_tail) = x.as_chunks::<8>();
        let (x_fours, x) = x.as_chunks::<4>();
        let (c_fours, c) = c.as_chunks::<4>();

        let mut sum = cpu.zero();
        if !x_fours.is_empty() {
            let mut sums = [sum; 4];
            for (x, c) in x_fours.iter().zip(c_fours) {
                for at in 0..4 {
                    sums[at] = self.add_square(cpu, sums[at], cpu.load(&x[at]), cpu.load(&c[at]));
                }
            }
            sum = (sums[0] + sums[1]) + (sums[2] + sums[3]);
        }

        for (x, c) in x.iter().zip(c) {
            sum = self.add_square(cpu, sum, cpu.load(x), cpu.load(c));
        }
        if !x_tail.is_empty() {
            sum = self.add_square(cpu, sum, cpu.load_partial(x_tail), cpu.load_partial(c_tail));
        }
        sum.sum()
    }

    /// `sum` + (σx − σc)².
    #[inline(always)]
    pub(crate) fn add_square(&self, cpu: Cpu, sum: F32x8, x: F32x8, c: F32x8) -> F32x8 {
        let scale = cpu.splat(self.scale);
        let difference = x.mul_sub(scale, c * scale);
        difference.mul_add(difference, sum)
    }

    /// A lower and an upper bound on the squared distance, as [`is_euclidean`](Self::is_euclidean) defines it.
    ///
    /// # Error bound
    /// A dot product is off by at most [`rounding`](Self::rounding) times Σ |yᵢaᵢ|. That includes one rounding of each
    /// aᵢ, as from normalising. A factor that underflowed adds 2⁻¹³⁹ times the other, less than 2⁻⁶⁰ in all.
    #[inline(always)]
    pub(crate) fn interval(&self, cpu: Cpu, x: &[f32], c: &[f32]) -> [f32; 2] {
        let rounding = self.rounding();
        if self.is_euclidean {
            let square = self.squared_distance(cpu, x, c);
            return [rounding.lower(square), rounding.upper(square)];
        }

        let scale = cpu.splat(self.scale);
        let mut dot = cpu.zero();
        let mut magnitude = cpu.zero();
        for (x, c) in x.chunks(8).zip(c.chunks(8)) {
            let product = (cpu.load_partial(x) * scale) * (cpu.load_partial(c) * scale);
            dot = dot + product;
            magnitude = magnitude + product.abs();
        }

        let dot = dot.sum();
        let error = magnitude.sum() * rounding.relative + 1.0 / MAX_NORM;
        [-2.0 * (dot + error), -2.0 * (dot - error)]
    }
}

/// A robust centre of the rows: in each column the median of the means of five samples, so that no single outlier moves
/// it.
fn centre_of(rows: DenseView<'_>) -> Vec<f32> {
    let parts = rows.rows().clamp(1, 5);
    let each = rows.rows().min(Frame::CENTRE_ROWS) / parts;
    let mut sums = vec![vec![0.0; rows.dim()]; parts];
    for at in 0..parts * each {
        let row = rows.row(at * (rows.rows() / (parts * each)));
        for (sum, &x) in sums[at % parts].iter_mut().zip(row) {
            *sum += f64::from(x);
        }
    }

    let median = |column: usize| {
        let [a, b, c, d, e] = std::array::from_fn(|part| sums[part % parts][column]);
        // The least and the greatest of four cannot be the median of five.
        let low = a.min(b).max(c.min(d));
        let high = a.max(b).min(c.max(d));
        (e.clamp(low.min(high), low.max(high)) / each.max(1) as f64) as f32
    };
    (0..rows.dim()).map(median).collect()
}

/// How far an f32 sum s of squared differences can be from the real squared distance D.
///
/// # Error bound
/// With u = 2⁻²⁴, a difference carries one factor 1 + δ, |δ| ≤ u. Its square carries two, and n more from the additions
/// that it passes through. Scaling can round a subnormal component by t ≤ 2⁻¹⁴⁹, which changes a square e² by at most
/// 2|e|t + t² ≤ ue² + 2t²/u. No term is negative, so s is within γ = mu / (1 − mu) of D for m = n + 3, apart from
/// underflows of less than [`TINY`]. For mu ≤ 1/4 that gives s(1 − 2mu) ≤ D ≤ s(1 + 2mu). Taking m = n + 8 leaves five
/// units for the roundings of the bounds themselves.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Rounding {
    /// 2mu.
    pub(crate) relative: f32,
}

impl Rounding {
    /// For a sum in which no term passes through more than `additions` roundings.
    #[inline(always)]
    pub(crate) fn of_chain(additions: usize) -> Self {
        let relative = (additions as f32 + 8.0) * f32::EPSILON;
        // Beyond the derivation every lower bound is negative, so that nothing is ever sure.
        Self { relative: if relative <= 0.5 { relative } else { 1.0 } }
    }

    /// At most D; it may be negative.
    #[inline(always)]
    pub(crate) fn lower(self, square: f32) -> f32 {
        square * (1.0 - self.relative) - TINY
    }

    /// At least D.
    #[inline(always)]
    pub(crate) fn upper(self, square: f32) -> f32 {
        square * (1.0 + self.relative) + TINY
    }

    /// Whether the real distance behind `a` is less than the one behind `b`.
    #[inline(always)]
    pub(crate) fn surely_less(self, a: f32, b: f32) -> bool {
        self.upper(a) < self.lower(b)
    }

    /// A sum above this has a greater real distance than the sum `squares`: (1 + γ) / (1 − γ) ≤ 1 + 4mu.
    #[inline(always)]
    pub(crate) fn reach(self, cpu: Cpu, squares: F32x8) -> F32x8 {
        squares.mul_add(cpu.splat(1.0 + 2.0 * self.relative), cpu.splat(TINY))
    }
}
