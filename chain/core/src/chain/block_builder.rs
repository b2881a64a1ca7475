//! Building a block without committing it, and appending a block built elsewhere.

use crate::chain::TensorChain;
use crate::error::ChainError;
use crate::model::block::{Block, CommitReceipt};
use crate::model::changeset::Changeset;

/// Collects changesets for a block on top of the tip.
#[derive(Debug)]
pub struct BlockBuilder<'c> {
    chain: &'c TensorChain,
    changesets: Vec<Changeset>,
}

impl TensorChain {
    /// Starts a block on top of the tip. Pass the result to [`append_block`](Self::append_block) of this chain or of a
    /// copy of it.
    #[must_use]
    pub const fn new_block(&self) -> BlockBuilder<'_> {
        BlockBuilder { chain: self, changesets: Vec::new() }
    }

    /// Appends a block after checking its height, previous hash, sizes, transaction root, timestamp, signature, state
    /// root, delta and codes, and that every changeset is accepted.
    ///
    /// # Errors
    /// [`ValidationFailed`](ChainError::ValidationFailed) with the check that failed, or
    /// [`StorageError`](ChainError::StorageError).
    pub fn append_block(&self, block: &Block) -> Result<CommitReceipt, ChainError> {
        self.refuse_replicated()?;
        self.ledger()?.append(block)
    }
}

impl BlockBuilder<'_> {
    /// Adds a changeset, to be applied after those added before.
    #[must_use]
    pub fn changeset(mut self, changeset: Changeset) -> Self {
        self.changesets.push(changeset);
        self
    }

    /// Validates the changesets against the tip and signs the block with this node's key. Does not append it.
    ///
    /// # Errors
    /// The error that [`TensorChain::commit`] would return for the first rejected changeset, or
    /// [`ValidationFailed`](ChainError::ValidationFailed) if there are no changesets or more than fit in a block.
    pub fn build(self) -> Result<Block, ChainError> {
        self.changesets.iter().try_for_each(Changeset::check_import_keys)?;
        self.chain.ledger()?.propose(self.changesets)
    }
}
