//! Request bodies.

use serde::{Deserialize, Serialize};
use tensor_chain::{Changeset, ChangesetError, Height, Transaction};
use tensor_kernels::{DeltaVector, KernelError, SparseVec};

use crate::text::{Data, NotHex};

/// Body of `POST /v1/batch`: operations that are applied atomically.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct Batch {
    /// The height returned by `/v1/begin`. The batch is rejected if a key that it writes or read has been
    /// written since. If omitted, the batch does not depend on any earlier state.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub begin_height: Option<u64>,
    /// The read set: keys that the transaction read, in any order. Needs `begin_height`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub reads: Vec<String>,
    /// The operations, in order.
    pub ops: Vec<Operation>,
    /// The delta vector of the change, with the chain's dimension. If omitted, an encoder derives one that
    /// never conflicts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<super::Vector>))]
    pub embedding: Option<Vec<f32>>,
}

/// Body of `POST /v1/batches`: independent batches in one request. Each is committed or rejected on its own.
/// Batches on the same keys are applied in order.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct Batches {
    /// 1 to 1,000 batches. In a session, the first has the sequence number in the header and the others count
    /// up from it.
    pub batches: Vec<Batch>,
}

/// One operation of a batch.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(tag = "op", rename_all = "snake_case", deny_unknown_fields)]
pub enum Operation {
    /// Writes a value, whether or not the key exists.
    Put {
        /// The key.
        key: String,
        /// Its new value.
        value: Data,
    },
    /// Overwrites the value of an existing key. Fails if the key does not exist.
    Update {
        /// The key.
        key: String,
        /// Its new value.
        value: Data,
    },
    /// Deletes a key. Succeeds even if the key does not exist.
    Delete {
        /// The key.
        key: String,
    },
    /// Compare and swap: writes a value if the current one is as expected, and fails otherwise.
    Cas {
        /// The key.
        key: String,
        /// The expected value. If omitted, the key must not exist.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        expected: Option<Data>,
        /// Its new value.
        new: Data,
    },
    /// Writes a vector as the key's value.
    Embed {
        /// The key.
        key: String,
        /// Its components.
        #[cfg_attr(feature = "openapi", schema(value_type = super::Vector))]
        vector: Vec<f32>,
    },
}

/// Body of `POST /v1/kv/{key}/cas`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct Cas {
    /// The expected value. If omitted, the key must not exist.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expected: Option<Data>,
    /// Its new value.
    pub new: Data,
}

/// Body of `POST /v1/similar` for blocks. [`DeltaQuery`](super::DeltaQuery) has every option.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct SimilarQuery {
    /// The query vector, with the chain's dimension.
    pub vector: Vec<f32>,
    /// Number of blocks to return. Default 10.
    #[serde(default = "ten")]
    pub k: usize,
}

pub(super) const fn ten() -> usize {
    10
}

/// Why a batch is invalid.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
pub enum BatchError {
    /// A value is not valid hexadecimal.
    #[error(transparent)]
    NotHex(#[from] NotHex),
    /// A vector is too long or has a non-finite component.
    #[error(transparent)]
    Vector(#[from] KernelError),
    /// A size or count is out of range.
    #[error(transparent)]
    Changeset(#[from] ChangesetError),
}

/// Converts dense components to a delta vector.
///
/// # Errors
/// A component is not finite, or there are too many.
pub fn parse_vector(components: &[f32]) -> Result<DeltaVector, KernelError> {
    DeltaVector::from_sparse(&SparseVec::from_dense(components)?)
}

impl Operation {
    /// Returns the operation's key.
    #[must_use]
    pub fn key(&self) -> &str {
        match self {
            Self::Put { key, .. }
            | Self::Update { key, .. }
            | Self::Delete { key }
            | Self::Cas { key, .. }
            | Self::Embed { key, .. } => key,
        }
    }

    /// Converts to the operation type that blocks store.
    ///
    /// # Errors
    /// As [`Batch::into_changeset`].
    pub fn into_transaction(self) -> Result<Transaction, BatchError> {
        Ok(match self {
            Self::Put { key, value } => Transaction::Put { key, data: value.into_bytes()? },
            Self::Update { key, value } => Transaction::Update { key, data: value.into_bytes()? },
            Self::Delete { key } => Transaction::Delete { key },
            Self::Cas { key, expected, new } => Transaction::CompareAndSwap {
                key,
                expected: expected.map(Data::into_bytes).transpose()?,
                new: new.into_bytes()?,
            },
            Self::Embed { key, vector } => Transaction::Embed { key, vector: parse_vector(&vector)? },
        })
    }
}

impl Batch {
    /// Validates the batch and converts it to a changeset.
    ///
    /// # Errors
    /// Reports the first value that is invalid or out of range.
    pub fn into_changeset(self) -> Result<Changeset, BatchError> {
        let operations = self.ops.into_iter().map(Operation::into_transaction);
        let transactions = operations.collect::<Result<_, _>>()?;
        let delta = self.embedding.as_deref().map(parse_vector).transpose()?;
        let reads = self.reads.into_iter().collect();
        Ok(Changeset::new(self.begin_height.map(Height), reads, transactions, delta)?)
    }
}

/// The kind of an operation, in histories and blocks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum OperationName {
    /// An unconditional write.
    Put,
    /// A write to an existing key.
    Update,
    /// A compare-and-swap.
    Cas,
    /// A write of a vector.
    Embed,
    /// A deletion.
    Delete,
}

impl OperationName {
    /// Returns the kind of a stored operation and the value it wrote. Vectors are omitted.
    #[must_use]
    pub fn of(transaction: &Transaction) -> (Self, Option<&[u8]>) {
        match transaction {
            Transaction::Put { data, .. } => (Self::Put, Some(data)),
            Transaction::Update { data, .. } => (Self::Update, Some(data)),
            Transaction::CompareAndSwap { new, .. } => (Self::Cas, Some(new)),
            Transaction::Embed { .. } => (Self::Embed, None),
            Transaction::Delete { .. } => (Self::Delete, None),
        }
    }
}

impl std::fmt::Display for OperationName {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.pad(match self {
            Self::Put => "put",
            Self::Update => "update",
            Self::Cas => "cas",
            Self::Embed => "embed",
            Self::Delete => "delete",
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_batch_in_json_is_a_changeset() {
        let text = r#"{"begin_height": 7, "reads": ["b", "a"], "embedding": [0.5, 0],
            "ops": [{"op": "put", "key": "k", "value": {"hex": "00ff"}}, {"op": "cas", "key": "l", "new": {"text": "n"}}]}"#;
        let changeset = serde_json::from_str::<Batch>(text).unwrap().into_changeset().unwrap();
        assert_eq!(changeset.begin_height(), Some(Height(7)));
        assert_eq!(changeset.reads().iter().collect::<Vec<_>>(), ["a", "b"]);
        assert_eq!(
            changeset.transactions(),
            [
                Transaction::Put { key: "k".into(), data: vec![0, 255] },
                Transaction::CompareAndSwap { key: "l".into(), expected: None, new: b"n".to_vec() }
            ]
        );
        assert_eq!(changeset.supplied_delta().map(DeltaVector::dim), Some(2));
    }

    #[test]
    fn what_is_misspelt_or_not_finite_is_refused() {
        for text in [
            r#"{"ops": [], "read": []}"#,
            r#"{"ops": [{"op": "put", "key": "k", "value": {"text": "v"}, "ttl": 3}]}"#,
            r#"{"ops": [{"op": "put", "key": "k", "key": "l", "value": {"text": "v"}}]}"#,
            r#"{"ops": [{"op": "drop", "key": "k"}]}"#,
            r#"{"ops": [], "embedding": [NaN]}"#,
            r#"{"ops": [], "embedding": [1e400]}"#,
            r#"{"ops": [], "embedding": [1e39]}"#,
        ] {
            assert!(serde_json::from_str::<Batch>(text).is_err(), "{text}");
        }
        let mut batch: Batch = serde_json::from_str(r#"{"ops": [{"op": "delete", "key": "k"}]}"#).unwrap();
        batch.embedding = Some(vec![f32::INFINITY]);
        assert!(matches!(batch.into_changeset(), Err(BatchError::Vector(_))));
        let not_hex = Operation::Put { key: "k".into(), value: Data::Hex("0".into()) };
        assert_eq!(not_hex.into_transaction(), Err(BatchError::NotHex(NotHex)));
    }
}
