//! Two log positions that are updated synchronously, because openraft's metrics lag slightly behind.

use std::sync::atomic::{AtomicU64, Ordering};

/// Each is raised before anybody else can learn of the entry.
#[derive(Debug, Default)]
pub(in crate::raft) struct Marks {
    membership: AtomicU64,
    applied: AtomicU64,
}

impl Marks {
    pub(super) fn note_membership(&self, index: u64) {
        self.membership.store(index, Ordering::SeqCst);
    }

    pub(in crate::raft) fn note_applied(&self, index: u64) {
        self.applied.store(index, Ordering::SeqCst);
    }

    /// The index of the last membership that this process has appended; 0 before the first.
    pub(in crate::raft) fn membership(&self) -> u64 {
        self.membership.load(Ordering::SeqCst)
    }

    /// The index of the last entry that this process has applied; 0 before the first.
    pub(in crate::raft) fn applied(&self) -> u64 {
        self.applied.load(Ordering::SeqCst)
    }
}
