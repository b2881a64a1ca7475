//! The Raft state machine: applies committed entries to the chain.
//!
//! Applying does not sync. The Raft log is the source of truth until a snapshot has made everything up to its
//! index durable, and the log is purged only below a snapshot. An error here does not reject the entry: it
//! stops the node, unless it comes from a damaged block that is repaired in time.

use std::collections::BTreeSet;
use std::io;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use futures_util::stream::{Stream, StreamExt};
use openraft::storage::{EntryResponder, RaftStateMachine};
use openraft::{OptionalSend, RaftSnapshotBuilder, Snapshot};
use tensor_chain::ChainError;
use tensor_chain::replicated::{
    LogEntry, MembershipChange, ReplicatedChain, ReplicatedEntry, Tokens, VoterSet,
};
use tokio::sync::watch;

use crate::raft::counters::Counters;
use crate::raft::error::{FirstFailure, ReplicaError, is_damaged_block};
use crate::raft::log::backlog::Backlog;
use crate::raft::log::durable_index::Durable;
use crate::raft::log::marks::Marks;
use crate::raft::log::store::LogStore;
use crate::raft::runtime::blocking::blocking;
use crate::raft::runtime::marker::Marker;
use crate::raft::snapshot::files::SnapshotFiles;
use crate::raft::snapshot::{Draft, Snapshots};
use crate::raft::types::{
    Answer, Entry, LogId, Membership, Payload, RaftNode, SnapshotMeta, TypeConfig, log_id, position,
};

/// How long an entry that needs a damaged block waits for its repair, and how often it is tried meanwhile.
const REPAIR_TIMEOUT: Duration = Duration::from_secs(20);
const REPAIR_PAUSE: Duration = Duration::from_millis(250);

pub(super) type ChainSnapshot = openraft::alias::SnapshotOf<TypeConfig, SnapshotFiles>;

/// The chain and its snapshots.
#[derive(Debug, Clone)]
pub(super) struct StateMachine {
    chain: Arc<ReplicatedChain>,
    snapshots: Arc<Snapshots>,
    /// How much of the log is on disk.
    durable: Durable,
    backlog: Arc<Backlog>,
    marks: Arc<Marks>,
    counters: Arc<Counters>,
    failure: FirstFailure,
    tokens: watch::Sender<Arc<Tokens>>,
    /// Dropped last, so that shutdown also waits for the state machine, which may be writing a snapshot.
    _in_use: Arc<()>,
}

impl StateMachine {
    pub(super) fn new(
        chain: Arc<ReplicatedChain>,
        snapshots: Arc<Snapshots>,
        log: &LogStore,
        counters: Arc<Counters>,
        failure: FirstFailure,
    ) -> Self {
        let tokens = watch::Sender::new(chain.tokens());
        let (durable, backlog, marks) = (log.durable(), log.backlog(), log.marks());
        Self { chain, snapshots, durable, backlog, marks, counters, failure, tokens, _in_use: log.in_use() }
    }

    pub(super) fn watch_tokens(&self) -> watch::Receiver<Arc<Tokens>> {
        self.tokens.subscribe()
    }

    fn publish_tokens(&self) {
        let now = self.chain.tokens();
        self.tokens.send_if_modified(|tokens| std::mem::replace(tokens, Arc::clone(&now)) != now);
    }

    fn snapshot_failed(&self, error: io::Error) -> io::Error {
        self.failure.keep(ReplicaError::Snapshot(error))
    }

    /// An entry reads all that it needs before it writes, so after a failed read it can be applied again.
    async fn apply_or_wait(&self, entry: Entry) -> io::Result<Answer> {
        let mut waited = Duration::ZERO;
        loop {
            let (machine, entry) = (self.clone(), entry.clone());
            // The thread that drives this answers heartbeats, too, and the index may have to wait for its disk.
            match blocking(move || machine.apply_entry(entry)).await?? {
                Err(error) if is_damaged_block(&error) && waited < REPAIR_TIMEOUT => {}
                applied => return applied.map_err(|error| self.failure.keep(error.into())),
            }
            tokio::time::sleep(REPAIR_PAUSE).await;
            waited += REPAIR_PAUSE;
        }
    }

    fn apply_entry(&self, entry: Entry) -> io::Result<Result<Answer, ChainError>> {
        let began = Instant::now();
        let position = position(&entry.log_id);
        let applied = match entry.payload {
            Payload::Blank => self.chain.advance(position, None).map(|()| Answer::default()),
            Payload::Normal(command) => match &*command.take().map_err(io::Error::other)? {
                LogEntry::Chain(entry) => {
                    if let ReplicatedEntry::Batch(batch) = entry {
                        self.counters.batch_writes.count(batch.writes().len() as u64);
                    }
                    let applied = self.chain.apply(position, entry);
                    applied.map(|outcome| Answer { outcome: Some(outcome), ..Answer::default() })
                }
                LogEntry::Control(entry) => {
                    let applied = self.chain.apply_control(position, entry);
                    self.publish_tokens();
                    applied.map(|outcome| Answer { control: Some(outcome), ..Answer::default() })
                }
                LogEntry::TwoPhase(entry) => {
                    let applied = self.chain.apply_step(position, entry);
                    applied.map(|outcome| Answer { step: Some(outcome), ..Answer::default() })
                }
                other => return Err(io::Error::other(format!("cannot apply the entry {other:?}"))),
            },
            Payload::Membership(membership) => {
                let change = membership_change(Membership::new(Some(entry.log_id), membership))?;
                self.chain.advance(position, Some(change)).map(|()| Answer::default())
            }
        };
        self.counters.apply.took(began.elapsed());
        Ok(applied)
    }
}

/// A membership as the chain keeps it.
pub(super) fn membership_change(stored: Membership) -> io::Result<MembershipChange> {
    let record = postcard::to_vec(&stored).map_err(io::Error::other)?;
    let ids = |set: &BTreeSet<RaftNode>| set.iter().map(|&node| node.into()).collect();
    let sets = stored.membership().get_joint_config().iter().map(ids).collect();
    Ok(MembershipChange { record, electorate: VoterSet::new(sets) })
}

/// A membership from the bytes that the chain keeps.
pub(super) fn decode_membership(bytes: &[u8]) -> io::Result<Membership> {
    match bytes {
        [] => Ok(Membership::default()),
        bytes => postcard::from_bytes(bytes)
            .map_err(|error| io::Error::other(format!("the stored membership cannot be decoded: {error:?}"))),
    }
}

impl RaftStateMachine<TypeConfig> for StateMachine {
    type SnapshotData = SnapshotFiles;
    type SnapshotBuilder = Builder;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, Membership)> {
        let applied = self.chain.applied().map_err(io::Error::other)?;
        let membership = self.chain.membership().map_err(io::Error::other)?;
        Ok((applied.map(log_id), decode_membership(&membership.unwrap_or_default())?))
    }

    async fn apply<S>(&mut self, entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<TypeConfig>>> + Unpin + OptionalSend,
    {
        let mut entries = entries.enumerate();
        while let Some((place, entry)) = entries.next().await {
            if place > 0 {
                tokio::task::yield_now().await; // in a simulation nothing else would run between two entries
            }
            let (entry, responder) = entry?;
            let index = entry.log_id.index();
            self.durable.reach(index, &self.failure).await?;
            let answer = self.apply_or_wait(entry).await?;
            self.backlog.applied(index);
            self.marks.note_applied(index);
            if let Some(responder) = responder {
                responder.send(answer);
            }
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Builder {
        // What a snapshot is of is fixed here: no entry is applied until this returns.
        let chain = Arc::clone(&self.chain);
        let snapshots = Arc::clone(&self.snapshots);
        let draft = blocking(move || snapshots.draft(&chain)).await;
        let draft = draft.unwrap_or_else(|error| Err(io::Error::other(error)));
        Builder { machine: self.clone(), draft: Mutex::new(Some(draft)) }
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMeta, snapshot: SnapshotFiles) -> io::Result<()> {
        let chain = Arc::clone(&self.chain);
        let snapshots = Arc::clone(&self.snapshots);
        let install = move || {
            if let Some(position) = snapshot.header.position.filter(|_| snapshot.received_in.is_some()) {
                Marker::received_snapshot(snapshots.dir()).write(&position.index.to_string())?;
            }
            snapshots.install(&chain, snapshot)
        };
        let installed = blocking(install).await?;
        meta.last_log_id.inspect(|last| self.backlog.applied(last.index()));
        self.publish_tokens();
        installed.map_err(|error| self.snapshot_failed(error))
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<ChainSnapshot>> {
        let chain = Arc::clone(&self.chain);
        let snapshots = Arc::clone(&self.snapshots);
        let current = blocking(move || snapshots.sound_current(&chain)).await?;
        let current = current.and_then(|files| files.map(describe).transpose());
        current.map_err(|error| self.snapshot_failed(error))
    }
}

/// Writes a snapshot while entries are applied again.
#[derive(Debug)]
pub(super) struct Builder {
    machine: StateMachine,
    /// The library wants a builder that threads can share.
    draft: Mutex<Option<io::Result<Draft>>>,
}

impl RaftSnapshotBuilder<TypeConfig> for Builder {
    type SnapshotData = SnapshotFiles;

    async fn build_snapshot(&mut self) -> io::Result<ChainSnapshot> {
        let draft = self.draft.get_mut().unwrap_or_else(PoisonError::into_inner).take();
        let draft = draft.unwrap_or_else(|| Err(io::Error::other("built already")));
        let draft = draft.map_err(|error| self.machine.snapshot_failed(error))?;
        let chain = Arc::clone(&self.machine.chain);
        let finish = move || {
            // Sync the snapshot's blocks, and everything else that the purged log could no longer restore.
            chain.sync().map_err(io::Error::other)?;
            draft.finish()
        };
        let finished = blocking(finish).await.unwrap_or_else(|error| Err(io::Error::other(error)));
        let finished = finished.and_then(describe);
        finished.map_err(|error| self.machine.snapshot_failed(error))
    }
}

/// A snapshot with what the library wants to know of it.
pub(super) fn describe(files: SnapshotFiles) -> io::Result<ChainSnapshot> {
    let last_membership = decode_membership(&files.header.membership)?;
    let meta = SnapshotMeta { last_log_id: files.header.position.map(log_id), last_membership };
    Ok(Snapshot { meta, snapshot: files })
}

#[cfg(test)]
mod tests {
    use std::assert_matches;
    use std::path::Path;
    use std::sync::atomic::{AtomicU64, Ordering};

    use futures_util::stream;
    use tensor_chain::replicated::LogPosition;

    use super::*;
    use tensor_chain::{ChainConfig, TensorStore};

    fn machine(dir: &Path, failure: &FirstFailure) -> StateMachine {
        let store = TensorStore::open_replicated(dir).unwrap();
        let chain = Arc::new(ReplicatedChain::open(store, ChainConfig::default()).unwrap());
        let snapshots = Arc::new(Snapshots::open(dir, &chain).unwrap());
        let log = LogStore::open(&dir.join("raft"), Arc::default(), failure.clone()).unwrap();
        StateMachine::new(chain, snapshots, &log, Arc::default(), failure.clone())
    }

    #[tokio::test]
    async fn others_have_a_turn_between_one_entry_and_the_next() {
        const ENTRIES: u64 = 20;
        let dir = tempfile::tempdir().unwrap();
        let mut machine = machine(dir.path(), &FirstFailure::default());
        machine.durable.raise(ENTRIES);
        let turns = Arc::new(AtomicU64::new(0));
        let counters = Arc::clone(&turns);
        let other = tokio::spawn(async move {
            loop {
                counters.fetch_add(1, Ordering::Relaxed);
                tokio::task::yield_now().await;
            }
        });
        let entry = |index| Entry { log_id: log_id(LogPosition { term: 1, index }), payload: Payload::Blank };
        let entries = stream::iter((1..=ENTRIES).map(|index| Ok((entry(index), None))));
        machine.apply(entries).await.unwrap();
        assert!(turns.load(Ordering::Relaxed) >= ENTRIES - 1, "{turns:?}");
        other.abort();
    }

    #[tokio::test]
    async fn a_snapshot_that_could_not_be_begun_is_known_as_what_ended_the_node() {
        let dir = tempfile::tempdir().unwrap();
        let failure = FirstFailure::default();
        let machine = machine(dir.path(), &failure);
        let full = io::Error::from(io::ErrorKind::StorageFull);
        Builder { machine, draft: Mutex::new(Some(Err(full))) }.build_snapshot().await.unwrap_err();
        assert_matches!(
            failure.get(),
            Some(ReplicaError::Snapshot(error)) if error.kind() == io::ErrorKind::StorageFull);
    }
}
