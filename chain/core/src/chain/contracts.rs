//! The contract API of a chain: reading the contract, and the write that replaces it.

use crate::apply::contract_record::stored_contract;
use crate::chain::TensorChain;
use crate::contract::{CONTRACT_KEY, Contract, ContractStats};
use crate::error::ChainError;
use crate::model::changeset::{Changeset, ChangesetError};
use crate::model::operation::Operation;
use crate::primitives::encoding::Encode;

impl TensorChain {
    /// The current contract. A chain that never had one gives a contract of epoch 0 without rules.
    ///
    /// # Errors
    /// The chain is not initialized, or storage cannot be read.
    pub fn contract(&self) -> Result<Contract, ChainError> {
        Ok(stored_contract(self.ledger()?.store().state()?)?)
    }

    /// How often rules were checked, refused a changeset, and took the fast path in this process.
    ///
    /// # Errors
    /// The chain is not initialized.
    pub fn contract_stats(&self) -> Result<ContractStats, ChainError> {
        Ok(self.ledger()?.rules().contract_monitor.stats())
    }
}

impl Contract {
    /// The operation that installs these rules as the epoch after [`epoch`](Self::epoch).
    #[must_use]
    pub fn to_operation(&self) -> Operation {
        Operation::Put { key: CONTRACT_KEY.to_owned(), data: self.successor().to_bytes() }
    }

    /// An auto-commit of [`to_operation`](Self::to_operation), for an embedded chain or a cluster.
    ///
    /// # Errors
    /// Same as [`Changeset::single`].
    pub fn to_changeset(&self) -> Result<Changeset, ChangesetError> {
        Changeset::single(self.to_operation())
    }
}
