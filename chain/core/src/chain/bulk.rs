//! Commits for a single caller with many changesets, such as an import.

use crate::chain::TensorChain;
use crate::error::{ChainError, CommitError, TransactionFailure};
use crate::ledger::group_commit::BlockWriter;
use crate::model::changeset::Changeset;
use crate::model::verdict::Commit;

impl TensorChain {
    /// Does the part of a commit that does not depend on the state: computes the delta of a changeset that has none.
    /// Optional. It lets other threads work ahead while one calls [`commit_changesets`](Self::commit_changesets).
    ///
    /// # Errors
    /// The chain is not initialized.
    pub fn prepare(&self, changeset: &Changeset) -> Result<(), ChainError> {
        Ok(self.ledger()?.rules().prepare(changeset)?)
    }

    /// [`prepare`](Self::prepare) for several. It also hashes them, which takes a fraction of the time from eight on.
    ///
    /// # Errors
    /// The chain is not initialized.
    #[doc(hidden)]
    pub fn prepare_together(&self, changesets: &[&Changeset]) -> Result<(), ChainError> {
        Changeset::hash_together(changesets.iter().copied());
        changesets.iter().try_for_each(|changeset| self.prepare(changeset))
    }

    /// Commits independent changesets in order and in as few blocks as possible, and returns the outcome of each. A
    /// rejected changeset does not stop the later ones, but a full disk does.
    ///
    /// # Errors
    /// The chain is not initialized or belongs to a cluster, or a changeset has more operations than the configured
    /// limit. Nothing is committed then.
    pub fn commit_changesets(
        &self,
        changesets: &[Changeset],
    ) -> Result<Vec<Result<Commit, CommitError>>, ChainError> {
        self.refuse_replicated()?;
        let ledger = self.ledger()?;
        let limit = self.config.max_txs_per_block;
        if let Some(got) = changesets.iter().map(|each| each.transactions().len()).find(|&got| got > limit) {
            return Err(TransactionFailure::TooManyOperations { got, limit }.into());
        }
        let waiting: Vec<&Changeset> = changesets.iter().collect();
        let mut outcomes = Vec::with_capacity(waiting.len());
        let refused =
            (0..).zip(changesets).filter_map(|(at, each)| Some((at, each.check_import_keys().err()?)));
        for (end, refusal) in refused.map(|(at, refusal)| (at, Some(refusal))).chain([(waiting.len(), None)])
        {
            while outcomes.len() < end {
                let next = outcomes.len();
                match ledger.count_in_order(&waiting[next..end]) {
                    Ok(count) => outcomes.extend(ledger.write(changesets[next..next + count].to_vec())),
                    Err(error) => {
                        outcomes.resize(waiting.len(), Err(error.into()));
                        return Ok(outcomes);
                    }
                }

                // A smaller block might still fit, and would leave a gap in an import.
                if let Some(Err(CommitError::Failed(error))) = outcomes.last()
                    && error.is_disk_full()
                {
                    let failure = Err(error.clone().into());
                    outcomes.resize(waiting.len(), failure);
                    return Ok(outcomes);
                }
            }
            outcomes.extend(refusal.map(|refusal| Err(refusal.into())));
        }
        Ok(outcomes)
    }
}
