//! Deltas waiting to be sent, cut into batches.

use std::collections::VecDeque;

use tensor_chain::encoding::Encode;

use super::message::{BATCH_BYTES, Entries};
use crate::crdt::Entry;

#[derive(Debug, Default)]
pub(super) struct Queue {
    /// Each with its encoded size.
    deltas: VecDeque<(String, Entry, usize)>,
    bytes: usize,
}

impl Queue {
    /// Adds `delta`, in several parts if one batch cannot hold it.
    pub(super) fn push(&mut self, key: &str, delta: &Entry) {
        for part in delta.split(BATCH_BYTES) {
            let bytes = key.len() + part.to_bytes().len();
            self.bytes += bytes;
            self.deltas.push_back((key.to_owned(), part, bytes));
        }
    }

    /// Takes the oldest deltas: at least one, and otherwise at most `max_entries` and [`BATCH_BYTES`].
    pub(super) fn take_batch(&mut self, max_entries: usize) -> Option<Entries> {
        let (mut batch, mut used) = (Entries::new(), 0);
        while let Some((key, delta, bytes)) = self.deltas.pop_front_if(|(_, _, bytes)| {
            batch.is_empty() || (batch.len() < max_entries && used + *bytes <= BATCH_BYTES)
        }) {
            used += bytes;
            batch.push((key, delta));
        }
        self.bytes -= used;
        (!batch.is_empty()).then_some(batch)
    }

    pub(super) fn len(&self) -> usize {
        self.deltas.len()
    }

    pub(super) const fn bytes(&self) -> usize {
        self.bytes
    }
}
