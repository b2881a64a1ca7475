//! Earlier names of public types and methods.

use std::path::Path;

use crate::delta::merge::manager::ConflictDetector;
use crate::error::ChainError;
use crate::ledger::log_copy::LogCopy;
use crate::model::block::{ProposerSignature, RejectedDigest};
use crate::replicated::{Horizon, ReplicatedChain, VoterSet};
use crate::storage::log::HeldLog;

// Callers could not import the variants of an enum through an alias. The compiler does not warn about a re-export.
#[deprecated(note = "use `Operation`")]
pub use crate::model::operation::Operation as Transaction;

/// An earlier name of [`ConflictDetector`].
#[deprecated(note = "use `ConflictDetector`")]
pub type ConsensusManager = ConflictDetector;

/// An earlier name of [`ProposerSignature`].
#[deprecated(note = "use `ProposerSignature`")]
pub type Stamp = ProposerSignature;

/// An earlier name of [`RejectedDigest`].
#[deprecated(note = "use `RejectedDigest`")]
pub type Omitted = RejectedDigest;

/// An earlier name of [`VoterSet`].
#[deprecated(note = "use `VoterSet`")]
pub type Electorate = VoterSet;

impl LogCopy {
    #[doc(hidden)]
    #[deprecated(note = "use `at`, and `check` to find damage")]
    pub fn open(dir: &Path) -> Result<Self, ChainError> {
        Ok(Self::at(dir))
    }

    #[doc(hidden)]
    #[deprecated(note = "use `held_on`")]
    #[must_use]
    pub fn held(&self) -> HeldLog {
        self.held_on(self.last_base())
    }
}

impl ReplicatedChain {
    #[doc(hidden)]
    #[deprecated(note = "use `try_prune_files`")]
    pub fn prune_files(&self, horizon: &Horizon) -> Result<(), ChainError> {
        // Callers take success to mean that the history is gone.
        let delayed = || ChainError::refusal("history".as_ref(), "a download still reads it; retry");
        self.try_prune_files(horizon)?.then_some(()).ok_or_else(delayed)
    }
}
