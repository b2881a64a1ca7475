//! `kmeans-train` and `nearest-centroid`: clustering, and the nearest centroid of every row.
//!
//! A clustering of a twentieth of the rows must match the oracle's exactly, and all levels and thread counts must agree
//! on the full input. Nearest centroids are checked against the oracle for the first 1,000 rows.

use tensor_kernels::{DenseView, Kernels};

use crate::error::BenchError;
use crate::harness::inputs::Dense;
use crate::harness::named::kmeans_options;
use crate::harness::roofline::Limit;
use crate::harness::runner::{Bench, wrong};
use crate::record::names::KERNELS;
use crate::record::work::Work;

/// Rows whose nearest centroid the oracle finds too.
const SAMPLE: usize = 1_000;
/// The centroids of `nearest-centroid` are trained on this many rows each.
const TRAINING_ROWS: usize = 10;

pub(super) fn nearest(
    bench: &mut Bench,
    work: &Work,
    points: DenseView<'_>,
    k: usize,
) -> Result<(), BenchError> {
    let training = Dense::first(points, TRAINING_ROWS * k);
    let book = Kernels::detect()?.kmeans(training.view()?, &kmeans_options(k))?.value.codebook;
    let oracle = Kernels::scalar()?.quantize(&book, Dense::first(points, SAMPLE).view()?)?.value;
    let check = |answer: &Vec<_>| Ok(answer.len() == points.rows() && answer.starts_with(&oracle));

    let kernels = bench.kernels()?;
    bench.ours(work, Some(Limit::Int8Best), &kernels, check, |kernels| {
        Ok(kernels.quantize(&book, points)?.value)
    })?;
    Ok(())
}

pub(super) fn train(
    bench: &mut Bench,
    work: &Work,
    points: DenseView<'_>,
    k: usize,
) -> Result<(), BenchError> {
    let options = &kmeans_options(k);
    let few = Dense::first(points, points.rows() / 20);
    let few = few.view()?;
    let oracle = Kernels::scalar()?.kmeans(few, options)?.value;
    let kernels = bench.kernels()?;
    for handle in &kernels {
        if handle.kmeans(few, options)?.value != oracle {
            return Err(wrong(work, KERNELS, handle.level().name(), handle.threads()));
        }
    }

    let before = bench.record.cases.len();
    let found = bench.ours(
        work,
        None,
        &kernels,
        |_| Ok(true),
        |kernels| Ok(kernels.kmeans(points, options)?.value),
    )?;
    let note = found.map(|answer| format!("inertia {:.6e}", answer.inertia));
    bench.record.cases[before..].iter_mut().for_each(|case| case.note.clone_from(&note));
    Ok(())
}
