//! The codebooks of a running chain, and the check of a commit's state transition against them.

use std::sync::{Arc, Mutex};

use tensor_kernels::SparseVec;

use crate::codebook::by_prefix::PrefixCodebooks;
use crate::codebook::validator::{TransitionValidator, ValidationConfig};
use crate::codebook::{CodebookConfig, CodebookManager, GlobalCodebook};
use crate::error::ChainError;

/// What a caller brings to a chain with a codebook of its own.
#[derive(Debug, Clone)]
pub(crate) struct CodebookSetup {
    pub(crate) global: GlobalCodebook,
    pub(crate) codebooks: CodebookConfig,
    pub(crate) validation: ValidationConfig,
}

/// The codebooks of a running chain.
#[derive(Debug)]
pub(crate) struct Codebooks {
    pub(crate) manager: Arc<CodebookManager>,
    pub(crate) validator: TransitionValidator,
    /// Learned from the log on demand; `None` until then.
    pub(crate) by_prefix: Mutex<Option<PrefixCodebooks>>,
    /// Whether commits are checked by the validator.
    enforced: bool,
}

impl Codebooks {
    /// The caller's codebook, or else the one in the state, or else an empty one.
    pub(crate) fn open(
        setup: Option<&CodebookSetup>,
        stored: Option<GlobalCodebook>,
        dim: u32,
    ) -> Result<Self, ChainError> {
        let enforced = setup.is_some();
        let (global, config, validation) = match (setup.cloned(), stored) {
            (Some(setup), _) => (setup.global, setup.codebooks, setup.validation),
            (None, Some(stored)) => (stored, CodebookConfig::default(), ValidationConfig::default()),
            (None, None) => {
                let empty = GlobalCodebook::empty(dim as usize)?;
                (empty, CodebookConfig::default(), ValidationConfig::default())
            }
        };
        let manager = Arc::new(CodebookManager::new(global, config)?);
        let validator = TransitionValidator::new(Arc::clone(&manager), validation);
        Ok(Self { manager, validator, by_prefix: Mutex::default(), enforced })
    }

    /// Checks a state transition against the global codebook, if enforcement is on. Local codebooks keep adapting, so
    /// they never decide a commit.
    pub(crate) fn check(&self, from: &SparseVec, to: &SparseVec) -> Result<(), ChainError> {
        if !self.enforced {
            return Ok(());
        }
        let verdict = self.validator.validate_globally(&from.to_dense(), &to.to_dense())?;
        match verdict.rejection_reason {
            Some(reason) => Err(ChainError::InvalidTransition { reason }),
            None => Ok(()),
        }
    }
}
