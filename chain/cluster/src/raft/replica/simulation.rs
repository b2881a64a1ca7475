//! What the simulator replaces (disk, random numbers, threads) and what it inspects.
//!
//! A build with the feature `simulation` does on the spot what else goes to another thread, takes the library's random
//! numbers from a seed (see [`seeded`]), and has a [`Disk`] say when a sync ends. All else is the code that is shipped.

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

/// Runs a future and the tasks that the library starts for it with random numbers from a seed. Whatever is asked of a
/// replica or of its service has to be asked inside one.
pub fn seeded<F: Future>(seed: u64, future: F) -> impl Future<Output = F::Output> {
    Runtime::scope(seed, future)
}

impl Replica {
    /// What its Raft log says; nothing once the replica has stopped.
    #[must_use]
    pub fn log_mark(&self) -> LogMark {
        let log = self.log().log.upgrade();
        log.map(|log| mark(&log.lock().unwrap_or_else(PoisonError::into_inner))).unwrap_or_default()
    }

    /// The entries of its Raft log from an index on, each with its bytes.
    ///
    /// # Errors
    /// A log that cannot be read.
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

    /// How often it has handed the leadership over by itself.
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
