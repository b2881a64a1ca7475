//! Directions as rows of bytes with a bound on their rounding, for the cosine filter of `sparse_join.wgsl`.

use tensor_shaders::sparse_join::{MOST_SCALE, row_value};

use super::{TileStrip, strips};
use crate::coding::row_coder::{Extent, MAX_CODE, RowCoder};
use crate::gpu::device::Gpu;
use crate::gpu::device::fault::Fault;
use crate::gpu::level::host_level;
use crate::gpu::rows::tile_rows::TileRows;
use crate::types::Decimal;

/// The least threshold for which the filter is used. Rounding widens a threshold by up to about this much, so below it
/// even orthogonal pairs are listed.
pub(in crate::gpu) const MIN_COSINE: Decimal = Decimal::from_ten_thousandths(500);

/// More than f64 arithmetic moves a scaled row: (n + 8) · 2⁻⁵³ · 2¹² for sums of n < 2³² terms.
const FLOAT_ERROR: f64 = 0.01;

/// Uploads the directions of `rows` vectors of `columns` components. `fill` writes a vector over zeros and returns its
/// threshold, from 0 to 1.
pub(in crate::gpu) fn upload(
    gpu: &Gpu,
    rows: usize,
    columns: usize,
    fill: impl Fn(usize, &mut [f64]) -> Decimal + Sync,
) -> Result<Vec<TileStrip>, Fault> {
    // Callers offer the device no work without one.
    let level = host_level().ok_or_else(|| Fault::Refused("the CPU has no vector units".to_owned()))?;
    strips(gpu, rows, TileRows::words_of_bytes(columns), |rows| {
        let code = |coder: &mut RowCoder, row, codes: &mut [i8]| {
            let at_least = fill(rows.start + row, coder.load_zeros());
            round(coder, at_least, codes)
        };
        TileRows::coded(level, rows.len(), columns, code)
    })
}

/// Writes the codes of a vector's direction, and returns the row's value.
fn round(coder: &mut RowCoder, at_least: Decimal, codes: &mut [i8]) -> i32 {
    let Extent { length, peak } = coder.measure();
    if length == 0.0 {
        codes.fill(0);
        // It has no direction and reaches no threshold. This value leaves out nearly all of its pairs.
        return row_value(MOST_SCALE, 0, 10_000);
    }

    let scale = ((MAX_CODE * length / peak) as u32).min(MOST_SCALE);
    let step = length / f64::from(scale);
    let error = (coder.round(step, codes) / step + FLOAT_ERROR).ceil() as u32;
    row_value(scale, error, at_least.ten_thousandths().unsigned_abs())
}
