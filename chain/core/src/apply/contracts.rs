//! Enforces the contract, and the rules for replacing it.

use crate::contract::{self, CONTRACT_KEY, Contract};
use crate::model::changeset::Changeset;
use crate::model::operation::Transaction;
use crate::primitives::encoding::Decode;
use crate::storage::error::StoreError;
use crate::storage::tables::state::State;

impl Changeset {
    /// Whether the changeset writes a contract, valid or not. Programs from before contracts must not apply it.
    #[must_use]
    pub fn writes_contract(&self) -> bool {
        self.transactions().iter().any(is_contract_write)
    }
}

fn is_contract_write(operation: &Transaction) -> bool {
    let key = operation.key();
    key == CONTRACT_KEY && operation.written().is_some_and(|value| contract::is_record(key, &value))
}

/// The contract in the state; one of epoch 0 without rules if there is none.
pub(crate) fn stored_contract(state: State<'_>) -> Result<Contract, StoreError> {
    match state.get(CONTRACT_KEY)?.map(|entry| entry.value.bytes) {
        Some(value) if contract::is_record(CONTRACT_KEY, &value) => Contract::from_bytes(&value)
            .map_err(|source| StoreError::State { key: CONTRACT_KEY.to_owned(), source }),
        _ => Ok(Contract::default()),
    }
}
