//! Feeds this process's local codebooks from the log, outside `apply`.

use std::sync::PoisonError;

use tensor_kernels::DeltaVector;

use super::scope::stored_vector;
use super::{Error, LocalReport, key_prefix};
use crate::apply::active_codebook::CODEBOOK_KEY;
use crate::chain::TensorChain;
use crate::codebook::by_prefix::PrefixCodebooks;
use crate::error::ChainError;
use crate::ledger::read_limits;
use crate::model::block::Block;
use crate::model::operation::IMPORT_KEY_PREFIX;
use crate::primitives::ids::Height;
use crate::storage::tables::history;

/// An update reads at most this many of the latest blocks.
const WINDOW: u64 = 4_096;

impl TensorChain {
    /// Brings the local codebooks up to the tip, so that the next [`local_codebook`](Self::local_codebook) does not
    /// have to. Does nothing if the chain has no codebook. Commits do not wait for this call.
    ///
    /// They live in memory. After a restart or a new epoch they are learned again from the last 4,096 blocks.
    ///
    /// # Errors
    /// The chain is not initialized, or storage cannot be read.
    pub fn update_local_codebooks(&self) -> Result<(), Error> {
        match self.with_local_codebooks(|_| ()) {
            Err(Error::NoCodebook) => Ok(()),
            result => result,
        }
    }

    /// What this process has learned of the residuals under a key prefix, up to the tip. See [`key_prefix`].
    ///
    /// It learns from the vectors that keys are given, or from the supplied delta of a transaction that stores none.
    /// Nodes may differ in what they have learned, and no verdict depends on it.
    ///
    /// # Errors
    /// The chain has no codebook, or storage cannot be read.
    pub fn local_codebook(&self, prefix: &str) -> Result<LocalReport, Error> {
        read_limits::unlimited(|| self.with_local_codebooks(|locals| locals.report(prefix)))
    }

    fn with_local_codebooks<T>(&self, read: impl FnOnce(&PrefixCodebooks) -> T) -> Result<T, Error> {
        let running = self.running()?;
        let mut slot = running.codebooks.by_prefix.lock().unwrap_or_else(PoisonError::into_inner);
        let written = history::last_write(running.ledger.store().index(), CODEBOOK_KEY);
        let written = written.map_err(ChainError::from)?.ok_or(Error::NoCodebook)?;
        // Taken out, so that a failed update leaves nothing half learned.
        let mut locals = match slot.take().filter(|locals| locals.installed_at() == written) {
            Some(locals) => locals,
            None => {
                let (installed_at, codebook) = self.installed_codebook()?;
                PrefixCodebooks::new(&codebook, installed_at, self.kernels()?)?
            }
        };
        let tip = self.height();
        let first = self.horizon().max(self.store().first_height());
        let from = locals.next_height().max(Height(tip.0.saturating_sub(WINDOW - 1))).max(first);
        for block in self.blocks_between(from, tip) {
            let block = block?;
            locals.learn(block.header.height, &observations(&block))?;
        }
        Ok(read(slot.insert(locals)))
    }
}

/// The non-zero vectors of a block, each with the prefix that it belongs to.
fn observations(block: &Block) -> Vec<(&str, &DeltaVector)> {
    let mut found = Vec::new();
    for changeset in &block.changesets {
        let (operations, before) = (changeset.transactions(), found.len());
        found.extend(operations.iter().filter_map(|op| stored_vector(op, block.header.delta.dim())));
        if found.len() == before {
            let key = operations.iter().map(|op| op.key()).find(|key| !key.starts_with(IMPORT_KEY_PREFIX));
            found.extend(key.zip(changeset.supplied_delta()));
        }
    }
    let non_zero = found.into_iter().filter(|(_, vector)| !vector.is_zero());
    non_zero.map(|(key, vector)| (key_prefix(key), vector)).collect()
}
