//! Refuses writes before the disk is full, because running out of space in the log stops the node. Reads
//! continue, and writes resume when space is freed.
//!
//! The limit applies to the writes that a node accepts. What other members send may go beyond it, up to a reserve that
//! lets the node run, restart and prune. If a quorum is down to its reserves, the leader refuses writes, and the entries
//! that it has already appended may use the reserve: no pruning could commit before them.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU64, Ordering};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::api::SubmitError;
use crate::raft::config::ReplicaConfig;
use crate::raft::log::backlog::Backlog;
use crate::raft::log::store::ROOM_TO_END_A_FILE;
use crate::raft::types::Entry;

/// How often the disk is looked at.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(250);
/// How far below the limit a warning is worth its while, in percent of the disk.
const MARGIN_PERCENT: u8 = 15;

/// The reserve is half of the space above the limit, or of this percentage of the disk if that is less.
const RESERVE_FROM_PERCENT: u8 = 5;
/// What even a small disk keeps free: room to purge the Raft log, and for the votes and entries that lead up to that.
const MIN_KEPT_BYTES: u64 = ROOM_TO_END_A_FILE + (256 << 10);
/// Beyond that, the smallest reserve holds the largest write, in the Raft log and in the block log.
const MIN_RESERVE_BYTES: u64 = MIN_KEPT_BYTES + (2_304 << 10);
/// While there is ample room, fewer bytes are taken without asking the disk.
const UNCHECKED_BYTES: u64 = 64 << 10;

/// How full the disk of a data directory is, and from when on that is too full.
#[derive(Debug)]
pub(in crate::raft) struct DiskGuard {
    dir: PathBuf,
    limit_percent: u8,
    used_percent: AtomicU8,
    backlog: Arc<Backlog>,
    /// Whether the reserve has been logged since the disk was last below its limit.
    has_warned: AtomicBool,
    /// The space that the leader's last entries or blocks would have taken; 0 if they were accepted.
    refused_bytes: AtomicU64,
    /// The entries below this index may use the reserve.
    reserve_open_below: AtomicU64,
}

/// The usage of a disk that is down to its reserve.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::raft) struct FullDisk {
    pub(in crate::raft) used_percent: u8,
    pub(in crate::raft) limit_percent: u8,
}

/// What data from another member is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::raft) enum Purpose {
    /// It adds to the history, and must leave the whole reserve.
    Growth,
    /// It replaces the history or stands before a pruning, and may use up to three quarters of the reserve.
    Pruning,
}

/// Free disk space, relative to the limit at which writes are refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::raft) enum DiskHeadroom {
    Ample,
    /// Close to the limit. Writes are still accepted.
    Scarce,
    None,
}

impl DiskGuard {
    pub(in crate::raft) fn new(config: &ReplicaConfig, backlog: Arc<Backlog>) -> Self {
        let (dir, limit_percent) = (config.dir.clone(), config.disk_limit_percent);
        let guard = Self {
            dir,
            limit_percent,
            used_percent: AtomicU8::new(0),
            backlog,
            has_warned: AtomicBool::new(false),
            refused_bytes: AtomicU64::new(0),
            reserve_open_below: AtomicU64::new(0),
        };
        guard.sample();
        guard
    }

    /// # Errors
    /// [`SubmitError::DiskFull`] where there is no room for writes.
    pub(in crate::raft) fn check(&self) -> Result<(), SubmitError> {
        let used_percent = self.used_percent.load(Ordering::Relaxed);
        match self.room_with(used_percent) {
            DiskHeadroom::Ample | DiskHeadroom::Scarce => Ok(()),
            DiskHeadroom::None => {
                Err(SubmitError::DiskFull { used_percent, limit_percent: self.limit_percent })
            }
        }
    }

    pub(in crate::raft) fn backlog(&self) -> &Backlog {
        &self.backlog
    }

    /// Whether a leader's entries fit. If so, their space counts as taken from now on.
    pub(in crate::raft) fn reserve(&self, entries: &[Entry]) -> bool {
        let Some(first) = entries.first().map(|first| first.log_id.index()) else { return true };
        let purpose = if self.is_reserve_open_for(first) { Purpose::Pruning } else { Purpose::Growth };

        // Counted before the check, so that two shards cannot both take the last of the space.
        self.backlog.admit(entries);
        let fits = self.admits(0, purpose);
        let refused_bytes = if fits { 0 } else { self.backlog.withdraw_from(first) };
        self.refused_bytes.store(refused_bytes, Ordering::Relaxed);
        fits
    }

    /// Like [`admits`](Self::admits), for the blocks of a leader's snapshot, without which this node takes no entries.
    pub(in crate::raft) fn admits_blocks(&self, bytes: u64, purpose: Purpose) -> bool {
        let fits = self.admits(bytes, purpose);
        self.refused_bytes.store(if fits { 0 } else { bytes }, Ordering::Relaxed);
        fits
    }

    /// Lets the entries below an index use the reserve.
    pub(in crate::raft) fn open_reserve_below(&self, index: u64) {
        self.reserve_open_below.store(index, Ordering::Relaxed);
    }

    pub(in crate::raft) fn is_reserve_open_for(&self, index: u64) -> bool {
        index < self.reserve_open_below.load(Ordering::Relaxed)
    }

    /// The disk's usage, if this node would not take a new write from its leader.
    pub(in crate::raft) fn fullness(&self) -> Option<FullDisk> {
        let used_percent = self.sample();
        let has_room = self.admits(self.refused_bytes.load(Ordering::Relaxed), Purpose::Growth);
        // A large entry or a small disk can reach the reserve before the limit.
        (!has_room).then(|| FullDisk { used_percent, limit_percent: self.limit_percent.min(used_percent) })
    }

    /// Frees the space of entries that have not reached the log.
    pub(in crate::raft) fn cancel_reservations(&self) {
        self.backlog.withdraw_from(0);
    }

    /// Whether this many bytes from another member leave the reserve free, once all accepted entries are applied.
    pub(in crate::raft) fn admits(&self, bytes: u64, purpose: Purpose) -> bool {
        // Read before the free space, so that an entry which is applied in between is not missed.
        let bytes = bytes.saturating_add(self.backlog.bytes_on_disk());
        if bytes < UNCHECKED_BYTES && self.room() == DiskHeadroom::Ample {
            return true;
        }
        let Ok(disk) = rustix::fs::statvfs(&self.dir) else { return true };
        let percent = 100_u8.saturating_sub(self.limit_percent).min(RESERVE_FROM_PERCENT);
        let usable = disk.f_blocks.saturating_sub(disk.f_bfree).saturating_add(disk.f_bavail);
        let reserve =
            (usable.saturating_mul(disk.f_frsize) / 200 * u64::from(percent)).max(MIN_RESERVE_BYTES);
        let kept = if purpose == Purpose::Pruning { (reserve / 4).max(MIN_KEPT_BYTES) } else { reserve };
        // Some file systems report no size at all.
        let admits = usable == 0 || disk.f_bavail.saturating_mul(disk.f_frsize) >= kept.saturating_add(bytes);
        if !admits && !self.has_warned.swap(true, Ordering::Relaxed) {
            tracing::error!(
                dir = %self.dir.display(), used_percent = self.sample(), bytes, reserve,
                "DISK FULL: this node keeps its reserve and falls behind; prune the cluster or free some space"
            );
        }
        admits
    }

    /// Looks at the disk again and again, and says when it becomes another matter.
    pub(in crate::raft) async fn watch(&self) {
        let mut before = DiskHeadroom::Ample;
        loop {
            let used_percent = self.sample();
            let room = self.room_with(used_percent);
            if room != before {
                let (dir, limit_percent) = (self.dir.display(), self.limit_percent);
                match room {
                    DiskHeadroom::Ample => tracing::info!(%dir, used_percent, "disk usage is back to normal"),
                    DiskHeadroom::Scarce => tracing::warn!(
                        %dir, used_percent, limit_percent, "the disk is nearly full; writes will be refused at the limit"
                    ),
                    DiskHeadroom::None => tracing::error!(
                        %dir, used_percent, limit_percent, "DISK FULL: writes are refused until space is freed"
                    ),
                }
                self.has_warned.fetch_and(room == DiskHeadroom::None, Ordering::Relaxed);
                before = room;
            }
            tokio::time::sleep(SAMPLE_INTERVAL).await;
        }
    }

    /// How full the disk was at the last look, as a share of what is too full.
    pub(in crate::raft) fn used(&self) -> f64 {
        f64::from(self.used_percent.load(Ordering::Relaxed)) / f64::from(self.limit_percent.max(1))
    }

    /// What there was at the last look.
    pub(in crate::raft) fn room(&self) -> DiskHeadroom {
        self.room_with(self.used_percent.load(Ordering::Relaxed))
    }

    fn room_with(&self, used_percent: u8) -> DiskHeadroom {
        match used_percent {
            used if used >= self.limit_percent => DiskHeadroom::None,
            used if used >= self.limit_percent.saturating_sub(MARGIN_PERCENT) => DiskHeadroom::Scarce,
            _ => DiskHeadroom::Ample,
        }
    }

    /// A disk that does not say how full it is counts as it did before: the log finds out when it is.
    pub(in crate::raft) fn sample(&self) -> u8 {
        if let Ok(disk) = rustix::fs::statvfs(&self.dir) {
            let used = used_percent(disk.f_blocks, disk.f_bfree, disk.f_bavail);
            self.used_percent.store(used, Ordering::Relaxed);
        }
        self.used_percent.load(Ordering::Relaxed)
    }
}

/// As `df` says it: of what is in use or available to this process, the part in use, rounded up.
fn used_percent(blocks: u64, free: u64, available: u64) -> u8 {
    let used = u128::from(blocks.saturating_sub(free));
    let all = used + u128::from(available);
    let percent = (used * 100).div_ceil(all.max(1));
    percent.min(100) as u8
}

#[cfg(test)]
mod tests {
    use super::*;
    use tensor_chain::ChainConfig;

    #[test]
    fn a_share_is_rounded_up_and_never_above_all() {
        assert_eq!(used_percent(0, 0, 0), 0);
        assert_eq!(used_percent(1_000, 1_000, 1_000), 0);
        assert_eq!(used_percent(1_000, 999, 999), 1);
        // A part is kept for the system: what is available counts, not what is free.
        assert_eq!(used_percent(1_000, 500, 0), 100);
        assert_eq!(used_percent(u64::MAX, 0, 0), 100);
        assert_eq!(used_percent(1_000, 51, 50), 95);
    }

    #[test]
    fn writes_are_refused_from_the_limit_on() {
        let dir = tempfile::tempdir().unwrap();
        let guard = |disk_limit_percent| {
            let config = ReplicaConfig::new(dir.path(), ChainConfig::default());
            let backlog = Backlog::new(dir.path(), Default::default()).unwrap();
            let guard = DiskGuard::new(&ReplicaConfig { disk_limit_percent, ..config }, backlog);
            guard.used_percent.store(95, Ordering::Relaxed);
            guard
        };
        let full = SubmitError::DiskFull { used_percent: 95, limit_percent: 95 };
        assert_eq!(guard(95).check(), Err(full));
        assert_eq!(guard(96).check(), Ok(()));
        assert_eq!(
            [95, 96, 111].map(|limit| guard(limit).room()),
            [DiskHeadroom::None, DiskHeadroom::Scarce, DiskHeadroom::Ample]
        );
    }
}
