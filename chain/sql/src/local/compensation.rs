//! The transaction that restores an earlier state.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use tensor_chain::contract::CONTRACT_KEY;
use tensor_chain::document::{COLLECTION_KEY_PREFIX, Collection, Document, is_collection_record, split_key};
use tensor_chain::encoding::Decode;
use tensor_chain::{
    CODEBOOK_KEY, Changeset, ChangesetError, Height, MAX_BLOCK_BYTES, MAX_BLOCK_TRANSACTIONS, Operation,
    TensorChain,
};
use tensor_kernels::DeltaVector;

use crate::error::{Error, Result, SqlState};

/// The chain's own records. Their epochs only grow, so they cannot go back.
const KEPT: [&str; 3] = [CODEBOOK_KEY, CONTRACT_KEY, "_crdt:checkpoint"];
/// Most keys that are remembered as unchanged. Forgetting one costs only another comparison.
const MAX_UNCHANGED: usize = 16_384;

/// The changeset that turns the state at `from` into the state at `to`, apart from the codebook, the contract, the
/// collections and the CRDT checkpoint. It begins at `from`. `None` if the states do not differ.
///
/// # Errors
/// `to` is above `from`, the difference does not fit in one transaction, or storage cannot be read.
pub fn compensation(chain: &TensorChain, to: u64, from: u64) -> Result<Option<Changeset>> {
    if to > from {
        let message = format!("cannot roll back to height {to}: the chain's height is {from}");
        return Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, message));
    }
    let (mut restored, mut unchanged, mut bytes) = (BTreeMap::new(), HashSet::new(), 0);
    // Newest first, so that a rollback that is too large stops early.
    for height in (to..from).rev().map(|below| below + 1) {
        for key in super::block(chain, height)?.transactions().map(Operation::key) {
            if KEPT.contains(&key)
                || is_collection(chain, key)?
                || restored.contains_key(key)
                || unchanged.contains(key)
            {
                continue;
            }
            let operation = restore(chain, key, Height(to))?;
            if operation == restore(chain, key, Height(from))? {
                if unchanged.len() == MAX_UNCHANGED {
                    unchanged.clear();
                }
                unchanged.insert(key.to_owned());
                continue;
            }
            bytes += key.len() + operation.written().map_or(0, |value| value.len());
            restored.insert(key.to_owned(), operation);
            if restored.len() > MAX_BLOCK_TRANSACTIONS || bytes > MAX_BLOCK_BYTES {
                return Err(too_large(to));
            }
        }
    }
    if restored.is_empty() {
        return Ok(None);
    }
    match Changeset::new(Some(Height(from)), BTreeSet::new(), restored.into_values().collect(), None) {
        Err(ChangesetError::TooLarge { .. }) => Err(too_large(to)),
        changeset => Ok(Some(changeset?)),
    }
}

/// The operation that gives a key what it held at a height.
fn restore(chain: &TensorChain, key: &str, height: Height) -> Result<Operation> {
    let Some(data) = chain.get_at(key, height)? else {
        return Ok(Operation::Delete { key: key.to_owned() });
    };
    if !can_be_restored(chain, key, &data, height)? {
        return Ok(Operation::Delete { key: key.to_owned() });
    }
    Ok(match DeltaVector::from_bytes(&data) {
        Ok(vector) if chain.get_vector(key, Some(height))?.is_some() => {
            Operation::Embed { key: key.to_owned(), vector }
        }
        _ => Operation::Put { key: key.to_owned(), data },
    })
}

/// A document counts as absent if it had been dropped by then, or if no present collection can hold it.
fn can_be_restored(chain: &TensorChain, key: &str, value: &[u8], height: Height) -> Result<bool> {
    let Some(((name, _), document)) = split_key(key).zip(Document::stored_in(key, value)) else {
        return Ok(true);
    };
    let record = format!("{COLLECTION_KEY_PREFIX}{name}");
    let collection = chain.get(&record)?.and_then(|value| Collection::stored_in(&record, &value));
    Ok(collection.is_some_and(|collection| collection.dim() == document.vector().dim())
        && !chain.is_leftover(key, height)?)
}

fn too_large(to: u64) -> Error {
    let message = format!(
        "rolling back to height {to} does not fit in one transaction of {MAX_BLOCK_TRANSACTIONS} operations or 1 MiB"
    );
    Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message)
        .with_hint("Nothing was written. Roll back in steps, starting with a greater height.")
}

/// Collections stay as they are, like the contract.
fn is_collection(chain: &TensorChain, key: &str) -> Result<bool> {
    Ok(key.starts_with(COLLECTION_KEY_PREFIX)
        && chain.get(key)?.is_some_and(|value| is_collection_record(key, &value)))
}
