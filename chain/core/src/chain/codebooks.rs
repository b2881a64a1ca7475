//! The codebook API of a chain: saving and loading the global codebook, and access to the manager and validator.

use crate::apply::active_codebook::{self, CODEBOOK_KEY};
use crate::chain::TensorChain;
use crate::chain::transition_check::CodebookSetup;
use crate::codebook::validator::{TransitionValidator, ValidationConfig};
use crate::codebook::{CodebookConfig, CodebookManager, GlobalCodebook};
use crate::config::ChainConfig;
use crate::error::ChainError;
use crate::ledger::store::TensorStore;
use crate::model::operation::Operation;
use crate::primitives::encoding::Encode;

impl TensorChain {
    /// Creates a chain that validates commits against a codebook. If a transaction sets its embedding both before and
    /// after, that transition must satisfy `validation_config`. Only the global codebook is used, never the local ones.
    #[must_use]
    pub fn with_codebook(
        store: TensorStore,
        config: ChainConfig,
        global_codebook: GlobalCodebook,
        codebook_config: CodebookConfig,
        validation_config: ValidationConfig,
    ) -> Self {
        let setup = CodebookSetup {
            global: global_codebook,
            codebooks: codebook_config,
            validation: validation_config,
        };
        Self::with_setup(store, config, Some(setup))
    }

    /// Opens the chain in `store`, or creates one, and loads its saved global codebook if there is one.
    ///
    /// # Errors
    /// Same as [`initialize`](Self::initialize).
    pub fn load_or_create(store: TensorStore, config: ChainConfig) -> Result<Self, ChainError> {
        let chain = Self::with_config(store, config);
        chain.initialize()?;
        Ok(chain)
    }

    /// Commits the global codebook as the next epoch and returns its number of entries. Later block headers carry codes
    /// from it.
    ///
    /// # Errors
    /// The codebook's dimension differs from the chain's, it has no integer form, or it is too large for a block.
    /// Otherwise the same as [`auto_commit`](Self::auto_commit).
    pub fn save_global_codebook(&self) -> Result<usize, ChainError> {
        let global = self.codebook_manager()?.global().clone();
        let epoch = self.load_global_codebook()?.map_or(0, |codebook| codebook.epoch());
        let global = global.with_epoch(epoch.saturating_add(1));
        let entries = global.len();
        self.auto_commit(Operation::Put { key: CODEBOOK_KEY.to_owned(), data: global.to_bytes() })?;
        Ok(entries)
    }

    /// The most recently saved global codebook, if any.
    ///
    /// # Errors
    /// The chain is not initialized, or storage cannot be read.
    pub fn load_global_codebook(&self) -> Result<Option<GlobalCodebook>, ChainError> {
        Ok(active_codebook::stored_codebook(self.ledger()?.store().state()?)?)
    }

    /// The manager of this chain's codebooks.
    ///
    /// # Errors
    /// The chain is not initialized.
    pub fn codebook_manager(&self) -> Result<&CodebookManager, ChainError> {
        Ok(&self.running()?.codebooks.manager)
    }

    /// The transition validator that uses this chain's codebooks.
    ///
    /// # Errors
    /// The chain is not initialized.
    pub fn transition_validator(&self) -> Result<&TransitionValidator, ChainError> {
        Ok(&self.running()?.codebooks.validator)
    }
}
