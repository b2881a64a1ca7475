//! The store's content in memory: the result of applying its records in order.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Bound;
use std::sync::Arc;

use tensor_chain::encoding::{Decode, Encode, Reader, Writer};
use tensor_chain::hash::Hash;

use super::feed::Feed;
use super::frames::{self, Image};
use super::patterns::Patterns;
use super::receipts::{Receipt, Receipts};
use super::record::{Record, encode_entry};
use super::{Checkpoint, StoreError};
use crate::crdt::{Dot, Entry, ReplicaId};
use crate::merkle::{Tree, leaf_hash};

/// How many proposals for the next checkpoint are remembered. Adopting a forgotten one costs a resynchronisation.
const REMEMBERED_PROPOSALS: usize = 64;
/// The size at which a frame of an image is closed.
const FRAME_BYTES: usize = 1 << 20;

/// The size of a store, and what it has done since it was opened.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Statistics {
    /// Keys with a value.
    pub keys: usize,
    /// Keys with a tombstone that a checkpoint could collect.
    pub tombstones: usize,
    /// The encoded size of all keys and entries, which [`MAX_STORE_BYTES`](super::MAX_STORE_BYTES) limits.
    pub bytes: u64,
    /// The size of the file.
    pub file_bytes: u64,
    /// Local writes and deletions applied.
    pub writes: u64,
    /// Commits; each is one fsync.
    pub commits: u64,
    /// Rewrites of the file.
    pub compactions: u64,
    /// Received entries that were refused, for any reason.
    pub refused: u64,
    /// Those among them whose stamp was too far ahead.
    pub refused_stamps: u64,
    /// The wall time at which the last of those was refused.
    #[doc(hidden)]
    pub stamp_refused_at_ms: Option<u64>,
}

#[derive(Debug, Default)]
struct Slot {
    entry: Entry,
    counted: Counted,
}

/// What one key contributed to the statistics when it was last hashed.
#[derive(Debug, Clone, Copy, Default)]
struct Counted {
    bytes: u64,
    is_live: bool,
    has_tombstones: bool,
}

impl Counted {
    fn of(key: &str, entry: &Entry) -> Self {
        Self {
            bytes: if entry.is_empty() { 0 } else { (key.len() + entry.to_bytes().len()) as u64 },
            is_live: entry.is_live(),
            has_tombstones: entry.has_tombstones(),
        }
    }
}

/// A consistent view of the store. Everything in it is on disk.
#[derive(Debug)]
pub struct State {
    /// The last local write; its sequence number is 0 before the first.
    pub(super) last_dot: Dot,
    pub(super) receipts: Receipts,
    pub(super) feed: Feed,
    pub(super) statistics: Statistics,
    /// Shared, so that a search does not hold up commits.
    pub(super) patterns: Arc<Patterns>,
    slots: BTreeMap<Arc<str>, Slot>,
    /// Keys that changed since [`update_tree`](Self::update_tree). Empty whenever a reader has the state.
    unhashed: BTreeSet<Arc<str>>,
    tree: Tree,
    checkpoint: Option<Checkpoint>,
    acknowledged: VecDeque<Checkpoint>,
}

impl State {
    /// The entry of `key`, which may be only a tombstone.
    #[must_use]
    pub fn get(&self, key: &str) -> Option<&Entry> {
        self.slots.get(key).map(|slot| &slot.entry)
    }

    /// All entries in key order, tombstones included.
    pub fn entries(&self) -> impl Iterator<Item = (&str, &Entry)> {
        self.slots.iter().map(|(key, slot)| (&**key, &slot.entry))
    }

    /// The entries whose keys start with `prefix` and come after `after`, in key order, tombstones included.
    pub fn range<'a>(
        &'a self,
        prefix: &'a str,
        after: Option<&str>,
    ) -> impl Iterator<Item = (&'a str, &'a Entry)> + use<'a> {
        let start = after.filter(|&after| after >= prefix).map_or(Bound::Included(prefix), Bound::Excluded);
        let entries =
            self.slots.range::<str, _>((start, Bound::Unbounded)).map(|(key, slot)| (&**key, &slot.entry));
        entries.take_while(move |(key, _)| key.starts_with(prefix))
    }

    /// The Merkle tree over the entries.
    #[must_use]
    pub const fn tree(&self) -> &Tree {
        &self.tree
    }

    /// The Merkle root. Stores with equal roots have equal entries.
    #[must_use]
    pub fn root(&self) -> Hash {
        self.tree.root()
    }

    /// The number of keys with a value.
    #[must_use]
    pub const fn keys(&self) -> usize {
        self.statistics.keys
    }

    /// The last adopted checkpoint.
    #[must_use]
    pub const fn checkpoint(&self) -> Option<&Checkpoint> {
        self.checkpoint.as_ref()
    }

    /// The epoch of the last adopted checkpoint, or 0.
    #[must_use]
    pub fn epoch(&self) -> u64 {
        self.checkpoint().map_or(0, |checkpoint| checkpoint.epoch)
    }

    /// Sizes and counters.
    #[must_use]
    pub const fn statistics(&self) -> Statistics {
        self.statistics
    }

    pub(super) fn new(replica: ReplicaId) -> Self {
        Self {
            last_dot: Dot { replica, sequence: 0 },
            receipts: Receipts::default(),
            feed: Feed::new(replica),
            statistics: Statistics::default(),
            patterns: Arc::default(),
            slots: BTreeMap::new(),
            unhashed: BTreeSet::new(),
            tree: Tree::default(),
            checkpoint: None,
            acknowledged: VecDeque::new(),
        }
    }

    /// Whether `checkpoint` is the next one and names the current state.
    pub(super) fn holds(&self, checkpoint: &Checkpoint) -> bool {
        checkpoint.epoch.checked_sub(1) == Some(self.epoch()) && checkpoint.root == self.root()
    }

    pub(super) fn has_acknowledged(&self, checkpoint: &Checkpoint) -> bool {
        self.acknowledged.contains(checkpoint)
    }

    /// Applies one record. [`update_tree`](Self::update_tree) must follow before the state is read.
    pub(super) fn apply(&mut self, record: Record) {
        match record {
            Record::Replica { id, sequence } => self.last_dot = Dot { replica: id, sequence },
            Record::Entry(key, delta) => {
                let known = self.slots.get_key_value(key.as_str()).map(|(key, _)| Arc::clone(key));
                let key = known.unwrap_or_else(|| key.into());
                self.slots.entry(Arc::clone(&key)).or_default().entry.join(&delta);
                self.feed.push(&key);
                self.unhashed.insert(key);
            }
            Record::Receipt(receipt) => self.receipts.insert(receipt),
            Record::Acknowledged(checkpoint) => {
                if self.acknowledged.len() == REMEMBERED_PROPOSALS {
                    self.acknowledged.pop_front();
                }
                self.acknowledged.push_back(checkpoint);
            }
            Record::Collected(checkpoint) => {
                self.adopt(checkpoint, |entry, checkpoint| entry.collect(&checkpoint.frontier));
            }
            Record::Resynchronised(checkpoint) => {
                self.feed.interrupt();
                self.adopt(checkpoint, |entry, checkpoint| {
                    *entry = std::mem::take(entry).above(&checkpoint.frontier);
                    true
                });
            }
        }
    }

    /// Moves to `checkpoint`. `prune` returns whether it may have changed the entry.
    fn adopt(&mut self, checkpoint: Checkpoint, prune: impl Fn(&mut Entry, &Checkpoint) -> bool) {
        for (key, slot) in &mut self.slots {
            if prune(&mut slot.entry, &checkpoint) {
                self.unhashed.insert(Arc::clone(key));
            }
        }
        self.acknowledged.clear();
        self.checkpoint = Some(checkpoint);
    }

    /// Hashes and counts each changed key once, however many records changed it, and drops empty entries.
    pub(super) fn update_tree(&mut self) {
        let mut leaves = Vec::with_capacity(self.unhashed.len());
        for key in std::mem::take(&mut self.unhashed) {
            let Some(slot) = self.slots.get_mut(&key) else { continue };
            let new = Counted::of(&key, &slot.entry);
            let old = std::mem::replace(&mut slot.counted, new);
            let totals = &mut self.statistics;
            totals.bytes = totals.bytes + new.bytes - old.bytes;
            totals.keys = totals.keys + usize::from(new.is_live) - usize::from(old.is_live);
            totals.tombstones =
                totals.tombstones + usize::from(new.has_tombstones) - usize::from(old.has_tombstones);
            self.patterns.update(&key, &slot.entry);
            let hash = leaf_hash(&key, &slot.entry);
            if hash.is_none() {
                self.slots.remove(&key);
            }
            leaves.push((key, hash));
        }
        self.tree.update(leaves);
    }

    /// The state that `file` holds, and the length of the file without a torn last frame.
    pub(super) fn load(file: &[u8]) -> Result<(Self, usize), StoreError> {
        let mut state: Option<Self> = None;
        let intact = frames::read(file, |offset, payload| {
            let mut reader = Reader::new(payload);
            while reader.remaining() > 0 {
                let record = Record::decode(&mut reader)
                    .map_err(|error| StoreError::damaged(offset, error.to_string()))?;
                if let Record::Replica { id, .. } = record {
                    state.get_or_insert_with(|| Self::new(id));
                }
                state.as_mut().ok_or_else(|| no_replica(offset))?.apply(record);
            }
            Ok(())
        })?;
        let mut state = state.ok_or_else(|| no_replica(intact))?;
        state.update_tree();
        Ok((state, intact))
    }

    /// The shortest file that loads as this state.
    pub(super) fn image(&self) -> Result<Vec<u8>, StoreError> {
        let mut payload = Writer::new();
        // The checkpoint comes before the entries, so that loading it collects nothing.
        std::iter::once(Record::Replica { id: self.last_dot.replica, sequence: self.last_dot.sequence })
            .chain(self.checkpoint.clone().map(Record::Collected))
            .chain(self.acknowledged.iter().cloned().map(Record::Acknowledged))
            .chain(self.receipts.iter().map(Record::Receipt))
            .for_each(|record| record.encode(&mut payload));
        let mut image = Image::new();
        for (key, entry) in self.entries() {
            if payload.as_bytes().len() >= FRAME_BYTES {
                image.push(std::mem::take(&mut payload).as_bytes())?;
            }
            encode_entry(&mut payload, key, entry);
        }
        image.push(payload.as_bytes())?;
        Ok(image.finish())
    }

    /// About the length of [`image`](Self::image).
    pub(super) fn image_bytes(&self) -> u64 {
        self.statistics.bytes + (self.receipts.iter().len() * size_of::<Receipt>()) as u64
    }
}

fn no_replica(offset: usize) -> StoreError {
    StoreError::damaged(offset, "the file does not start with a replica id")
}
