//! Records an import's progress in the chain itself, so that it can be resumed.
//!
//! Every changeset of an import advances a row counter with a compare-and-swap. So a changeset is applied at most
//! once and only after its predecessor, whatever is retried, delayed or run twice at a time. The last one deletes the
//! counter, which keeps the state clean, and deletes a second key that never existed, which leaves a record in the
//! history.

use std::ops::Range;

use tensor_chain::{IMPORT_KEY_PREFIX, Operation};
use tensor_client::{Found, Ledger};

use super::spread::Spread;
use crate::exit::{Exit, Failure};

/// The most operations that [`Marker::advance`] adds to a changeset.
pub(super) const MAX_OPERATIONS: usize = 3;
/// An upper bound on their size and that of a changeset's own fields, in a block or in JSON.
pub(super) const MAX_BYTES: usize = 400;

pub(super) struct Marker {
    counter_key: String,
    finished_key: String,
    rows: usize,
}

/// The first row that is not imported yet, as of a height.
#[derive(Clone, Copy)]
pub(super) struct Start {
    pub(super) row: usize,
    pub(super) height: u64,
}

/// The key whose deletion stays in the history even when its block is pruned. `name` has the form of a counter's key.
pub(super) fn lasting_key(name: &str) -> String {
    format!("{name}:done")
}

impl Marker {
    /// `fingerprint` identifies everything that the import writes. If the rows go to one shard, so does the marker.
    pub(super) fn new(fingerprint: u128, rows: usize, spread: &Spread) -> Self {
        let tag = if let Spread::OneShard { tag, .. } = spread { tag.as_str() } else { "" };
        let counter_key = format!("{IMPORT_KEY_PREFIX}{fingerprint:032x}{tag}");
        Self { finished_key: lasting_key(&counter_key), counter_key, rows }
    }

    /// Finds where to start. An unfinished import is always continued; a finished one is repeated only if `again`.
    pub(super) fn read(&self, ledger: &Ledger, again: bool) -> Result<Start, Failure> {
        let Found { value: counter, height, .. } = ledger.find(&self.counter_key, None)?;
        let row = match counter {
            Some(counter) => self.parse(&counter)?,
            None if !again && !ledger.history(&self.finished_key, 0, None)?.changes.is_empty() => self.rows,
            None => 0,
        };
        Ok(Start { row, height })
    }

    /// Whether this import was begun, whether or not it was finished.
    pub(super) fn exists(&self, ledger: &Ledger) -> Result<bool, Failure> {
        Ok(self.read(ledger, false)?.row > 0)
    }

    fn parse(&self, counter: &[u8]) -> Result<usize, Failure> {
        let row = String::from_utf8_lossy(counter).parse::<usize>().ok();
        let is_counter = |row: &usize| (1..self.rows).contains(row) && row.to_string().as_bytes() == counter;
        row.filter(is_counter).ok_or_else(|| {
            let key = &self.counter_key;
            let message = format!("{key} does not hold a row number; delete it to import from the start");
            Failure::new(Exit::Failed, message)
        })
    }

    /// Adds the operations that mark these rows as imported.
    pub(super) fn advance(&self, rows: &Range<usize>, operations: &mut Vec<Operation>) {
        let counter = |row: usize| row.to_string().into_bytes();
        operations.push(Operation::CompareAndSwap {
            key: self.counter_key.clone(),
            expected: (rows.start > 0).then(|| counter(rows.start)),
            new: counter(rows.end),
        });
        if rows.end == self.rows {
            let keys = [&self.counter_key, &self.finished_key];
            operations.extend(keys.map(|key| Operation::Delete { key: key.clone() }));
        }
    }
}
