//! Write ordering for a cluster node: the block log is synced before the index is written.
//!
//! A cluster node does not sync its block log after each block. If index changes reached the disk before their blocks,
//! a power loss could leave the index ahead of the log. The index would then be useless, and every block since genesis
//! would have to be replayed.

use std::sync::{Arc, OnceLock};

use crate::storage::index::{
    Change, Entries, Entry, Index, IndexError, IndexOp, Keep, Keyspace, Lookup, Visit,
};
use crate::storage::log::BlockLog;

/// The log of a store, once there is one.
pub(super) type Log = Arc<OnceLock<Box<dyn BlockLog>>>;

/// An index that is written after its log has been synced.
#[derive(Debug)]
pub(super) struct BehindLog {
    pub(super) index: Box<dyn Index>,
    pub(super) log: Log,
}

impl BehindLog {
    fn sync_log(&self) -> Result<(), IndexError> {
        self.log.get().map_or(Ok(()), |log| log.sync()).map_err(IndexError::of_log)
    }
}

impl Lookup for BehindLog {
    fn get(&self, space: Keyspace, key: &[u8]) -> Result<Option<Vec<u8>>, IndexError> {
        self.index.get(space, key)
    }

    fn last(
        &self,
        space: Keyspace,
        prefix: &[u8],
        at_most: Option<&[u8]>,
    ) -> Result<Option<Entry>, IndexError> {
        self.index.last(space, prefix, at_most)
    }
}

impl Index for BehindLog {
    fn scan(
        &self,
        space: Keyspace,
        prefix: &[u8],
        from: Option<&[u8]>,
        visit: &mut Visit<'_>,
    ) -> Result<(), IndexError> {
        self.index.scan(space, prefix, from, visit)
    }

    fn entries(&self, space: Keyspace) -> Result<Entries, IndexError> {
        self.index.entries(space)
    }

    fn write(&self, ops: Vec<IndexOp>) -> Result<(), IndexError> {
        self.sync_log()?;
        self.index.write(ops)
    }

    fn write_sorted(&self, changes: &mut dyn Iterator<Item = Change<'_>>) -> Result<(), IndexError> {
        self.sync_log()?;
        self.index.write_sorted(changes)
    }

    fn clear(&self) -> Result<(), IndexError> {
        self.index.clear()
    }

    fn flush(&self) -> Result<(), IndexError> {
        self.index.flush()
    }

    fn is_poisoned(&self) -> bool {
        self.index.is_poisoned()
    }

    fn damage(&self) -> Option<String> {
        self.index.damage()
    }

    fn retain(&self, keep: &mut Keep<'_>) -> Result<(), IndexError> {
        self.index.retain(keep)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::primitives::ids::Height;
    use crate::storage::index::MemoryIndex;
    use crate::storage::log::{FileLog, synced};

    #[test]
    fn blocks_are_on_disk_before_what_follows_from_them() {
        let dir = tempfile::tempdir().unwrap();
        synced::write(dir.path(), 0).unwrap();
        let log = FileLog::create(dir.path(), &[]).unwrap();
        let log: Log = Arc::new(OnceLock::from(Box::new(log) as Box<dyn BlockLog>));
        let index = BehindLog { index: Box::new(MemoryIndex::new()), log: Arc::clone(&log) };
        let synced = || synced::read(dir.path()).unwrap().unwrap();
        let op = || IndexOp::put(Keyspace::Meta, vec![1], vec![2]);
        for height in 0..2 {
            log.get().unwrap().append_unsynced(Height(height), b"block").unwrap();
            assert!(synced() < log.get().unwrap().end());
            match height {
                0 => index.write(vec![op()]).unwrap(),
                _ => index.write_sorted(&mut [(Keyspace::Meta, &[1][..], None)].into_iter()).unwrap(),
            }
            assert_eq!(synced(), log.get().unwrap().end());
        }
    }
}
