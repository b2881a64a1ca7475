//! The lock table: a shard's pending transactions, and the locks that each of them holds. It is built from their rows.
//!
//! A part locks the keys that it writes exclusively and those that it reads shared. Every verdict also depends on the
//! contract and the codebook, so a write to either needs the whole shard.

use std::collections::{BTreeMap, BTreeSet};

use tensor_kernels::KernelError;

use super::query::{Pending, PendingState};
use super::tx::{Part, Tx, TxId};
use crate::apply::head::Rules;
use crate::model::addition::Merge;
use crate::model::changeset::Changeset;
use crate::model::operation::Operation;
use crate::primitives::ids::Height;

/// Maximum transactions that are prepared or waiting in a shard.
pub const MAX_PENDING: usize = 4_096;
/// Maximum bytes of the prepared parts in a shard. They are held in memory.
pub const MAX_PENDING_BYTES: usize = 64 << 20;

/// A pending transaction.
#[derive(Debug, Clone)]
pub(super) struct Holder {
    pub(super) pending: Pending,
    /// Whether it has, or waits for, the whole shard.
    pub(super) is_exclusive: bool,
    /// Once it is prepared.
    pub(super) intent: Option<Intent>,
}

/// A prepared part.
#[derive(Debug, Clone)]
pub(super) struct Intent {
    /// As it will be committed.
    pub(super) part: Part,
    pub(super) merges: Vec<Merge>,
}

/// What blocks a part from taking its locks.
#[derive(Debug)]
pub(in crate::replicated) struct Blocked {
    /// Ascending.
    pub(super) holders: Vec<TxId>,
    pub(in crate::replicated) key: Option<String>,
}

/// The state of two-phase commit that is cached in memory.
#[derive(Debug, Default)]
pub(in crate::replicated) struct Locks {
    holders: BTreeMap<TxId, Holder>,
    writers: BTreeMap<String, TxId>,
    readers: BTreeMap<String, BTreeSet<TxId>>,
    /// The prepared transaction that has the whole shard.
    exclusive: Option<TxId>,
    bytes: usize,
    /// See [`ShardStatus::balance`](super::ShardStatus::balance).
    pub(super) balance: u128,
    /// The height that this table belongs to, while the installation of a snapshot moves the tip away from it.
    pub(in crate::replicated) stale_at: Option<Height>,
}

impl Locks {
    pub(super) fn get(&self, id: TxId) -> Option<&Holder> {
        self.holders.get(&id)
    }

    pub(super) fn writer(&self, key: &str) -> Option<TxId> {
        self.writers.get(key).copied()
    }

    pub(super) fn has_room_for(&self, id: TxId, part: &Part) -> bool {
        (self.holders.len() < MAX_PENDING || self.holders.contains_key(&id))
            && self.bytes + part.encoded_len() <= MAX_PENDING_BYTES
    }

    /// The pending transactions, without their edges to those that have ended.
    pub(super) fn pending(&self) -> Vec<Pending> {
        let mut all: Vec<_> = self.holders.values().map(|holder| holder.pending.clone()).collect();
        for pending in &mut all {
            if let PendingState::Waiting { holders, .. } = &mut pending.state {
                holders.retain(|id| self.holders.contains_key(id));
            }
        }
        all
    }

    /// Adds a transaction, or replaces one that was waiting.
    pub(super) fn insert(&mut self, holder: Holder) {
        let id = holder.pending.tx.id;
        if let Some(Intent { part, .. }) = &holder.intent {
            self.writers.extend(written(part).map(|key| (key.to_owned(), id)));
            for key in part.reads() {
                self.readers.entry(key.to_owned()).or_default().insert(id);
            }
            self.exclusive = self.exclusive.or(holder.is_exclusive.then_some(id));
            self.bytes += part.encoded_len();
        }
        self.holders.insert(id, holder);
    }

    pub(super) fn remove(&mut self, id: TxId) {
        let Some(Intent { part, .. }) = self.holders.remove(&id).and_then(|holder| holder.intent) else {
            return;
        };
        for key in written(&part) {
            self.writers.remove(key);
        }
        for key in part.reads() {
            if self.readers.get_mut(key).is_some_and(|readers| readers.remove(&id) && readers.is_empty()) {
                self.readers.remove(key);
            }
        }
        self.exclusive.take_if(|holder| *holder == id);
        self.bytes -= part.encoded_len();
    }

    /// What a plain write has to wait for.
    pub(in crate::replicated) fn blocking_write(
        &self,
        rules: &Rules,
        changeset: &Changeset,
    ) -> Result<Option<Blocked>, KernelError> {
        if self.holders.is_empty() {
            return Ok(None);
        }
        self.blocking(rules, &Part::Write(changeset.clone()))
    }

    /// What a Prepare has to wait for. It also queues behind a transaction that was waiting for the whole shard before
    /// it started, which a steady load would otherwise starve.
    pub(super) fn blocking_prepare(
        &self,
        rules: &Rules,
        tx: &Tx,
        part: &Part,
    ) -> Result<Option<Blocked>, KernelError> {
        let blocked = self.blocking(rules, part)?;
        if blocked.is_some() || is_exclusive(part) {
            return Ok(blocked);
        }
        let is_ahead = |holder: &Holder| holder.is_exclusive && holder.pending.since_ms < tx.started_ms;
        let ahead = self.holders.iter().filter(|(id, holder)| **id != tx.id && is_ahead(holder));
        Ok(Blocked::by(ahead.map(|(id, _)| *id), None))
    }

    /// Adds to `blocked` the transaction that waits just ahead of this one for one of its keys. Without a queue, each
    /// release would be a race that the drivers nearest to the leader win. Only transactions that this shard decides
    /// queue: they hold no lock while they wait here, so the queue closes no cycle.
    pub(super) fn queue(
        &self,
        tx: &Tx,
        part: &Part,
        now_ms: u64,
        blocked: Option<Blocked>,
    ) -> Option<Blocked> {
        let since_ms = self.get(tx.id).map_or(now_ms, |waiter| waiter.pending.since_ms);
        let is_wanted = |key: &str| written(part).chain(part.reads()).any(|wanted| wanted == key);
        let waiters = self.holders.values().filter_map(|Holder { pending, .. }| match &pending.state {
            PendingState::Waiting { key: Some(key), .. } if pending.tx.decider() == tx.decider() => {
                Some(((pending.since_ms, pending.tx.started_ms, pending.tx.id), key))
            }
            _ => None,
        });
        let place = (since_ms, tx.started_ms, tx.id);
        let ahead = waiters.filter(|(other, key)| *other < place && other.2 != tx.id && is_wanted(key));
        let Some(((.., ahead), key)) = ahead.max() else { return blocked };
        let (holders, locked) = blocked.map_or((Vec::new(), None), |blocked| (blocked.holders, blocked.key));
        let holders: BTreeSet<_> = holders.into_iter().chain([ahead]).collect();
        Blocked::by(holders, locked.as_deref().or(Some(key)))
    }

    fn blocking(&self, rules: &Rules, part: &Part) -> Result<Option<Blocked>, KernelError> {
        if self.exclusive.is_some() || is_exclusive(part) {
            return Ok(Blocked::by(self.prepared().map(|(id, _)| id), None));
        }
        let (mut holders, mut first) = (BTreeSet::new(), None);
        for (key, writes) in written(part).map(|key| (key, true)).chain(part.reads().map(|key| (key, false)))
        {
            holders.extend(self.writer(key));
            holders.extend(self.readers.get(key).filter(|_| writes).into_iter().flatten());
            first = first.or((!holders.is_empty()).then_some(key));
        }
        if holders.is_empty() {
            holders.extend(self.conflicting_delta(rules, part)?);
        }
        Ok(Blocked::by(holders, first))
    }

    /// A prepared transaction whose commit would make this part conflict by its delta.
    fn conflicting_delta(&self, rules: &Rules, part: &Part) -> Result<Option<TxId>, KernelError> {
        let detector = &rules.conflict_detector;
        let based = part.changeset().filter(|changeset| changeset.begin_height().is_some());
        // A delta of another dimension is refused for that.
        let delta = based.and_then(Changeset::supplied_delta).filter(|delta| delta.dim() == detector.dim());
        let Some(delta) = delta else { return Ok(None) };
        let supplied =
            self.prepared().filter_map(|(id, part)| Some((id, part.changeset()?.supplied_delta()?)));
        let (ids, deltas): (Vec<_>, Vec<_>) = supplied.unzip();
        if deltas.is_empty() {
            return Ok(None);
        }
        Ok(detector.first_conflict(delta, &deltas)?.map(|position| ids[position]))
    }

    fn prepared(&self) -> impl Iterator<Item = (TxId, &Part)> {
        self.holders.iter().filter_map(|(id, holder)| Some((*id, &holder.intent.as_ref()?.part)))
    }
}

impl Blocked {
    fn by(holders: impl IntoIterator<Item = TxId>, key: Option<&str>) -> Option<Self> {
        let holders: Vec<_> = holders.into_iter().collect();
        (!holders.is_empty()).then(|| Self { holders, key: key.map(str::to_owned) })
    }
}

/// Whether a part needs the whole shard.
pub(super) fn is_exclusive(part: &Part) -> bool {
    let mut operations = part.changeset().into_iter().flat_map(Changeset::transactions);
    matches!(part, Part::Exclusive) || operations.any(Operation::is_for_all_shards)
}

/// Number of keys that a part locks.
pub(super) fn count(part: &Part) -> u32 {
    written(part).chain(part.reads()).collect::<BTreeSet<_>>().len() as u32 // a part has at most 1 MiB
}

fn written(part: &Part) -> impl Iterator<Item = &str> {
    part.changeset().into_iter().flat_map(Changeset::transactions).map(Operation::key)
}
