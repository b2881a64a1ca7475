//! The tracks of collections. Each follows the log from its collection's creation on.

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

/// Each with the time of its last use.
pub(super) type Tracks = Vec<(Arc<Track>, Instant)>;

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

    /// The first `limit` keys after `after` of the documents that pass, and the number of all that do.
    pub(crate) fn list_documents(
        &self,
        ledger: &Ledger,
        documents: &Documents,
        filter: &Filter<'_>,
        (after, limit): (&str, usize),
    ) -> Result<(Vec<Box<str>>, u64), ChainError> {
        let parts = self.track_of(ledger, documents)?.parts_at(ledger, *filter.heights.end())?;
        let (mut keys, mut count) = (Vec::<&str>::new(), 0);
        for part in &parts {
            read_limits::check()?;
            let (passing, key) = (part.passing(filter)?, |row: usize| &*part.labels[row].keys()[0]);
            let first = part.labels.partition_point(|label| *label.keys()[0] <= *after);
            count += passing.len() as u64;
            keys.extend(passing.rows().skip_while(|&row| row < first).take(limit).map(key));
        }
        keys.sort();
        Ok((keys.into_iter().take(limit).map(Box::from).collect(), count))
    }

    fn collections(&self) -> MutexGuard<'_, Tracks> {
        self.collections.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn track_of(&self, ledger: &Ledger, documents: &Documents) -> Result<Arc<Track>, ChainError> {
        let mut tracks = self.collections();
        if let Some((track, used)) =
            tracks.iter_mut().find(|(track, _)| track.documents.as_ref() == Some(documents))
        {
            *used = Instant::now();
            return Ok(Arc::clone(track));
        }
        // The past of a dropped collection is searched in memory.
        let is_current = documents.is_current(ledger)?;
        let dir = self.dir.as_ref().filter(|_| is_current);
        let dir = dir.map(|(dir, is_writable)| (dir.join(documents.dir_name()), *is_writable));
        let track = Arc::new(Track::new(Kind::Keys, Some(documents.clone()), dir));
        tracks.push((Arc::clone(&track), Instant::now()));
        Ok(track)
    }

    /// The tracks of the collections that have been searched, by any process. Those of dropped ones are removed.
    pub(super) fn used_collections(&self, ledger: &Ledger) -> Result<Vec<Arc<Track>>, ChainError> {
        let (known, mut used) = (self.collections().clone(), Vec::new());
        for (track, last_use) in known {
            if track.documents.as_ref().map_or(Ok(false), |documents| documents.is_current(ledger))? {
                used.push(track);
            } else if track.files.is_some() || last_use.elapsed() >= KEPT_FOR {
                self.collections().retain(|(other, _)| !Arc::ptr_eq(other, &track));
                track.clear();
            }
        }
        for dir in self.collection_dirs() {
            let name = dir.file_name().to_string_lossy().into_owned();
            if used
                .iter()
                .filter_map(|track| track.documents.as_ref())
                .any(|documents| documents.dir_name() == name)
            {
                continue;
            }
            let current =
                Documents::at(ledger, name.splitn(3, '-').nth(2).unwrap_or_default(), ledger.tip().height)?;
            match current.filter(|documents| documents.dir_name() == name) {
                Some(documents) => used.push(self.track_of(ledger, &documents)?),
                None => drop(fs::remove_dir_all(dir.path())),
            }
        }
        Ok(used)
    }

    pub(super) fn clear_collections(&self) {
        let tracks = std::mem::take(&mut *self.collections());
        tracks.iter().for_each(|(track, _)| track.clear());
        self.collection_dirs().for_each(|dir| drop(fs::remove_dir_all(dir.path())));
    }

    /// Those that this process may change.
    fn collection_dirs(&self) -> impl Iterator<Item = fs::DirEntry> {
        let dir = self.dir.iter().filter(|(_, is_writable)| *is_writable);
        let entries = dir.flat_map(|(dir, _)| fs::read_dir(dir).into_iter().flatten().flatten());
        entries.filter(|entry| entry.file_name().to_string_lossy().starts_with(DIR_PREFIX))
    }
}
