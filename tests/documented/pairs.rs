//! Joins and the scores of pairs: `kernels.md` and `approximate-tables.md`.

use std::ops::ControlFlow::Continue;

use tensor_kernels::{
    BitMetric, BitPairs, BitView, DensePairs, DenseView, Kernels, Measure, Metric, Pairs, PreparedSparse,
    RecallTarget, Similarity, SparseBatch, SparseJoinOptions, SparseVec, Threshold,
};

use crate::Result;

fn dense_joins(kernels: &Kernels, pairs: DensePairs, threshold: Threshold, target: RecallTarget) -> Result {
    let _: bool = kernels.dense_join_uses_tree(pairs, Metric::L2);
    kernels.dense_join(pairs, Metric::L2, threshold)?;
    let _ = kernels.dense_join_into(pairs, Metric::L2, threshold, &mut |_| Continue(()))?;
    kernels.approximate_join(pairs, Metric::L2, threshold, target)?;
    let _ = kernels.approximate_join_into(pairs, Metric::L2, threshold, target, &mut |_| Continue(()))?;
    Ok(())
}

fn score_matrices(kernels: &Kernels, left: DenseView, right: DenseView) -> Result<(Vec<f64>, Vec<f32>)> {
    Ok((
        kernels.score_matrix(left, right, Metric::Dot)?.value,
        kernels.score_matrix_f32(left, right, Metric::Dot)?.value,
    ))
}

fn sparse_joins(kernels: &Kernels, pairs: &Pairs, options: SparseJoinOptions) -> Result {
    let options = options.skip_empty_rows(true);
    kernels.explain_sparse_join(pairs, &options)?;
    kernels.sparse_join(pairs, &options)?;
    let _ = kernels.sparse_join_into(pairs, &options, &mut |_| Continue(()))?;
    Ok(())
}

fn all_pairs(kernels: &Kernels, pairs: &Pairs, similarity: Similarity, scores: &mut [f32]) -> Result {
    kernels.all_pairs(pairs, similarity, "0.7".parse()?)?;
    kernels.all_pairs_scores(pairs, similarity)?;
    kernels.all_pairs_scores_into(pairs, similarity, scores)?;
    Ok(())
}

fn listed_pairs(kernels: &Kernels, rows: &SparseBatch, query: &SparseVec, measure: Measure) -> Result {
    kernels.sparse_pair(rows, rows, &[(0, 1)], measure)?;
    kernels.sparse_one_to_many(query, rows, measure)?;
    Ok(())
}

fn one_pair(kernels: &Kernels, left: &PreparedSparse, right: &PreparedSparse) -> Result {
    kernels.prepared_pair(left, right)?;
    Ok(())
}

fn bit_joins(kernels: &Kernels, rows: BitView, threshold: Threshold) -> Result {
    kernels.bit_join(BitPairs::of(rows), BitMetric::Jaccard, threshold)?;
    let _ =
        kernels.bit_join_into(BitPairs::of(rows), BitMetric::Jaccard, threshold, &mut |_| Continue(()))?;
    Ok(())
}
