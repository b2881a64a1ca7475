//! Makes a codebook the chain's active one.

use tensor_kernels::Metric;

use super::Error;
use crate::apply::active_codebook::CODEBOOK_KEY;
use crate::chain::TensorChain;
use crate::codebook::GlobalCodebook;
use crate::error::ChainError;
use crate::model::block::CommitReceipt;
use crate::model::changeset::Changeset;
use crate::model::operation::{MAX_VALUE_BYTES, Operation};
use crate::primitives::encoding::{Decode, Encode};
use crate::primitives::ids::Height;
use crate::storage::error::StoreError;

/// Upper bound on the encoded metric, epoch, radius, dimension and count.
const HEADER_BYTES: usize = 32;

/// The most unlabelled entries of dimension `dim` that a chain can store: a codebook is one value.
#[must_use]
pub fn max_entries(dim: usize) -> usize {
    ((MAX_VALUE_BYTES - HEADER_BYTES) / dim.saturating_mul(4).saturating_add(1)).min(1 << 16)
}

pub(super) fn check_shape(entries: usize, dim: usize, metric: Metric) -> Result<(), Error> {
    if metric == Metric::Dot {
        return Err(Error::Invalid("a codebook's metric must be cosine or l2, not dot".to_owned()));
    }
    match max_entries(dim) {
        limit if (1..=limit).contains(&entries) => Ok(()),
        limit => Err(Error::Entries { got: entries, limit, dim }),
    }
}

impl TensorChain {
    /// Builds the changeset that installs `codebook`, and returns it with the codebook at its new epoch. The changeset
    /// is rejected if another codebook is installed first.
    ///
    /// # Errors
    /// The codebook is empty, too large, of another dimension than the chain's, or has no integer form.
    pub fn codebook_changeset(
        &self,
        codebook: &GlobalCodebook,
    ) -> Result<(Changeset, GlobalCodebook), Error> {
        self.check_codebook_dimension(codebook)?;
        check_shape(codebook.len(), codebook.dimension(), codebook.metric())?;
        codebook.to_consensus()?;
        let epoch = self.load_global_codebook()?.map_or(0, |active| active.epoch());
        let next = codebook.clone().with_epoch(epoch.saturating_add(1));
        let put = Operation::Put { key: CODEBOOK_KEY.to_owned(), data: next.to_bytes() };
        let changeset = Changeset::single(put)
            .map_err(|error| Error::Invalid(format!("the codebook does not fit in a block: {error}")))?;
        Ok((changeset, next))
    }

    /// Commits `codebook` as the next epoch and returns it at that epoch. It applies from the next block on.
    ///
    /// # Errors
    /// Same as [`codebook_changeset`](Self::codebook_changeset) and [`commit_changeset`](Self::commit_changeset).
    pub fn install_codebook(
        &self,
        codebook: &GlobalCodebook,
    ) -> Result<(CommitReceipt, GlobalCodebook), Error> {
        let (changeset, installed) = self.codebook_changeset(codebook)?;
        Ok((self.commit_changeset(changeset)?, installed))
    }

    pub(super) fn check_codebook_dimension(&self, codebook: &GlobalCodebook) -> Result<(), Error> {
        let (got, expected) = (codebook.dimension(), self.ledger()?.embedding_dim() as usize);
        if got == expected { Ok(()) } else { Err(Error::Dimension { got, expected }) }
    }

    /// The codebook at the tip, with the height that installed it.
    pub(super) fn installed_codebook(&self) -> Result<(Height, GlobalCodebook), Error> {
        let (height, bytes) = self.get_with_height(CODEBOOK_KEY, self.height())?.ok_or(Error::NoCodebook)?;
        let codebook = GlobalCodebook::from_bytes(&bytes)
            .map_err(|source| ChainError::from(StoreError::State { key: CODEBOOK_KEY.to_owned(), source }))?;
        if codebook.is_empty() { Err(Error::NoCodebook) } else { Ok((height, codebook)) }
    }
}
