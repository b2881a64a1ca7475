//! A test index that counts reads and can be told to fail or block its writes.

use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use crate::storage::index::{
    Change, Entries, Entry, Index, IndexError, IndexOp, Keyspace, Lookup, MemoryIndex, Visit,
};

#[derive(Debug, Default)]
pub(crate) struct IndexProbe {
    index: MemoryIndex,
    pub(crate) reads: AtomicU64,
    pub(crate) fail_writes: AtomicBool,
    /// The number of flushes.
    pub(crate) flushes: AtomicU64,
    /// Nothing is written or made durable while a test holds it.
    pub(crate) hold_writes: Mutex<()>,
    /// The same for a search for the last key, which fjall makes wait for a sync.
    pub(crate) hold_last: Mutex<()>,
}

impl IndexProbe {
    fn count(&self) {
        self.reads.fetch_add(1, Ordering::Relaxed);
    }
}

/// The store keeps one, the test another.
impl Lookup for std::sync::Arc<IndexProbe> {
    fn get(&self, space: Keyspace, key: &[u8]) -> Result<Option<Vec<u8>>, IndexError> {
        self.count();
        self.index.get(space, key)
    }

    fn last(
        &self,
        space: Keyspace,
        prefix: &[u8],
        at_most: Option<&[u8]>,
    ) -> Result<Option<Entry>, IndexError> {
        let last = self.index.last(space, prefix, at_most);
        self.count();
        let _held = self.hold_last.lock();
        last
    }
}

impl Index for std::sync::Arc<IndexProbe> {
    fn scan(
        &self,
        space: Keyspace,
        prefix: &[u8],
        from: Option<&[u8]>,
        visit: &mut Visit<'_>,
    ) -> Result<(), IndexError> {
        self.count();
        self.index.scan(space, prefix, from, &mut |key, value| {
            self.count();
            visit(key, value)
        })
    }

    fn entries(&self, space: Keyspace) -> Result<Entries, IndexError> {
        self.count();
        self.index.entries(space)
    }

    fn write(&self, ops: Vec<IndexOp>) -> Result<(), IndexError> {
        let _held = self.hold_writes.lock();
        if self.fail_writes.load(Ordering::Relaxed) {
            return Err(IndexError::Corrupt { space: Keyspace::Meta, key: Vec::new() });
        }
        self.index.write(ops)
    }

    fn write_sorted(&self, changes: &mut dyn Iterator<Item = Change<'_>>) -> Result<(), IndexError> {
        let op = |(space, key, value): Change<'_>| IndexOp {
            space,
            key: key.to_vec(),
            value: value.map(<[u8]>::to_vec),
        };
        let ops: Vec<_> = changes.map(op).collect();
        assert!(ops.is_sorted_by(|a, b| (a.space, &a.key) < (b.space, &b.key)), "in no order");
        self.write(ops)
    }

    fn clear(&self) -> Result<(), IndexError> {
        self.index.clear()
    }

    fn flush(&self) -> Result<(), IndexError> {
        self.flushes.fetch_add(1, Ordering::Relaxed);
        let _held = self.hold_writes.lock();
        self.index.flush()
    }
}
