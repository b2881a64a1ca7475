//! Where the state keeps the contract, and the rules for replacing it.

use crate::apply::head::{Head, Rules};
use crate::contract::{CONTRACT_KEY, Contract, RecordFault, Rule, Subject, is_record};
use crate::model::block::Block;
use crate::model::changeset::Changeset;
use crate::model::operation::Operation;
use crate::primitives::encoding::{Decode, DecodeError};
use crate::storage::error::StoreError;
use crate::storage::tables::state::State;

/// The contract that a write to the contract's key stores, if its value claims to be one.
pub(super) fn read(write: &Operation) -> Option<Result<Contract, DecodeError>> {
    write.written().filter(|value| is_record(value)).map(|value| Contract::from_bytes(&value))
}

/// The contract that a block installs.
pub(super) fn last_contract(block: &Block) -> Option<Contract> {
    read(block.transactions().filter(|operation| operation.key() == CONTRACT_KEY).last()?)?.ok()
}

/// The contract in the state; one of epoch 0 without rules if there is none.
pub(crate) fn stored_contract(state: State<'_>) -> Result<Contract, StoreError> {
    match state.get(CONTRACT_KEY)?.map(|entry| entry.value.bytes) {
        Some(value) if is_record(&value) => Contract::from_bytes(&value)
            .map_err(|source| StoreError::State { key: CONTRACT_KEY.to_owned(), source }),
        _ => Ok(Contract::default()),
    }
}

/// Checks a changeset's writes to the contract's key, and returns whether it replaces the contract. Until there is a
/// contract, the key is an ordinary one for all other values.
pub(super) fn check_writes(
    changeset: &Changeset,
    current: &Contract,
    rules: &Rules,
    head: &Head,
) -> Result<bool, RecordFault> {
    let mut staged = None;
    for write in changeset.transactions().iter().filter(|operation| operation.key() == CONTRACT_KEY) {
        let current = staged.as_ref().unwrap_or(current);
        let next = match read(write) {
            None if current.epoch() == 0 => continue,
            None | Some(Err(_)) => return Err(RecordFault::NotAContract),
            Some(Ok(next)) => next,
        };
        if current.epoch().checked_add(1) != Some(next.epoch()) {
            return Err(RecordFault::Epoch { got: next.epoch(), current: current.epoch() });
        }
        next.rules().iter().try_for_each(|rule| check_satisfiable(rule, rules, head))?;
        staged = Some(next);
    }
    Ok(staged.is_some())
}

/// Refuses a rule that would refuse every write on this chain, which can only be a mistake.
fn check_satisfiable(rule: &Rule, rules: &Rules, head: &Head) -> Result<(), RecordFault> {
    let expected = rules.params.embedding_dim.get();
    match rule.shape().dim() {
        Some(got) if rule.subject() == Subject::Delta && got != expected => {
            Err(RecordFault::Dimension { rule: rule.name().to_owned(), got, expected })
        }
        _ if rule.shape().needs_codebook() && head.codebook.is_none() => {
            Err(RecordFault::NoCodebook { rule: rule.name().to_owned() })
        }
        _ => Ok(()),
    }
}
