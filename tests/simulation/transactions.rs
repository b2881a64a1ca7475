//! Multi-key transactions with deltas, and what must hold for them at the end of a run.
//!
//! A delta lies along one of a few directions that share no position, so two deltas conflict exactly if their
//! directions are equal. The checks therefore need none of the kernels.

use std::collections::{BTreeMap, BTreeSet};

use tensor_chain::{Changeset, ConflictCause, DEFAULT_EMBEDDING_DIM, Height, Operation, TensorChain};
use tensor_kernels::{DeltaVector, SparseVec};

use crate::client::{KEYS, name};
use crate::random::Random;

const DIRECTIONS: usize = 3;
/// Keys that only transactions write. On the few shared keys alone, nearly every conflict would be a key conflict.
const OWN_KEYS: usize = 30;

/// A transaction as its client sent it.
#[derive(Debug, Clone)]
pub struct Sent {
    pub begin: Height,
    /// Keys and values. No other write has any of these values.
    pub writes: BTreeMap<String, Vec<u8>>,
    pub direction: usize,
    /// The conflict that the client was told of, and the block that it named.
    pub conflict: Option<(ConflictCause, Height)>,
}

impl Sent {
    /// Writes two keys, and sometimes also one that single writes and reads use.
    pub fn draw(random: &mut Random, begin: Height, unique: &[u8]) -> Self {
        let first = random.index(OWN_KEYS);
        let second = (first + 1 + random.index(OWN_KEYS - 1)) % OWN_KEYS;
        let shared = random.percent(30).then(|| random.index(KEYS));
        let keys = [KEYS + first, KEYS + second].into_iter().chain(shared).map(name);
        let writes = keys.map(|key| (key.clone(), [unique, b" in ", key.as_bytes()].concat())).collect();
        Self { begin, writes, direction: random.index(DIRECTIONS), conflict: None }
    }

    pub fn changeset(&self, random: &mut Random) -> Changeset {
        let mut dense = vec![0.0; DEFAULT_EMBEDDING_DIM.get() as usize];
        for value in dense.iter_mut().skip(self.direction).step_by(DIRECTIONS) {
            *value = random.of(90..110) as f32;
        }
        let delta = DeltaVector::from_sparse(&SparseVec::from_dense(&dense).unwrap()).unwrap();
        let puts = self.writes.clone().into_iter().map(|(key, data)| Operation::Put { key, data });
        Changeset::new(Some(self.begin), BTreeSet::new(), puts.collect(), Some(delta)).unwrap()
    }
}

/// One operation in the chain.
#[derive(Debug)]
struct Written {
    height: Height,
    key: String,
    value: Option<Vec<u8>>,
}

/// Checks the transactions against the blocks and the states of a chain.
pub fn check(chain: &TensorChain, sent: &[Sent]) -> Result<(), String> {
    let mut log = Vec::new();
    for block in chain.iter() {
        let block = block.map_err(|error| error.to_string())?;
        let operations = block.changesets.iter().flat_map(Changeset::transactions);
        log.extend(operations.map(|operation| Written {
            height: block.header.height,
            key: operation.key().to_owned(),
            value: operation.written().map(|value| value.to_vec()),
        }));
    }
    for (height, transaction) in check_log(&log, sent)? {
        for (key, value) in &transaction.writes {
            let found = chain.get_at(key, height).map_err(|error| error.to_string())?;
            if found.as_ref() != Some(value) {
                return Err(format!("Atomicity: at height {height}, {key} holds {found:?}: {transaction:?}"));
            }
        }
    }
    Ok(())
}

/// Returns the transactions that committed, with their heights.
fn check_log<'s>(log: &[Written], sent: &'s [Sent]) -> Result<Vec<(Height, &'s Sent)>, String> {
    let heights: BTreeMap<&Vec<u8>, Height> =
        log.iter().filter_map(|write| Some((write.value.as_ref()?, write.height))).collect();
    let mut committed = Vec::new();
    for transaction in sent {
        let found: BTreeSet<_> = transaction.writes.values().map(|value| heights.get(value)).collect();
        if found.len() > 1 {
            return Err(format!("Atomicity: the writes are at heights {found:?}: {transaction:?}"));
        }
        committed.extend(found.into_iter().flatten().map(|height| (*height, transaction)));
    }
    for (number, &(height, transaction)) in committed.iter().enumerate() {
        let is_concurrent = |other: Height| transaction.begin < other && other <= height;
        let by_delta = committed.iter().enumerate().find(|(other_number, (at, other))| {
            *other_number != number && is_concurrent(*at) && other.direction == transaction.direction
        });
        if let Some((_, other)) = by_delta {
            return Err(format!(
                "FirstCommitterWins: {transaction:?} committed at {height} despite {other:?}"
            ));
        }
        let by_key = log.iter().filter(|write| is_concurrent(write.height)).find(|write| {
            transaction.writes.get(&write.key).is_some_and(|own| write.value.as_ref() != Some(own))
        });
        if let Some(other) = by_key {
            return Err(format!(
                "FirstCommitterWins: {transaction:?} committed at {height} despite {other:?}"
            ));
        }
    }
    for transaction in sent {
        let Some((cause, with)) = &transaction.conflict else { continue };
        let has_cause = match cause {
            ConflictCause::Key { key } => log.iter().any(|write| write.height == *with && write.key == *key),
            ConflictCause::Delta { .. } => {
                committed.iter().any(|(at, other)| at == with && other.direction == transaction.direction)
            }
        };
        if !has_cause || *with <= transaction.begin {
            return Err(format!("ConflictHasCause: nothing in that block conflicts with {transaction:?}"));
        }
    }
    Ok(committed)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sent(begin: u64, keys: [&str; 2], direction: usize) -> Sent {
        let write = |key: &str| (key.to_owned(), format!("{key} of {keys:?}").into_bytes());
        Sent { begin: Height(begin), writes: keys.map(write).into(), direction, conflict: None }
    }

    /// The name of the invariant that fails if each write is at the given height; 0 leaves it out.
    fn violated(transactions: &[(Sent, [u64; 2])]) -> Option<String> {
        let writes =
            transactions.iter().flat_map(|(sent, heights)| sent.writes.clone().into_iter().zip(*heights));
        let log: Vec<_> = writes
            .filter(|(_, height)| *height > 0)
            .map(|((key, value), height)| Written { height: Height(height), key, value: Some(value) })
            .collect();
        let all: Vec<_> = transactions.iter().map(|(sent, _)| sent.clone()).collect();
        check_log(&log, &all).err().map(|why| why.split(':').next().unwrap().to_owned())
    }

    #[test]
    fn partial_commits_and_missed_or_invented_conflicts_are_found() {
        let after_first =
            |second: Sent, heights| violated(&[(sent(0, ["a", "b"], 0), [1, 1]), (second, heights)]);
        assert_eq!(after_first(sent(0, ["c", "d"], 1), [1, 1]), None);
        assert_eq!(after_first(sent(1, ["a", "d"], 0), [2, 2]), None);
        for heights in [[2, 0], [2, 3]] {
            assert_eq!(after_first(sent(1, ["c", "d"], 1), heights).unwrap(), "Atomicity");
        }
        for heights in [[1, 1], [2, 2]] {
            assert_eq!(after_first(sent(0, ["c", "d"], 0), heights).unwrap(), "FirstCommitterWins");
            assert_eq!(after_first(sent(0, ["a", "d"], 1), heights).unwrap(), "FirstCommitterWins");
        }
        let conflict = Some((ConflictCause::Delta { similarity: 1.0 }, Height(1)));
        let rejected = |direction| Sent { conflict: conflict.clone(), ..sent(0, ["c", "d"], direction) };
        assert_eq!(after_first(rejected(0), [0, 0]), None);
        assert_eq!(after_first(rejected(1), [0, 0]).unwrap(), "ConflictHasCause");
    }
}
