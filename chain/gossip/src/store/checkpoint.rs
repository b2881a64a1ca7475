//! Checkpoints: when a tombstone may be dropped, and what a store does that missed one.
//!
//! A checkpoint names a state that every member has held. Each member has therefore applied the deletions in it, and
//! their tombstones are needed only against two things. One is a delayed message, which
//! [`merge_from`](Store::merge_from) refuses by its epoch. The other is a store that took no part in the checkpoint.
//! That store cannot tell which of its updates below the frontier were deleted, so it drops them all and copies the
//! surviving ones from its peers.

use tensor_chain::encoding::{Decode, DecodeError, Encode, Reader, Writer};
use tensor_chain::hash::Hash;

use super::record::Record;
use super::{Store, StoreError};
use crate::crdt::Frontier;

/// No store misses this many checkpoints, so a larger step is an attempt to exhaust the epochs.
const MAX_EPOCH_STEP: u64 = 1 << 32;

/// A state of the store that every member has held, or is asked to confirm that it holds.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Checkpoint {
    /// Counts checkpoints from 1.
    pub epoch: u64,
    /// The Merkle root of the state, before its tombstones were collected.
    pub root: Hash,
    /// The writes and deletions that led to the state.
    pub frontier: Frontier,
}

/// What adopting a checkpoint did.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Adopted {
    /// Nothing: the store is at that epoch or a later one.
    Known,
    /// The store had held the checkpoint's state, and dropped the tombstones below it.
    Collected {
        /// The number of keys that no longer have a tombstone.
        tombstones: usize,
    },
    /// The store had not. It kept only the updates above the frontier, and has a new replica id.
    Resynchronised,
}

impl Store {
    /// The current state as the next checkpoint. Every member, this one included, must acknowledge it.
    #[must_use]
    pub fn propose(&self) -> Checkpoint {
        self.scan(|state| {
            // Collected deletions have left the entries, but a stale store still needs to know of them.
            let mut frontier = state.checkpoint().map(|last| last.frontier.clone()).unwrap_or_default();
            frontier.extend(state.entries().flat_map(|(_, entry)| entry.dots()));
            Checkpoint { epoch: state.epoch().saturating_add(1), root: state.root(), frontier }
        })
    }

    /// Returns whether the store holds the proposed state and is at the epoch before it. If so, that is recorded
    /// durably.
    ///
    /// # Errors
    /// The disk fails, or has failed before.
    pub fn acknowledge(&self, checkpoint: &Checkpoint) -> Result<bool, StoreError> {
        let mut committer = self.committer()?;
        let state = self.read();
        if state.has_acknowledged(checkpoint) {
            return Ok(true);
        }
        if !state.holds(checkpoint) {
            return Ok(false);
        }
        drop(state);
        self.commit(&mut committer, vec![Record::Acknowledged(checkpoint.clone())]).map(|()| true)
    }

    /// Moves to a checkpoint that every member has acknowledged, or that a peer has adopted.
    ///
    /// # Errors
    /// The epoch is impossibly far ahead, or the disk fails or has failed before.
    pub fn adopt(&self, checkpoint: &Checkpoint) -> Result<Adopted, StoreError> {
        let mut committer = self.committer()?;
        let state = self.read();
        let (ours, theirs, tombstones) = (state.epoch(), checkpoint.epoch, state.statistics().tombstones);
        let has_held = state.has_acknowledged(checkpoint) || state.holds(checkpoint);
        drop(state);
        if theirs <= ours {
            Ok(Adopted::Known)
        } else if theirs - ours > MAX_EPOCH_STEP {
            Err(StoreError::OtherEpoch { ours, theirs })
        } else if has_held {
            self.commit(&mut committer, vec![Record::Collected(checkpoint.clone())])?;
            Ok(Adopted::Collected { tombstones: tombstones - self.statistics().tombstones })
        } else {
            let records = vec![Record::Resynchronised(checkpoint.clone()), committer.new_replica()];
            self.commit(&mut committer, records)?;
            tracing::info!(from = ours, to = theirs, "the CRDT store missed a checkpoint and resynchronises");
            Ok(Adopted::Resynchronised)
        }
    }
}

impl Encode for Checkpoint {
    fn encode(&self, writer: &mut Writer) {
        writer.varint(self.epoch);
        writer.raw(&self.root);
        self.frontier.encode(writer);
    }
}

impl Decode for Checkpoint {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self { epoch: reader.varint()?, root: reader.array()?, frontier: Frontier::decode(reader)? })
    }
}
