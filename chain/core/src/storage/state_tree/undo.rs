//! An undo log of the tree's latest writes, so that a proof of a recent state needs to read no block.

use std::collections::VecDeque;

use super::past::PastValues;
use super::update::Change;
use crate::primitives::ids::Height;

/// Each takes 80 bytes.
const MAX_WRITES: usize = if cfg!(test) { 3 } else { 1 << 12 };

#[derive(Debug)]
pub(super) struct UndoLog {
    /// It has all writes above this height.
    since: Height,
    /// The height of each write, and the change that takes it back; oldest first.
    writes: VecDeque<(Height, Change)>,
}

impl UndoLog {
    pub(super) const fn since(since: Height) -> Self {
        Self { since, writes: VecDeque::new() }
    }

    pub(super) fn push(&mut self, height: Height, undo: Change) {
        if self.writes.len() == MAX_WRITES
            && let Some((forgotten, _)) = self.writes.pop_front()
        {
            self.since = forgotten;
        }
        self.writes.push_back((height, undo));
    }

    /// What the keys that were written since a height held then, if it reaches back that far.
    pub(super) fn values_at(&self, height: Height) -> Option<PastValues> {
        let mut values = (self.since <= height).then(PastValues::default)?;
        // Newest first, so that a key's first write above the height counts.
        for (_, undo) in self.writes.iter().rev().take_while(|(written, _)| *written > height) {
            values.0.insert(undo.key_hash, undo.value_hash);
        }
        Some(values)
    }
}
