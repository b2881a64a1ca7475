//! Every operation that has a GPU version, on generated inputs of a given shape.

use tensor_kernels::{
    ByteView, Codebook, ConsensusCodebook, Decimal, DeltaBatch, DeltaVector, DensePairs, DenseView, Int8Mode,
    KMeansCodesOptions, KMeansOptions, KernelError, Kernels, Metric, Pairs, Point, RecentEntries, Region,
    SearchOptions, Similarity, SparseVec, Thresholds, Wanted,
};

use super::session::Session;
use crate::error::BenchError;
use crate::harness::inputs;

/// The size of the inputs.
#[derive(Debug, Clone, Copy)]
pub(super) struct Shape {
    pub(super) rows: usize,
    /// Rows of the operations on all pairs and on deltas; at most `rows`.
    pub(super) paired: usize,
    /// Queries, centroids and codebook entries; at most `paired`.
    pub(super) few: usize,
    pub(super) dim: usize,
}

pub(super) fn all(session: &mut Session<'_>, shape: Shape) -> Result<(), BenchError> {
    let points = inputs::points(shape.rows, shape.dim)?;
    let bytes = Kernels::detect()?.int8_quantize(points.view()?, Int8Mode::Symmetric).value;
    search(session, shape)?;
    sparse_pairs(session, shape)?;
    dense(session, shape, points.view()?, bytes.codes())?;
    deltas(session, shape, points.view()?, bytes.codes())
}

fn search(session: &mut Session<'_>, Shape { rows, few, dim, .. }: Shape) -> Result<(), BenchError> {
    let (corpus, queries) = inputs::corpus_and_queries(rows, few, dim)?;
    // Real embeddings have a common mean, which takes another path through the kernel.
    for (mean, metric) in [(0.0, Metric::Dot), (0.0, Metric::Cosine), (10.0, Metric::L2)] {
        let shifted = |values: &[f32]| values.iter().map(|x| x + mean).collect::<Vec<_>>();
        let (corpus, queries) = (shifted(corpus.values()), shifted(queries.values()));
        let corpus = Kernels::detect()?.corpus(DenseView::new(&corpus, rows, dim)?).value;
        let queries = DenseView::new(&queries, few, dim)?;
        let options = SearchOptions::new(metric, Wanted::Top(10));
        let input = format!("{few} x {rows} x {dim}, {metric}, mean {mean}");
        session.check("search", &input, |kernels| kernels.search_corpus(&corpus, queries, &options))?;
        if metric == Metric::Cosine {
            let one = DenseView::new(queries.row(0), 1, dim)?;
            session.check("search", &format!("1 x {rows} x {dim}, {metric}"), |kernels| {
                kernels.search_corpus(&corpus, one, &options)
            })?;
        }
    }
    Ok(())
}

fn sparse_pairs(session: &mut Session<'_>, Shape { paired, dim, .. }: Shape) -> Result<(), BenchError> {
    let batch = inputs::even_sparse(paired, dim as u32, (20.0 / dim as f64).min(0.3))?;
    let (pairs, input) = (Pairs::of(&batch), format!("{paired} sparse rows, dim {dim}"));
    // Low enough for some pairs of random rows.
    let joins = [("Jaccard join", Similarity::Jaccard, 1_500), ("cosine join", Similarity::Cosine, 2_500)];
    for (name, similarity, at_least) in joins {
        let at_least = Decimal::from_ten_thousandths(at_least);
        session.check(name, &input, |kernels| kernels.all_pairs(&pairs, similarity, at_least))?;
    }
    Ok(())
}

fn dense(
    session: &mut Session<'_>,
    shape: Shape,
    points: DenseView<'_>,
    codes: &[i8],
) -> Result<(), BenchError> {
    let Shape { rows, paired, few: k, dim } = shape;
    for (name, mode) in [("symmetric", Int8Mode::Symmetric), ("min-max", Int8Mode::MinMax)] {
        let input = format!("{rows} x {dim}, {name}");
        session.check("int8 quantization", &input, |kernels| Ok(kernels.int8_quantize(points, mode)))?;
    }
    let first = ByteView::new(&codes[..paired * dim], paired, dim)?;
    session.check("conflicts of int8 rows", &format!("{paired} x {dim}"), |kernels| {
        Ok(kernels.cosine_conflicts(first, &Thresholds::default()))
    })?;
    let threshold = "0.9".parse()?;
    session.check("dense join", &format!("{paired} x {dim}"), |kernels| {
        kernels.dense_join(DensePairs::of(first), Metric::Cosine, threshold)
    })?;
    let input = format!("{rows} x {dim}, k = {k}");
    let book = Codebook::new(Metric::L2, k, dim, points.iter().take(k).flatten().copied().collect())?;
    session.check("nearest centroid", &input, |kernels| kernels.quantize(&book, points))?;
    let options = KMeansOptions { k, max_iterations: 3, seed: 1, metric: Metric::L2 };
    session.check("k-means on f32", &input, |kernels| kernels.kmeans(points, &options))?;
    let options = KMeansCodesOptions { k, max_iterations: 3, seed: 1, exponent: 0, epoch: 0 };
    session.check("k-means on int8", &input, |kernels| kernels.kmeans_codes(codes, dim as u32, &options))
}

fn deltas(
    session: &mut Session<'_>,
    shape: Shape,
    points: DenseView<'_>,
    codes: &[i8],
) -> Result<(), BenchError> {
    let Shape { paired, few, dim, .. } = shape;
    let delta = |row| DeltaVector::from_sparse(&SparseVec::from_dense(row)?);
    let vectors = points.iter().take(paired).map(delta).collect::<Result<Vec<_>, KernelError>>()?;
    let batch = DeltaBatch::pack(dim as u32, &vectors)?;
    session.check("conflicts of deltas", &format!("{paired} x {dim}"), |kernels| {
        kernels.conflict_matrix((&batch).into(), None, &Thresholds::default())
    })?;
    let book = ConsensusCodebook::new(dim as u32, -7, codes[..few * dim].to_vec(), 1)?;
    let input = format!("{paired} x {dim}, {few} entries");
    session
        .check("codes of deltas", &input, |kernels| kernels.quantize_deltas(&book, &batch, Metric::Cosine))?;
    let radius = Decimal::from_ten_thousandths(2_000);
    let region = Region::NearEntry { book: &book, metric: Metric::Cosine, radius };
    let checks: Vec<_> = vectors.iter().map(|vector| (Point::at(vector), region)).collect();
    session
        .check("contracts", &input, |kernels| kernels.check_regions(&checks, &mut RecentEntries::default()))
}
