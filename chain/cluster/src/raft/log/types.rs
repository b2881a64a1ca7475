//! The type configuration of `raft_log`, and the callback that reports a finished sync.

use std::io;
use std::sync::Arc;

use openraft::storage::IOFlushed;
use raft_log::Callback;
use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::raft::command::Command;
use crate::raft::counters::Counters;
use crate::raft::error::{FirstFailure, ReplicaError};
use crate::raft::log::durable_index::Durable;
use crate::raft::log::record::{PayloadRecord, RecordPosition, VoteRecord};
use crate::raft::types::{Addresses, Payload, TypeConfig};

#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub(in crate::raft) struct LogTypes;

impl raft_log::Types for LogTypes {
    type LogId = RecordPosition;
    type LogPayload = PayloadRecord;
    type Vote = VoteRecord;
    type Callback = Synced;
    type UserData = String;

    fn log_index(log_id: &RecordPosition) -> u64 {
        log_id.0.index
    }

    fn payload_size(record: &PayloadRecord) -> u64 {
        size(&record.payload) as u64
    }
}

/// About how many bytes an entry takes.
pub(in crate::raft) fn size(payload: &Payload) -> usize {
    match payload {
        Payload::Normal(command) => command.len(),
        Payload::Blank => 256,
        Payload::Membership(membership) => {
            let of_node = |addresses: &Addresses| 128 + addresses.peer.len() + addresses.http.len();
            256 + membership.nodes().map(|(_, addresses)| of_node(addresses)).sum::<usize>()
        }
    }
}

pub(in crate::raft) fn command(payload: &Payload) -> Option<Command> {
    match payload {
        Payload::Normal(command) => Some(command.clone()),
        Payload::Blank | Payload::Membership(_) => None,
    }
}

/// What happens when a change is on disk, or could not be brought there.
pub(in crate::raft) struct Synced {
    pub(in crate::raft) waiting: Waiting,
    /// When the change was made.
    pub(in crate::raft) began: Instant,
    /// The last entry that it appended, if it did.
    pub(in crate::raft) appended: Option<u64>,
    pub(in crate::raft) counters: Arc<Counters>,
    pub(in crate::raft) failure: FirstFailure,
    pub(in crate::raft) durable: Durable,
}

/// The waiter to notify when a sync completes.
pub(in crate::raft) enum Waiting {
    Raft(IOFlushed<TypeConfig>),
    Caller(oneshot::Sender<io::Result<()>>),
}

impl Callback for Synced {
    fn send(self, result: io::Result<()>) {
        if result.is_ok() {
            self.counters.log_sync.took(self.began.elapsed());
        }
        let result = result.map_err(|error| self.failure.keep(ReplicaError::LogWrite(error)));
        match (&result, self.appended) {
            (Ok(()), Some(last)) => self.durable.raise(last),
            (Ok(()), None) => {}
            (Err(_), _) => self.durable.moved(),
        }
        match self.waiting {
            Waiting::Raft(callback) => callback.io_completed(result),
            // Nobody waits any more when the node stops.
            Waiting::Caller(sender) => drop(sender.send(result)),
        }
    }
}
