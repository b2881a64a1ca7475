//! Additions, and receipts that say how they merged.

use std::fmt;

use serde::{Deserialize, Serialize};
use tensor_chain::addition::{self, Addition};

use super::answers::Receipt;
use super::problem::{Problem, ProblemBody};
use super::refused::{Refused, RefusedBody};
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

/// The response to a write that may have additions. It is also a valid [`Receipt`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct Commit {
    /// The block that contains the write. If all of it was left out as a duplicate, the tip at that time.
    #[serde(flatten)]
    pub receipt: Receipt,
    /// One result per addition, in order. Omitted if there is none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub merges: Vec<Merge>,
}

impl Commit {
    /// Combines a receipt with the ledger's results of its additions.
    #[must_use]
    pub fn new(receipt: Receipt, merges: &[addition::Merge]) -> Self {
        Self { receipt, merges: merges.iter().map(Merge::from).collect() }
    }
}

impl fmt::Display for Commit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.receipt.fmt(f)?;
        match self.merges.as_slice() {
            [merge] => write!(f, "\n{merge}"),
            merges => {
                (1..).zip(merges).try_for_each(|(number, merge)| write!(f, "\naddition {number}: {merge}"))
            }
        }
    }
}

/// The response of `POST /v1/batches`. It is also a valid [`Outcomes`](super::Outcomes).
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct CommitOutcomes {
    /// One result per batch, in request order.
    pub outcomes: Vec<CommitOutcome>,
}

/// The result of one batch, in the same form as the response to a single batch.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(untagged)]
#[non_exhaustive]
pub enum CommitOutcome {
    /// The batch is committed and durable.
    Durable(Commit),
    /// The batch was refused for a specific cause.
    Specific(RefusedBody),
    /// The batch was refused, or its outcome is unknown.
    Refused(ProblemBody),
}

impl CommitOutcome {
    pub(crate) fn into_result(self) -> Result<Commit, Problem> {
        match self {
            Self::Durable(commit) => Ok(commit),
            Self::Specific(body) => Err(body.error.general.problem),
            Self::Refused(body) => Err(body.error.problem),
        }
    }
}

/// Adds the specific cause, if the problem has one.
impl From<Problem> for CommitOutcome {
    fn from(problem: Problem) -> Self {
        match Refused::from_problem(&problem) {
            Some(cause) => Self::Specific(cause.into()),
            None => Self::Refused(problem.into()),
        }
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::{Outcome, Outcomes};

    #[test]
    fn outcomes_with_merges_and_causes_parse_as_those_of_the_first_release() {
        let receipt = Receipt { height: 4, hash: "ab".to_owned() };
        let merge = Merge { outcome: "opposite".to_owned(), applied: true, concurrent: 2, rounded: true };
        let commit = Commit { receipt: receipt.clone(), merges: vec![merge] };
        assert_eq!(
            commit.to_string(),
            "block 4 ab\nmerged with 2 concurrent additions (opposite); the sum was rounded"
        );
        let specific = Refused::PreconditionFailed.nearest();
        let outcomes = vec![CommitOutcome::Durable(commit), specific.clone().into(), Problem::Busy.into()];
        assert!(matches!(outcomes[1], CommitOutcome::Specific(_)));
        let sent = CommitOutcomes { outcomes };
        let text = serde_json::to_string(&sent).unwrap();
        assert_eq!(serde_json::from_str::<CommitOutcomes>(&text).unwrap(), sent);

        let old = serde_json::from_str::<Outcomes>(&text).unwrap().outcomes;
        assert_eq!(old[0], Outcome::Durable(receipt));
        assert!(matches!(&old[1], Outcome::Refused(body) if body.error.problem == specific));
    }

    #[test]
    fn a_commit_without_additions_is_exactly_a_receipt() {
        let receipt = Receipt { height: 1, hash: "cd".to_owned() };
        let commit = Commit::new(receipt.clone(), &[]);
        assert_eq!(serde_json::to_string(&commit).unwrap(), serde_json::to_string(&receipt).unwrap());
        assert_eq!(commit.to_string(), receipt.to_string());
    }
}
