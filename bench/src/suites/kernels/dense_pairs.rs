//! `classes`: conflict classes of all pairs of dense rows by their cosine, from f32 rows and (`classes-int8`) from int8
//! codes.
//!
//! The oracle classifies the first rows among themselves.

use tensor_kernels::{ByteView, ClassMatrix, CosineRows, DenseView, Int8Mode, Kernels, Thresholds};

use super::search::sample;
use crate::error::BenchError;
use crate::harness::inputs;
use crate::harness::options::or_default;
use crate::harness::roofline::Limit;
use crate::harness::runner::Bench;
use crate::record::work::{Work, pairs};

/// Rows that the oracle classifies too.
const SAMPLE: usize = 128;

pub(super) fn run(bench: &mut Bench) -> Result<(), BenchError> {
    if let Some(data) = bench.data() {
        let rows = data.dense()?;
        let mut work = |kind: &str| {
            let work = Work::dense_pairs("dense", rows.rows(), rows.dim(), kind).of(&data.name);
            wanted(bench, work, rows.rows())
        };
        let works = [work("f32"), work("int8 codes")];
        return both(bench, &works, rows);
    }
    let rows = if bench.options.quick { 256 } else { 4_096 };
    let (f32s, codes) =
        if bench.options.is_matrix() { ("dense", "dense") } else { ("classes", "classes-int8") };
    for n in or_default(&bench.options.n, &[rows]) {
        for dim in or_default(&bench.options.dim, &[128, 768]) {
            let dim = dim as usize;
            let works = [(f32s, "f32"), (codes, "int8 codes")]
                .map(|(name, kind)| wanted(bench, Work::dense_pairs(name, n, dim, kind), n));
            if works.iter().any(Option::is_some) {
                let rows = inputs::points(n, dim)?;
                both(bench, &works, rows.view()?)?;
            }
        }
    }
    Ok(())
}

/// The work, if it is asked for and memory holds a byte per pair three times: the answer that was checked first, the
/// one that is compared with it, and the one that is written while the clock runs.
fn wanted(bench: &mut Bench, work: Work, rows: usize) -> Option<Work> {
    (bench.wants(&work) && bench.fits(&work, 3.0 * pairs(rows))).then_some(work)
}

/// From f32 rows and from their codes.
fn both(bench: &mut Bench, [f32s, codes]: &[Option<Work>; 2], rows: DenseView<'_>) -> Result<(), BenchError> {
    let few = sample(rows, SAMPLE)?;
    if let Some(f32s) = f32s {
        classes(bench, f32s, rows.into(), few.view()?.into())?;
    }
    if let Some(codes) = codes {
        let bytes = Kernels::detect()?.int8_quantize(rows, Int8Mode::Symmetric).value;
        let all = ByteView::new(bytes.codes(), rows.rows(), rows.dim())?;
        let first = ByteView::new(&bytes.codes()[..few.values().len()], few.rows(), rows.dim())?;
        classes(bench, codes, all.into(), first.into())?;
    }
    Ok(())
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
