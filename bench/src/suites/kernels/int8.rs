//! `int8-convert`: int8 quantization and dequantization into a reused buffer: new pages would cost more than the
//! work.

use tensor_kernels::{AlignedBuf, DenseView, Int8Mode, Int8Rows, Kernels};

use crate::error::BenchError;
use crate::harness::inputs::Dense;
use crate::harness::roofline::Limit;
use crate::harness::runner::Bench;
use crate::record::work::Work;

const MODE: Int8Mode = Int8Mode::Symmetric;
/// Rows that the oracle converts too.
const SAMPLE: usize = 2_000;

pub(super) fn quantize(bench: &mut Bench, work: &Work, rows: DenseView<'_>) -> Result<(), BenchError> {
    let expected = first_codes(rows)?;
    let check = |codes: &Int8Rows| {
        Ok(codes.codes().starts_with(expected.codes()) && codes.scales().starts_with(expected.scales()))
    };

    let kernels = bench.kernels()?;
    let out = Int8Rows::zeroed(MODE, rows.rows(), rows.dim())?;
    bench.ours_into(work, Some(Limit::Copy), &kernels, out, check, |kernels, codes| {
        kernels.int8_quantize_into(rows, codes).map(drop)
    })
}

pub(super) fn dequantize(bench: &mut Bench, work: &Work, rows: DenseView<'_>) -> Result<(), BenchError> {
    let expected = Kernels::scalar()?.int8_dequantize(&first_codes(rows)?).value;
    let check = |values: &AlignedBuf<f32>| Ok(values.starts_with(&expected));

    let kernels = bench.kernels()?;
    let codes = Kernels::detect()?.int8_quantize(rows, MODE).value;
    let out = AlignedBuf::<f32>::zeroed(codes.codes().len());
    bench.ours_into(work, Some(Limit::Copy), &kernels, out, check, |kernels, values| {
        kernels.int8_dequantize_into(&codes, values).map(drop)
    })
}

/// The oracle's codes of the first rows.
fn first_codes(rows: DenseView<'_>) -> Result<Int8Rows, BenchError> {
    Ok(Kernels::scalar()?.int8_quantize(Dense::first(rows, SAMPLE).view()?, MODE).value)
}
