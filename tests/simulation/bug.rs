//! Deliberately injected bugs, which show that the simulation can detect failures.

use crate::disk::DiskBug;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Bug {
    /// A write is acknowledged before the log is on disk.
    SkippedSync,
    /// A node that thinks it leads answers reads without asking the others.
    ReadWithoutQuorum,
    /// A snapshot has no sessions.
    SnapshotWithoutSessions,
    /// Applying an entry depends on the node: one of them loses some deletions.
    NodeDependentApply,
    /// A prepared participant aborts without asking the decider.
    TimesOutAlone,
    /// A commit is decided when only the decider has voted.
    IncompleteVotes,
    /// A snapshot has no prepared transactions, and so no locks.
    SnapshotWithoutLocks,
}

impl Bug {
    pub const UNSHARDED: [Self; 4] =
        [Self::SkippedSync, Self::ReadWithoutQuorum, Self::SnapshotWithoutSessions, Self::NodeDependentApply];
    pub const SHARDED: [Self; 3] = [Self::TimesOutAlone, Self::IncompleteVotes, Self::SnapshotWithoutLocks];

    /// What of it is the disk's, in the machine at a place.
    pub fn of_disk(self, place: usize) -> Option<DiskBug> {
        match self {
            Self::SkippedSync => Some(DiskBug::SyncsNothing),
            Self::SnapshotWithoutSessions => Some(DiskBug::ForgetsSessions),
            Self::SnapshotWithoutLocks => Some(DiskBug::ForgetsLocks),
            Self::NodeDependentApply if place == 1 => Some(DiskBug::LosesDeletions),
            _ => None,
        }
    }
}

impl Bug {
    /// Seeds within which it has to be found.
    pub const fn seeds(self) -> u64 {
        match self {
            Self::SkippedSync => 10,
            Self::ReadWithoutQuorum => 200,
            Self::SnapshotWithoutSessions => 30,
            Self::NodeDependentApply => 50,
            Self::TimesOutAlone | Self::IncompleteVotes | Self::SnapshotWithoutLocks => 30,
        }
    }

    /// What it has to be found by.
    pub const fn signs(self) -> &'static [&'static str] {
        match self {
            Self::SkippedSync => &["CommittedOnQuorum"],
            Self::ReadWithoutQuorum => &["Linearizable", "MonotoneReads"],
            Self::SnapshotWithoutSessions => &["ExactlyOnce", "EqualState", "MonotoneReads"],
            Self::NodeDependentApply => &["EqualState", "ReadOfItsHeight", "Linearizable", "a node stopped"],
            Self::TimesOutAlone | Self::IncompleteVotes => &["Atomic"],
            Self::SnapshotWithoutLocks => &["EqualLocks"],
        }
    }
}
