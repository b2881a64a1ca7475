//! What a transaction has read and written so far.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use tensor_chain::encoding::Encode;
use tensor_chain::{Changeset, Height, MAX_BLOCK_BYTES, MAX_BLOCK_TRANSACTIONS, Operation};
use tensor_kernels::DeltaVector;

use crate::budget::{Reservation, hold_for_session, step};
use crate::database::{Database, Receipt, Snapshot};
use crate::error::{Error, Result, SqlState};

/// The bytes of a changeset beside its operations, read set and delta.
const OVERHEAD: usize = 32;

/// An uncommitted transaction. The database knows nothing of it before the commit.
#[derive(Debug, Default)]
pub(crate) struct Pending {
    /// Taken at the first read.
    snapshot: Option<Snapshot>,
    /// Shared with the results that are still being read, which must not see later writes.
    writes: Arc<Writes>,
    reads: BTreeSet<String>,
    /// Above [`MAX_BLOCK_BYTES`], `reads` is incomplete and the transaction cannot write.
    read_bytes: usize,
    pub(crate) delta: Option<Arc<DeltaVector>>,
    /// The memory of the deltas that it has had, which savepoints may keep.
    delta_bytes: usize,
    memory: Option<Reservation>,
    /// Whether its writes would be the same whatever it had read. It then commits like a `PUT`, and meets no conflict.
    pub(super) is_blind: bool,
}

/// Operations in order, and the last one of each key.
#[derive(Debug, Default, Clone)]
pub(super) struct Writes {
    operations: Vec<Operation>,
    last: BTreeMap<String, usize>,
    size: Size,
}

/// How much of a block some operations take.
#[derive(Debug, Default, Clone, Copy)]
pub(crate) struct Size {
    operations: usize,
    bytes: usize,
}

impl Size {
    /// The size with one more operation, if that still fits a transaction.
    pub(crate) fn with(self, operation: &Operation) -> Option<Self> {
        let size = Self { operations: self.operations + 1, bytes: self.bytes + operation.to_bytes().len() };
        (size.operations <= MAX_BLOCK_TRANSACTIONS && size.bytes + OVERHEAD <= MAX_BLOCK_BYTES)
            .then_some(size)
    }
}

impl Writes {
    /// About the bytes that they take in memory.
    pub(super) const fn memory(&self) -> usize {
        3 * self.size.bytes + 2 * self.size.operations * size_of::<Operation>()
    }

    pub(super) fn get(&self, key: &str) -> Option<&Operation> {
        self.last.get(key).and_then(|&index| self.operations.get(index))
    }

    /// The keys, ascending.
    pub(super) fn keys(&self) -> impl ExactSizeIterator<Item = &String> {
        self.last.keys()
    }

    fn push(&mut self, operation: Operation) -> Result<()> {
        self.size = self.size.with(&operation).ok_or_else(too_large)?;
        self.last.insert(operation.key().to_owned(), self.operations.len());
        self.operations.push(operation);
        Ok(())
    }
}

pub(crate) fn too_large() -> Error {
    let message = format!("a transaction holds at most {MAX_BLOCK_TRANSACTIONS} operations and 1 MiB");
    Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message).with_hint(
        "Split the work. Outside a transaction, COPY commits in batches, and DELETE ... LIMIT 1000 can be repeated.",
    )
}

impl Pending {
    pub(crate) async fn snapshot(&mut self, database: &dyn Database) -> Result<Snapshot> {
        let snapshot = match self.snapshot.take() {
            Some(snapshot) => snapshot,
            None => database.snapshot().await?,
        };
        Ok(self.snapshot.insert(snapshot).clone())
    }

    pub(super) fn writes(&self) -> Arc<Writes> {
        self.writes.clone()
    }

    /// The number of operations.
    pub(crate) fn written(&self) -> usize {
        self.writes.operations.len()
    }

    pub(super) fn push(&mut self, operation: Operation) -> Result<()> {
        Arc::make_mut(&mut self.writes).push(operation)?;
        self.count_memory()
    }

    pub(crate) fn set_delta(&mut self, delta: Option<DeltaVector>) -> Result<()> {
        self.delta_bytes += delta.as_ref().map_or(0, |delta| 3 * delta.to_bytes().len());
        self.count_memory().map(|()| self.delta = delta.map(Arc::new))
    }

    fn count_memory(&mut self) -> Result<()> {
        let reads = self.read_bytes + 2 * self.reads.len() * size_of::<String>();
        self.memory
            .get_or_insert_with(hold_for_session)
            .resize(self.writes.memory() + reads + self.delta_bytes)
    }

    /// Discards all operations but the first `count`. The read set stays: the client has seen those values.
    pub(crate) fn truncate(&mut self, count: usize) -> Result<()> {
        let all = Arc::unwrap_or_clone(std::mem::take(&mut self.writes));
        all.operations
            .into_iter()
            .take(count)
            .try_for_each(|operation| Arc::make_mut(&mut self.writes).push(operation))
    }

    /// Makes the commit fail if another transaction has written the key since the snapshot.
    pub(super) fn depend_on(&mut self, key: &str) -> Result<()> {
        step(size_of::<String>() + key.len())?;
        if self.read_bytes <= MAX_BLOCK_BYTES && !self.reads.contains(key) {
            self.read_bytes += key.len();
            self.reads.insert(key.to_owned());
        }
        self.count_memory()
    }

    /// Commits the writes. Without any there is nothing to check, and no receipt.
    pub(crate) async fn commit(self, database: &dyn Database) -> Result<Option<Receipt>> {
        let Self { snapshot, writes, mut reads, read_bytes, delta, is_blind, memory: _memory, .. } = self;
        let Some(snapshot) = snapshot.filter(|_| !writes.operations.is_empty()) else { return Ok(None) };
        if read_bytes > MAX_BLOCK_BYTES {
            let message = "the keys that the transaction has read exceed 1 MiB, so it cannot write";
            return Err(Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message)
                .with_hint("Read them in another transaction."));
        }
        // The keys that it writes are checked anyway.
        reads.retain(|key| writes.get(key).is_none());
        let (begin, operations) = (
            snapshot.heights.first().copied().filter(|_| !is_blind).map(Height),
            Arc::unwrap_or_clone(writes).operations,
        );
        let changeset = Changeset::new(begin, reads, operations, delta.map(Arc::unwrap_or_clone))?;
        database.commit(changeset, &snapshot).await.map(Some)
    }
}
