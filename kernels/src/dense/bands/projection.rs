//! The PCA of the bands: a matrix M in fixed point whose rows are nearly orthonormal.
//!
//! # Error bound
//! The *defect* η is the measured Frobenius norm of MMᵀ − I. There is an exactly orthonormal Q with M = SQ and
//! ‖S² − I‖ ≤ η, so Ma·Mr is within η‖a‖‖r‖ of Qa·Qr. The rest of a·r lies outside the directions, and is at most the
//! product of two lengths with squares of ‖v‖² − ‖Qv‖² ≤ (1 + η)‖v‖² − ‖Mv‖².

use bytemuck::cast_slice_mut;
use rayon::prelude::*;

use super::CodedCentroids;
use super::fixed::{Fixed, MIN_LENGTH, Matrix, dot, rounding};
use crate::coding::{SEGMENT, fetch, principal, sample, wide};
use crate::platform::aligned::AlignedBuf;
use crate::platform::isa::Level;
use crate::simd::f32x8::Cpu;
use crate::types::{Cancellation, SearchRows};

/// Columns of a band.
pub(crate) const BAND: usize = SEGMENT;
pub(super) const MAX_BANDS: usize = 16;
/// Longer rows are not prepared: their covariance matrix would take too long.
pub(crate) const MAX_DIM: usize = 4_096;
/// Rows from which the directions are taken.
const SAMPLE_ROWS: usize = 8_192;
/// Rows of the covariance matrix that one task computes.
const TASK_ROWS: usize = 16;
/// Each multiplies by the covariance matrix twice. Only the band in which a direction lies matters.
const ITERATIONS: usize = 3;

/// Bands of a row of `dim` components. A last one that would be mostly padding is left out.
pub(crate) fn bands(dim: usize) -> usize {
    dim.saturating_sub(BAND / 4).div_ceil(BAND).clamp(1, MAX_BANDS)
}

#[derive(Debug)]
pub(crate) struct Projection {
    pub(crate) dim: usize,
    /// M is `step` times this.
    pub(crate) matrix: Matrix,
    pub(crate) step: f32,
    pub(crate) defect: f32,
}

impl Projection {
    /// Fits a sample of at least one row.
    pub(crate) fn fit(
        level: Level,
        centroids: &CodedCentroids,
        rows: SearchRows<'_>,
        cancellation: &Cancellation,
    ) -> Self {
        let dim = rows.dim();
        let depth = bands(dim) * BAND;
        // Short vectors count as padded with zeros, so that there are enough orthonormal directions.
        let width = dim.max(depth);

        let covariance = covariance(level, centroids, rows, width, cancellation);
        let mut directions =
            principal::directions(level, &covariance, width, depth, ITERATIONS, cancellation);
        for band in directions.chunks_exact_mut(BAND * wide::padded(width)) {
            mix(band);
        }
        Self::round(dim, &directions)
    }

    /// Takes a vector of at most unit length for each column of the bands.
    pub(super) fn round(dim: usize, directions: &[f64]) -> Self {
        let depth = bands(dim) * BAND;
        let peak: f64 = directions.iter().fold(0.25, |most, x| x.abs().max(most));
        let step = (peak / 32_766.0) as f32;
        let integers: Vec<i16> = directions.iter().map(|x| (x / f64::from(step)).round() as i16).collect();
        let rows = Vec::from_iter(integers.chunks_exact(integers.len() / depth));

        let mut matrix = Matrix::zeroed(depth, dim);
        let mut pairs = vec![0; dim.div_ceil(2)];
        for (at, row) in rows.iter().enumerate() {
            cast_slice_mut(&mut pairs)[..dim].copy_from_slice(&row[..dim]);
            matrix.set_row(at, &pairs);
        }

        // MMᵀ − I is symmetric, so each entry below its diagonal counts twice.
        let rows: Vec<Vec<f32>> = rows.iter().map(|row| row.iter().map(|&x| x.into()).collect()).collect();
        let squares = (0..depth).into_par_iter().map(|i| {
            let product = |j: usize| dot(&rows[i], &rows[j]) * f64::from(step).powi(2);
            (product(i) - 1.0).powi(2) + 2.0 * (0..i).map(|j| product(j).powi(2)).sum::<f64>()
        });
        Self { dim, matrix, step, defect: squares.sum::<f64>().sqrt() as f32 }
    }

    /// ε of the bound in [`codes`](super::codes).
    pub(super) fn epsilon(&self) -> f32 {
        1.01 * (self.defect + 3.0 * rounding(self.dim)) + 1e-4
    }

    /// The coordinates of each vector.
    pub(super) fn rotate(&self, level: Level, vectors: &[&Fixed]) -> Vec<Vec<f32>> {
        self.matrix.times(level, self.step, vectors)
    }

    /// For each band of a vector its length, and that of its *tail*: all that follows it.
    #[inline(always)]
    pub(super) fn lengths(&self, cpu: Cpu, vector: &Fixed, coordinates: &[f32]) -> [[f32; 2]; MAX_BANDS] {
        let mut lengths = [[0.0; 2]; MAX_BANDS];
        let mut total = 0.0;
        for (band, [square, _]) in coordinates.as_chunks::<BAND>().0.iter().zip(&mut lengths) {
            let mut sum = cpu.zero();
            for x in band.as_chunks().0 {
                sum = cpu.load(x).mul_add(cpu.load(x), sum);
            }
            *square = sum.sum();
            total += *square;
        }

        // From the last band to the first, starting with what lies outside all directions.
        let whole = (1.0 + self.epsilon()) * vector.square.max(MIN_LENGTH * MIN_LENGTH);
        let mut tail =
            if coordinates.len() < self.dim && whole.is_finite() { (whole - total).max(0.0) } else { 0.0 };
        for band in lengths[..coordinates.len() / BAND].iter_mut().rev() {
            let [square, _] = *band;
            *band = [square.sqrt(), tail.sqrt()];
            tail += square;
        }
        lengths
    }
}

/// The covariance matrix of a sample, as `width` padded vectors. The rows get one length, so that no outlier chooses
/// the directions, and a ridge gives it full rank.
fn covariance(
    level: Level,
    centroids: &CodedCentroids,
    rows: SearchRows<'_>,
    width: usize,
    cancellation: &Cancellation,
) -> AlignedBuf<f64> {
    let dim = rows.dim();
    let count = SAMPLE_ROWS.min(rows.rows());
    let mut scratch = rows.scratch();
    let mut columns = vec![Vec::with_capacity(count); dim];
    for index in 0..count {
        if cancellation.is_cancelled() {
            break;
        }
        let row = fetch::row(level, rows, sample::nth(rows.rows(), index), &mut scratch);
        let (values, _) = centroids.place(row);
        let inverse = dot(&values, &values).sqrt().recip() as f32;
        if inverse.is_normal() {
            for (column, x) in columns.iter_mut().zip(values) {
                column.push(x * inverse);
            }
        }
    }
    for column in &mut columns {
        column.resize(count, 0.0);
    }

    let columns = Vec::from_iter(columns.into_iter().map(|column| Fixed::new(&column)));
    let mut matrix = Matrix::zeroed(dim, count);
    for (at, column) in columns.iter().enumerate() {
        matrix.set_row(at, &column.pairs);
    }

    let stride = wide::padded(width);
    let mut covariance = AlignedBuf::zeroed(width * stride);
    let tasks = covariance.par_chunks_mut(TASK_ROWS * stride).zip(columns.par_chunks(TASK_ROWS));
    tasks.for_each(|(out, own)| {
        if cancellation.is_cancelled() {
            return;
        }
        let products = matrix.times(level, 1.0, &Vec::from_iter(own));
        for (out, products) in out.chunks_exact_mut(stride).zip(products) {
            for ((out, x), other) in out.iter_mut().zip(products).zip(&columns) {
                *out = f64::from(x * other.step);
            }
        }
    });

    let ridge = count as f64 / dim as f64 / 100.0;
    for diagonal in covariance.iter_mut().step_by(stride + 1) {
        *diagonal += ridge;
    }
    covariance
}

/// Mixes the directions of one band by a Hadamard matrix, so that all its coordinates have the same spread.
fn mix(directions: &mut [f64]) {
    let stride = directions.len() / BAND;
    for half in [1, 2, 4, 8, 16, 32].map(|rows| rows * stride) {
        for both in directions.chunks_exact_mut(2 * half) {
            let (low, high) = both.split_at_mut(half);
            for (a, b) in low.iter_mut().zip(high) {
                (*a, *b) = (*a + *b, *a - *b);
            }
        }
    }

    // The rows of the Hadamard matrix are √64 long.
    for x in directions {
        *x /= 8.0;
    }
}
