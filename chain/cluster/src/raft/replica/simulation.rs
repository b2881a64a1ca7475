//! The simulator's interface: it replaces the disk, random numbers and threads, and inspects the log.
//!
//! With the `simulation` feature, blocking work runs inline, openraft's random numbers come from a seed (see
//! [`seeded`]), and a [`Disk`] decides when a sync completes. Everything else is the production code.

use std::io;
use std::sync::PoisonError;
use std::sync::atomic::Ordering;

use raft_log::codeq::Encode;
use tensor_chain::replicated::LogPosition;

use crate::api::Role;
use crate::raft::log::record::PayloadRecord;
use crate::raft::log::store::mark;
use crate::raft::replica::Replica;
pub use crate::raft::runtime::hooks::{Disk, LogMark, Planted, Simulated};
use crate::raft::types::Runtime;

/// Runs a future, and the tasks that openraft spawns for it, with seeded random numbers. Every call to a
/// replica or its service must run inside such a scope.
pub fn seeded<F: Future>(seed: u64, future: F) -> impl Future<Output = F::Output> {
    Runtime::scope(seed, future)
}

impl Replica {
    /// Returns the state of the Raft log, or the default once the replica has stopped.
    #[must_use]
    pub fn log_mark(&self) -> LogMark {
        let log = self.log().log.upgrade();
        log.map(|log| mark(&log.lock().unwrap_or_else(PoisonError::into_inner))).unwrap_or_default()
    }

    /// Returns the encoded log entries starting at index `from`.
    ///
    /// # Errors
    /// The log cannot be read.
    pub fn log_entries(&self, from: u64) -> io::Result<Vec<(LogPosition, Vec<u8>)>> {
        let Some(log) = self.log().log.upgrade() else { return Ok(Vec::new()) };
        let log = log.lock().unwrap_or_else(PoisonError::into_inner);
        let bytes = |record: io::Result<(_, PayloadRecord)>| {
            let (_, record) = record?;
            let mut bytes = Vec::new();
            record.encode(&mut bytes)?;
            Ok((record.place.0, bytes))
        };
        log.read(from, u64::MAX).map(bytes).collect()
    }

    /// Returns the number of automatic leadership transfers this replica has started.
    #[must_use]
    pub fn handovers(&self) -> u64 {
        self.counters().handovers.load(Ordering::Relaxed)
    }

    pub(super) fn index_without_quorum(&self) -> Option<u64> {
        let status = self.status();
        let wrong = self.config().planted(Planted::ReadWithoutQuorum) && status.role == Role::Leader;
        wrong.then_some(status.applied?)
    }
}
