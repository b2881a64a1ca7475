//! Training and installing a chain's codebook, and reports on how well it fits the history.
//!
//! The calls are methods of [`TensorChain`](crate::TensorChain). Only `install_codebook` writes; no report affects a
//! verdict.
//!
//! The *error* of a vector x with nearest entry c is ‖x − s·c‖ / ‖x‖, with c in the integer form that nodes agree on.
//! For lookup by distance, s = 1. For lookup by cosine, s·c is the non-negative multiple of c nearest to x, so the
//! error runs from 0 (same direction) to 1 (orthogonal or worse). Zero vectors have no error and are skipped.
//!
//! ```
//! use tensor_chain::codebooks::{Scope, TrainOptions};
//! use tensor_chain::{TensorChain, TensorStore};
//! let chain = TensorChain::new(TensorStore::new(), "node1");
//! chain.initialize()?;
//! for n in 0..20 {
//!     chain.put(format!("sensor/{}", n % 2), "on")?;
//! }
//! let trained = chain.train_codebook(&Scope::default(), &TrainOptions::new(2))?;
//! chain.install_codebook(&trained.codebook)?;
//! let usage = chain.codebook_usage(&Scope::default())?;
//! assert_eq!(usage.codebook.epoch(), 1);
//! assert_eq!(usage.entries.iter().map(|entry| entry.vectors).collect::<Vec<_>>(), [10, 10]);
//! assert_eq!(chain.drift_series(&Scope::default(), 10)?.change, None);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod analysis;
mod change_point;
mod install;
mod local;
mod scope;
mod series;
mod train;
mod usage;

pub use analysis::{Analysis, InvalidTransition, MAX_LISTED_TRANSITIONS};
pub use install::max_entries;
pub use scope::{Scanned, Scope, VectorKind};
pub use series::{DriftChange, DriftPoint, DriftSeries, MAX_DRIFT_POINTS};
pub use train::{MAX_TRAINING_ROUNDS, MAX_TRAINING_VECTORS, TrainOptions, Trained, train};
pub use usage::{Errors, Usage};

pub use crate::codebook::by_prefix::{
    LocalEntry, LocalReport, MAX_LOCAL_PREFIXES, key_prefix, two_stage_code,
};

use tensor_kernels::KernelError;

use crate::codebook::CodebookError;
use crate::error::ChainError;
use crate::primitives::ids::Height;

/// Why a codebook could not be trained, installed or reported on.
#[derive(Debug, Clone, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The chain is not initialized, storage cannot be read, or the commit failed.
    #[error(transparent)]
    Chain(#[from] ChainError),
    /// The vectors or centroids are not valid input.
    #[error(transparent)]
    Codebook(#[from] CodebookError),
    /// The chain has no codebook, or one without entries.
    #[error("the chain has no codebook; create one with `tensorchain codebook train -k K --install`")]
    NoCodebook,
    /// There is nothing to train on.
    #[error("there are no non-zero vectors to train on")]
    NoVectors,
    /// A bound of the range has no block yet.
    #[error("there is no block at height {at}: the last one is at {tip}")]
    AboveTip {
        /// The requested height.
        at: Height,
        /// Height of the tip.
        tip: Height,
    },
    /// The codebook does not have the chain's dimension.
    #[error("the codebook has dimension {got}, but the chain's dimension is {expected}")]
    Dimension {
        /// The codebook's dimension.
        got: usize,
        /// The chain's dimension.
        expected: usize,
    },
    /// The number of entries is 0, or the codebook would not fit in a block.
    #[error("a codebook of dimension {dim} must have 1 to {limit} entries to fit in a block, not {got}")]
    Entries {
        /// The requested number of entries.
        got: usize,
        /// See [`max_entries`].
        limit: usize,
        /// Dimension of the entries.
        dim: usize,
    },
    /// An option is out of range. Holds the explanation.
    #[error("{0}")]
    Invalid(String),
}

impl From<KernelError> for Error {
    fn from(error: KernelError) -> Self {
        Self::Codebook(error.into())
    }
}
