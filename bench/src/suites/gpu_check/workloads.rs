//! The large jobs that suit a GPU best, on the user's rows.

use tensor_kernels::{
    Codebook, Decimal, DeltaVector, DeltaWindow, DensePairs, DenseView, KernelError, Kernels, Metric,
    SearchOptions, SparseVec, Thresholds, ThresholdsBuilder, Wanted,
};

use super::session::Session;
use crate::error::BenchError;
use crate::harness::inputs::Dense;

/// The most rows that each job takes.
const SEARCHED: usize = 50_000;
const QUERIES: usize = 1_000;
const JOINED: usize = 100_000;
const NEIGHBOURS: usize = 10_000;
const WINDOW: usize = 32_768;
const DELTAS: usize = 256;
/// The fewest rows: a GPU is not asked for fewer than 64 queries in rows that it does not keep.
pub(super) const LEAST_ROWS: usize = 128;

pub(super) fn all(session: &mut Session<'_>, rows: DenseView<'_>) -> Result<(), BenchError> {
    searches(session, rows)?;
    own_rows(session, rows)?;
    training(session, rows)?;
    validation(session, rows)
}

fn searches(session: &mut Session<'_>, rows: DenseView<'_>) -> Result<(), BenchError> {
    let (queries, corpus) = held_out(rows, QUERIES, SEARCHED);
    let [queries, corpus] =
        [queries, corpus].map(|some| Dense::copy(some.iter().map(|&row| rows.row(row)), rows.dim()));
    let (queries, corpus) = (queries.view()?, corpus.view()?);
    let options = SearchOptions::new(Metric::Cosine, Wanted::Top(10));
    let input = |queries: DenseView<'_>| format!("{} x {} x {}", queries.rows(), corpus.rows(), corpus.dim());
    session.check("one search", &input(queries), |kernels| {
        kernels.search(corpus, queries, options.metric, options.wanted)
    })?;
    let (kept, one) =
        (Kernels::detect()?.corpus(corpus).value, DenseView::new(queries.row(0), 1, rows.dim())?);
    [one, queries].into_iter().try_for_each(|queries| {
        session.check("search in resident rows", &input(queries), |kernels| {
            kernels.search_corpus(&kept, queries, &options)
        })
    })
}

fn own_rows(session: &mut Session<'_>, rows: DenseView<'_>) -> Result<(), BenchError> {
    let (few, many) = (first(rows, NEIGHBOURS), first(rows, JOINED));
    let (few, many, threshold) = (few.view()?, many.view()?, "0.9".parse()?);
    session.check("all neighbours", &shape(few), |kernels| {
        kernels.search(few, few, Metric::Cosine, Wanted::Top(11))
    })?;
    session.check("dense join at 0.9", &shape(many), |kernels| {
        kernels.dense_join(DensePairs::of(many), Metric::Cosine, threshold)
    })
}

/// An index of these rows would have so many IVF lists. Evenly spaced rows stand in for their centroids.
fn training(session: &mut Session<'_>, rows: DenseView<'_>) -> Result<(), BenchError> {
    let rows = first(rows, SEARCHED);
    let (rows, lists) = (rows.view()?, 2 * rows.rows().isqrt());
    let centroids = (0..lists).flat_map(|list| rows.row(list * rows.rows() / lists)).copied().collect();
    let book = Codebook::new(Metric::Cosine, lists, rows.dim(), centroids)?;
    session.check("assigning rows to lists", &format!("{}, {lists} lists", shape(rows)), |kernels| {
        kernels.quantize(&book, rows)
    })
}

/// Each delta is two distant rows side by side, so sentence embeddings of 384 columns give deltas of 768.
fn validation(session: &mut Session<'_>, rows: DenseView<'_>) -> Result<(), BenchError> {
    let delta = |&row: &usize| {
        let values = [rows.row(row), rows.row((row + rows.rows() / 2) % rows.rows())].concat();
        DeltaVector::from_sparse(&SparseVec::from_dense(&values)?)
    };
    let ((new, earlier), mut window) =
        (held_out(rows, DELTAS, WINDOW), DeltaWindow::new(2 * rows.dim() as u32));
    earlier.iter().try_for_each(|row| window.push(&delta(row)?))?;
    let new = new.iter().map(delta).collect::<Result<Vec<_>, KernelError>>()?;
    let new: Vec<_> = new.iter().map(|delta| (delta, 0)).collect();
    // Dense deltas share all positions, so the structural rule is off.
    let thresholds =
        ThresholdsBuilder { structural: Decimal::from_ten_thousandths(10_001), ..*Thresholds::default() }
            .build()?;
    let input = format!("{} x {} x {}", new.len(), earlier.len(), window.dim());
    session.check("validation", &input, |kernels| kernels.conflict_window(&window, &new, &thresholds))
}

/// Of the first rows, up to `few` evenly spaced ones and up to `many` others.
fn held_out(rows: DenseView<'_>, few: usize, many: usize) -> (Vec<usize>, Vec<usize>) {
    let all = rows.rows().min(few + many);
    let step = all.div_ceil(few).max(2);
    (0..all).partition(|row| row % step == 0)
}

fn first(rows: DenseView<'_>, most: usize) -> Dense {
    Dense::copy((0..rows.rows().min(most)).map(|row| rows.row(row)), rows.dim())
}

fn shape(rows: DenseView<'_>) -> String {
    format!("{} x {}", rows.rows(), rows.dim())
}
