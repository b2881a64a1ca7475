//! Decides which requests of leaders and candidates a replica with a damaged, full or slow disk leaves unanswered.

use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};

use openraft::Raft;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::raft::AppendEntriesRequest;
use tensor_chain::NodeId;
use tensor_chain::replicated::{LogEntry, ReplicatedChain, ReplicatedEntry};

use crate::raft::counters::Counters;
use crate::raft::log::disk_guard::{DiskGuard, Purpose};
use crate::raft::log::store::Hold;
use crate::raft::replica::contradiction::Contradiction;
use crate::raft::replica::recovery::Recovery;
use crate::raft::rpc::messages::Request;
use crate::raft::runtime::blocking::blocking;
use crate::raft::snapshot::Snapshots;
use crate::raft::snapshot::files::Part;
use crate::raft::state_machine::StateMachine;
use crate::raft::types::{Entry, Payload, TypeConfig, log_len};

/// It does not keep the directory open, since a stream of requests may outlast the replica.
pub(super) struct Admission {
    pub(super) raft: Raft<TypeConfig, StateMachine>,
    pub(super) chain: Weak<ReplicatedChain>,
    pub(super) recovery: Arc<Recovery>,
    pub(super) contradiction: Arc<Contradiction>,
    pub(super) counters: Arc<Counters>,
    pub(super) log: Hold,
    pub(super) disk: Arc<DiskGuard>,
    pub(super) snapshots: Arc<Snapshots>,
}

impl Admission {
    /// Whether this replica's log allows it to answer. It always answers what counts towards no quorum.
    pub(super) fn may_answer(&self, from: NodeId, request: &Request) -> bool {
        let takes_part = || self.contradiction.evidence().is_none() && self.recovery.admits(from, request);
        match request {
            Request::Append(append) => {
                let entries =
                    append.prev_log_id.into_iter().chain(append.entries.iter().map(|entry| entry.log_id));
                let is_leader = append.vote.leader_id.voted_for == from.into();
                takes_part() && !(is_leader && self.contradiction.detect(&self.raft, &append.vote, entries))
            }
            Request::Install { .. } | Request::Vote(_) | Request::PreVote(_) | Request::TransferLeader(_) => {
                takes_part()
            }
            Request::Offer { .. } => self.contradiction.evidence().is_none(),
            _ => true,
        }
    }

    /// Whether the disk can take what a request brings in a frame of this length.
    pub(super) async fn can_store(&self, from: NodeId, request: &Request, frame_len: usize) -> bool {
        let fits = match request {
            Request::Append(append) => return self.can_append(append, false),
            Request::Chunk { part: Part::Blocks, offset, .. } => {
                self.can_store_blocks(from, *offset, frame_len as u64).await
            }
            Request::Chunk { .. } => self.disk.admits(frame_len as u64, Purpose::Pruning),
            _ => true,
        };
        if !fits {
            // A snapshot has only committed entries.
            self.note_refused(log_len(&self.raft.metrics().borrow_watched()));
        }
        fits
    }

    /// Notes that a committed entry did not fit. The replica is too full to follow until its log has that index.
    fn note_refused(&self, index: u64) {
        self.counters.refused_log_len.fetch_max(index.saturating_add(1), Ordering::Relaxed);
    }

    /// Whether the disk can take a chunk of a snapshot's blocks, and the copy that installing them makes.
    async fn can_store_blocks(&self, from: NodeId, offset: u64, chunk_len: u64) -> bool {
        let (received, has_base) = self.snapshots.receiving.blocks_from(from);
        let space_for = |bytes: u64| received.saturating_add(bytes.saturating_mul(2));
        if has_base {
            return self.disk.admits_blocks(space_for(chunk_len), Purpose::Pruning);
        }
        if self.disk.admits_blocks(space_for(chunk_len), Purpose::Growth) {
            return true;
        }

        // All of the rest must fit. Half a transfer would only take the room of a later pruning's base.
        let Some(end) = self.end_of_blocks_before_pruning(from).await else { return false };
        let remaining = end.saturating_sub(offset).max(chunk_len);
        self.disk.admits_blocks(space_for(remaining), Purpose::Pruning)
    }

    /// The offset at which an incoming snapshot's blocks end, if a pruning has to wait for them. Either the snapshot
    /// raises the horizon, which this node can learn in no other way, or the quorum needs the entries that it replaces.
    async fn end_of_blocks_before_pruning(&self, from: NodeId) -> Option<u64> {
        let snapshots = Arc::clone(&self.snapshots);
        let snapshot = match blocking(move || snapshots.receiving.summary(from)).await.ok()? {
            Ok(summary) => summary,
            Err(error) => {
                tracing::warn!(%error, %from, "cannot read the state of an incoming snapshot");
                return None;
            }
        };

        let own_horizon = self.chain.upgrade()?.horizon().map(|(_, horizon)| horizon.height);
        let is_needed = snapshot.horizon > own_horizon || self.disk.is_reserve_open_for(snapshot.last_index);
        is_needed.then_some(snapshot.log_len)
    }

    /// Whether the disk can take a leader's entries. Those without writes always get in, so that a full node still takes
    /// part in a pruning and in a change of members. `is_pipelined` says that earlier entries may be on their way to the
    /// log.
    pub(super) fn can_append(&self, append: &AppendEntriesRequest<TypeConfig>, is_pipelined: bool) -> bool {
        let new = self.entries_to_write(append, is_pipelined);
        if !new.iter().any(has_writes) {
            return true;
        }
        if self.counters.storage_fault.get().is_some() || self.applies_too_slowly() {
            return false;
        }

        let fits = self.disk.reserve(new);
        let first = new[0].log_id;
        if !fits && Some(first) <= append.leader_commit {
            self.note_refused(first.index());
        }
        fits
    }

    fn applies_too_slowly(&self) -> bool {
        let committed = self.raft.metrics().borrow_watched().local_committed;
        committed.is_some_and(|committed| self.disk.backlog().is_overlong(committed.index()))
    }

    /// A new leader searches for the end of this log with entries that it already has, or that it rejects because of a
    /// gap. Neither take any space.
    fn entries_to_write<'a>(
        &self,
        append: &'a AppendEntriesRequest<TypeConfig>,
        is_pipelined: bool,
    ) -> &'a [Entry] {
        let entries = &append.entries[..];
        let is_rejected =
            || !is_pipelined && append.prev_log_id.is_some_and(|previous| !self.log.contains(&previous));
        if entries.is_empty() || is_rejected() {
            return &[];
        }
        &entries[entries.partition_point(|entry| self.log.contains(&entry.log_id))..]
    }
}

fn has_writes(entry: &Entry) -> bool {
    let Payload::Normal(command) = &entry.payload else { return false };
    command.unapplied().is_none_or(|entry| {
        matches!(*entry, LogEntry::Chain(ReplicatedEntry::Batch(_)) | LogEntry::TwoPhase(_))
    })
}
