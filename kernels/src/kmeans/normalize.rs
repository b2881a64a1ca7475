//! Scales rows and centroids to norm 1, for spherical k-means.

use rayon::prelude::*;

use super::dense::is_worth_threads;
use crate::platform::isa::{Level, compiled_for};
use crate::simd::f32x8::Cpu;
use crate::types::{DenseView, KernelError, Metric};

/// Rows whose norms are summed side by side, since each sum waits for its last addition.
const GROUP_ROWS: usize = 4;

/// A caller's centroids as training would hold them. For `Cosine` they are normalised, except those that already
/// are: a second rounding would change the assignments of a trained codebook.
///
/// # Errors
/// No centroids, or a zero centroid for `Cosine`.
pub(crate) fn for_metric(centroids: DenseView<'_>, metric: Metric) -> Result<Vec<f32>, KernelError> {
    let invalid = |reason| Err(KernelError::InvalidKMeansInput { name: "centroids", reason });
    if centroids.rows() == 0 {
        return invalid("there are none".into());
    }
    let mut values = Vec::from_iter(centroids.iter()).concat();
    if metric != Metric::Cosine {
        return Ok(values);
    }

    for (id, centroid) in values.chunks_exact_mut(centroids.dim()).enumerate() {
        let wide: Vec<f64> = centroid.iter().map(|&c| c.into()).collect();
        let square: f64 = wide.iter().map(|c| c * c).sum();
        if square == 0.0 {
            return invalid(format!("centroid {id} is zero, so it has no cosine with any row"));
        }
        if (square - 1.0).abs() > 2.0 * f64::from(f32::EPSILON) {
            normalize(&wide, centroid);
        }
    }
    Ok(values)
}

/// Divides each row by its norm; in parallel if this is a pool's thread.
pub(super) fn normalize_in_place(values: &mut [f32], dim: usize) {
    if is_worth_threads(values.len()) {
        values.par_chunks_mut(GROUP_ROWS * dim).for_each(|rows| normalize_block(None, rows, dim));
    } else {
        normalize_block(None, values, dim);
    }
}

/// [`normalize`] for each row in place, on this thread. Zero rows become positive zeros.
pub(super) fn normalize_block(level: Option<Level>, values: &mut [f32], dim: usize) {
    compiled_for(
        level.map(Level::narrowed),
        #[inline(always)]
        || {
            for group in values.chunks_mut(GROUP_ROWS * dim) {
                let norms = norms(group, dim);
                for (row, norm) in group.chunks_exact_mut(dim).zip(norms) {
                    for x in row {
                        *x = divide(*x, norm);
                    }
                }
            }
        },
    );
}

/// The inverse of a row's norm as the sum of two f32, with which the row is normalised again without a division.
///
/// The product has about 47 good bits, so it nearly always rounds as the quotient does. That is checked for each
/// component when the inverse is made. A row that fails is divided whenever it is read.
#[derive(Clone, Copy)]
pub(super) struct InverseNorm {
    high: f32,
    low: f32,
}

impl InverseNorm {
    pub(super) const UNUSABLE: Self = Self { high: f32::NAN, low: 0.0 };

    /// [`normalize_block`], which also writes the inverse norm of each row.
    pub(super) fn record(level: Option<Level>, values: &mut [f32], dim: usize, out: &mut [Self]) {
        compiled_for(
            level.map(Level::narrowed),
            #[inline(always)]
            || {
                for (group, out) in values.chunks_mut(GROUP_ROWS * dim).zip(out.chunks_mut(GROUP_ROWS)) {
                    let norms = norms(group, dim);
                    for ((row, norm), out) in group.chunks_exact_mut(dim).zip(norms).zip(out) {
                        *out = Self::normalize_row(row, norm);
                    }
                }
            },
        );
    }

    #[inline(always)]
    fn normalize_row(row: &mut [f32], norm: f64) -> Self {
        // Both parts are positive, so that a zero keeps its sign.
        let high = (norm.recip() as f32).next_down();
        let inverse = Self { high, low: (norm.recip() - f64::from(high)) as f32 };

        let mut wrong_bits = 0;
        for x in row {
            let quotient = divide(*x, norm);
            wrong_bits |= quotient.to_bits() ^ inverse.times(*x).to_bits();
            *x = quotient;
        }
        if wrong_bits == 0 { inverse } else { Self::UNUSABLE }
    }

    #[inline(always)]
    pub(super) const fn is_usable(self) -> bool {
        !self.high.is_nan()
    }

    #[inline(always)]
    pub(super) fn times(self, x: f32) -> f32 {
        x.mul_add(self.high, x * self.low)
    }

    /// [`times`](Self::times) for a row. A plain loop would be unrolled too far for short rows.
    #[inline(always)]
    pub(super) fn times_row(self, cpu: Cpu, row: &[f32], out: &mut [f32]) {
        let (row, row_tail) = row.as_chunks();
        let (out, out_tail) = out.as_chunks_mut();
        for (out, x) in out.iter_mut().zip(row) {
            let x = cpu.load(x);
            *out = x.mul_add(cpu.splat(self.high), x * cpu.splat(self.low)).to_array();
        }
        for (out, &x) in out_tail.iter_mut().zip(row_tail) {
            *out = self.times(x);
        }
    }
}

/// The norms of up to [`GROUP_ROWS`] rows, each summed in ascending order.
#[inline(always)]
fn norms(values: &[f32], dim: usize) -> [f64; GROUP_ROWS] {
    let rows: [&[f32]; GROUP_ROWS] =
        std::array::from_fn(|row| &values[(row * dim).min(values.len() - dim)..][..dim]);
    let mut squares = [0.0; GROUP_ROWS];
    for column in 0..dim {
        for (sum, row) in squares.iter_mut().zip(rows) {
            *sum += f64::from(row[column]) * f64::from(row[column]);
        }
    }
    squares.map(f64::sqrt)
}

#[inline(always)]
fn divide(x: f32, norm: f64) -> f32 {
    if norm > 0.0 { (f64::from(x) / norm) as f32 } else { 0.0 }
}

/// `values / ‖values‖`, the norm in f64 in ascending order, the quotient rounded once to f32. The zero vector has no
/// direction: it leaves `out` as it is.
#[inline(always)]
pub(super) fn normalize(values: &[f64], out: &mut [f32]) {
    let norm = values.iter().fold(0.0, |sum, x| sum + x * x).sqrt();
    if norm > 0.0 {
        for (out, x) in out.iter_mut().zip(values) {
            *out = (x / norm) as f32;
        }
    }
}
