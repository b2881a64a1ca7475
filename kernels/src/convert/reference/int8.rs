//! int8 quantisation and dequantisation, one value at a time.

use crate::types::{DenseView, Int8Rows, Mapping, scale_of};

/// The codes of each row, into `out` of the same shape.
pub(crate) fn quantize(rows: DenseView<'_>, out: &mut Int8Rows) {
    let mode = out.mode();
    let dim = rows.dim().max(1);
    let (codes, scales) = out.parts_mut();
    for ((row, codes), scale) in rows.iter().zip(codes.chunks_exact_mut(dim)).zip(scales) {
        let (min, max) = extremes(row);
        *scale = scale_of(mode, min, max);
        let mapping = Mapping::new(mode, *scale);
        for (code, &x) in codes.iter_mut().zip(row) {
            *code = mapping.code(libm::rint(mapping.position(x)));
        }
    }
}

/// The least and the greatest value of a row; zeros for an empty one. Zeros are +0.
pub(crate) fn extremes(row: &[f32]) -> (f32, f32) {
    let first = row.first().copied().unwrap_or(0.0);
    let mut least = first;
    let mut greatest = first;
    for &x in row {
        least = least.min(x);
        greatest = greatest.max(x);
    }
    (least + 0.0, greatest + 0.0)
}

/// The values of all codes, row-major, into `out` of the same length.
pub(crate) fn dequantize(rows: &Int8Rows, out: &mut [f32]) {
    let dim = rows.dim().max(1);
    let coded_rows = rows.codes().chunks_exact(dim).zip(rows.scales());
    for (out, (codes, &scale)) in out.chunks_exact_mut(dim).zip(coded_rows) {
        let mapping = Mapping::new(rows.mode(), scale);
        for (value, &code) in out.iter_mut().zip(codes) {
            *value = mapping.value(code);
        }
    }
}
