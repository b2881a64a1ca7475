//! Counters and histograms that the parts of a replica share.

use std::sync::atomic::{AtomicBool, AtomicU64};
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
    /// When the leader was heard last.
    pub(super) leader_heard: Mutex<Option<Instant>>,
    /// Since when this node leads, if it does.
    pub(super) leads_since: Mutex<Option<Instant>>,
    /// When this node last saw the voters change.
    pub(super) voters_changed: Mutex<Option<tokio::time::Instant>>,
}

impl Counters {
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
            leader_heard: Mutex::default(),
            leads_since: Mutex::default(),
            voters_changed: Mutex::default(),
        }
    }
}
