//! Codebooks for vector quantization: short lists of typical vectors. A vector's *code* is the id of its nearest entry.
//!
//! Block headers use a codebook to quantize deltas (`apply/codebook_rules.rs`), and the validator checks states against
//! one (`validator.rs`). `query/codebooks/` trains and installs the one that headers and contracts use.
//!
//! The *global* codebook is immutable and shared by all nodes. Only its integer form is used for anything that nodes
//! must agree on. A *local* codebook per domain learns the residuals of the global one on a single node. It refines
//! that node's results and never affects consensus.

pub(crate) mod by_prefix;
pub(crate) mod fit;
mod global;
mod integer_form;
mod local;
mod manager;
mod nearest;
mod pruning;
mod record;
pub(crate) mod validator;

pub use global::{CodebookEntry, GlobalCodebook};
pub use local::{LocalCodebook, LocalCodebookStats};
pub use manager::{CodebookConfig, CodebookManager, HierarchicalQuantization};
pub use pruning::PruningStrategy;

pub(crate) use nearest::{cosine, distance, distance_within};

use tensor_kernels::{Decimal, KernelError};

/// An error from a codebook.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
pub enum CodebookError {
    /// The codebook has no entries, so there is no nearest one.
    #[error("the codebook is empty")]
    Empty,
    /// The vector's dimension differs from the codebook's.
    #[error("dimension mismatch: got {got}, the codebook has {expected}")]
    DimensionMismatch {
        /// Dimension of the vector.
        got: usize,
        /// Dimension of the codebook.
        expected: usize,
    },
    /// The numbers of labels and centroids differ.
    #[error("{got} labels for {expected} centroids")]
    LabelCount {
        /// Labels given.
        got: usize,
        /// Centroids given.
        expected: usize,
    },
    /// There are more entries than 16-bit ids can address.
    #[error("{got} entries exceed the limit of {limit}")]
    TooManyEntries {
        /// Entries given.
        got: usize,
        /// The limit.
        limit: usize,
    },
    /// The entry does not exist or was evicted.
    #[error("codebook entry {id} does not exist")]
    UnknownEntry {
        /// The requested id.
        id: u64,
    },
    /// The observation is the zero vector, which has no direction.
    #[error("cannot learn from a zero vector: it has no direction")]
    ZeroObservation,
    /// The capacity of a local codebook is 0.
    #[error("the capacity of a local codebook must be at least 1")]
    ZeroCapacity,
    /// The EMA weight is outside 0.0001..=1.
    #[error("EMA weight {got} must be greater than 0 and at most 1")]
    BadAlpha {
        /// The weight as given.
        got: Decimal,
    },
    /// The kernels rejected the input.
    #[error(transparent)]
    Kernel(#[from] KernelError),
}

fn check_dimension(got: usize, expected: usize) -> Result<(), CodebookError> {
    if got == expected { Ok(()) } else { Err(CodebookError::DimensionMismatch { got, expected }) }
}
