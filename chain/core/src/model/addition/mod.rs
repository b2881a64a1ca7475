//! Additions: operations that add a delta to the vector that a key holds, so that concurrent writers merge.
//!
//! ```
//! use tensor_chain::addition::Addition;
//! use tensor_chain::{Changeset, TensorChain, TensorStore};
//! use tensor_kernels::{DeltaVector, SparseVec};
//! let vector = |dense: &[f32]| DeltaVector::from_sparse(&SparseVec::from_dense(dense)?);
//! let chain = TensorChain::new(TensorStore::new(), "node1");
//! chain.initialize()?;
//! // Both begin at the same height. Two puts would conflict.
//! let begin = Some(chain.height());
//! chain.commit_changeset(Changeset::addition(begin, Addition::new("stock", vector(&[5.0, 0.0])?))?)?;
//! chain.commit_changeset(Changeset::addition(begin, Addition::new("stock", vector(&[0.0, 2.0])?))?)?;
//! assert_eq!(chain.get_embedding("stock")?, Some(vector(&[5.0, 2.0])?));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! # Merging
//!
//! An absent key counts as zero. An addition without a begin height never conflicts. One with a begin height is
//! classified against each addition to its key that was accepted since, by the chain's thresholds and with key overlap
//! allowed:
//!
//! | [class](crate::ConflictClass) | outcome |
//! |---|---|
//! | orthogonal, low conflict, opposite | applied |
//! | identical | applied, or left out if the caller asked for [deduplication](Addition::deduplicate) |
//! | conflicting | the changeset is refused, unless the addition is left out as a duplicate of another one |
//!
//! A zero delta is orthogonal to every other. Any other write to the key since the begin height is a key conflict. So
//! is any write at all, if the changeset also reads the key or writes it with another kind of operation.
//!
//! # Rounding
//!
//! Additions are applied one at a time, in log order. Each sum is computed exactly in integers and then rounded to a
//! [`DeltaVector`]: to the nearest multiple, ties to even, of the smallest power of two for which the largest component
//! has a code of at most 32,639. A component thus moves by at most 1/32,639 of the largest one, and [`Merge::rounded`]
//! says whether one did. An addition is [refused](Fault::Lost) if a component would move by 0.5 or more, or if nothing of
//! it would be left. So sums of integers are exact, and are never refused while none exceeds 32,639 in magnitude.

mod fault;
mod merge;
mod sum;

use tensor_kernels::DeltaVector;

pub use fault::Fault;
pub use merge::Merge;
pub(crate) use sum::{Held, Sum};

pub use crate::model::operation::MAX_ADDITION_DIM;
use crate::model::operation::{Operation, TransactionError, is_key};
use crate::primitives::encoding::{Decode, DecodeError, Encode, Reader, Writer};

/// Operation tags, after those of [`Operation`]. A request has the first, and a block has the others.
const REQUESTED: u8 = 5;
const APPLIED: u8 = 6;
const LEFT_OUT: u8 = 7;

/// Adds a delta to the vector that a key holds.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Addition {
    key: String,
    delta: DeltaVector,
    deduplicate: bool,
    left_out: bool,
}

impl Addition {
    /// An addition of `delta` to `key`. The changeset that takes it checks the limits.
    #[must_use]
    pub fn new(key: impl Into<String>, delta: DeltaVector) -> Self {
        Self { key: key.into(), delta, deduplicate: false, left_out: false }
    }

    /// Sets whether to leave the addition out if an identical one to the same key was accepted since the begin height.
    /// It has no effect without a begin height.
    #[must_use]
    pub const fn deduplicate(mut self, deduplicate: bool) -> Self {
        self.deduplicate = deduplicate;
        self
    }

    /// The key.
    #[must_use]
    pub fn key(&self) -> &str {
        &self.key
    }

    /// The vector to add.
    #[must_use]
    pub const fn delta(&self) -> &DeltaVector {
        &self.delta
    }

    /// Whether the caller asked for deduplication.
    #[must_use]
    pub const fn deduplicates(&self) -> bool {
        self.deduplicate
    }

    /// Whether an addition in a block was a duplicate and changed nothing. A block holds one only if its changeset has
    /// other operations that were applied.
    #[must_use]
    pub const fn is_left_out(&self) -> bool {
        self.left_out
    }

    /// Checks the limits of key and dimension.
    ///
    /// # Errors
    /// The key is empty or too long, or the dimension exceeds [`MAX_ADDITION_DIM`].
    pub const fn check(&self) -> Result<(), TransactionError> {
        match self.delta.dim() {
            _ if !is_key(self.key.as_str()) => Err(TransactionError::KeyLength { got: self.key.len() }),
            got if got > MAX_ADDITION_DIM => Err(TransactionError::VectorDim { got }),
            _ => Ok(()),
        }
    }

    pub(crate) fn with_left_out(self, left_out: bool) -> Self {
        Self { left_out, ..self }
    }

    /// How a request shows it: as the write that it would be if the key were absent.
    pub(crate) fn placeholder(&self) -> Operation {
        Operation::Embed { key: self.key.clone(), vector: self.delta.clone() }
    }

    /// The longest encoding of any result. The index gaps take at most a byte for each dimension, and a code takes two.
    pub(crate) const fn max_result_len(&self) -> usize {
        8 + 3 * self.delta.dim() as usize
    }

    /// Tag, key, flag and delta. A result comes last, where the state table expects an operation's value.
    pub(crate) fn encode(&self, result: Option<&DeltaVector>, writer: &mut Writer) {
        writer.u8(match result {
            None => REQUESTED,
            Some(_) if self.left_out => LEFT_OUT,
            Some(_) => APPLIED,
        });
        writer.str(&self.key);
        writer.bool(self.deduplicate);
        self.delta.encode(writer);
        if let Some(result) = result {
            result.encode(writer);
        }
    }

    /// Decodes the next operation and its result, if it is an addition. Otherwise reads nothing.
    pub(crate) fn decode(
        reader: &mut Reader<'_>,
    ) -> Result<Option<(Self, Option<DeltaVector>)>, DecodeError> {
        if !(REQUESTED..=LEFT_OUT).contains(&reader.clone().u8()?) {
            return Ok(None);
        }
        let (tag, key, deduplicate) = (reader.u8()?, reader.str()?.to_owned(), reader.bool()?);
        let addition =
            Self { key, delta: DeltaVector::decode(reader)?, deduplicate, left_out: tag == LEFT_OUT };
        let result = (tag != REQUESTED).then(|| DeltaVector::decode(reader)).transpose()?;
        match result.as_ref().is_none_or(|result| result.dim() == addition.delta.dim()) {
            true => Ok(Some((addition, result))),
            false => Err(DecodeError::Invalid { what: "dimension of an addition's result" }),
        }
    }
}

/// An operation of any kind, for [`Changeset::from_steps`](crate::Changeset::from_steps).
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Step {
    /// An operation that replaces or removes a value.
    Write(Operation),
    /// An addition.
    Add(Addition),
}

impl Step {
    /// The key that the operation writes.
    #[must_use]
    pub fn key(&self) -> &str {
        match self {
            Self::Write(transaction) => transaction.key(),
            Self::Add(addition) => addition.key(),
        }
    }

    /// How calls that know no additions show the operation before it is committed.
    pub(crate) fn to_transaction(&self) -> Operation {
        match self {
            Self::Write(transaction) => transaction.clone(),
            Self::Add(addition) => addition.placeholder(),
        }
    }
}

impl From<Operation> for Step {
    fn from(transaction: Operation) -> Self {
        Self::Write(transaction)
    }
}

impl From<Addition> for Step {
    fn from(addition: Addition) -> Self {
        Self::Add(addition)
    }
}
