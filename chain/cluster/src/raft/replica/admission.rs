//! Decides which requests of leaders and candidates a replica with a damaged or full disk leaves unanswered.

use std::sync::Arc;

use openraft::Raft;
use openraft::raft::AppendEntriesRequest;
use tensor_chain::NodeId;
use tensor_chain::replicated::{LogEntry, ReplicatedEntry};

use crate::raft::counters::Counters;
use crate::raft::log::disk_guard::{DiskGuard, Purpose};
use crate::raft::log::store::Hold;
use crate::raft::replica::contradiction::Contradiction;
use crate::raft::replica::recovery::Recovery;
use crate::raft::rpc::messages::Request;
use crate::raft::snapshot::Snapshots;
use crate::raft::snapshot::files::Part;
use crate::raft::state_machine::StateMachine;
use crate::raft::types::{Entry, Payload, TypeConfig};

/// It does not keep the directory open, since a stream of requests may outlast the replica.
pub(super) struct Admission {
    pub(super) raft: Raft<TypeConfig, StateMachine>,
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
    pub(super) fn can_store(&self, from: NodeId, request: &Request, frame_len: usize) -> bool {
        match request {
            Request::Append(append) => self.can_append(append, false),
            Request::Chunk { part: Part::Blocks, .. } => {
                let (received, has_base) = self.snapshots.receiving.blocks_from(from);
                let purpose = if has_base { Purpose::Pruning } else { Purpose::Growth };
                self.disk.admits_blocks(received + 2 * frame_len as u64, purpose)
            }
            Request::Chunk { .. } => self.disk.admits(frame_len as u64, Purpose::Pruning),
            _ => true,
        }
    }

    /// Whether the disk can take a leader's entries. Those without writes always get in, so that a full node still takes
    /// part in a pruning and in a change of members. `is_pipelined` says that earlier entries may be on their way to the
    /// log.
    pub(super) fn can_append(&self, append: &AppendEntriesRequest<TypeConfig>, is_pipelined: bool) -> bool {
        let new = self.entries_to_write(append, is_pipelined);
        !new.iter().any(has_writes) || (self.counters.storage_fault.get().is_none() && self.disk.reserve(new))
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
