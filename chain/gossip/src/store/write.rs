//! Local writes and received entries: checking them, and turning them into the records of one commit.

use std::collections::{BTreeMap, HashMap};
use std::sync::{MutexGuard, PoisonError};

use tensor_chain::encoding::{Encode, Writer};

use super::commit::Committer;
use super::receipts::Receipt;
use super::record::Record;
use super::{MAX_IDEMPOTENCY_KEY_BYTES, State, Store, StoreError};
use crate::clock::Stamp;
use crate::crdt::{Dot, Entry, Operation, Trim, check_key};

/// One local write.
#[derive(Debug, Clone, PartialEq)]
pub struct Write {
    /// The key to change.
    pub key: String,
    /// The change.
    pub operation: Operation,
    /// Makes a retry at this store count once.
    pub idempotency_key: Option<String>,
}

/// A write or a trim.
#[derive(Debug)]
pub(crate) enum Change {
    Write(Write),
    Trim(String, Trim),
}

impl Change {
    pub(crate) fn key(&self) -> &str {
        match self {
            Self::Write(Write { key, .. }) | Self::Trim(key, _) => key,
        }
    }
}

/// The outcome of a write, which is on disk.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Written {
    /// What to send to the peers. `None` for a retry, and for deleting a key without a value.
    pub delta: Option<Entry>,
    /// Whether the idempotency key showed that the write had been applied before.
    pub repeated: bool,
}

/// The outcome of merging received entries.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Merged {
    /// The part of each entry that was new to this store.
    pub changed: Vec<(String, Entry)>,
    /// The number of entries with nothing new.
    pub unchanged: usize,
    /// The number of entries with an invalid key, a stamp too far ahead, or no room.
    pub refused: usize,
}

impl Store {
    /// Applies `operation` to `key` and returns once that is on disk. Concurrent calls share an fsync.
    ///
    /// # Errors
    /// An argument is invalid, the key holds another type, a limit is reached, or the disk fails or has failed before.
    pub fn write(
        &self,
        key: &str,
        operation: Operation,
        idempotency_key: Option<&str>,
        now_ms: u64,
    ) -> Result<Written, StoreError> {
        let idempotency_key = idempotency_key.map(str::to_owned);
        self.enqueue(Change::Write(Write { key: key.to_owned(), operation, idempotency_key }), now_ms)
    }

    /// Removes the updates of `key` that this store has seen.
    ///
    /// # Errors
    /// As for [`write`](Self::write).
    pub fn delete(&self, key: &str, now_ms: u64) -> Result<Written, StoreError> {
        self.write(key, Operation::Delete, None, now_ms)
    }

    /// Removes the oldest items that this store has of the log at `key`.
    ///
    /// # Errors
    /// As for [`write`](Self::write).
    pub fn trim(&self, key: &str, trim: Trim, now_ms: u64) -> Result<Written, StoreError> {
        self.enqueue(Change::Trim(key.to_owned(), trim), now_ms)
    }

    /// Applies `writes` in order with one fsync. Each has its own outcome.
    #[must_use]
    pub fn write_all(&self, writes: Vec<Write>, now_ms: u64) -> Vec<Result<Written, StoreError>> {
        self.change_all(writes.into_iter().map(Change::Write).collect(), now_ms)
    }

    pub(crate) fn change_all(&self, changes: Vec<Change>, now_ms: u64) -> Vec<Result<Written, StoreError>> {
        self.commit_writes(self.committer(), changes, now_ms)
    }

    pub(super) fn commit_writes(
        &self,
        committer: Result<MutexGuard<'_, Committer>, StoreError>,
        writes: Vec<Change>,
        now_ms: u64,
    ) -> Vec<Result<Written, StoreError>> {
        let count = writes.len();
        let committed = committer.and_then(|mut committer| {
            committer.clock.follow_correction(now_ms);
            let state = self.read();
            let mut batch = Batch::new(&state, self.max_bytes);
            let outcomes =
                writes.into_iter().map(|write| batch.write(write, committer.clock.now(now_ms))).collect();
            let Batch { mut records, last_dot, .. } = batch;
            let applied = last_dot.sequence - state.last_dot.sequence;
            drop(state);
            if applied > 0 {
                records.push(Record::Replica { id: last_dot.replica, sequence: last_dot.sequence });
            }
            self.commit(&mut committer, records)?;
            self.state.write().unwrap_or_else(PoisonError::into_inner).statistics.writes += applied;
            Ok(outcomes)
        });
        committed.unwrap_or_else(|error| vec![Err(error); count])
    }

    /// Joins entries from a store at the same checkpoint, with one fsync. Use [`merge_from`](Self::merge_from) where
    /// checkpoints are taken.
    ///
    /// # Errors
    /// The disk fails, or has failed before.
    pub fn merge(&self, entries: Vec<(String, Entry)>, now_ms: u64) -> Result<Merged, StoreError> {
        self.commit_merge(&mut *self.committer()?, entries, now_ms)
    }

    /// Joins entries that a peer read at checkpoint `epoch`, with one fsync.
    ///
    /// # Errors
    /// [`StoreError::OtherEpoch`] unless this store is at `epoch` too. Otherwise as for [`merge`](Self::merge).
    pub fn merge_from(
        &self,
        epoch: u64,
        entries: Vec<(String, Entry)>,
        now_ms: u64,
    ) -> Result<Merged, StoreError> {
        let mut committer = self.committer()?;
        match self.epoch() {
            ours if ours == epoch => self.commit_merge(&mut committer, entries, now_ms),
            ours => Err(StoreError::OtherEpoch { ours, theirs: epoch }),
        }
    }

    fn commit_merge(
        &self,
        committer: &mut Committer,
        entries: Vec<(String, Entry)>,
        now_ms: u64,
    ) -> Result<Merged, StoreError> {
        let state = self.read();
        // Nodes fill up apart and must still converge, so peers get more room than local writes.
        let mut batch = Batch::new(&state, 2 * self.max_bytes);
        let mut merged = Merged::default();
        for (key, entry) in entries {
            let news = entry.missing_from(batch.entry(&key));
            if news.is_empty() {
                merged.unchanged += 1;
            } else if check_key(&key).is_ok()
                && committer.clock.observe(news.deciding_stamps().max().unwrap_or_default(), now_ms).is_ok()
                && batch.join(key.clone(), &news).is_ok()
            {
                merged.changed.push((key, news));
            } else {
                merged.refused += 1;
            }
        }
        let Batch { mut records, last_dot, .. } = batch;
        drop(state);
        let is_forgotten = |dot: Dot| dot.replica == last_dot.replica && dot.sequence > last_dot.sequence;
        if merged.changed.iter().flat_map(|(_, news)| news.dots()).any(is_forgotten) {
            tracing::warn!(
                "a peer has writes that this CRDT store does not remember making; taking a new replica id"
            );
            records.push(committer.new_replica());
        }
        self.commit(committer, records)?;
        if merged.refused > 0 {
            let statistics = &mut self.state.write().unwrap_or_else(PoisonError::into_inner).statistics;
            statistics.refused += merged.refused as u64;
            if statistics.refused_stamps < committer.clock.refused() {
                statistics.stamp_refused_at_ms = Some(now_ms);
            }
            statistics.refused_stamps = committer.clock.refused();
        }
        Ok(merged)
    }
}

/// The records of the next commit, and the state as it will be after them.
struct Batch<'a> {
    state: &'a State,
    records: Vec<Record>,
    entries: BTreeMap<String, Entry>,
    receipts: HashMap<[u8; 16], Receipt>,
    last_dot: Dot,
    /// An upper bound on the size of the store.
    bytes: u64,
    max_bytes: u64,
    empty: Entry,
}

impl<'a> Batch<'a> {
    fn new(state: &'a State, max_bytes: u64) -> Self {
        Self {
            state,
            records: Vec::new(),
            entries: BTreeMap::new(),
            receipts: HashMap::new(),
            last_dot: state.last_dot,
            bytes: state.statistics.bytes,
            max_bytes,
            empty: Entry::default(),
        }
    }

    fn entry(&self, key: &str) -> &Entry {
        self.entries.get(key).or_else(|| self.state.get(key)).unwrap_or(&self.empty)
    }

    fn join(&mut self, key: String, delta: &Entry) -> Result<(), StoreError> {
        // Deleting is the way out of a full store.
        let is_deletion = !delta.is_live() && !self.entry(&key).is_empty();
        if self.bytes >= self.max_bytes && !is_deletion {
            return Err(StoreError::Full { limit: self.max_bytes });
        }
        self.bytes += (key.len() + delta.to_bytes().len()) as u64;
        let stored = || self.state.get(&key).cloned().unwrap_or_default();
        self.entries.entry(key.clone()).or_insert_with(stored).join(delta);
        self.records.push(Record::Entry(key, delta.clone()));
        Ok(())
    }

    fn write(&mut self, change: Change, stamp: Stamp) -> Result<Written, StoreError> {
        check_key(change.key()).map_err(StoreError::InvalidKey)?;
        let receipt = if let Change::Write(write) = &change { write.receipt()? } else { None };
        if let Some(new) = receipt
            && let Some(old) = self.receipts.get(&new.id).copied().or_else(|| self.state.receipts.get(new.id))
        {
            return if old == new {
                Ok(Written { delta: None, repeated: true })
            } else {
                Err(StoreError::IdempotencyKeyReused)
            };
        }
        let dot = Dot { sequence: self.last_dot.sequence + 1, ..self.last_dot };
        let (delta, key) = match change {
            Change::Write(Write { key, operation, .. }) => {
                (self.entry(&key).write(&operation, dot, stamp)?, key)
            }
            Change::Trim(key, trim) => (self.entry(&key).trim(trim, dot)?, key),
        };
        if !delta.is_empty() {
            self.join(key, &delta)?;
            self.last_dot = dot;
        }
        if let Some(receipt) = receipt {
            self.receipts.insert(receipt.id, receipt);
            self.records.push(Record::Receipt(receipt));
        }
        Ok(Written { delta: (!delta.is_empty()).then_some(delta), repeated: false })
    }
}

impl Write {
    /// Receipts are stored, so the bytes that are hashed here are part of the format.
    fn receipt(&self) -> Result<Option<Receipt>, StoreError> {
        let Some(idempotency_key) = &self.idempotency_key else { return Ok(None) };
        if !(1..=MAX_IDEMPOTENCY_KEY_BYTES).contains(&idempotency_key.len()) {
            return Err(StoreError::InvalidIdempotencyKey);
        }
        let mut request = Writer::new();
        request.str(&self.key);
        match &self.operation {
            Operation::Add(amount) => {
                request.u8(0);
                request.i64(*amount);
            }
            Operation::Set(value) => {
                request.u8(1);
                request.raw(value);
            }
            Operation::Append(value) => {
                request.u8(2);
                request.raw(value);
            }
            Operation::Pattern { vector, confidence, citations } => {
                request.u8(3);
                request.u64(confidence.to_bits());
                request.varint(citations.len() as u64);
                citations.iter().for_each(|citation| request.str(citation));
                vector.values().iter().for_each(|value| request.u32(value.to_bits()));
            }
            Operation::Resolve { keep } => {
                request.u8(4);
                keep.iter().for_each(|dot| dot.encode(&mut request));
            }
            Operation::Delete => request.u8(5),
        }
        Ok(Some(Receipt::new(idempotency_key, request.as_bytes())))
    }
}
