//! Counters and histograms that the parts of a replica share.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::Instant;

use crate::histogram::Histogram;

/// Counters and timestamps, updated by the parts of a replica.
#[derive(Debug)]
pub(super) struct Counters {
    pub(super) log_sync: Histogram,
    pub(super) apply: Histogram,
    pub(super) batch_writes: Histogram,
    pub(super) leader_changes: AtomicU64,
    pub(super) handovers: AtomicU64,
    pub(super) repaired_blocks: AtomicU64,
    /// Whether the last attempt to repair the block log has left damage.
    pub(super) stays_damaged: AtomicBool,
    /// Why this leader does not prune to its period.
    pub(super) period_stall: Stall,
    /// Why this node does not bring its files to the horizon.
    pub(super) files_stall: Stall,
    /// Why this node cannot rely on its files.
    pub(super) storage_fault: Stall,
    /// The length that the log would have with a committed entry which the disk had no room for.
    pub(super) refused_log_len: AtomicU64,
    /// When the leader was heard last.
    pub(super) leader_heard: Mutex<Option<Instant>>,
    /// Since when this node leads, if it does.
    pub(super) leads_since: Mutex<Option<Instant>>,
    /// When this node last saw the voters change.
    pub(super) voters_changed: Mutex<Option<tokio::time::Instant>>,
}

/// The reason why a recurring task makes no progress, if there is one.
#[derive(Debug, Default)]
pub(super) struct Stall(Mutex<Option<String>>);

impl Stall {
    pub(super) fn get(&self) -> Option<String> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Returns the previous reason.
    pub(super) fn set(&self, reason: Option<String>) -> Option<String> {
        std::mem::replace(&mut self.0.lock().unwrap_or_else(PoisonError::into_inner), reason)
    }
}

impl Counters {
    pub(super) fn note_repaired_base(&self) {
        self.repaired_blocks.fetch_add(1, Ordering::Relaxed);
        tracing::warn!("repaired a damaged base; check this node's disk");
    }

    pub(super) fn note_change_of_voters(&self) {
        *self.voters_changed.lock().unwrap_or_else(PoisonError::into_inner) =
            Some(tokio::time::Instant::now());
    }

    /// Notes that the leader has said something.
    pub(super) fn hear_leader(&self) {
        *self.leader_heard.lock().unwrap_or_else(PoisonError::into_inner) = Some(Instant::now());
    }
}

impl Default for Counters {
    fn default() -> Self {
        Self {
            log_sync: Histogram::of_durations(),
            apply: Histogram::of_durations(),
            batch_writes: Histogram::of_numbers(),
            leader_changes: AtomicU64::new(0),
            handovers: AtomicU64::new(0),
            repaired_blocks: AtomicU64::new(0),
            stays_damaged: AtomicBool::new(false),
            period_stall: Stall::default(),
            files_stall: Stall::default(),
            storage_fault: Stall::default(),
            refused_log_len: AtomicU64::new(0),
            leader_heard: Mutex::default(),
            leads_since: Mutex::default(),
            voters_changed: Mutex::default(),
        }
    }
}
