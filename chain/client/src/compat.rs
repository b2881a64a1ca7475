//! The first release's batches. They have no additions and only dense vectors, and cannot grow, because callers match
//! their operations exhaustively. Earlier forms of methods are here too.
#![expect(deprecated, missing_docs, reason = "each item is documented on its successor")]

use serde::{Deserialize, Serialize};
use tensor_chain::log::HeldLog;
use tensor_chain::{Changeset, Height, Operation as Stored};

pub use self::operation::Operation;
use crate::text::Data;
use crate::wire::{BatchError, Conflict, Problem, Receipt, Vector, WriteBatch, WriteOperation, parse_vector};
use crate::{Admin, Client, ClientError, ExportError, Session, Workspace};

#[deprecated(note = "use `WriteBatch`")]
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct Batch {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub begin_height: Option<u64>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub reads: Vec<String>,
    pub ops: Vec<Operation>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<Vector>))]
    pub embedding: Option<Vec<f32>>,
}

#[deprecated(note = "use `WriteBatches`")]
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct Batches {
    pub batches: Vec<Batch>,
}

// The enum inherits the attribute, which utoipa's derive cannot handle.
#[deprecated(note = "use `WriteOperation`")]
#[rustfmt::skip]
mod operation {
    use super::{Data, Deserialize, Serialize};

    #[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
    #[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
    #[serde(tag = "op", rename_all = "snake_case", deny_unknown_fields)]
    pub enum Operation {
        Put { key: String, value: Data },
        Update { key: String, value: Data },
        Delete { key: String },
        Cas { key: String, #[serde(default, skip_serializing_if = "Option::is_none")] expected: Option<Data>, new: Data },
        Embed { key: String, #[cfg_attr(feature = "openapi", schema(value_type = super::Vector))] vector: Vec<f32> },
    }
}

impl Operation {
    #[must_use]
    pub fn key(&self) -> &str {
        match self {
            Self::Put { key, .. } | Self::Update { key, .. } | Self::Delete { key } => key,
            Self::Cas { key, .. } | Self::Embed { key, .. } => key,
        }
    }

    pub fn into_transaction(self) -> Result<Stored, BatchError> {
        Ok(match self {
            Self::Put { key, value } => Stored::Put { key, data: value.into_bytes()? },
            Self::Update { key, value } => Stored::Update { key, data: value.into_bytes()? },
            Self::Delete { key } => Stored::Delete { key },
            Self::Cas { key, expected, new } => {
                let expected = expected.map(Data::into_bytes).transpose()?;
                Stored::CompareAndSwap { key, expected, new: new.into_bytes()? }
            }
            Self::Embed { key, vector } => Stored::Embed { key, vector: parse_vector(&vector)? },
        })
    }
}

impl Batch {
    pub fn into_changeset(self) -> Result<Changeset, BatchError> {
        let operations = self.ops.into_iter().map(Operation::into_transaction).collect::<Result<_, _>>()?;
        let delta = self.embedding.as_deref().map(parse_vector).transpose()?;
        let reads = self.reads.into_iter().collect();
        Ok(Changeset::new(self.begin_height.map(Height), reads, operations, delta)?)
    }
}

impl From<Batch> for WriteBatch {
    fn from(Batch { begin_height, reads, ops, embedding }: Batch) -> Self {
        let ops = ops.into_iter().map(WriteOperation::from).collect();
        Self { begin_height, reads, ops, embedding: embedding.map(Vector::Dense) }
    }
}

impl From<Operation> for WriteOperation {
    fn from(operation: Operation) -> Self {
        match operation {
            Operation::Put { key, value } => Self::Put { key, value },
            Operation::Update { key, value } => Self::Update { key, value },
            Operation::Delete { key } => Self::Delete { key },
            Operation::Cas { key, expected, new } => Self::Cas { key, expected, new },
            Operation::Embed { key, vector } => Self::Embed { key, vector: Vector::Dense(vector) },
        }
    }
}

type Receipts = Result<Vec<Result<Receipt, Problem>>, ClientError>;

impl Client {
    #[deprecated(note = "use `commit_batch`")]
    pub async fn commit(&self, batch: &Batch) -> Result<Receipt, ClientError> {
        Ok(self.commit_batch(&batch.clone().into()).await?.receipt)
    }

    #[deprecated(note = "use `commit_batches`")]
    pub async fn commit_many(&self, batches: Vec<Batch>) -> Receipts {
        let outcomes = self.commit_batches(batches.into_iter().map(Into::into).collect()).await?;
        Ok(outcomes.into_iter().map(|outcome| Ok(outcome?.receipt)).collect())
    }

    #[deprecated(note = "use `explain_rejection`")]
    pub async fn explain_conflict(&self, batch: &Batch, with: u64) -> Result<Conflict, ClientError> {
        self.explain_rejection(&batch.clone().into(), with).await
    }
}

impl Session {
    #[deprecated(note = "use `commit_batch`")]
    pub async fn commit(&self, batch: &Batch) -> Result<Receipt, ClientError> {
        Ok(self.commit_batch(&batch.clone().into()).await?.receipt)
    }

    #[deprecated(note = "use `commit_batches`")]
    pub async fn commit_many(&self, batches: Vec<Batch>) -> Receipts {
        let outcomes = self.commit_batches(batches.into_iter().map(Into::into).collect()).await?;
        Ok(outcomes.into_iter().map(|outcome| Ok(outcome?.receipt)).collect())
    }
}

impl Workspace {
    #[deprecated(note = "use `push`")]
    pub fn add(&mut self, operation: Operation) {
        self.push(operation.into());
    }
}

impl Admin {
    #[doc(hidden)]
    #[deprecated(note = "use `snapshot_omitting`")]
    pub async fn snapshot_after(
        &self,
        stale: bool,
        held: &[HeldLog],
        take: impl FnMut(&[u8]) -> std::io::Result<()>,
    ) -> Result<(), ExportError> {
        self.snapshot_omitting(stale, held, false, take).await
    }
}

#[cfg(test)]
mod tests {
    use tensor_kernels::DeltaVector;

    use super::*;
    use crate::text::NotHex;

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
                Stored::Put { key: "k".into(), data: vec![0, 255] },
                Stored::CompareAndSwap { key: "l".into(), expected: None, new: b"n".to_vec() }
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

    #[test]
    fn a_batch_of_the_first_release_means_the_same() {
        let text = r#"{"begin_height": 7, "reads": ["r"], "embedding": [0.5, 0], "ops": [
            {"op": "put", "key": "a", "value": {"hex": "00ff"}}, {"op": "update", "key": "a", "value": {"text": "u"}},
            {"op": "cas", "key": "b", "new": {"text": "n"}}, {"op": "delete", "key": "c"},
            {"op": "embed", "key": "d", "vector": [1, 2]}]}"#;
        let old: Batch = serde_json::from_str(text).unwrap();
        let converted = WriteBatch::from(old.clone());
        assert_eq!(serde_json::to_value(&converted).unwrap(), serde_json::to_value(&old).unwrap());
        assert_eq!(converted.into_changeset().unwrap(), old.into_changeset().unwrap());
    }
}
