//! Estimates what the host does for a request that runs on the accelerator, beyond what its class was calibrated with.

use super::work::ROUNDS;
use crate::accelerator::host::HostCosts;
use crate::accelerator::{FOLDED_COLUMNS, Request, Task, is_folded};
use crate::exact::{AnyComparison, ConflictInput};
use crate::types::Similarity;

#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct HostWork {
    /// Components that are coded.
    coded: f64,
    /// Components that are coded unless they fit the device, which then keeps them.
    kept: f64,
    /// Pairs whose sums are verified.
    verified: f64,
}

impl HostWork {
    pub(crate) fn of(request: &Request<'_>) -> Self {
        match *request {
            Request::Search(corpus, ..) => {
                let rows = Self::coding(corpus.rows().rows(), corpus.rows().dim());
                if corpus.is_packed() { Self { kept: rows.coded, ..Self::default() } } else { rows }
            }
            Request::ConflictMatrices(inputs, _) if inputs.iter().any(ConflictInput::is_verified) => {
                let pairs = |input: &ConflictInput<'_>| match &input.comparison {
                    AnyComparison::Deltas(job) => job.left.rows() as f64 * job.right.rows() as f64,
                    AnyComparison::Sparse(_) => 0.0,
                };
                Self { verified: inputs.iter().map(pairs).sum(), ..Self::default() }
            }
            Request::AllPairs(pairs, similarity, at_least) => {
                Self::of_task(&Task::SparseJoin(*pairs, similarity, at_least))
            }
            _ => Self::default(),
        }
    }

    pub(crate) fn of_task(task: &Task<'_>) -> Self {
        match *task {
            Task::Quantize(book, rows) => Self::coding(rows.rows() + book.len(), rows.dim()),
            Task::KMeans { rows, dim, k, max_iterations } => {
                Self::coding(rows + k.min(rows) * max_iterations.min(ROUNDS), dim)
            }
            Task::DenseJoin(pairs) => Self::coding(pairs.distinct_rows(), pairs.left.dim()),
            Task::SparseJoin(pairs, Similarity::Cosine, _) => {
                let right_rows = if pairs.is_triangle() { 0 } else { pairs.right().rows() };
                let columns = if is_folded(&pairs) { FOLDED_COLUMNS } else { pairs.left().dim() as usize };
                Self::coding(pairs.left().rows() + right_rows, columns)
            }
            Task::CheckRegions { checks, .. } => {
                match checks.iter().find_map(|(_, region)| region.codebook()) {
                    Some(book) => Self::coding(checks.len() + book.len(), book.dim() as usize),
                    None => Self::default(),
                }
            }
            Task::ConflictWindow { pairs, .. } => Self { verified: pairs as f64, ..Self::default() },
            Task::SparseJoin(..) | Task::Int8Quantize(_) | Task::QuantizeDeltas(..) => Self::default(),
        }
    }

    pub(super) fn coding(rows: usize, dim: usize) -> Self {
        Self { coded: rows as f64 * dim as f64, ..Self::default() }
    }

    /// Its time on one thread.
    pub(super) fn seconds(&self, costs: &HostCosts) -> f64 {
        let recoded = if self.kept > costs.resident_values { self.kept } else { 0.0 };
        (self.coded + recoded) * costs.coding_s + self.verified * costs.verifying_s
    }
}
