//! The responses to writes.

use std::fmt;

use serde::{Deserialize, Serialize};
use tensor_chain::{BlockHash, Height, addition};

use super::additions::Merge;
use super::problem::ProblemBody;
use super::transactions::joined;

/// Where a write was committed, and how its additions merged.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct Receipt {
    /// Height of the block that contains the write, or its part in `shard`. If all of it was left out as a duplicate,
    /// that of the tip at that time.
    pub height: u64,
    /// Hash of that block.
    pub hash: String,
    /// One result per addition, in order. Omitted if there is none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub merges: Vec<Merge>,
    /// The shard of that block. Omitted on a cluster without shards.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shard: Option<u16>,
    /// The shards that took part in two-phase commit, ascending. Omitted if the write touched only one, and by
    /// `/v1/batches`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub participants: Vec<u16>,
    /// The transaction's id. Omitted whenever `participants` is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
}

impl Receipt {
    /// Creates the receipt of a write to a chain without shards.
    #[must_use]
    pub fn new(height: Height, hash: BlockHash, merges: &[addition::Merge]) -> Self {
        Self {
            height: height.0,
            hash: hash.to_string(),
            merges: merges.iter().map(Merge::from).collect(),
            shard: None,
            participants: Vec::new(),
            id: None,
        }
    }

    /// Returns the height of the block that contains the write.
    #[must_use]
    pub const fn height(&self) -> u64 {
        self.height
    }
}

impl fmt::Display for Receipt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(shard) = self.shard {
            write!(f, "shard {shard} ")?;
        }
        write!(f, "block {} {}", self.height, self.hash)?;

        if let [merge] = self.merges.as_slice() {
            write!(f, "\n{merge}")?;
        } else {
            for (number, merge) in (1..).zip(&self.merges) {
                write!(f, "\naddition {number}: {merge}")?;
            }
        }

        if !self.participants.is_empty() {
            write!(f, "\ncommitted in shards {}", joined(&self.participants))?;
        }
        Ok(())
    }
}

/// Response of `POST /v1/batches`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Outcomes {
    /// One result per batch, in request order.
    pub outcomes: Vec<Outcome>,
}

/// The result of one batch, in the same form as the response to a single batch.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(untagged)]
pub enum Outcome {
    /// The batch is committed and durable.
    Durable(Receipt),
    /// The batch was refused, or its outcome is unknown.
    Refused(ProblemBody),
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;
    use crate::wire::{Problem, Refused};

    #[test]
    fn a_receipt_shows_only_what_it_has() {
        let merge = json!({"outcome": "opposite", "applied": true, "concurrent": 2, "rounded": true});
        for (sent, shown) in [
            (json!({"height": 1, "hash": "cd"}), "block 1 cd"),
            (
                json!({"height": 4, "hash": "ab", "merges": [merge]}),
                "block 4 ab\nmerged with 2 concurrent additions (opposite); the sum was rounded",
            ),
            (
                json!({"height": 1, "hash": "cd", "shard": 1, "participants": [1, 2], "id": "ef"}),
                "shard 1 block 1 cd\ncommitted in shards 1, 2",
            ),
        ] {
            let receipt: Receipt = from_value(sent.clone()).unwrap();
            assert_eq!((json!(receipt), receipt.to_string()), (sent, shown.to_owned()));
        }
    }

    #[test]
    fn each_outcome_of_a_batch_keeps_its_cause() {
        let outcomes = vec![
            Outcome::Durable(Receipt::new(Height(4), BlockHash::default(), &[])),
            Outcome::Refused(Refused::PreconditionFailed.into()),
            Outcome::Refused(Problem::Busy.into()),
        ];
        let sent = Outcomes { outcomes };
        assert_eq!(from_value::<Outcomes>(json!(sent)).unwrap(), sent);
    }
}
