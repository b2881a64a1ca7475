//! Checks what clients were told against the chain at the end of a run.

use std::collections::BTreeMap;

use tensor_chain::{BlockHash, Height, TensorChain};

use crate::additions;
use crate::history::{Operation, Outcome};

/// No write is in the chain twice, whatever the client was told and however often it asked.
pub fn exactly_once(chain: &TensorChain, operations: &[Operation]) -> Result<(), String> {
    let mut found = BTreeMap::<Vec<u8>, Height>::new();
    for block in chain.iter() {
        let block = block.map_err(|error| error.to_string())?;
        let height = block.header.height;
        for transaction in block.changesets.iter().flat_map(|changeset| changeset.transactions()) {
            // Sums repeat; the marker of each addition does not.
            let value = transaction.written().filter(|_| !additions::is_sum(transaction.key()));
            let Some(value) = value else { continue };
            if let Some(before) = found.insert(value.to_vec(), height) {
                let value = String::from_utf8_lossy(&value).into_owned();
                return Err(format!("ExactlyOnce: {value} was written at heights {before} and {height}"));
            }
        }
    }
    for operation in operations {
        let Some(Some(value)) = operation.written() else { continue };
        let got = found.get(&value);
        let fits = match &operation.outcome {
            Outcome::Committed(committed) => got == Some(&committed.height),
            Outcome::Failed | Outcome::Found(_) => got.is_none(),
            Outcome::Unknown | Outcome::Read { .. } => true,
        };
        if !fits {
            return Err(format!("ExactlyOnce: the chain has {got:?} of {operation:?}"));
        }
    }
    Ok(())
}

/// What was acknowledged is in the very block that the client was told.
pub fn acknowledged_stays(chain: &TensorChain, operations: &[Operation]) -> Result<(), String> {
    let mut hashes = BTreeMap::<Height, Option<BlockHash>>::new();
    for operation in operations {
        let Outcome::Committed(committed) = &operation.outcome else { continue };
        let hash = match hashes.get(&committed.height) {
            Some(hash) => *hash,
            None => {
                let block = chain.get_block(committed.height).map_err(|error| error.to_string())?;
                let hash = block.map(|block| block.hash());
                hashes.insert(committed.height, hash);
                hash
            }
        };
        if hash != Some(committed.block_hash) {
            return Err(format!("AcknowledgedStays: the chain has {hash:?} for {operation:?}"));
        }
    }
    Ok(())
}

/// Every read, stale ones too, shows the state of the height that it names.
pub fn reads_are_of_their_height(chain: &TensorChain, operations: &[Operation]) -> Result<(), String> {
    for operation in operations {
        let Outcome::Read { value, height } = &operation.outcome else { continue };
        let was = chain.get_at(&operation.key, Height(*height)).map_err(|error| error.to_string())?;
        if was != *value {
            return Err(format!("ReadOfItsHeight: the chain has {was:?} for {operation:?}"));
        }
    }
    Ok(())
}
