//! Both sides of a comparison of buckets: which cells each has that the other lacks.
//!
//! A cell is the smallest delta of an entry, such as one item of a log or one replica's share of a counter.

use std::collections::{BTreeMap, BTreeSet};

use tensor_chain::encoding::Encode;

use super::message::{BATCH_BYTES, Entries, Pull, Pulled, Wanted};
use super::queue::Queue;
use crate::clock::Stamp;
use crate::crdt::Entry;
use crate::merkle::{EMPTY, Fingerprint, Position, Tree, fingerprint, leaf_hash};
use crate::store::State;

/// The number of held cells at which a request takes no more buckets.
const HELD_TARGET: usize = 1 << 16;
/// The most held cells that a request names, so that it fits in a frame. Others may be sent needlessly.
const MAX_HELD: usize = 1 << 18;
/// A smaller cell is cheaper to send needlessly than to defer.
const DEFER_FROM_BYTES: usize = 512;

/// The fingerprints of a node's children, or of a bucket's leaves.
pub(super) fn list(tree: &Tree, position: Position, salt: u64) -> Vec<Fingerprint> {
    if position.is_bucket() {
        tree.leaves(position).map(|leaf| fingerprint(salt, &leaf.hash)).collect()
    } else {
        tree.fingerprints(position, salt).to_vec()
    }
}

/// The requester's side.
#[derive(Debug)]
pub(super) struct Comparison {
    pub(super) pull: Pull,
    /// Our entries that differ, in the buckets of `pull`. Its response says which of their cells the peer lacks.
    undecided: Entries,
}

impl Comparison {
    pub(super) const fn new(salt: u64) -> Self {
        Self { pull: Pull { salt, buckets: Vec::new(), held: Vec::new() }, undecided: Vec::new() }
    }

    pub(super) const fn is_full(&self) -> bool {
        self.pull.held.len() >= HELD_TARGET
    }

    /// Compares `bucket` with the peer's list of it. What the peer certainly lacks goes to `offers`.
    pub(super) fn add(
        &mut self,
        state: &State,
        bucket: Position,
        theirs: &[Fingerprint],
        defer: bool,
        offers: &mut Queue,
    ) {
        let salt = self.pull.salt;
        let theirs: BTreeSet<_> = theirs.iter().copied().collect();
        let (mut equal, mut differing) = (Vec::new(), Vec::new());
        for leaf in state.tree().leaves(bucket) {
            match fingerprint(salt, &leaf.hash) {
                ours if theirs.contains(&ours) => equal.push(ours),
                _ => differing.extend(state.get(&leaf.key).map(|entry| (&*leaf.key, entry))),
            }
        }
        if equal.len() == theirs.len() {
            differing.into_iter().for_each(|(key, entry)| offers.push(key, entry));
            return;
        }
        let latest = differing.iter().map(|(_, entry)| entry.latest_stamp()).max();
        let defer_before = latest.filter(|_| defer).unwrap_or_default();
        self.pull.buckets.push(Wanted { bucket, equal, defer_before });
        for (key, entry) in differing {
            let room = MAX_HELD - self.pull.held.len();
            self.pull.held.extend(cells(salt, key, entry).map(|(id, _)| id).take(room));
            self.undecided.push((key.to_owned(), entry.clone()));
        }
    }

    /// Adds to `offers` the cells that the peer lacks and has not superseded.
    pub(super) fn offer(&self, pulled: &Pulled, offers: &mut Queue) {
        let lacking: BTreeSet<_> = pulled.lacking.iter().collect();
        let shared: BTreeSet<_> = self.pull.held.iter().filter(|id| !lacking.contains(id)).collect();
        let received: BTreeMap<_, _> = pulled.entries.iter().map(|(key, entry)| (key, entry)).collect();
        for (key, entry) in &self.undecided {
            let ours = cells(self.pull.salt, key, entry).filter(|(id, _)| !shared.contains(id));
            let ours = join_all(ours.map(|(_, cell)| cell).collect());
            match received.get(key) {
                Some(theirs) => offers.push(key, &ours.missing_from(theirs)),
                None => offers.push(key, &ours),
            }
        }
    }
}

/// The responder's side.
pub(super) fn answer(state: &State, pull: &Pull) -> Pulled {
    let mut lacking: BTreeSet<_> = pull.held.iter().copied().collect();
    let (mut pulled, mut used) = (Pulled::default(), 0);
    // Keyed by bucket, so that naming one many times costs nothing.
    let buckets: BTreeMap<_, _> = pull.buckets.iter().map(|wanted| (wanted.bucket, wanted)).collect();
    for (bucket, wanted) in buckets {
        let equal: BTreeSet<_> = wanted.equal.iter().collect();
        for leaf in state.tree().leaves(bucket) {
            if equal.contains(&fingerprint(pull.salt, &leaf.hash)) {
                continue;
            }
            if used >= BATCH_BYTES && lacking.is_empty() {
                pulled.more = true;
                return pulled;
            }
            let mut missing = Vec::new();
            for (id, cell) in
                state.get(&leaf.key).into_iter().flat_map(|entry| cells(pull.salt, &leaf.key, entry))
            {
                if lacking.remove(&id) {
                    continue;
                }
                let bytes = cell.to_bytes().len();
                if used >= BATCH_BYTES || is_deferred(&cell, bytes, wanted.defer_before) {
                    pulled.more = true;
                } else {
                    used += leaf.key.len() + bytes;
                    missing.push(cell);
                }
            }
            if !missing.is_empty() {
                pulled.entries.push((leaf.key.to_string(), join_all(missing)));
            }
        }
    }
    pulled.lacking = lacking.into_iter().collect();
    pulled
}

fn is_deferred(cell: &Entry, bytes: usize, before: Stamp) -> bool {
    bytes >= DEFER_FROM_BYTES && cell.latest_stamp() < before
}

fn cells<'a>(salt: u64, key: &'a str, entry: &Entry) -> impl Iterator<Item = (Fingerprint, Entry)> + use<'a> {
    let id = move |cell: &Entry| fingerprint(salt, &leaf_hash(key, cell).unwrap_or(EMPTY));
    entry.split(0).into_iter().map(move |cell| (id(&cell), cell))
}

/// Joins by halves: one at a time would take quadratic time for a long log.
fn join_all(mut parts: Vec<Entry>) -> Entry {
    if parts.len() <= 1 {
        return parts.pop().unwrap_or_default();
    }
    let second = join_all(parts.split_off(parts.len() / 2));
    let mut first = join_all(parts);
    first.join(&second);
    first
}
