//! What a transaction has read and written so far.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use tensor_chain::encoding::Encode;
use tensor_chain::{Changeset, Height, MAX_BLOCK_BYTES, MAX_BLOCK_TRANSACTIONS, Operation};
use tensor_kernels::DeltaVector;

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
        "Split the work, or load rows with COPY outside a transaction, where it commits in batches.",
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
        Arc::make_mut(&mut self.writes).push(operation)
    }

    /// Discards all operations but the first `count`. The read set stays: the client has seen those values.
    pub(crate) fn truncate(&mut self, count: usize) -> Result<()> {
        let all = Arc::unwrap_or_clone(std::mem::take(&mut self.writes));
        all.operations.into_iter().take(count).try_for_each(|operation| self.push(operation))
    }

    /// Makes the commit fail if another transaction has written the key since the snapshot.
    pub(super) fn depend_on(&mut self, key: &str) {
        if self.read_bytes <= MAX_BLOCK_BYTES && !self.reads.contains(key) {
            self.read_bytes += key.len();
            self.reads.insert(key.to_owned());
        }
    }

    /// Commits the writes. Without any there is nothing to check, and no receipt.
    pub(crate) async fn commit(self, database: &dyn Database) -> Result<Option<Receipt>> {
        let Self { snapshot, writes, mut reads, read_bytes, delta } = self;
        let Some(snapshot) = snapshot.filter(|_| !writes.operations.is_empty()) else { return Ok(None) };
        if read_bytes > MAX_BLOCK_BYTES {
            let message = "the keys that the transaction has read exceed 1 MiB, so it cannot write";
            return Err(Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message)
                .with_hint("Read them in another transaction."));
        }
        // The keys that it writes are checked anyway.
        reads.retain(|key| writes.get(key).is_none());
        let (begin, operations) =
            (snapshot.heights.first().copied().map(Height), Arc::unwrap_or_clone(writes).operations);
        let changeset = Changeset::new(begin, reads, operations, delta.map(Arc::unwrap_or_clone))?;
        database.commit(changeset, &snapshot).await.map(Some)
    }
}
