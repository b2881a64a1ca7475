//! The nearest codebook entry of f32 rows and of deltas: the device lists candidates (`nearest.rs`), and the CPU decides.

use super::device::Gpu;
use super::fault::Fault;
use super::nearest::{Filter, Shortlist, Source};
use super::tile_rows::Secret;
use crate::dense::search::listed::Listed;
use crate::kmeans;
use crate::platform::isa::Level;
use crate::search::corpus::Corpus;
use crate::search::{Context, Job};
use crate::types::{
    Cancellation, Codebook, ConsensusCodebook, DeltaBatch, DenseView, Metric, Neighbor, SearchOptions,
    SearchRows, Wanted,
};

/// The nearest entry of each row: the answer of every backend, unless the call is cancelled.
pub(super) fn quantize(
    gpu: &Gpu,
    level: Level,
    book: &Codebook,
    rows: DenseView<'_>,
    cancellation: &Cancellation,
) -> Result<Vec<Option<Neighbor>>, Fault> {
    let filter = Filter::new(gpu, level, book.metric(), Source::Dense(book.view()));
    let entries = filter.entries(Source::Dense(book.view()))?;
    let mut candidates = Vec::with_capacity(rows.rows());
    cancellation.begin(rows.rows() as u64);
    for range in filter.parts(rows.rows(), book.len()) {
        if cancellation.is_cancelled() {
            return Ok(Vec::new());
        }
        let lists = filter.shortlists(&filter.part(Source::Dense(rows), range)?, &entries)?;
        candidates.extend(lists.iter().map(|list| {
            let ids = list.ids().unwrap_or_default();
            Listed { rows: ids.iter().map(|&id| (id, f32::INFINITY)).collect(), likely: ids.len() }
        }));
        cancellation.advance(lists.len() as u64);
    }
    let corpus = Corpus::unpacked(book.view());
    let options = SearchOptions::new(book.metric(), Wanted::Top(1));
    let found = Job::new(Context::of(level), corpus.source(), rows.into(), (&options).into())
        .among(level, &candidates);
    let mut found: Vec<_> = found.iter().map(|nearest| nearest.first().copied()).collect();
    let unlisted: Vec<usize> = (0..rows.rows()).filter(|&row| found[row].is_none()).collect();
    for (&row, nearest) in unlisted.iter().zip(on_cpu(level, book, rows, &unlisted)) {
        found[row] = nearest;
    }
    let sample = Secret::sample(rows.rows());
    let expected = on_cpu(level, book, rows, &sample);
    if sample.iter().map(|&row| found[row]).eq(expected) {
        Ok(found)
    } else {
        Err(Fault::Mismatch("a nearest entry"))
    }
}

/// The nearest entry of some rows, without the device.
pub(super) fn on_cpu(
    level: Level,
    book: &Codebook,
    rows: DenseView<'_>,
    some: &[usize],
) -> Vec<Option<Neighbor>> {
    if some.is_empty() {
        return Vec::new();
    }
    let rows = SearchRows::from(rows);
    kmeans::quantize::quantize(
        level,
        book,
        rows.view_of(&rows.gather(some.iter().copied())),
        Cancellation::NONE,
    )
}

/// The nearest entry of each delta: the answer of every backend.
///
/// A ledger's blocks hold these codes, and no checksum shows that a list has the nearest entry. So the CPU searches the
/// codebook for every delta, and a list without its answer is a fault.
pub(super) fn quantize_deltas(
    gpu: &Gpu,
    level: Level,
    book: &ConsensusCodebook,
    deltas: &DeltaBatch,
    metric: Metric,
) -> Result<Vec<Option<Neighbor>>, Fault> {
    let filter = Filter::new(gpu, level, metric, Source::Codes(book));
    let entries = filter.entries(Source::Codes(book))?;
    let found = kmeans::quantize::quantize_deltas(level, book, deltas, metric);
    let is_listed = |(list, nearest): (&Shortlist, &Option<Neighbor>)| {
        list.ids().zip(*nearest).is_none_or(|(ids, nearest)| ids.contains(&nearest.row))
    };
    for range in filter.parts(deltas.rows(), book.len()) {
        let lists = filter.shortlists(&filter.part(Source::Deltas(deltas), range.clone())?, &entries)?;
        if !lists.iter().zip(&found[range]).all(is_listed) {
            return Err(Fault::Mismatch("a nearest entry"));
        }
    }
    Ok(found)
}
