//! The indexes over a store's patterns.
//!
//! A write only notes the new vector. The next search brings the indexes up to date, without holding the store's lock.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError, RwLock, RwLockReadGuard};

use tensor_chain::hash::sha256;
use tensor_kernels::{DenseView, Index, IndexError};

use crate::crdt::{Entry, Pattern, Vector};

/// The patterns of a store, arranged for search.
#[derive(Debug, Default)]
pub(super) struct Patterns {
    notes: Mutex<Notes>,
    indexes: RwLock<Indexes>,
}

/// What writes maintain.
#[derive(Debug, Default)]
pub(super) struct Notes {
    winners: BTreeMap<String, Vector>,
    pub(super) conflicts: BTreeSet<String>,
    /// Keys whose winner the indexes do not reflect yet.
    stale: BTreeSet<String>,
    /// Until the first search there is no index to go stale, and deleted keys need not be remembered.
    searched: bool,
}

impl Patterns {
    /// Notes that `key` now holds `entry`, which is empty if the key was dropped.
    pub(super) fn update(&self, key: &str, entry: &Entry) {
        let pattern = entry.pattern();
        let mut notes = self.notes();
        if pattern.as_ref().is_some_and(Pattern::has_conflict) {
            notes.conflicts.insert(key.into());
        } else {
            notes.conflicts.remove(key);
        }
        let winner = pattern.map(|pattern| pattern.winner.vector);
        if notes.winners.get(key) == winner.as_ref() {
            return;
        }
        match winner {
            Some(vector) => notes.winners.insert(key.into(), vector),
            None => notes.winners.remove(key),
        };
        if notes.searched {
            notes.stale.insert(key.into());
            // Beyond this a rebuild is cheaper, and the set must not grow while nobody searches.
            if notes.stale.len() > 2 * notes.winners.len() {
                notes.searched = false;
                notes.stale.clear();
            }
        }
    }

    pub(super) fn notes(&self) -> MutexGuard<'_, Notes> {
        self.notes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The indexes, with every update that was noted before the call.
    pub(super) fn indexes(&self) -> Result<RwLockReadGuard<'_, Indexes>, IndexError> {
        let notes = self.notes();
        let is_current = notes.searched && notes.stale.is_empty();
        drop(notes);
        if !is_current {
            // Locked before the notes are taken, so that a search that finds none waits until they are applied.
            let mut indexes = self.indexes.write().unwrap_or_else(PoisonError::into_inner);
            let mut notes = self.notes();
            let rebuild = !std::mem::replace(&mut notes.searched, true);
            let keys = if rebuild {
                notes.winners.keys().cloned().collect()
            } else {
                std::mem::take(&mut notes.stale)
            };
            let changes = keys.into_iter().map(|key| (notes.winners.get(&key).cloned(), key)).collect();
            drop(notes);
            if rebuild {
                *indexes = Indexes::default();
            }
            indexes.apply(changes).inspect_err(|_| self.notes().searched = false)?;
        }
        Ok(self.indexes.read().unwrap_or_else(PoisonError::into_inner))
    }
}

#[derive(Debug, Default)]
pub(super) struct Indexes {
    pub(super) by_dim: BTreeMap<usize, Index>,
    ids: BTreeMap<String, u64>,
    pub(super) keys: BTreeMap<u64, String>,
}

impl Indexes {
    fn apply(&mut self, changes: Vec<(Option<Vector>, String)>) -> Result<(), IndexError> {
        let mut added: BTreeMap<usize, (Vec<u64>, Vec<f32>)> = BTreeMap::new();
        for (vector, key) in changes {
            if let Some(id) = self.ids.remove(&key) {
                self.keys.remove(&id);
                self.by_dim.retain(|_, index| !(index.remove(id) && index.is_empty()));
            }
            if let Some(values) = vector.map(|vector| vector.values()) {
                let (ids, rows) = added.entry(values.len()).or_default();
                ids.push(self.assign_id(key));
                rows.extend(values);
            }
        }
        for (dim, (ids, rows)) in added {
            let index = self.by_dim.entry(dim).or_insert(Index::new(dim)?);
            index.add(&ids, DenseView::new(&rows, ids.len(), dim)?)?;
        }
        Ok(())
    }

    /// An index breaks ties by id, so the id comes from the key and not from the order of arrival.
    fn assign_id(&mut self, key: String) -> u64 {
        let [a, b, c, d, e, f, g, h, ..] = sha256(&[key.as_bytes()]);
        let mut id = u64::from_le_bytes([a, b, c, d, e, f, g, h]);
        while self.keys.contains_key(&id) {
            id = id.wrapping_add(1);
        }
        self.ids.insert(key.clone(), id);
        self.keys.insert(id, key);
        id
    }

    pub(super) fn key(&self, id: u64) -> &str {
        self.keys.get(&id).map_or("", String::as_str)
    }
}
