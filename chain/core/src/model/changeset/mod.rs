//! The unit of commit: a write batch with its read set, begin height and optional delta.

mod additions;
mod encoding;
mod hashes;

use std::collections::BTreeSet;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};

use tensor_kernels::DeltaVector;

use crate::contract::{CONTRACT_KEY, is_record};
use crate::model::addition::Addition;
use crate::model::operation::{
    BEGIN_WINDOW, MAX_BLOCK_BYTES, MAX_BLOCK_TRANSACTIONS, Operation, TransactionError, is_key,
};
use crate::primitives::hash::Hash;
use crate::primitives::ids::Height;

/// An atomic write batch with its read set.
///
/// The constructors enforce every limit, so a `Changeset` is always within them. Clones share their data.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Changeset(Arc<Parts>);

#[derive(Debug, Default)]
struct Parts {
    begin_height: Option<Height>,
    reads: BTreeSet<String>,
    transactions: Vec<Operation>,
    /// The operations that are additions, by ascending position. `transactions` has an `Embed` in each such position.
    additions: Vec<(usize, Addition)>,
    /// Whether there are additions and those `Embed`s are their results, as in a block.
    has_results: bool,
    delta: Option<DeltaVector>,
    encoded_len: usize,
    /// The encoded length with the longest possible results.
    block_len: usize,
    /// The digest of the canonical bytes without results, computed on first use.
    digest: OnceLock<Hash>,
    /// Of what the first operation writes, once it is known.
    value_digest: OnceLock<Hash>,
    /// Whether somebody will ask for `value_digest`.
    wants_value_digest: AtomicBool,
    /// The cached delta that the encoder computed from the operations.
    encoded_delta: OnceLock<DeltaVector>,
}

impl PartialEq for Parts {
    fn eq(&self, other: &Self) -> bool {
        // The length, the digest and the cached delta are derived, so they are not compared.
        self.begin_height == other.begin_height
            && self.reads == other.reads
            && self.transactions == other.transactions
            && (&self.additions, self.has_results) == (&other.additions, other.has_results)
            && self.delta == other.delta
    }
}

impl Eq for Parts {}

/// Why operations do not form a valid changeset.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ChangesetError {
    /// There are no operations, or too many.
    #[error("changeset of {got} operations: expected 1 to {MAX_BLOCK_TRANSACTIONS}")]
    TransactionCount {
        /// Number of operations.
        got: usize,
    },
    /// The changeset is larger than a block.
    #[error("changeset of {got} bytes: at most {MAX_BLOCK_BYTES} fit in a block")]
    TooLarge {
        /// Its [length in a block](Changeset::block_len).
        got: usize,
    },
    /// An operation, or a key in the read set, exceeds a limit.
    #[error(transparent)]
    Transaction(#[from] TransactionError),
}

impl Changeset {
    /// Creates a changeset. `begin_height` is the height of the snapshot that the operations are based on, or `None`
    /// for an auto-commit. `reads` is the read set, and `delta` is the caller's own delta vector.
    ///
    /// # Errors
    /// There are no operations or more than [`MAX_BLOCK_TRANSACTIONS`], an operation fails [`Operation::check`], or
    /// the encoded size exceeds [`MAX_BLOCK_BYTES`].
    pub fn new(
        begin_height: Option<Height>,
        reads: BTreeSet<String>,
        transactions: Vec<Operation>,
        delta: Option<DeltaVector>,
    ) -> Result<Self, ChangesetError> {
        Self::request(Parts { begin_height, reads, transactions, delta, ..Parts::default() })
    }

    /// Checks and measures a new changeset.
    fn request(parts: Parts) -> Result<Self, ChangesetError> {
        parts.check()?;
        let len = parts.measure();
        Self::fitting(parts, len, len)
    }

    /// Takes the encoded length with and without the results that the changeset has.
    fn fitting(parts: Parts, encoded_len: usize, request_len: usize) -> Result<Self, ChangesetError> {
        let results: usize = parts.additions.iter().map(|(_, addition)| addition.max_result_len()).sum();
        match request_len + results {
            got if got > MAX_BLOCK_BYTES => Err(ChangesetError::TooLarge { got }),
            block_len => Ok(Self(Arc::new(Parts { encoded_len, block_len, ..parts }))),
        }
    }

    /// Creates an auto-commit: one operation that depends on no earlier read and is applied in arrival order.
    ///
    /// # Errors
    /// Same as [`new`](Self::new).
    pub fn single(transaction: Operation) -> Result<Self, ChangesetError> {
        Self::new(None, BTreeSet::new(), vec![transaction], None)
    }

    /// Height of the snapshot that the operations are based on; `None` for an auto-commit.
    #[must_use]
    pub fn begin_height(&self) -> Option<Height> {
        self.0.begin_height
    }

    /// Whether it began more than [`BEGIN_WINDOW`] blocks below `tip`.
    pub(crate) fn began_before_window(&self, tip: Height) -> bool {
        self.begin_height().is_some_and(|begin| tip.0.saturating_sub(begin.0) > BEGIN_WINDOW)
    }

    /// The read set, ascending.
    #[must_use]
    pub fn reads(&self) -> &BTreeSet<String> {
        &self.0.reads
    }

    /// The write set, ascending.
    #[must_use]
    pub fn writes(&self) -> BTreeSet<&str> {
        self.0.transactions.iter().map(Operation::key).collect()
    }

    /// The operations, in order. An addition shows as an [`Embed`](Operation::Embed): of its result in a block, and of
    /// its delta before that. [`operations`](Self::operations) tells them apart.
    #[must_use]
    pub fn transactions(&self) -> &[Operation] {
        &self.0.transactions
    }

    /// The caller-supplied delta. Without one, the delta is computed from the operations and never causes a conflict.
    #[must_use]
    pub fn supplied_delta(&self) -> Option<&DeltaVector> {
        self.0.delta.as_ref()
    }

    /// Whether the changeset writes a contract, valid or not. Programs from before contracts must not apply it.
    #[must_use]
    pub fn writes_contract(&self) -> bool {
        let writes = self.transactions().iter().filter(|operation| operation.key() == CONTRACT_KEY);
        writes.filter_map(Operation::written).any(|value| is_record(&value))
    }

    /// Caches the computed delta for all clones.
    pub(crate) fn keep_encoded_delta(&self, delta: DeltaVector) {
        // A value that is already cached was computed from the same operations.
        let _ = self.0.encoded_delta.set(delta);
    }

    /// The computed delta, if it is cached.
    pub(crate) fn encoded_delta(&self) -> Option<&DeltaVector> {
        self.0.encoded_delta.get()
    }

    /// Size of the canonical encoding in bytes.
    #[must_use]
    pub fn encoded_len(&self) -> usize {
        self.0.encoded_len
    }

    /// The bytes to reserve for it in a block: its encoding, and three bytes a dimension for the result of each
    /// addition. A batch is chosen before the results are known.
    #[must_use]
    pub fn block_len(&self) -> usize {
        self.0.block_len
    }
}

impl Parts {
    /// Checks every limit but the length.
    fn check(&self) -> Result<(), ChangesetError> {
        if self.transactions.is_empty() || self.transactions.len() > MAX_BLOCK_TRANSACTIONS {
            return Err(ChangesetError::TransactionCount { got: self.transactions.len() });
        }
        self.transactions.iter().try_for_each(Operation::check)?;
        self.additions.iter().try_for_each(|(_, addition)| addition.check())?;
        match self.reads.iter().find(|key| !is_key(key)) {
            Some(key) => Err(TransactionError::KeyLength { got: key.len() }.into()),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::operation::tests::any_transaction;
    use crate::primitives::encoding::{Decode, Encode, Writer};
    use crate::primitives::merkle;
    use proptest::prelude::*;
    use tensor_kernels::SparseVec;

    proptest! {
        #[test]
        fn a_changeset_comes_back_from_its_bytes(
            begin in proptest::option::of(any::<u64>()),
            reads in proptest::collection::btree_set(".{1,8}", 0..5),
            transactions in proptest::collection::vec(any_transaction(), 1..6),
            delta in proptest::option::of(proptest::collection::vec(-9f32..9.0, 4)),
        ) {
            let delta = delta.map(|dense| DeltaVector::from_sparse(&SparseVec::from_dense(&dense).unwrap()).unwrap());
            let changeset = Changeset::new(begin.map(Height), reads, transactions, delta).unwrap();
            let bytes = changeset.to_bytes();
            prop_assert_eq!(bytes.len(), changeset.encoded_len());
            let back = Changeset::from_bytes(&bytes).unwrap();
            prop_assert_eq!((back.encoded_len(), back.digest()), (bytes.len(), merkle::leaf_hash(&bytes)));
            prop_assert_eq!(back, changeset);
        }

        #[test]
        fn no_bytes_panic(bytes in proptest::collection::vec(any::<u8>(), 0..60)) {
            if let Ok(changeset) = Changeset::from_bytes(&bytes) {
                prop_assert_eq!(changeset.to_bytes(), bytes);
            }
        }
    }

    #[test]
    fn keys_read_are_ascending_and_occur_once() {
        let encode = |reads: &[&str]| {
            let mut writer = Writer::new();
            writer.bool(false);
            writer.varint(reads.len() as u64);
            reads.iter().for_each(|key| writer.str(key));
            writer.varint(1);
            Operation::Delete { key: "k".to_owned() }.encode(&mut writer);
            writer.bool(false);
            Changeset::from_bytes(writer.as_bytes())
        };
        assert!(encode(&["a", "b"]).is_ok());
        assert!(encode(&["b", "a"]).is_err());
        assert!(encode(&["a", "a"]).is_err());
        assert!(encode(&[""]).is_err());
    }

    #[test]
    fn counts_and_sizes_have_limits() {
        let delete = |n: usize| vec![Operation::Delete { key: "k".to_owned() }; n];
        let new = |transactions| Changeset::new(None, BTreeSet::new(), transactions, None);
        assert_eq!(new(delete(0)), Err(ChangesetError::TransactionCount { got: 0 }));
        assert!(new(delete(1_000)).is_ok());
        assert_eq!(new(delete(1_001)), Err(ChangesetError::TransactionCount { got: 1_001 }));
        let put = |len| Operation::Put { key: "k".to_owned(), data: vec![0; len] };
        let room = MAX_BLOCK_BYTES - new(vec![put(500_000), put(500_000)]).unwrap().encoded_len();
        assert!(new(vec![put(500_000), put(500_000 + room)]).is_ok());
        let over = new(vec![put(500_000), put(500_000 + room + 1)]);
        assert_eq!(over, Err(ChangesetError::TooLarge { got: MAX_BLOCK_BYTES + 1 }));
    }
}
