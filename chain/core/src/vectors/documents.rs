//! The tracks of collections. Each reads its own blocks, from its collection's creation on.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::sync::{Arc, MutexGuard, PoisonError};
use std::time::Instant;

use super::label::Kind;
use super::part::Filter;
use super::rank::Query;
use super::restored::KEPT_FOR;
use super::{Track, VectorIndex};
use crate::document::Collection;
use crate::error::ChainError;
use crate::ledger::{Ledger, read_limits};
use crate::primitives::ids::Height;

/// Starts the name of a collection's directory.
const DIR_PREFIX: &str = "documents-";

/// One collection in time: after a drop, its name may stand for another.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Documents {
    pub(crate) collection: Collection,
    pub(crate) created: Height,
    /// Of its documents' keys.
    pub(crate) prefix: String,
}

impl Documents {
    pub(crate) fn at(ledger: &Ledger, name: &str, height: Height) -> Result<Option<Self>, ChainError> {
        let (key, Ok(prefix)) = (Collection::key_of(name), Collection::prefix_of(name)) else {
            return Ok(None);
        };
        let Some((created, value)) = ledger.written_at(&key, height)? else { return Ok(None) };
        Ok(Collection::stored_in(&key, &value.bytes).map(|collection| Self { collection, created, prefix }))
    }

    fn is_current(&self, ledger: &Ledger) -> Result<bool, ChainError> {
        Ok(Self::at(ledger, self.collection.name(), ledger.tip().height)?.as_ref() == Some(self))
    }

    fn dir_name(&self) -> String {
        format!("{DIR_PREFIX}{}-{}", self.created.0, self.collection.name())
    }
}

/// By the name of their directories.
pub(super) type Tracks = BTreeMap<String, OpenTrack>;

#[derive(Debug, Clone)]
pub(super) struct OpenTrack {
    track: Arc<Track>,
    last_use: Instant,
    /// Whether it was opened for the past of a dropped collection, which is searched in memory.
    is_past: bool,
}

/// Keys with their scores.
type Nearest = Vec<(Box<str>, f64)>;

impl VectorIndex {
    /// For each query the keys and scores of the nearest documents. The filter must end at or below the tip.
    pub(crate) fn search_documents(
        &self,
        ledger: &Ledger,
        documents: &Documents,
        queries: &[Query<'_>],
        filter: &Filter<'_>,
    ) -> Result<Vec<Nearest>, ChainError> {
        let found = self.track_of(ledger, documents)?.search(ledger, queries, filter)?;
        let keys = |found: Vec<(super::Label, f64)>| {
            found.into_iter().map(|(label, score)| (label.keys()[0].clone(), score)).collect()
        };
        Ok(found.into_iter().map(keys).collect())
    }

    /// The first `limit` keys after `after` of the documents that pass.
    pub(crate) fn list_documents(
        &self,
        ledger: &Ledger,
        documents: &Documents,
        filter: &Filter<'_>,
        (after, limit): (&str, usize),
    ) -> Result<Vec<Box<str>>, ChainError> {
        let parts = self.track_of(ledger, documents)?.parts_at(ledger, *filter.heights.end())?;
        let mut keys = Vec::<&str>::new();
        for part in &parts {
            read_limits::check()?;
            let first = part.labels.partition_point(|label| *label.keys()[0] <= *after);
            keys.extend(
                part.first_passing(filter, first, limit)?.into_iter().map(|row| &*part.labels[row].keys()[0]),
            );
        }
        keys.sort();
        Ok(keys.into_iter().take(limit).map(Box::from).collect())
    }

    /// The number of documents that pass.
    pub(crate) fn count_documents(
        &self,
        ledger: &Ledger,
        documents: &Documents,
        filter: &Filter<'_>,
    ) -> Result<u64, ChainError> {
        let parts = self.track_of(ledger, documents)?.parts_at(ledger, *filter.heights.end())?;
        parts
            .iter()
            .map(|part| read_limits::check().and_then(|()| Ok(part.passing(filter)?.len() as u64)))
            .sum()
    }

    /// Whether the collection's index is in memory.
    pub(crate) fn has_track(&self, documents: &Documents) -> bool {
        self.collections().get(&documents.dir_name()).is_some_and(|open| !open.track.published().is_empty())
    }

    /// The tracks of the collections that this process has opened.
    pub(super) fn open_collections(&self) -> Vec<Arc<Track>> {
        self.collections().values().map(|open| Arc::clone(&open.track)).collect()
    }

    fn collections(&self) -> MutexGuard<'_, Tracks> {
        self.collections.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn track_of(&self, ledger: &Ledger, documents: &Documents) -> Result<Arc<Track>, ChainError> {
        let (mut tracks, dir_name) = (self.collections(), documents.dir_name());
        if let Some(open) = tracks.get_mut(&dir_name) {
            open.last_use = Instant::now();
            return Ok(Arc::clone(&open.track));
        }
        let is_past = !documents.is_current(ledger)?;
        let dir = self.dir.as_ref().filter(|_| !is_past);
        let dir = dir.map(|(dir, is_writable)| (dir.join(&dir_name), *is_writable));
        let track = Arc::new(Track::new(Kind::Keys, Some((documents.clone(), Arc::clone(&self.feed))), dir));
        tracks.insert(dir_name, OpenTrack { track: Arc::clone(&track), last_use: Instant::now(), is_past });
        Ok(track)
    }

    /// The names of the collections that an update has to look at; `None` for all.
    pub(super) fn changed_collections(&self, ledger: &Ledger) -> Option<BTreeSet<String>> {
        let mut changed = self.feed.take_changed(ledger)?;
        // One more update after a collection's last write drops the rows that it has replaced.
        let mut last = self.last_changed.lock().unwrap_or_else(PoisonError::into_inner);
        changed.extend(std::mem::replace(&mut *last, changed.clone()));
        Some(changed)
    }

    /// The open tracks of the collections with these names, or else those of all that any process has searched. The
    /// tracks of dropped ones are removed.
    pub(super) fn used_collections(
        &self,
        ledger: &Ledger,
        names: Option<BTreeSet<String>>,
    ) -> Result<Vec<Arc<Track>>, ChainError> {
        for dir in names.is_none().then(|| self.collection_dirs()).into_iter().flatten() {
            let name = dir.file_name().to_string_lossy().into_owned();
            let current =
                Documents::at(ledger, name.splitn(3, '-').nth(2).unwrap_or_default(), ledger.tip().height)?;
            match current.filter(|documents| documents.dir_name() == name) {
                Some(documents) => drop(self.track_of(ledger, &documents)?),
                None => drop(fs::remove_dir_all(dir.path())),
            }
        }
        let is_named = |documents: &Documents| {
            names.as_ref().is_none_or(|names| names.contains(documents.collection.name()))
        };
        let (mut wanted, mut used) = (Vec::new(), Vec::new());
        for open in self.collections().values() {
            open.track.forget_restored();
            if open.is_past || open.track.documents.as_ref().is_some_and(is_named) {
                wanted.push(open.clone());
            }
        }
        for OpenTrack { track, last_use, is_past } in wanted {
            let Some(documents) = &track.documents else { continue };
            let current = Documents::at(ledger, documents.collection.name(), ledger.tip().height)?;
            if current.as_ref() == Some(documents) {
                used.push(track);
            } else if !is_past || last_use.elapsed() >= KEPT_FOR {
                self.collections().remove(&documents.dir_name());
                track.clear();
                if current.is_none_or(|current| !self.collections().contains_key(&current.dir_name())) {
                    self.feed.unsubscribe(documents.collection.name());
                }
            }
        }
        Ok(used)
    }

    pub(super) fn clear_collections(&self) {
        let tracks = std::mem::take(&mut *self.collections());
        for OpenTrack { track, .. } in tracks.into_values() {
            track.clear();
            track.documents.iter().for_each(|documents| self.feed.unsubscribe(documents.collection.name()));
        }
        self.collection_dirs().for_each(|dir| drop(fs::remove_dir_all(dir.path())));
    }

    /// Those that this process may change.
    fn collection_dirs(&self) -> impl Iterator<Item = fs::DirEntry> {
        let dir = self.dir.iter().filter(|(_, is_writable)| *is_writable);
        let entries = dir.flat_map(|(dir, _)| fs::read_dir(dir).into_iter().flatten().flatten());
        entries.filter(|entry| entry.file_name().to_string_lossy().starts_with(DIR_PREFIX))
    }
}
