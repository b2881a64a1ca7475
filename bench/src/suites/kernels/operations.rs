//! Measures every operation at every instruction set and checks its whole result against the scalar oracle.

use tensor_datasets::generate::{Distribution, dense_rows};
use tensor_kernels::{
    ByteView, ConsensusCodebook, CpuLevel, Decimal, DeltaVector, DeltaWindow, DensePairs, HalfKind, Int8Mode,
    KMeansCodesOptions, KMeansOptions, KMeansStream, KernelError, Kernels, Measure, Metric, Pairs, Point,
    PreparedSparse, RecentEntries, Region, Similarity, SparseJoinOptions, SparseVec, StreamRate, Thresholds,
    ThresholdsBuilder, Wanted, independent_set,
};

use crate::error::BenchError;
use crate::harness::inputs;
use crate::harness::options::or_default;
use crate::harness::runner::Bench;
use crate::record::work::{Work, pairs};

pub(super) fn run(bench: &mut Bench) -> Result<(), BenchError> {
    bench.without_data("kernels")?;
    let rows = if bench.options.quick { 256 } else { 4_096 };
    for n in or_default(&bench.options.n, &[rows]) {
        for dim in or_default(&bench.options.dim, &[768]) {
            for density in or_default(&bench.options.density, &[0.05]) {
                sparse(bench, n, dim, density)?;
            }
        }
    }
    let rows = if bench.options.quick { 1_000 } else { 20_000 };
    for n in or_default(&bench.options.n, &[rows]) {
        for dim in or_default(&bench.options.dim, &[128]) {
            dense(bench, n, dim as usize)?;
            conflict_window(bench, n.min(4_096), dim as usize)?;
        }
        sha256(bench, n.min(1_000))?;
    }
    Ok(())
}

/// A block of new deltas, and a single one, against a window, with the thresholds of the dense preset.
fn conflict_window(bench: &mut Bench, rows: usize, dim: usize) -> Result<(), BenchError> {
    let [conflict, structural] = [9_500, 10_001].map(Decimal::from_ten_thousandths);
    let thresholds = ThresholdsBuilder { conflict, structural, ..Default::default() }.build()?;
    for new in [88, 1] {
        let variant = format!("{new} new deltas against {rows} x {dim}");
        let work = Work::new("conflict_window", variant, ((new * rows) as f64, "pairs"));
        if !bench.wants(&work) {
            continue;
        }
        let all = dense_rows(Distribution::CommonMean, rows + new, dim, 1)?;
        let round = |row| DeltaVector::from_sparse(&SparseVec::from_dense(row)?);
        let all = all.view().iter().map(round).collect::<Result<Vec<_>, _>>()?;
        let mut window = DeltaWindow::new(dim as u32);
        all[..rows].iter().try_for_each(|delta| window.push(delta))?;
        let new: Vec<_> = all[rows..].iter().map(|delta| (delta, 0)).collect();
        beside_the_oracle(bench, &work, |kernels| {
            Ok(kernels.conflict_window(&window, &new, &thresholds)?.value)
        })?;
    }
    Ok(())
}

/// Messages as long as a tree node, and as a write of 1 KiB.
fn sha256(bench: &mut Bench, count: usize) -> Result<(), BenchError> {
    for len in [64, 1_060] {
        let bytes: Vec<u8> = (0..count * len).map(|at| (at % 251) as u8).collect();
        let bodies: Vec<_> = bytes.chunks(len).collect();
        let work =
            Work::new("sha256", format!("{count} messages of {} bytes", len + 1), (count as f64, "messages"));
        beside_the_oracle(bench, &work, |kernels| Ok(kernels.sha256(&[1], &bodies).value))?;
    }
    Ok(())
}

fn sparse(bench: &mut Bench, rows: usize, dim: u32, density: f64) -> Result<(), BenchError> {
    let kind = format!("{rows} sparse rows, dim {dim}, {} %", density * 100.0);
    let work = |name: &str, what: &str, units: (f64, &'static str)| {
        Work::new(name, format!("{what}{kind}"), units)
            .with("n", rows as f64)
            .with("dim", f64::from(dim))
            .with("density", density)
    };
    let batch = inputs::even_sparse(rows, dim, density)?;
    let deltas = Kernels::scalar()?.delta(&batch)?.value;
    let row = |row: usize| {
        let (indices, values) = batch.row(row);
        SparseVec::new(dim, indices.to_vec(), values.to_vec())
    };
    let query = row(0)?;

    let classes = work("conflict_matrix", "deltas of ", (pairs(rows), "pairs"));
    beside_the_oracle(bench, &classes, |kernels| {
        Ok(kernels.conflict_matrix((&deltas).into(), None, &Thresholds::default())?.value)
    })?;
    let half = Decimal::from_ten_thousandths(5_000);
    let alike = work("all_pairs", "Jaccard index of 0.5 or more, ", (pairs(rows), "pairs"));
    beside_the_oracle(bench, &alike, |kernels| {
        Ok(kernels.all_pairs(&Pairs::of(&batch), Similarity::Jaccard, half)?.value)
    })?;
    let joined = work("sparse_join", "cosine of 0.5 or more, ", (pairs(rows), "pairs"));
    beside_the_oracle(bench, &joined, |kernels| {
        Ok(kernels.sparse_join(&Pairs::of(&batch), &SparseJoinOptions::new(Similarity::Cosine, half))?.value)
    })?;
    let scores = work("all_pairs_scores", "Jaccard index of ", (pairs(rows), "pairs"));
    // The oracle's scores, the first answer, the next one, and the one that is written while the clock runs.
    if bench.wants(&scores) && bench.fits(&scores, 4.0 * size_of::<f32>() as f64 * pairs(rows)) {
        let all = Pairs::of(&batch);
        let mut expected = vec![0.0; all.count() as usize];
        Kernels::scalar()?.all_pairs_scores_into(&all, Similarity::Jaccard, &mut expected)?;
        let (kernels, out) = (bench.levels_and_gpu(&levels(&scores))?, vec![0.0; expected.len()]);
        bench.ours_into(
            &scores,
            None,
            &kernels,
            out,
            |answer| Ok(*answer == expected),
            |kernels, out| kernels.all_pairs_scores_into(&all, Similarity::Jaccard, out).map(drop),
        )?;
    }
    let cosines = work("sparse_pair", "cosine of 1 and ", (rows as f64, "pairs"));
    beside_the_oracle(bench, &cosines, |kernels| {
        Ok(kernels.sparse_one_to_many(&query, &batch, Measure::Cosine)?.value)
    })?;
    let prepared = work("prepared_pair", "cosine and Jaccard of 1 and ", (rows as f64, "pairs"));
    if bench.wants(&prepared) {
        let rows = (0..rows).map(|at| row(at).map(PreparedSparse::new)).collect::<Result<Vec<_>, _>>()?;
        let query = PreparedSparse::new(query);
        beside_the_oracle(bench, &prepared, |kernels| {
            rows.iter().map(|row| kernels.prepared_pair(&query, row)).collect::<Result<Vec<_>, _>>()
        })?;
    }
    let chosen = work("independent_set", "cosine below 0.05, ", (rows as f64, "rows"));
    if bench.wants(&chosen) {
        let alike = Decimal::from_ten_thousandths(500);
        let alike = Kernels::detect()?.all_pairs(&Pairs::of(&batch), Similarity::Cosine, alike)?.value;
        let alike: Vec<_> = alike.iter().map(|pair| (pair.left, pair.right)).collect();
        // One function for every level, so it is measured once.
        let choose = |_: &Kernels| Ok(independent_set(rows as u32, &alike));
        bench.ours(&chosen, None, &[Kernels::scalar()?], |set| Ok(is_maximal(set, rows, &alike)), choose)?;
    }
    let rounding = work("delta", "", (batch.nnz() as f64, "values"));
    beside_the_oracle(bench, &rounding, |kernels| Ok(kernels.delta(&batch)?.value))
}

fn dense(bench: &mut Bench, rows: usize, dim: usize) -> Result<(), BenchError> {
    let (k, rounds) = (64, 10);
    let points = inputs::points(rows, dim)?;
    let points = points.view()?;
    let options = KMeansOptions { k, max_iterations: rounds, seed: 1, metric: Metric::L2 };
    beside_the_oracle(bench, &Work::kmeans("kmeans", rows, dim, k, rounds), |kernels| {
        Ok(kernels.kmeans(points, &options)?.value)
    })?;
    let bytes = Kernels::detect()?.int8_quantize(points, Int8Mode::Symmetric).value;
    let training = KMeansCodesOptions { k, max_iterations: rounds, seed: 1, exponent: 0, epoch: 0 };
    let on_codes = Work::kmeans("kmeans", rows, dim, k, rounds).of("int8 codes");
    beside_the_oracle(bench, &on_codes, |kernels| {
        Ok(kernels.kmeans_codes(bytes.codes(), dim as u32, &training)?.value)
    })?;
    // All pairs of as many rows as the oracle compares in seconds.
    let few = rows.min(4_096);
    let first = ByteView::new(&bytes.codes()[..few * dim], few, dim)?;
    let listed = Work::dense_pairs("cosine_classes", few, dim, "int8 codes").of("as a list");
    beside_the_oracle(bench, &listed, |kernels| {
        Ok(kernels.cosine_conflicts(first, &Thresholds::default()).value)
    })?;
    let close = Decimal::from_ten_thousandths(9_000).into();
    let variant = format!("cosine of 0.9 or more, {few} x {dim} int8 codes");
    let joined = Work::new("dense_join", variant, (pairs(few), "pairs"));
    beside_the_oracle(bench, &joined, |kernels| {
        Ok(kernels.dense_join(DensePairs::of(first), Metric::Cosine, close)?.value)
    })?;
    codebook_checks(bench, &bytes.codes()[..few * dim], dim)?;
    let nearest = Work::nearest("quantize", rows, dim, k);
    let learnt = Work::nearest("kmeans_stream", rows, dim, k).of("a batch of running means");
    let predicted = Work::nearest("kmeans", rows, dim, k).of("predict");
    if bench.wants(&nearest) || bench.wants(&learnt) || bench.wants(&predicted) {
        let book = Kernels::detect()?.kmeans(points, &options)?.value.codebook;
        beside_the_oracle(bench, &nearest, |kernels| Ok(kernels.quantize(&book, points)?.value))?;
        beside_the_oracle(bench, &predicted, |kernels| {
            Ok(kernels.kmeans_predict(&book, points.into())?.value)
        })?;
        let stream = KMeansStream::new(book, StreamRate::Mean)?;
        beside_the_oracle(bench, &learnt, |kernels| {
            let mut stream = stream.clone();
            let nearest = kernels.kmeans_stream(&mut stream, points)?.value;
            Ok((stream, nearest))
        })?;
    }
    for kind in HalfKind::ALL {
        let values = rows as f64 * dim as f64;
        let narrow = Work::new("half", format!("f32 to {kind}, {rows} x {dim}"), (values, "values"));
        beside_the_oracle(bench, &narrow, |kernels| Ok(kernels.half_narrow(points, kind)?.value))?;
        let widen = Work::new("half", format!("{kind} to f32, {rows} x {dim}"), (values, "values"));
        let half = Kernels::detect()?.half_narrow(points, kind)?.value;
        beside_the_oracle(bench, &widen, |kernels| Ok(kernels.half_widen(half.view()).value))?;
    }
    beside_the_oracle(bench, &Work::int8("int8", "quantize", rows, dim), |kernels| {
        Ok(kernels.int8_quantize(points, Int8Mode::Symmetric).value)
    })?;
    for queries in or_default(&bench.options.queries, &[1, 64]) {
        let search = Work::search("search", queries, rows, dim);
        let (corpus, queries) = inputs::corpus_and_queries(rows, queries, dim)?;
        let (corpus, queries) = (corpus.view()?, queries.view()?);
        let by_distance = Work { variant: search.variant.replace("dot", "l2"), ..search.clone() };
        for (work, metric) in [(search, Metric::Dot), (by_distance, Metric::L2)] {
            beside_the_oracle(bench, &work, |kernels| {
                Ok(kernels.search(corpus, queries, metric, Wanted::Top(10))?.value)
            })?;
        }
    }
    Ok(())
}

/// Checks each row against a codebook of all rows, so that a search ends halfway on average.
fn codebook_checks(bench: &mut Bench, codes: &[i8], dim: usize) -> Result<(), BenchError> {
    let rows = codes.len() / dim;
    let variant = format!("{rows} vectors near one of {rows} entries, dim {dim}");
    let work = Work::new("check_regions", variant, (rows as f64, "checks"));
    if !bench.wants(&work) {
        return Ok(());
    }
    let book = ConsensusCodebook::new(dim as u32, 0, codes.to_vec(), 1)?;
    let vector = |row: &[i8]| {
        let dense: Vec<f32> = row.iter().copied().map(f32::from).collect();
        DeltaVector::from_sparse(&SparseVec::from_dense(&dense)?)
    };
    let vectors = codes.chunks_exact(dim).map(vector).collect::<Result<Vec<_>, _>>()?;
    let radius = Decimal::from_ten_thousandths(100);
    let near = Region::NearEntry { book: &book, metric: Metric::Cosine, radius };
    let checks: Vec<_> = vectors.iter().map(|vector| (Point::at(vector), near)).collect();
    let check = |kernels: &Kernels| Ok(kernels.check_regions(&checks, &mut RecentEntries::default())?.value);
    // One function for every level, so it is measured once, and beside a GPU.
    let (expected, kernels) = (check(&Kernels::scalar()?)?, bench.levels_and_gpu(&[CpuLevel::Scalar])?);
    bench.ours(&work, None, &kernels, |answer| Ok(*answer == expected), check).map(drop)
}

/// Whether no two rows of the set are incompatible and no other could be added.
fn is_maximal(set: &[u32], rows: usize, incompatible: &[(u32, u32)]) -> bool {
    let mut taken = vec![false; rows];
    set.iter().for_each(|&row| taken[row as usize] = true);
    let (mut blocked, mut compatible) = (vec![false; rows], true);
    for (a, b) in incompatible.iter().map(|&(a, b)| (a as usize, b as usize)) {
        compatible &= !(taken[a] && taken[b]);
        blocked[a] |= taken[b];
        blocked[b] |= taken[a];
    }
    compatible && taken.iter().zip(&blocked).all(|(taken, blocked)| taken != blocked)
}

/// Measures one operation at every level, unless levels were chosen.
fn beside_the_oracle<T: PartialEq>(
    bench: &mut Bench,
    work: &Work,
    operation: impl Fn(&Kernels) -> Result<T, KernelError>,
) -> Result<(), BenchError> {
    if !bench.wants(work) {
        return Ok(());
    }
    let oracle = operation(&Kernels::scalar()?)?;
    let kernels = bench.levels_and_gpu(&levels(work))?;
    bench.ours(work, None, &kernels, |answer| Ok(*answer == oracle), operation).map(drop)
}

/// The levels to compare. The portable one is left out where it would only repeat the oracle.
fn levels(work: &Work) -> Vec<CpuLevel> {
    let mut levels = CpuLevel::available();
    levels.retain(|level| *level == CpuLevel::Scalar || level.vectorizes(&work.workload));
    levels
}
