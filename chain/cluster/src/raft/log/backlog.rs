//! The disk space and the memory that accepted entries will still take.
//!
//! An entry is written to the Raft log, and later to the block log and the index. It cannot be refused in between, so
//! that space is not free, although the file system says so.

use std::collections::BTreeMap;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use tensor_chain::replicated::{LogEntry, ReplicatedEntry};

use crate::raft::log::durable_index::Durable;
use crate::raft::log::types::{command, size};
use crate::raft::types::{Entry, Payload};

/// An estimate of what one operation adds to the index: its rows of the state, the history and the state tree.
const INDEX_BYTES_PER_OPERATION: u64 = 384;

/// openraft reads all committed entries before it applies any, so a follower takes no more while it has this many bytes
/// of them.
const MAX_COMMITTED_BYTES: u64 = 64 << 20;

/// The backlogs of all replicas in this process. Several shards may share a disk.
static ALL: Mutex<Vec<Weak<Backlog>>> = Mutex::new(Vec::new());

/// The entries of one replica that are not applied yet.
#[derive(Debug)]
pub(in crate::raft) struct Backlog {
    device: u64,
    durable: Durable,
    /// On their way to the log, which may still reject them.
    admitted: Mutex<Costs>,
    logged: Mutex<Costs>,
}

impl Backlog {
    /// An empty backlog of the log in `dir`.
    pub(super) fn new(dir: &Path, durable: Durable) -> io::Result<Arc<Self>> {
        Ok(Self::on_device(dir.metadata()?.dev(), durable))
    }

    fn on_device(device: u64, durable: Durable) -> Arc<Self> {
        let backlog =
            Arc::new(Self { device, durable, admitted: Mutex::default(), logged: Mutex::default() });
        let mut all = lock(&ALL);
        all.retain(|other| other.strong_count() > 0);
        all.push(Arc::downgrade(&backlog));
        backlog
    }

    /// The bytes that all replicas on this disk will still write.
    pub(super) fn bytes_on_disk(&self) -> u64 {
        let all = lock(&ALL);
        let sharing = all.iter().filter_map(Weak::upgrade).filter(|other| other.device == self.device);
        sharing.map(|backlog| backlog.bytes()).sum()
    }

    /// In the order in which an entry moves, so that one which moves meanwhile is not missed.
    pub(super) fn bytes(&self) -> u64 {
        let admitted = lock(&self.admitted).bytes(0);
        admitted + lock(&self.logged).bytes(self.durable.end())
    }

    /// Whether too much of the log up to `committed` waits to be applied. Later entries do not count: they may need
    /// further ones before they can be committed.
    pub(in crate::raft) fn is_overlong(&self, committed: u64) -> bool {
        let logged = lock(&self.logged);
        let waiting = || logged.by_index.range(..=committed).map(|(_, cost)| cost.log_bytes).sum::<u64>();
        logged.apply_bytes > MAX_COMMITTED_BYTES && waiting() > MAX_COMMITTED_BYTES
    }

    /// Counts entries that a leader has sent, in place of any that were sent for the same or later indexes.
    pub(super) fn admit(&self, entries: &[Entry]) {
        let mut admitted = lock(&self.admitted);
        entries.first().inspect(|first| admitted.remove_from(first.log_id.index()));
        entries.iter().for_each(|entry| admitted.insert(entry.log_id.index(), &entry.payload));
    }

    /// The admitted entries from this index on will not reach the log. Returns the bytes that they would have taken.
    pub(super) fn withdraw_from(&self, index: u64) -> u64 {
        let mut admitted = lock(&self.admitted);
        let before = admitted.bytes(0);
        admitted.remove_from(index);
        before - admitted.bytes(0)
    }

    /// Counts an entry of the log.
    pub(super) fn append(&self, index: u64, payload: &Payload) {
        lock(&self.logged).insert(index, payload);
        lock(&self.admitted).remove_through(index);
    }

    /// The log has lost its entries from this index on.
    pub(super) fn truncate(&self, index: u64) {
        lock(&self.logged).remove_from(index);
    }

    /// The entries up to this index have been applied, or replaced by a snapshot.
    pub(in crate::raft) fn applied(&self, index: u64) {
        lock(&self.admitted).remove_through(index);
        lock(&self.logged).remove_through(index);
    }
}

/// What one entry writes.
#[derive(Debug)]
struct Cost {
    log_bytes: u64,
    apply_bytes: u64,
}

impl Cost {
    fn of(payload: &Payload) -> Self {
        let log_bytes = size(payload) as u64;
        let index_bytes = match command(payload).and_then(|command| command.unapplied()).as_deref() {
            Some(LogEntry::Chain(ReplicatedEntry::Batch(batch))) => {
                let operations =
                    batch.writes().iter().map(|write| write.changeset.transactions().len() as u64);
                operations.sum::<u64>() * INDEX_BYTES_PER_OPERATION
            }
            // The index holds a prepared transaction whole. An entry from before a restart is not decoded for this.
            _ => log_bytes,
        };
        Self { log_bytes, apply_bytes: log_bytes + index_bytes }
    }
}

/// The costs of entries by their index, with a running sum.
#[derive(Debug, Default)]
struct Costs {
    by_index: BTreeMap<u64, Cost>,
    apply_bytes: u64,
}

impl Costs {
    /// What is left to write if the Raft log's files have the entries below `first_unwritten`.
    fn bytes(&self, first_unwritten: u64) -> u64 {
        self.apply_bytes + self.by_index.range(first_unwritten..).map(|(_, cost)| cost.log_bytes).sum::<u64>()
    }

    fn insert(&mut self, index: u64, payload: &Payload) {
        let cost = Cost::of(payload);
        self.apply_bytes += cost.apply_bytes;
        self.apply_bytes -= self.by_index.insert(index, cost).map_or(0, |old| old.apply_bytes);
    }

    fn remove_from(&mut self, index: u64) {
        self.apply_bytes -=
            self.by_index.split_off(&index).values().map(|cost| cost.apply_bytes).sum::<u64>();
    }

    fn remove_through(&mut self, index: u64) {
        while let Some(first) = self.by_index.first_entry().filter(|first| *first.key() <= index) {
            self.apply_bytes -= first.remove().apply_bytes;
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use tensor_chain::replicated::LogPosition;

    use super::*;
    use crate::raft::command::Command;
    use crate::raft::types::log_id;

    fn entry(index: u64) -> Entry {
        let payload = Payload::Normal(Command::stored(vec![0; 100]));
        Entry { log_id: log_id(LogPosition { term: 1, index }), payload }
    }

    #[test]
    fn only_committed_entries_make_a_backlog_overlong() {
        let backlog = Backlog::on_device(u64::MAX - 2, Durable::default());
        let quarter = Payload::Normal(Command::stored(vec![0; MAX_COMMITTED_BYTES as usize / 4]));
        (1..=8).for_each(|index| backlog.append(index, &quarter));
        assert_eq!([4, 5].map(|committed| backlog.is_overlong(committed)), [false, true]);

        backlog.applied(4);
        assert!(!backlog.is_overlong(8));
    }

    #[test]
    fn an_entry_counts_for_all_shards_on_its_disk_until_it_is_applied_or_gone() {
        let [ours, neighbour, elsewhere] =
            [u64::MAX, u64::MAX, u64::MAX - 1].map(|device| Backlog::on_device(device, Durable::default()));
        ours.admit(&[1, 2, 3].map(entry));
        assert_eq!((neighbour.bytes_on_disk(), elsewhere.bytes_on_disk()), (900, 0));
        ours.admit(&[entry(2)]);
        assert_eq!(neighbour.bytes_on_disk(), 600, "the leader has started again");
        (1..=3).for_each(|index| ours.append(index, &entry(index).payload));
        assert_eq!(neighbour.bytes_on_disk(), 900);
        ours.durable.raise(3);
        assert_eq!(neighbour.bytes_on_disk(), 600);
        ours.applied(1);
        ours.truncate(3);
        assert_eq!(neighbour.bytes_on_disk(), 200);
        drop(ours);
        assert_eq!(neighbour.bytes_on_disk(), 0);
    }
}
