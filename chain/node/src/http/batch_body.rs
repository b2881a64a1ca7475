//! Parses batches. The types mirror [`wire::Batch`], whose vectors can only be dense; these take every form.

use serde::Deserialize;
use tensor_chain::{Changeset, Height, Transaction};
use tensor_client::text::Data;
use tensor_client::wire::{self, BatchError, Problem, Vector};
use tensor_kernels::DeltaVector;

use super::refusal::AsProblem;

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Batches {
    pub(super) batches: Vec<Batch>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Batch {
    begin_height: Option<u64>,
    #[serde(default)]
    reads: Vec<String>,
    ops: Vec<Operation>,
    embedding: Option<Vector>,
}

#[derive(Debug, Deserialize)]
#[serde(tag = "op", rename_all = "snake_case", deny_unknown_fields)]
enum Operation {
    Put { key: String, value: Data },
    Update { key: String, value: Data },
    Delete { key: String },
    Cas { key: String, expected: Option<Data>, new: Data },
    Embed { key: String, vector: Vector },
}

impl Batch {
    /// Validates the batch.
    pub(super) fn into_changeset(self) -> Result<Changeset, Problem> {
        let Self { begin_height, reads, ops, embedding } = self;
        if begin_height.is_none() && !reads.is_empty() {
            let reason = "needs begin_height, the height at which the keys were read".to_owned();
            return Err(Problem::InvalidRequest { what: "reads".to_owned(), reason });
        }
        let transactions = ops.into_iter().map(Operation::into_transaction).collect::<Result<_, _>>()?;
        let delta = embedding.map(fixed_point).transpose()?;
        Changeset::new(begin_height.map(Height), reads.into_iter().collect(), transactions, delta)
            .map_err(|error| BatchError::from(error).problem())
    }
}

impl Operation {
    fn into_transaction(self) -> Result<Transaction, Problem> {
        let plain = match self {
            Self::Embed { key, vector } => {
                return Ok(Transaction::Embed { key, vector: fixed_point(vector)? });
            }
            Self::Put { key, value } => wire::Operation::Put { key, value },
            Self::Update { key, value } => wire::Operation::Update { key, value },
            Self::Delete { key } => wire::Operation::Delete { key },
            Self::Cas { key, expected, new } => wire::Operation::Cas { key, expected, new },
        };
        plain.into_transaction().map_err(AsProblem::problem)
    }
}

fn fixed_point(vector: Vector) -> Result<DeltaVector, Problem> {
    let rounded = vector.into_sparse().and_then(|vector| Ok(DeltaVector::from_sparse(&vector)?));
    rounded.map_err(|error| Problem::TransactionFailed { reason: error.to_string() })
}
