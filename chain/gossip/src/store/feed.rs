//! The change feed: recently changed keys, for watchers.

use std::collections::VecDeque;
use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use super::State;
use crate::crdt::{CrdtError, Entry, Kind, ReplicaId};

/// How many changes a store remembers.
const REMEMBERED: usize = 10_000;

/// How far a watcher has read. It is valid at one store, until that is closed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FeedPosition {
    /// The first replica id since the store was opened.
    opening: ReplicaId,
    generation: u64,
}

impl fmt::Display for FeedPosition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.opening, self.generation)
    }
}

impl FromStr for FeedPosition {
    type Err = CrdtError;

    fn from_str(text: &str) -> Result<Self, CrdtError> {
        let parse = |(opening, generation): (&str, &str)| {
            let opening = ReplicaId(u64::from_str_radix(opening, 16).ok()?);
            Some(Self { opening, generation: generation.parse().ok()? })
        };
        text.split_once('.')
            .and_then(parse)
            .ok_or(CrdtError::Invalid("expected `next` of an earlier response"))
    }
}

/// A key that a local write or a peer has changed.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Changed {
    /// Counts the changes since the store was opened, from 1.
    pub generation: u64,
    /// The key.
    pub key: String,
    /// Its type now; `None` if it has no value.
    pub kind: Option<Kind>,
}

/// One page of changes.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Changes {
    /// Oldest first.
    pub changed: Vec<Changed>,
    /// Where the next page starts.
    pub next: FeedPosition,
    /// The position was too old, or of another store or opening. Any key may have changed since.
    pub missed: bool,
}

#[derive(Debug)]
pub(super) struct Feed {
    end: FeedPosition,
    keys: VecDeque<Arc<str>>,
}

impl Feed {
    pub(super) const fn new(opening: ReplicaId) -> Self {
        Self { end: FeedPosition { opening, generation: 0 }, keys: VecDeque::new() }
    }

    pub(super) fn push(&mut self, key: &Arc<str>) {
        if self.keys.len() == REMEMBERED {
            self.keys.pop_front();
        }
        self.keys.push_back(Arc::clone(key));
        self.end.generation += 1;
    }

    /// Tells every watcher that it has missed changes.
    pub(super) fn interrupt(&mut self) {
        self.keys.clear();
        self.end.generation += 1;
    }
}

impl State {
    /// Up to `limit` changes of keys with a prefix. Without `after` there are none, and `next` is the present.
    #[must_use]
    pub fn changes(&self, after: Option<FeedPosition>, prefix: &str, limit: usize) -> Changes {
        let Feed { end, keys } = &self.feed;
        let (after, oldest) = (after.unwrap_or(*end), end.generation - keys.len() as u64);
        if after.opening != end.opening || !(oldest..=end.generation).contains(&after.generation) {
            return Changes { changed: Vec::new(), next: *end, missed: true };
        }
        let later = (after.generation + 1..).zip(keys.range((after.generation - oldest) as usize..));
        let describe = |(generation, key): (u64, &Arc<str>)| Changed {
            generation,
            key: key.to_string(),
            kind: self.get(key).and_then(Entry::kind),
        };
        let changed: Vec<_> =
            later.filter(|(_, key)| key.starts_with(prefix)).take(limit).map(describe).collect();
        let read = changed.last().map_or(after.generation, |last| last.generation);
        let next = if changed.len() < limit { *end } else { FeedPosition { generation: read, ..after } };
        Changes { changed, next, missed: false }
    }
}
