//! Checks whether there is enough disk space to finish pruning and, if not, finds a horizon that fits.

use std::path::Path;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::{fs, io};

use crate::chain::TensorChain;
use crate::error::ChainError;
use crate::primitives::ids::Height;
use crate::primitives::platform;
use crate::storage::dir::{INDEX, VECTORS};
use crate::storage::error::StoreError;
use crate::storage::log::{BlockLog, LogError};
use crate::storage::tables::blocks;

/// What pruning needs free besides the base: room for its signatures and for the index's records of it.
const SPARE_BYTES: u64 = 1 << 20;
/// How many horizons are tried for one that fits. Each try reads the values that were live there.
const TRIES: usize = 12;
/// A disk with room for fewer bases than this gets one at a time. A node has no more shards.
const CONCURRENT_BASES: u64 = 64;

impl TensorChain {
    /// Refuses a horizon whose pruning would run out of space. The caller frees `reclaimed` bytes before it starts.
    pub(crate) fn check_room(
        &self,
        horizon: Height,
        base_len: u64,
        reclaimed: u64,
    ) -> Result<(), ChainError> {
        let Ok(files) = self.store().files() else { return Ok(()) };
        let (dir, needed) = (files.dir(), self.peak_bytes(horizon, base_len)?);
        let disposable = allocated_bytes(&dir.join(VECTORS)) + allocated_bytes(&files.scratch_path());
        let room = free_bytes(dir).saturating_add(reclaimed).saturating_add(disposable);
        if needed <= room {
            return Ok(());
        }
        let remedy = match self.fitting_horizon(horizon, room)? {
            Some((height, gain)) => {
                format!("the horizon {height} would fit and free {gain} bytes, so prune to that first")
            }
            None => {
                "no lower horizon that frees space was found to fit, so grow the volume or remove other files"
                    .to_owned()
            }
        };
        Err(no_space(
            dir,
            format!("pruning to height {horizon} needs {needed} free bytes, and there are {room}; {remedy}"),
        ))
    }

    /// The most that a pruning adds to the directory at any moment.
    fn peak_bytes(&self, horizon: Height, base_len: u64) -> Result<u64, StoreError> {
        let (store, files) = (self.store(), self.store().files()?);
        let offset = blocks::get(store.index(), horizon)?.ok_or(StoreError::Misplaced { height: horizon })?;
        let (old_base, boundary) = (store.base().map_or(0, |base| base.len()), files.segment_around(offset));
        let freed_below = |offset| old_base + files.bytes_below(offset);
        // First the base is written. Then the boundary segment is copied, and then the index, each into the room that
        // the step before has freed. The index is taken to shrink in proportion to the log.
        let copied = if boundary.start < offset { boundary.end - offset } else { 0 };
        let (before, after) =
            (freed_below(files.end()).max(1), base_len.saturating_add(files.end() - offset));
        let index = u128::from(allocated_bytes(&files.dir().join(INDEX))) * u128::from(after.min(before))
            / u128::from(before);
        let later = copied
            .saturating_sub(freed_below(boundary.start))
            .max((index as u64).saturating_sub(freed_below(offset)));
        Ok(base_len.saturating_add(later).saturating_add(SPARE_BYTES))
    }

    /// Bisects for a lower horizon that fits, and returns the one found that frees most, with those bytes.
    fn fitting_horizon(&self, wanted: Height, room: u64) -> Result<Option<(Height, u64)>, ChainError> {
        let mut heights = self.horizon().max(self.store().first_height()).0 + 1..wanted.0;
        let mut best = None;
        for _ in 0..TRIES {
            if heights.is_empty() {
                break;
            }
            let middle = Height(heights.start.midpoint(heights.end));
            let (plan, _) = self.plan(middle)?;
            let gain = plan.freed_bytes.saturating_sub(plan.base_bytes);
            if gain > best.map_or(0, |(_, most)| most) && self.peak_bytes(middle, plan.base_bytes)? <= room {
                best = Some((middle, gain));
            }
            // A base tends to grow with its height, while the copies get more room.
            if plan.base_bytes + SPARE_BYTES <= room {
                heights.start = middle.0 + 1
            } else {
                heights.end = middle.0
            }
        }
        Ok(best)
    }

    /// Makes room for a base. While the result is held, no other shard counts on the same free space.
    pub(crate) fn make_room(&self, base_len: u64) -> Result<Option<MutexGuard<'static, ()>>, ChainError> {
        static TURN: Mutex<()> = Mutex::new(());
        let (dir, needed) = (self.store().files()?.dir(), base_len.saturating_add(SPARE_BYTES));
        let is_tight = free_bytes(dir) / CONCURRENT_BASES < needed;
        let turn = is_tight.then(|| TURN.lock().unwrap_or_else(PoisonError::into_inner));
        // A crash may have left most of a base.
        drop(fs::remove_file(self.store().files()?.scratch_path()));
        if free_bytes(dir) < needed {
            tracing::warn!(
                "removing the vector index to make room for pruning; the next search builds it again"
            );
            self.running()?.vectors.clear();
        }
        match free_bytes(dir) {
            free if free < needed => Err(no_space(
                dir,
                format!("pruning needs {needed} free bytes for the live values, and there are {free}"),
            )),
            _ => Ok(turn),
        }
    }
}

fn no_space(dir: &Path, why: String) -> ChainError {
    LogError::NoSpace { file: dir.to_owned(), source: io::Error::new(io::ErrorKind::StorageFull, why) }.into()
}

/// What a file, or all files below a directory, take on the disk. The index's journals are sparse.
fn allocated_bytes(path: &Path) -> u64 {
    match fs::read_dir(path) {
        Ok(entries) => entries.flatten().map(|entry| allocated_bytes(&entry.path())).sum(),
        Err(_) => path.metadata().map_or(0, |file| platform::allocated_bytes(&file)),
    }
}

/// As much as one likes where the system does not say.
#[cfg_attr(not(target_os = "linux"), expect(unused_variables, reason = "only Linux is asked"))]
fn free_bytes(dir: &Path) -> u64 {
    #[cfg(target_os = "linux")]
    if let Ok(disk) = rustix::fs::statvfs(dir) {
        return disk.f_bavail.saturating_mul(disk.f_frsize);
    }
    u64::MAX
}
