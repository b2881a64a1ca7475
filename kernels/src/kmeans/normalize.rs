//! Scales rows and centroids to norm 1, for spherical k-means.

use rayon::prelude::*;

use super::dense::is_worth_threads;
use crate::platform::aligned::AlignedBuf;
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
    let mut values: Vec<f32> = centroids.iter().flatten().copied().collect();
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

/// Each row divided by its norm, if there is memory for them.
pub(super) fn normalized_rows(view: DenseView<'_>) -> Result<AlignedBuf<f32>, KernelError> {
    let len = view.rows() * view.dim();
    let dim = view.dim().max(1);
    let refusal = KernelError::OutOfMemory { what: "the normalised rows", bytes: len * size_of::<f32>() };
    let mut values = AlignedBuf::try_zeroed(len).ok_or(refusal)?;

    for_each_group(&mut values, dim, |first, rows| {
        for (row, out) in (first..).zip(rows.chunks_exact_mut(dim)) {
            out.copy_from_slice(view.row(row));
        }
        normalize_group(rows, dim);
    });
    Ok(values)
}

/// Divides each row by its norm.
pub(super) fn normalize_in_place(values: &mut [f32], dim: usize) {
    for_each_group(values, dim, |_, rows| normalize_group(rows, dim));
}

/// Calls `work` for every [`GROUP_ROWS`] rows with the number of the first; in parallel if this is a pool's thread.
fn for_each_group(values: &mut [f32], dim: usize, work: impl Fn(usize, &mut [f32]) + Sync) {
    let group = |(group, rows)| work(group * GROUP_ROWS, rows);
    if is_worth_threads(values.len()) {
        values.par_chunks_mut(GROUP_ROWS * dim).enumerate().for_each(group);
    } else {
        values.chunks_mut(GROUP_ROWS * dim).enumerate().for_each(group);
    }
}

/// [`normalize`] for up to [`GROUP_ROWS`] rows in place. Zero rows become positive zeros.
fn normalize_group(values: &mut [f32], dim: usize) {
    let rows: [&[f32]; GROUP_ROWS] =
        std::array::from_fn(|row| &values[(row * dim).min(values.len() - dim)..][..dim]);
    let mut squares = [0.0; GROUP_ROWS];
    for column in 0..dim {
        for (sum, row) in squares.iter_mut().zip(rows) {
            *sum += f64::from(row[column]) * f64::from(row[column]);
        }
    }

    for (row, norm) in values.chunks_exact_mut(dim).zip(squares.map(f64::sqrt)) {
        for x in row.iter_mut() {
            *x = if norm > 0.0 { (f64::from(*x) / norm) as f32 } else { 0.0 };
        }
    }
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
