//! The one lattice that all four types are built from.
//!
//! A cell has a single writer, so its updates are totally ordered and a join keeps the latest. Any replica can remove
//! the update that it has seen. The derived orders compare sequence numbers first; their other fields only make the
//! join well defined for a peer that uses a dot twice.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::{Dot, Kind, ReplicaId, Vector};
use crate::clock::Stamp;

/// Names a cell within an entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct CellId {
    pub(super) kind: Kind,
    pub(super) replica: ReplicaId,
    /// The sequence number that opened the cell, or 0 for registers and patterns, which have one cell per replica.
    ///
    /// Each log item is a cell. A counter opens a new cell once its last one was removed, so that a running total is
    /// never continued from a tombstone that some nodes have already collected.
    pub(super) opened: u64,
}

impl CellId {
    pub(super) const fn dot(self, sequence: u64) -> Dot {
        Dot { replica: self.replica, sequence }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Update {
    pub(super) sequence: u64,
    pub(super) stamp: Stamp,
    pub(super) content: Content,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Content {
    /// The sum of all additions to a counter's cell.
    Total(i128),
    /// A register's value or a log's item.
    Bytes(Arc<[u8]>),
    Pattern(Arc<PatternContent>),
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct PatternContent {
    pub(super) vector: Vector,
    /// The bits of an f64 from +0 to 1, which order as the numbers do.
    pub(super) confidence: u64,
    /// Includes the citations of the versions that this one replaced.
    pub(super) citations: BTreeSet<String>,
    pub(super) created: Stamp,
}

/// A tombstone for the cell's updates up to `sequence`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Removal {
    pub(super) sequence: u64,
    /// A counter's total at `sequence`, which is subtracted from later totals. 0 for other types.
    pub(super) total: i128,
    /// The deletion or write that removed them.
    pub(super) by: Dot,
}

/// At least one field is set. Only a counter has both, and then the update is the later one.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Cell {
    pub(super) update: Option<Update>,
    pub(super) removal: Option<Removal>,
}

impl Cell {
    /// Returns whether the cell changed.
    pub(super) fn join(&mut self, other: &Self) -> bool {
        let mut update = self.update.as_ref().max(other.update.as_ref()).cloned();
        let mut removal = self.removal.max(other.removal);
        update.take_if(|update| removal.is_some_and(|removal| update.sequence <= removal.sequence));
        if update.as_ref().is_some_and(|update| update.total().is_none()) {
            removal = None;
        }
        let joined = Self { update, removal };
        let changed = joined != *self;
        *self = joined;
        changed
    }

    /// The cell after `by` has removed what it holds.
    pub(super) fn removed(&self, by: Dot) -> Self {
        let removal =
            |update: &Update| Removal { sequence: update.sequence, total: update.total().unwrap_or(0), by };
        Self { update: None, removal: self.update.as_ref().map(removal).or(self.removal) }
    }

    /// The latest write of the cell's replica, removed or not.
    pub(super) fn sequence(&self) -> u64 {
        let removed = self.removal.map_or(0, |removal| removal.sequence);
        self.update.as_ref().map_or(removed, |update| update.sequence)
    }
}

impl Update {
    pub(super) const fn total(&self) -> Option<i128> {
        if let Content::Total(total) = self.content { Some(total) } else { None }
    }

    pub(super) fn bytes(&self) -> Option<&[u8]> {
        if let Content::Bytes(bytes) = &self.content { Some(bytes) } else { None }
    }

    pub(super) fn pattern(&self) -> Option<&PatternContent> {
        if let Content::Pattern(pattern) = &self.content { Some(pattern) } else { None }
    }
}
