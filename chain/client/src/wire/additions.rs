//! Additions, and how they merged.

use std::fmt;

use serde::{Deserialize, Serialize};
use tensor_chain::addition::{self, Addition};

use super::vector::{SparseVector, Vector};
use super::write_batch::{WriteBatch, WriteOperation};

/// Body of `POST /v1/add/{key}`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Add {
    /// The vector to add to the one that the key holds. A key that does not exist counts as zero.
    pub vector: Vector,
    /// Classify the addition against those to the same key since this height. If omitted, it never conflicts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub begin_height: Option<u64>,
    /// Leave the addition out if an identical one was accepted since `begin_height`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub deduplicate: bool,
}

impl Add {
    /// Creates an addition without a begin height.
    #[must_use]
    pub const fn new(vector: Vector) -> Self {
        Self { vector, begin_height: None, deduplicate: false }
    }

    /// Returns the batch of this one addition to `key`.
    #[must_use]
    pub fn into_batch(self, key: impl Into<String>) -> WriteBatch {
        let Self { vector, begin_height, deduplicate } = self;
        let ops = vec![WriteOperation::Add { key: key.into(), vector, deduplicate }];
        WriteBatch { begin_height, ..WriteBatch::new(ops) }
    }
}

/// What happened to an addition.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct Merge {
    /// `applied` if there was nothing to merge with, `deduplicated` if it was left out, and otherwise its closest
    /// relation to a concurrent addition: `identical`, `opposite`, `low_conflict` or `orthogonal`.
    pub outcome: String,
    /// Whether the vector was added. False if it was left out as a duplicate.
    pub applied: bool,
    /// Number of additions to the key that were accepted since the begin height.
    pub concurrent: u32,
    /// Whether the stored vector differs from the exact sum.
    pub rounded: bool,
}

impl From<&addition::Merge> for Merge {
    fn from(merge: &addition::Merge) -> Self {
        let addition::Merge { applied, concurrent, rounded, .. } = *merge;
        Self { outcome: merge.name().to_owned(), applied, concurrent, rounded }
    }
}

impl fmt::Display for Merge {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { outcome, applied, concurrent, rounded } = self;
        match concurrent {
            _ if !applied => f.write_str("left out: an identical addition was accepted first")?,
            0 => f.write_str("applied")?,
            1 => write!(f, "merged with 1 concurrent addition ({outcome})")?,
            _ => write!(f, "merged with {concurrent} concurrent additions ({outcome})")?,
        }
        if *rounded { f.write_str("; the sum was rounded") } else { Ok(()) }
    }
}

/// An addition in a key's history.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct Added {
    /// The vector that was to be added, as it is stored.
    pub delta: SparseVector,
    /// False if it was left out as a duplicate.
    pub applied: bool,
}

/// Stored components are finite.
impl Eq for Added {}

impl From<&Addition> for Added {
    fn from(addition: &Addition) -> Self {
        Self { delta: (&addition.delta().to_sparse()).into(), applied: !addition.is_left_out() }
    }
}
