//! Counts what the lists of candidates cost. Unlike a time, a count is the same on a software driver and on a card.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// The totals since a device was opened.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ListCounts {
    /// Pairs of rows that were multiplied, padding included.
    pub pairs: u64,
    /// Candidates that the host has read.
    pub candidates: u64,
    /// Waits at whose end the device had nothing queued.
    pub idle_waits: u64,
}

#[derive(Debug, Default)]
pub(in crate::gpu) struct Counters {
    pairs: AtomicU64,
    candidates: AtomicU64,
    idle_waits: AtomicU64,
}

impl Counters {
    pub(in crate::gpu) fn add_pairs(&self, pairs: u64) {
        self.pairs.fetch_add(pairs, Relaxed);
    }

    pub(in crate::gpu) fn add_candidates(&self, candidates: u64) {
        self.candidates.fetch_add(candidates, Relaxed);
    }

    pub(super) fn add_idle_wait(&self) {
        self.idle_waits.fetch_add(1, Relaxed);
    }

    pub(super) fn read(&self) -> ListCounts {
        ListCounts {
            pairs: self.pairs.load(Relaxed),
            candidates: self.candidates.load(Relaxed),
            idle_waits: self.idle_waits.load(Relaxed),
        }
    }
}
