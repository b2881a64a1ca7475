//! Decides from shapes alone, without opening the device, which requests it supports.

use super::{conflict_matrix, cosine_classes, dense_join, int8, kmeans, quantize, search, sparse_join};
use crate::accelerator::Request;
use crate::run::Fallback;

/// Checks that the device supports these inputs, and that they have at least `least_pairs` pairs.
pub(super) fn accepts(least_pairs: u64, request: &Request<'_>) -> Result<(), Fallback> {
    match *request {
        Request::ConflictMatrices(inputs, _) => conflict_matrix::for_gpu(least_pairs, inputs).map(drop),
        Request::CosineConflicts(rows, _) => cosine_classes::for_gpu(least_pairs, rows).map(drop),
        Request::Search(corpus, queries, spec) => {
            search::check_shape(least_pairs, corpus, queries, spec.goal)
        }
        Request::KMeansCodes(codes, dim, options) => {
            kmeans::check_shape(least_pairs, codes.len() / (dim as usize).max(1), options.k)
        }
        Request::Int8Quantize(rows) => int8::check_shape(least_pairs, rows),
        // Dimensions that differ are for the CPU to report.
        Request::Quantize(book, rows) if book.dim() != rows.dim() => Err(Fallback::NoVersion),
        Request::QuantizeDeltas(book, deltas) if book.dim() != deltas.dim() => Err(Fallback::NoVersion),
        Request::Quantize(book, rows) => {
            quantize::check_shape(least_pairs, rows.rows(), book.len(), rows.dim())
        }
        // No minimum: a block has one delta, and a node that is told to use the GPU computes its code there.
        Request::QuantizeDeltas(book, deltas) => {
            quantize::check_shape(0, deltas.rows(), book.len(), deltas.dim() as usize)
        }
        Request::KMeans { rows, dim, k, .. } => quantize::check_shape(least_pairs, rows, k.min(rows), dim),
        Request::SparseJoin(pairs, similarity, at_least) => {
            sparse_join::check_shape(least_pairs, &pairs, similarity, at_least)
        }
        Request::DenseJoin(pairs) => dense_join::check_shape(least_pairs, pairs),
        Request::CheckRegions { checks, .. }
            if checks.iter().any(|(_, region)| region.codebook().is_some()) =>
        {
            Ok(())
        }
        Request::CheckRegions { .. } => Err(Fallback::NoVersion),
        Request::ConflictWindow { pairs, dim, .. } => {
            conflict_matrix::check_shape(least_pairs, pairs as u64, dim)
        }
    }
}
