//! Decides from shapes alone, without opening the device, which requests it supports.

use super::{conflict_matrix, cosine_classes, kmeans, search, sparse_join};
use crate::accelerator::{Request, Task};
use crate::run::Fallback;

/// Whether there is a version for these inputs, of at least so many pairs.
pub(super) fn accepts(least_pairs: u64, request: &Request<'_>) -> Result<(), Fallback> {
    match *request {
        Request::ConflictMatrices(inputs, _) => conflict_matrix::for_gpu(least_pairs, inputs).map(drop),
        Request::CosineConflicts(rows, _) => cosine_classes::for_gpu(least_pairs, rows).map(drop),
        Request::Search(corpus, queries, options) => {
            search::is_for_gpu(least_pairs, corpus, queries, options.wanted)
        }
        Request::KMeansCodes(codes, dim, options) => {
            kmeans::is_for_gpu(least_pairs, codes.len() / (dim as usize).max(1), options.k)
        }
        Request::AllPairs(pairs, similarity, at_least) => {
            sparse_join::is_for_gpu(least_pairs, pairs, similarity, at_least)
        }
    }
}

/// The same for a task.
pub(super) fn accepts_task(least_pairs: u64, task: &Task<'_>) -> Result<(), Fallback> {
    match *task {
        Task::SparseJoin(pairs, similarity, at_least) => {
            sparse_join::is_for_gpu(least_pairs, &pairs, similarity, at_least)
        }
        Task::CheckRegions { checks, .. } if checks.iter().any(|(_, region)| region.codebook().is_some()) => {
            Ok(())
        }
        _ => Err(Fallback::NoVersion),
    }
}
