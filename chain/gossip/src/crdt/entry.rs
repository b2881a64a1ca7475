//! The state of one key: its join, and the collection of its tombstones.

use super::cell::{Cell, CellId, Update};
use super::{Dot, Frontier, Kind};
use crate::clock::Stamp;

/// The replicated state of one key, or a delta of it. Equal entries have equal bytes.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Entry {
    /// Sorted by id. Most entries have one cell, for which a tree would allocate a dozen.
    pub(super) cells: Vec<(CellId, Cell)>,
}

impl Entry {
    /// Merges `other` into this entry and returns whether that changed it. Commutative, associative and idempotent.
    pub fn join(&mut self, other: &Self) -> bool {
        let known = self.cells.len();
        let mut changed = false;
        if known == 0 {
            self.cells.reserve_exact(other.cells.len());
        }
        for (id, cell) in &other.cells {
            match self.cells[..known].binary_search_by_key(id, |(id, _)| *id) {
                Ok(at) => changed |= self.cells[at].1.join(cell),
                Err(_) => self.cells.push((*id, cell.clone())),
            }
        }
        if self.cells.len() > known {
            self.cells.sort_by_key(|(id, _)| *id);
            changed = true;
        }
        changed
    }

    /// The part of this entry that would change `known`. Joining it has the same effect as joining the whole.
    #[must_use]
    pub fn missing_from(&self, known: &Self) -> Self {
        let is_news = |(id, cell): &&(CellId, Cell)| {
            let found = known.cells.binary_search_by_key(id, |(id, _)| *id);
            found.map_or(true, |at| known.cells[at].1.clone().join(cell))
        };
        Self { cells: self.cells.iter().filter(is_news).cloned().collect() }
    }

    /// Whether there is neither a value nor a tombstone. A store does not keep such an entry.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.cells.is_empty()
    }

    /// Whether a reader sees a value.
    #[must_use]
    pub fn is_live(&self) -> bool {
        self.kind().is_some()
    }

    /// Whether a later checkpoint could [`collect`](Self::collect) anything.
    #[must_use]
    pub fn has_tombstones(&self) -> bool {
        self.cells.iter().any(|(_, cell)| cell.update.is_none())
    }

    /// The latest stamp of a live update. Zero if there is none.
    #[must_use]
    pub fn latest_stamp(&self) -> Stamp {
        let updates = self.cells.iter().filter_map(|(_, cell)| cell.update.as_ref());
        updates.map(|update| update.stamp).max().unwrap_or_default()
    }

    /// The stamps that decide a value, which the receiver's clock must observe. Those of a counter decide nothing.
    pub(crate) fn deciding_stamps(&self) -> impl Iterator<Item = Stamp> {
        let ordered = self.cells.iter().filter(|(id, _)| id.kind != Kind::Counter);
        ordered.filter_map(|(_, cell)| Some(cell.update.as_ref()?.stamp))
    }

    /// The latest write in each cell and every deletion that the entry names, possibly repeated.
    pub fn dots(&self) -> impl Iterator<Item = Dot> + '_ {
        self.cells.iter().flat_map(|(id, cell)| {
            std::iter::once(id.dot(cell.sequence())).chain(cell.removal.map(|removal| removal.by))
        })
    }

    /// Drops the tombstones of deletions that `checkpoint` covers, and returns whether there were any. The value stays
    /// the same.
    ///
    /// `checkpoint` must be the [`dots`](Self::dots) of a state that every member has held. From then on, received
    /// entries must pass through [`above`](Self::above), or a delayed message could bring a deleted update back.
    pub fn collect(&mut self, checkpoint: &Frontier) -> bool {
        let before = self.cells.len();
        self.cells.retain(|(_, cell)| {
            cell.update.is_some() || cell.removal.is_some_and(|removal| !checkpoint.covers(removal.by))
        });
        self.cells.len() < before
    }

    /// The entry without the writes and deletions that `checkpoint` covers. A store that has acknowledged the
    /// checkpoint has applied those already; any other store needs the whole entry.
    #[must_use]
    pub fn above(mut self, checkpoint: &Frontier) -> Self {
        self.cells.retain_mut(|(id, cell)| {
            cell.update.take_if(|update| checkpoint.covers(id.dot(update.sequence)));
            cell.removal.take_if(|removal| checkpoint.covers(removal.by));
            cell.update.is_some() || cell.removal.is_some()
        });
        self
    }

    pub(super) fn cells_of(&self, kind: Kind) -> impl Iterator<Item = &(CellId, Cell)> {
        self.cells.iter().filter(move |(id, _)| id.kind == kind)
    }

    /// The updates of one type that have not been removed.
    pub(super) fn live(&self, kind: Kind) -> impl Iterator<Item = (Dot, &Update)> {
        self.cells_of(kind)
            .filter_map(|(id, cell)| cell.update.as_ref().map(|update| (id.dot(update.sequence), update)))
    }
}
