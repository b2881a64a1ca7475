//! `classes`: conflict classes of all pairs of dense rows by their cosine, from f32 rows and (`classes-int8`) from int8
//! codes.
//!
//! The oracle classifies the first rows among themselves.

use tensor_kernels::{ByteView, ClassMatrix, CosineRows, DenseView, Int8Mode, Kernels, Thresholds};

use crate::error::BenchError;
use crate::harness::inputs::Dense;
use crate::harness::roofline::Limit;
use crate::harness::runner::Bench;
use crate::record::work::{Work, pairs};

/// Rows that the oracle classifies too.
const SAMPLE: usize = 128;

/// The memory needed: a byte per pair for the answer that was checked first, the one that is compared with it, and the
/// one that is written while the clock runs.
pub(super) fn bytes(rows: usize) -> f64 {
    3.0 * pairs(rows)
}

pub(super) fn floats(bench: &mut Bench, work: &Work, rows: DenseView<'_>) -> Result<(), BenchError> {
    classes(bench, work, rows.into(), Dense::first(rows, SAMPLE).view()?.into())
}

pub(super) fn codes(bench: &mut Bench, work: &Work, rows: DenseView<'_>) -> Result<(), BenchError> {
    let quantized = Kernels::detect()?.int8_quantize(rows, Int8Mode::Symmetric).value;
    let first = |count: usize| ByteView::new(&quantized.codes()[..count * rows.dim()], count, rows.dim());
    classes(bench, work, first(rows.rows())?.into(), first(rows.rows().min(SAMPLE))?.into())
}

fn classes(
    bench: &mut Bench,
    work: &Work,
    rows: CosineRows<'_>,
    first: CosineRows<'_>,
) -> Result<(), BenchError> {
    let thresholds = Thresholds::default();
    let oracle = Kernels::scalar()?.cosine_classes(first, &thresholds).value;
    let check = |all: &ClassMatrix| Ok(begins_with(all, &oracle));
    let kernels = bench.kernels()?;
    let out = ClassMatrix::orthogonal(rows.rows())?;
    bench.ours_into(work, Some(Limit::Int8Best), &kernels, out, check, |kernels, out| {
        kernels.cosine_classes_into(rows, &thresholds, out).map(|_| ())
    })
}

fn begins_with(all: &ClassMatrix, first: &ClassMatrix) -> bool {
    (0..first.rows()).all(|a| (a + 1..first.rows()).all(|b| all.class_of(a, b) == first.class_of(a, b)))
}
