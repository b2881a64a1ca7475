//! The nearest codebook entry of f32 rows and of deltas: the device lists [candidates](super::nearest), and the CPU decides.

use super::device::Gpu;
use super::device::fault::Fault;
use super::nearest::{NearestFilter, NearestInput, Shortlist};
use super::rows::secret::Secret;
use crate::dense::search::listed::Listed;
use crate::kmeans;
use crate::planner::corpus::Corpus;
use crate::planner::{Context, SearchJob};
use crate::platform::isa::Level;
use crate::types::{
    Cancellation, Codebook, ConsensusCodebook, DeltaBatch, DenseView, Metric, Neighbor, SearchRows,
    SearchSpec,
};

/// The nearest entry of each row: the same answer as on the CPU, unless the call is cancelled.
pub(super) fn quantize(
    gpu: &Gpu,
    level: Level,
    book: &Codebook,
    rows: DenseView<'_>,
    cancellation: &Cancellation,
) -> Result<Vec<Option<Neighbor>>, Fault> {
    let filter = NearestFilter::new(gpu, level, book.metric(), NearestInput::Dense(book.view()));
    let entries = filter.entries(NearestInput::Dense(book.view()))?;

    let mut candidates = Vec::with_capacity(rows.rows());
    cancellation.begin(rows.rows() as u64);
    for range in filter.parts(rows.rows(), book.len()) {
        if cancellation.is_cancelled() {
            return Ok(Vec::new());
        }
        let lists = filter.shortlists(&filter.part(NearestInput::Dense(rows), range)?, &entries)?;
        candidates.extend(lists.iter().map(|list| {
            let ids = list.ids().unwrap_or_default();
            Listed { rows: ids.iter().map(|&id| (id, f32::INFINITY)).collect(), likely: ids.len() }
        }));
        cancellation.advance(lists.len() as u64);
    }

    // Rank the candidates exactly.
    let corpus = Corpus::unpacked(book.view());
    let spec = SearchSpec::new(book.metric(), Some(1), None);
    let found =
        SearchJob::new(Context::of(level), corpus.source(), rows.into(), spec).among(level, &candidates);
    let mut found: Vec<_> = found.iter().map(|nearest| nearest.first().copied()).collect();

    // Rows with too many candidates have no list.
    let unlisted: Vec<usize> = (0..rows.rows()).filter(|&row| found[row].is_none()).collect();
    for (&row, nearest) in unlisted.iter().zip(on_cpu(level, book, rows, &unlisted)) {
        found[row] = nearest;
    }

    // The checksums do not cover which entries the device listed.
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
    let values = rows.gather(some.iter().copied());
    kmeans::quantize::quantize(level, book, rows.view_of(&values), Cancellation::NONE)
}

/// The nearest entry of each delta: the same answer as on the CPU.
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
    let filter = NearestFilter::new(gpu, level, metric, NearestInput::Codes(book));
    let entries = filter.entries(NearestInput::Codes(book))?;
    let found = kmeans::quantize::quantize_deltas(level, book, deltas, metric);

    let is_listed = |(list, nearest): (&Shortlist, &Option<Neighbor>)| match (list.ids(), nearest) {
        (Some(ids), Some(nearest)) => ids.contains(&nearest.row),
        _ => true,
    };
    for range in filter.parts(deltas.rows(), book.len()) {
        let lists =
            filter.shortlists(&filter.part(NearestInput::Deltas(deltas), range.clone())?, &entries)?;
        if !lists.iter().zip(&found[range]).all(is_listed) {
            return Err(Fault::Mismatch("a nearest entry"));
        }
    }
    Ok(found)
}
