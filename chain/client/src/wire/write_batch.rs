//! Batches of operations, with every form of vector.

use serde::{Deserialize, Serialize};
use tensor_chain::addition::{Addition, Step};
use tensor_chain::{Changeset, Height, Operation};
use tensor_kernels::DeltaVector;

use super::documents::NewDocument;
use super::problem::Problem;
use super::vector::Vector;
use crate::text::Data;

/// Body of `POST /v1/batch`: operations that are applied atomically.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct WriteBatch {
    /// The height returned by `/v1/begin`. The batch is rejected if a key that it writes or read has been written
    /// since; additions to one key may merge instead. If omitted, the batch does not depend on any earlier state.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub begin_height: Option<u64>,
    /// The read set: keys that the transaction read, in any order. Needs `begin_height`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub reads: Vec<String>,
    /// The operations, in order.
    pub ops: Vec<WriteOperation>,
    /// The delta vector of the change, with the chain's dimension. If omitted, an encoder derives one that never
    /// conflicts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub embedding: Option<Vector>,
}

/// Body of `POST /v1/batches`: independent batches in one request. Each is committed or rejected on its own.
/// Batches on the same keys are applied in order.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct WriteBatches {
    /// 1 to 1,000 batches. In a session, the first has the sequence number in the header and the others count up
    /// from it.
    pub batches: Vec<WriteBatch>,
}

/// One operation of a batch.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(tag = "op", rename_all = "snake_case", deny_unknown_fields)]
#[non_exhaustive]
pub enum WriteOperation {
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
        /// The vector.
        vector: Vector,
    },
    /// Adds a vector to the one that the key holds. A key that does not exist counts as zero.
    Add {
        /// The key.
        key: String,
        /// The vector to add.
        vector: Vector,
        /// Leave the addition out if an identical one was accepted since `begin_height`.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        deduplicate: bool,
    },
    /// Writes a document.
    Document {
        /// Its key: `_document:COLLECTION/ID`.
        key: String,
        /// Its vector, text and metadata.
        document: NewDocument,
    },
}

impl WriteBatch {
    /// Creates an auto-commit of these operations.
    #[must_use]
    pub const fn new(ops: Vec<WriteOperation>) -> Self {
        Self { begin_height: None, reads: Vec::new(), ops, embedding: None }
    }

    /// Validates the batch and converts it to a changeset.
    ///
    /// # Errors
    /// The first value that is invalid or out of range, as the API reports it.
    pub fn into_changeset(mut self) -> Result<Changeset, Problem> {
        let ops = std::mem::take(&mut self.ops);
        self.into_changeset_of(ops.into_iter().map(WriteOperation::into_step))
    }

    /// Like [`into_changeset`](Self::into_changeset), with these steps in the place of its operations.
    ///
    /// # Errors
    /// The same, or that of a step.
    #[doc(hidden)]
    pub fn into_changeset_of(
        self,
        steps: impl Iterator<Item = Result<Step, Problem>>,
    ) -> Result<Changeset, Problem> {
        let Self { begin_height, reads, embedding, .. } = self;
        if begin_height.is_none() && !reads.is_empty() {
            let reason = "needs begin_height, the height at which the keys were read".to_owned();
            return Err(Problem::InvalidRequest { what: "reads".to_owned(), reason });
        }
        let steps = steps.collect::<Result<_, _>>()?;
        let delta = embedding.map(rounded_delta).transpose()?;
        Changeset::from_steps(begin_height.map(Height), reads.into_iter().collect(), steps, delta)
            .map_err(failed)
    }
}

impl WriteOperation {
    /// Returns the operation's key.
    #[must_use]
    pub fn key(&self) -> &str {
        match self {
            Self::Put { key, .. }
            | Self::Update { key, .. }
            | Self::Delete { key }
            | Self::Cas { key, .. }
            | Self::Embed { key, .. }
            | Self::Document { key, .. }
            | Self::Add { key, .. } => key,
        }
    }

    /// Validates the operation and converts it to the ledger's type.
    ///
    /// # Errors
    /// A value is not valid hexadecimal, or a vector is invalid.
    pub fn into_step(self) -> Result<Step, Problem> {
        let bytes = |value: Data| value.into_bytes().map_err(failed);
        Ok(Step::from(match self {
            Self::Add { key, vector, deduplicate } => {
                return Ok(Addition::new(key, fixed_point(vector)?).deduplicate(deduplicate).into());
            }
            Self::Embed { key, vector } => Operation::Embed { key, vector: fixed_point(vector)? },
            Self::Document { key, document } => document.into_operation(key)?,
            Self::Put { key, value } => Operation::Put { key, data: bytes(value)? },
            Self::Update { key, value } => Operation::Update { key, data: bytes(value)? },
            Self::Delete { key } => Operation::Delete { key },
            Self::Cas { key, expected, new } => Operation::CompareAndSwap {
                key,
                expected: expected.map(bytes).transpose()?,
                new: bytes(new)?,
            },
        }))
    }
}

pub(crate) fn fixed_point(vector: Vector) -> Result<DeltaVector, Problem> {
    DeltaVector::for_storage(&vector.into_sparse().map_err(failed)?).map_err(failed)
}

/// Only the direction of a transaction's delta counts, so small components may be lost.
fn rounded_delta(vector: Vector) -> Result<DeltaVector, Problem> {
    DeltaVector::from_sparse(&vector.into_sparse().map_err(failed)?).map_err(failed)
}

fn failed(error: impl std::error::Error) -> Problem {
    Problem::TransactionFailed { reason: error.to_string() }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn changeset(text: &str) -> Result<Changeset, Problem> {
        serde_json::from_str::<WriteBatch>(text).unwrap().into_changeset()
    }

    #[test]
    fn a_batch_in_json_is_a_changeset() {
        let text = r#"{"begin_height": 7, "reads": ["b", "a"], "embedding": [0.5, 0],
            "ops": [{"op": "put", "key": "k", "value": {"hex": "00ff"}}, {"op": "cas", "key": "l", "new": {"text": "n"}}]}"#;
        let changeset = changeset(text).unwrap();
        assert_eq!(changeset.begin_height(), Some(Height(7)));
        assert_eq!(changeset.reads().iter().collect::<Vec<_>>(), ["a", "b"]);
        assert_eq!(
            changeset.transactions(),
            [
                Operation::Put { key: "k".into(), data: vec![0, 255] },
                Operation::CompareAndSwap { key: "l".into(), expected: None, new: b"n".to_vec() }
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
            assert!(serde_json::from_str::<WriteBatch>(text).is_err(), "{text}");
        }

        let mut infinite = WriteBatch::new(vec![WriteOperation::Delete { key: "k".into() }]);
        infinite.embedding = Some(Vector::Dense(vec![f32::INFINITY]));
        assert!(infinite.into_changeset().is_err());
        let not_hex = WriteOperation::Put { key: "k".into(), value: Data::Hex("0".into()) };
        assert_eq!(not_hex.into_step().unwrap_err(), failed(crate::text::NotHex));
    }

    #[test]
    fn an_addition_keeps_its_position_and_its_flag() {
        let text = r#"{"begin_height": 3, "ops": [{"op": "delete", "key": "a"},
            {"op": "add", "key": "b", "vector": {"dim": 2, "indices": [1], "values": [4]}, "deduplicate": true}]}"#;
        let addition = Addition::new("b", crate::wire::parse_vector(&[0.0, 4.0]).unwrap()).deduplicate(true);
        assert_eq!(changeset(text).unwrap().additions().collect::<Vec<_>>(), [(1, &addition)]);
    }

    #[test]
    fn invalid_batches_name_their_fault() {
        for (text, expected) in [
            (r#"{"reads": ["a"], "ops": [{"op": "delete", "key": "a"}]}"#, "needs begin_height"),
            (r#"{"ops": [{"op": "add", "key": "a", "vector": "!"}]}"#, "not base64"),
        ] {
            let message = changeset(text).unwrap_err().to_string();
            assert!(message.contains(expected), "{message}");
        }
    }
}
