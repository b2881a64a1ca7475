//! Request bodies.

use serde::{Deserialize, Serialize};
use tensor_chain::{ChangesetError, Operation};
use tensor_kernels::{DeltaVector, KernelError, SparseVec};

use crate::text::{Data, NotHex};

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
    pub fn of(operation: &Operation) -> (Self, Option<&[u8]>) {
        match operation {
            Operation::Put { data, .. } => (Self::Put, Some(data)),
            Operation::Update { data, .. } => (Self::Update, Some(data)),
            Operation::CompareAndSwap { new, .. } => (Self::Cas, Some(new)),
            Operation::Embed { .. } => (Self::Embed, None),
            Operation::Delete { .. } => (Self::Delete, None),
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
