//! Searches of dense rows, sparse rows and bits: the README, `kernels.md` and `approximate-tables.md`.

use tensor_kernels::{
    BitMetric, BitView, Corpus, DenseView, Filter, FloatSlice, KernelError, Kernels, Metric, Query,
    RecallTarget, SearchMethod, SearchOptions, SearchStats, SparseBatch, SparseCorpus, SparseMetric,
    Threshold, Wanted,
};

use crate::Result;

fn first_search(corpus: DenseView, query: DenseView) -> std::result::Result<String, KernelError> {
    let found = Kernels::detect()?.search(corpus, query, Metric::Cosine, Wanted::Top(2))?;
    let _: Vec<(u32, f64)> = found.value[0].iter().map(|neighbor| (neighbor.row, neighbor.score)).collect();
    Ok(found.info.to_string())
}

fn queries(kernels: &Kernels, rows: DenseView, vectors: DenseView, method: SearchMethod) -> Result<String> {
    let corpus: Corpus = kernels.corpus(rows).value;
    let allowed = vec![3, 5, 8];
    let query = Query::new(Metric::Cosine).top(10).within("0.5".parse()?).among(Filter::Ids(&allowed));
    let answers = kernels.query(&corpus, vectors, &query.by(method))?.value;

    let stats: &SearchStats = &answers.stats;
    let _: (Option<SearchMethod>, u64) = (stats.method, stats.tree_queries);
    Ok(format!("{:?}, {stats}", answers.nearest[0]))
}

fn packed_rows(kernels: &Kernels, rows: DenseView, queries: DenseView, options: &SearchOptions) -> Result {
    let corpus = kernels.try_corpus(rows)?.value;
    kernels.search_corpus(&corpus, queries, options)?;
    kernels.search_within(&corpus, queries, Metric::Dot, "0.5".parse()?)?;
    Ok(())
}

fn unchecked_values(kernels: &Kernels, values: FloatSlice, queries: DenseView) -> Result {
    kernels.search_slice(values, (1000, 384), queries, Metric::L2, Some(10), None)?;
    Ok(())
}

fn to_a_recall(
    kernels: &Kernels,
    rows: DenseView,
    within: Option<Threshold>,
    target: RecallTarget,
) -> Result {
    kernels.approximate_neighbors(rows, Metric::Cosine, 15, within, target)?;
    kernels.approximate_search(rows, rows, Metric::Cosine, 15, within, target)?;
    Ok(())
}

fn sparse_rows(kernels: &Kernels, rows: &SparseBatch, queries: &SparseBatch) -> Result {
    let corpus: SparseCorpus = kernels.sparse_corpus(rows)?.value;
    for metric in [SparseMetric::Cosine, SparseMetric::Dot] {
        kernels.search_sparse(&corpus, queries, 0..queries.rows(), metric, Some(10), None)?;
    }
    let _: Vec<&str> = corpus.methods_used();
    Ok(())
}

fn bits(kernels: &Kernels, corpus: BitView) -> Result {
    kernels.search_bits(corpus, corpus.slice(0..100), BitMetric::Hamming, Some(10), None)?;
    Ok(())
}
