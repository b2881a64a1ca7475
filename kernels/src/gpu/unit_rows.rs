//! Directions as rows of bytes with a bound on their rounding, for the cosine filter of `sparse_join.wgsl`.

use tensor_shaders::sparse_join::{MOST_SCALE, row_value};

use super::device::Gpu;
use super::fault::Fault;
use super::pair_lists::{Strip, strips};
use super::tile_rows::TileRows;
use crate::types::Decimal;

/// The least threshold for which the filter is used. Rounding widens a threshold by up to about this much, so below it
/// even orthogonal pairs are listed.
pub(super) const LEAST_COSINE: Decimal = Decimal::from_ten_thousandths(500);

/// More than f64 arithmetic moves a scaled row: (n + 8) · 2⁻⁵³ · 2¹² for sums of n < 2³² terms.
const FLOAT_ERROR: f64 = 0.01;

/// Uploads the directions of `rows` vectors of `columns` components. `fill` writes a vector over zeros and returns its
/// threshold, from 0 to 1.
pub(super) fn upload(
    gpu: &Gpu,
    rows: usize,
    columns: usize,
    fill: impl Fn(usize, &mut [f64]) -> Decimal + Sync,
) -> Result<Vec<Strip>, Fault> {
    strips(gpu, rows, TileRows::words_of_bytes(columns), |rows| {
        TileRows::bytes(rows.len(), columns, 1, |row, codes| {
            let mut vector = vec![0.0; columns];
            let at_least = fill(rows.start + row, &mut vector);
            round(&vector, at_least, codes)
        })
    })
}

/// Writes the codes of a vector's direction over zeros, and returns the row's value.
fn round(vector: &[f64], at_least: Decimal, codes: &mut [i8]) -> i32 {
    let norm = vector.iter().map(|x| x * x).sum::<f64>().sqrt();
    if norm == 0.0 {
        // It has no direction and reaches no threshold. This value leaves out nearly all of its pairs.
        return row_value(MOST_SCALE, 0, 10_000);
    }
    let peak = vector.iter().fold(0.0, |peak: f64, x| peak.max(x.abs()));
    let scale = ((127.0 * norm / peak) as u32).min(MOST_SCALE);
    let (factor, mut squared_error) = (f64::from(scale) / norm, 0.0);
    for (code, x) in codes.iter_mut().zip(vector) {
        let exact = x * factor;
        *code = (exact + 0.5f64.copysign(exact)) as i8;
        let error = exact - f64::from(*code);
        squared_error += error * error;
    }
    let error = (squared_error.sqrt() + FLOAT_ERROR).ceil() as u32;
    row_value(scale, error, at_least.ten_thousandths().unsigned_abs())
}
