//! Local writes, and the deltas that they become.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::cell::{Cell, CellId, Content, PatternContent, Update};
use super::limits::{LOG_ITEM_OVERHEAD, MAX_TOTAL, check_size};
use super::{
    CrdtError, Dot, Entry, Kind, MAX_CITATION_BYTES, MAX_CITATIONS_BYTES, MAX_LOG_BYTES, MAX_SEQUENCE,
    MAX_VALUE_BYTES, Vector,
};
use crate::clock::Stamp;

/// A change to one key.
#[derive(Debug, Clone, PartialEq)]
pub enum Operation {
    /// Adds to a counter.
    Add(i64),
    /// Sets a register.
    Set(Vec<u8>),
    /// Appends to a log.
    Append(Vec<u8>),
    /// Replaces the versions of a pattern that this node has seen, and keeps their citations.
    Pattern {
        /// The vector, already rounded.
        vector: Vector,
        /// From 0 to 1.
        confidence: f64,
        /// Citations to add.
        citations: Vec<String>,
    },
    /// Replaces the concurrent versions of a pattern with one of them, and keeps the citations of all.
    Resolve {
        /// The version to keep; the winner if `None`.
        keep: Option<Dot>,
    },
    /// Removes the updates that this node has seen, of any type.
    Delete,
}

impl Operation {
    /// The type that it writes; `None` for a deletion.
    #[must_use]
    pub const fn kind(&self) -> Option<Kind> {
        match self {
            Self::Add(_) => Some(Kind::Counter),
            Self::Set(_) => Some(Kind::Register),
            Self::Append(_) => Some(Kind::Log),
            Self::Pattern { .. } | Self::Resolve { .. } => Some(Kind::Pattern),
            Self::Delete => None,
        }
    }
}

impl Entry {
    /// The delta that applies `operation` when it is joined, here and everywhere else. This entry does not change.
    ///
    /// `dot` must be new, and the delta must be joined here before the next write. Deleting a key without a value gives
    /// an empty delta.
    ///
    /// # Errors
    /// The key holds another type, an argument is invalid, or a limit is exceeded.
    pub fn write(&self, operation: &Operation, dot: Dot, stamp: Stamp) -> Result<Self, CrdtError> {
        self.check_write(operation.kind(), dot)?;
        // An update sorts after those that it has seen. But peers refuse a stamp from a clock that ran far ahead, so
        // only a log carries one on: the other types replace those updates, or have no order.
        let stamp = match (operation, self.latest_stamp()) {
            (Operation::Append(_), _) => stamp.max(self.deciding_stamps().max().unwrap_or_default().next()),
            (_, seen) if seen.is_far_ahead_of(stamp) => stamp,
            (_, seen) => stamp.max(seen.next()),
        };
        let cell = |kind, opened, content| {
            let update = Some(Update { sequence: dot.sequence, stamp, content });
            Self {
                cells: vec![(CellId { kind, replica: dot.replica, opened }, Cell { update, removal: None })],
            }
        };
        let replace = |kind, content| {
            let mut delta = removal_of(self.cells_of(kind), dot);
            delta.join(&cell(kind, 0, content));
            delta
        };
        Ok(match operation {
            Operation::Add(amount) => {
                let (opened, total) = self.running_total(dot, *amount)?;
                cell(Kind::Counter, opened, Content::Total(total))
            }
            Operation::Set(value) => replace(Kind::Register, bytes(value)?),
            Operation::Append(value) => {
                let item = bytes(value)?;
                let items = self.live(Kind::Log).filter_map(|(_, update)| update.bytes()).chain([&value[..]]);
                check_size("the log", items.map(|item| item.len() + LOG_ITEM_OVERHEAD).sum(), MAX_LOG_BYTES)?;
                cell(Kind::Log, dot.sequence, item)
            }
            Operation::Pattern { vector, confidence, citations } => {
                replace(Kind::Pattern, self.next_version(vector, *confidence, citations, stamp)?)
            }
            Operation::Resolve { keep } => {
                let pattern = self.pattern().ok_or(CrdtError::NoPattern)?;
                let keep = keep.unwrap_or(pattern.winner.dot);
                let kept = pattern
                    .versions()
                    .find(|version| version.dot == keep)
                    .ok_or(CrdtError::NoSuchVersion(keep))?;
                replace(Kind::Pattern, self.next_version(&kept.vector, kept.confidence, &[], stamp)?)
            }
            Operation::Delete => removal_of(self.cells.iter().filter(|(_, cell)| cell.update.is_some()), dot),
        })
    }

    pub(super) fn check_write(&self, kind: Option<Kind>, dot: Dot) -> Result<(), CrdtError> {
        let is_later = |seen: Dot| seen.replica == dot.replica && seen.sequence >= dot.sequence;
        if !(1..=MAX_SEQUENCE).contains(&dot.sequence) || self.dots().any(is_later) {
            return Err(CrdtError::OutOfSequence(dot));
        }
        match (self.kind(), kind) {
            (Some(holds), Some(wanted)) if self.live(wanted).next().is_none() => {
                Err(CrdtError::WrongType { holds, wanted })
            }
            _ => Ok(()),
        }
    }

    /// The counter cell that the writer adds to, and its total afterwards.
    fn running_total(&self, dot: Dot, amount: i64) -> Result<(u64, i128), CrdtError> {
        let own = self.cells_of(Kind::Counter).filter(|(id, _)| id.replica == dot.replica).last();
        let running = own.and_then(|(id, cell)| Some((id.opened, cell.update.as_ref()?.total()?)));
        let (opened, total) = running.unwrap_or((dot.sequence, 0));
        match total + i128::from(amount) {
            total if total.unsigned_abs() <= MAX_TOTAL => Ok((opened, total)),
            _ => Err(CrdtError::Invalid("this node's additions to the counter would exceed 2^96")),
        }
    }

    fn next_version(
        &self,
        vector: &Vector,
        confidence: f64,
        cited: &[String],
        stamp: Stamp,
    ) -> Result<Content, CrdtError> {
        if !(0.0..=1.0).contains(&confidence) {
            return Err(CrdtError::Invalid("the confidence must be from 0 to 1"));
        }
        let replaced = || self.live(Kind::Pattern).filter_map(|(_, update)| update.pattern());
        let mut citations: BTreeSet<_> = replaced().flat_map(|version| &version.citations).cloned().collect();
        let inherited = citations.len();
        for citation in cited {
            check_size("a citation", citation.len(), MAX_CITATION_BYTES)?;
            citations.insert(citation.clone());
        }
        // Citations united by a join may exceed the limit, and such a pattern must stay writable.
        if citations.len() > inherited {
            check_size(
                "the pattern's citations",
                citations.iter().map(String::len).sum(),
                MAX_CITATIONS_BYTES,
            )?;
        }
        Ok(Content::Pattern(Arc::new(PatternContent {
            vector: vector.clone(),
            confidence: confidence.abs().to_bits(), // −0 is in the range too
            citations,
            created: replaced().map(|version| version.created).fold(stamp, Stamp::min),
        })))
    }
}

fn bytes(value: &[u8]) -> Result<Content, CrdtError> {
    check_size("the value", value.len(), MAX_VALUE_BYTES)?;
    Ok(Content::Bytes(value.into()))
}

pub(super) fn removal_of<'a>(cells: impl Iterator<Item = &'a (CellId, Cell)>, by: Dot) -> Entry {
    Entry { cells: cells.map(|(id, cell)| (*id, cell.removed(by))).collect() }
}
