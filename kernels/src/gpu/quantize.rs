//! The nearest codebook entry of f32 rows and of deltas: a [search](super::search) for one row.

use super::device::Gpu;
use super::device::fault::Fault;
use super::device::passed::Tile;
use super::{lists, search};
use crate::kmeans;
use crate::planner::corpus::Corpus;
use crate::platform::isa::Level;
use crate::run::Fallback;
use crate::types::{
    Cancellation, Codebook, ConsensusCodebook, DeltaBatch, DenseView, Metric, Neighbor, SearchSpec,
};

/// Values of deltas that are made dense at a time.
const BATCH_VALUES: usize = 1 << 23;

/// Checks that the device supports this shape, and that it has at least `least_pairs` pairs of a row and an entry.
pub(super) fn check_shape(least_pairs: u64, rows: usize, entries: usize, dim: usize) -> Result<(), Fallback> {
    lists::check_shape(least_pairs, (rows as u64).saturating_mul(entries as u64), entries, dim)
}

/// The nearest entry of each row: the same answer as on the CPU, unless the call is cancelled.
pub(super) fn quantize(
    gpu: &Gpu,
    sides: (Level, Tile),
    book: &Codebook,
    rows: DenseView<'_>,
    cancellation: &Cancellation,
) -> Result<Vec<Option<Neighbor>>, Fault> {
    let spec = SearchSpec::new(book.metric(), Some(1), None);
    let found = search::search(gpu, sides, &Corpus::unpacked(book.view()), rows.into(), spec, cancellation)?;
    if !cancellation.is_cancelled() && found.iter().any(Vec::is_empty) {
        return Err(Fault::Mismatch("a nearest entry"));
    }
    Ok(found.iter().map(|nearest| nearest.first().copied()).collect())
}

/// The nearest entry of each delta: the same answer as on the CPU.
///
/// A ledger's blocks hold these codes, and no checksum shows that a list has the nearest entry. So the CPU searches the
/// codebook for every delta, and any other answer from the device's lists is a fault.
pub(super) fn quantize_deltas(
    gpu: &Gpu,
    (level, tile): (Level, Tile),
    book: &ConsensusCodebook,
    deltas: &DeltaBatch,
    metric: Metric,
) -> Result<Vec<Option<Neighbor>>, Fault> {
    let found = kmeans::quantize::quantize_deltas(level, book, deltas, metric);

    // Every code times its power of two is exact in f32.
    let dim = book.dim() as usize;
    let unit = libm::ldexpf(1.0, book.exponent().into());
    let entries =
        Vec::from_iter((0..book.len()).flat_map(|id| book.codes_of(id)).map(|&code| f32::from(code) * unit));
    let entries = Corpus::unpacked(DenseView::from_checked(&entries, book.len(), dim));
    let spec = SearchSpec::new(metric, Some(1), None);

    let batch_rows = BATCH_VALUES / dim;
    for (first, expected) in (0..).step_by(batch_rows).zip(found.chunks(batch_rows)) {
        let mut values = vec![0.0; expected.len() * dim];
        for (row, values) in (first..).zip(values.chunks_exact_mut(dim)) {
            let unit = libm::ldexpf(1.0, deltas.exponents()[row].into());
            let (positions, codes) = deltas.row(row);
            for (&at, &code) in positions.iter().zip(codes) {
                values[at as usize] = f32::from(code) * unit;
            }
        }

        let rows = DenseView::from_checked(&values, expected.len(), dim).into();
        let listed = search::search(gpu, (level, tile), &entries, rows, spec, Cancellation::NONE)?;
        let is_expected = |(listed, expected): (&Vec<Neighbor>, &Option<Neighbor>)| {
            expected.is_none_or(|expected| listed.first().is_some_and(|near| near.row == expected.row))
        };
        if !listed.iter().zip(expected).all(is_expected) {
            return Err(Fault::Mismatch("a nearest entry"));
        }
    }
    Ok(found)
}
