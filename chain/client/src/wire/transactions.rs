//! Transactions over any keys, in one shard or in several.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::vector::Vector;
use super::write_batch::WriteOperation;
use crate::text::Data;

/// Response of `GET /v1/begin`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct Begin {
    /// The snapshot's height. On a sharded cluster, that of the shard in the request, or else of shard 0.
    pub height: u64,
    /// Names one consistent state of all shards. Pass it as `?at=` in each read and as `begin` in `POST /v1/tx`.
    /// It is opaque, and no secret.
    pub token: String,
    /// The height of each shard in that state. Omitted on a cluster without shards.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub heights: Vec<u64>,
}

impl Begin {
    /// Creates the response. `heights` is empty on a cluster without shards.
    #[must_use]
    pub const fn new(height: u64, token: String, heights: Vec<u64>) -> Self {
        Self { height, token, heights }
    }

    /// Returns the token if the cluster has shards, where a height alone names no state.
    #[must_use]
    pub fn sharded_token(&self) -> Option<&str> {
        (!self.heights.is_empty()).then_some(&self.token)
    }
}

/// Body of `POST /v1/tx`: operations on any keys that are applied atomically.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Tx {
    /// The token returned by `/v1/begin`. The transaction is rejected if a key that it writes or read has been written
    /// since. If omitted, it does not depend on any earlier state.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub begin: Option<String>,
    /// The read set: keys that the transaction read, in any order. Needs `begin`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub reads: Vec<String>,
    /// The operations, in order.
    pub ops: Vec<WriteOperation>,
    /// The delta vector of the change, with the chain's dimension. It is compared only with deltas in the shards that
    /// the transaction writes to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub embedding: Option<Vector>,
    /// 0 to 255, default 0. Under the victim policy `lowest-priority`, a deadlock aborts the transaction with the lowest.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub priority: Option<u8>,
}

impl Tx {
    /// Creates a transaction of these operations that depends on no earlier state.
    #[must_use]
    pub const fn new(ops: Vec<WriteOperation>) -> Self {
        Self { begin: None, reads: Vec::new(), ops, embedding: None, priority: None }
    }
}

/// Response of `GET /v1/tx`: the transactions that hold locks or wait for them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct PendingTxs {
    /// One entry for each transaction and shard, oldest first.
    pub transactions: Vec<PendingTx>,
    /// Shards that did not respond, and whose transactions are missing.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unreachable: Vec<u16>,
}

/// A transaction in one shard, between its Prepare and its Finish.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct PendingTx {
    /// The transaction's id.
    pub id: String,
    /// The shard.
    pub shard: u16,
    /// All shards that take part, ascending. The first one decides. Empty if this shard does not know them yet.
    pub participants: Vec<u16>,
    /// Milliseconds since it was prepared, or since it began to wait.
    pub age_ms: u64,
    /// Number of keys that it has locked in this shard.
    pub locks: usize,
    /// Ids of the transactions whose locks it waits for. Empty if it is prepared and waits for the decision.
    pub waiting_for: Vec<String>,
    /// The key whose lock it waits for, if known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
}

impl fmt::Display for PendingTxs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let width = self.transactions.iter().map(|tx| tx.id.len()).max();
        match width {
            Some(width) => writeln!(f, "{:<width$}  shard        age  locks  state", "id")?,
            None if self.unreachable.is_empty() => writeln!(f, "no transaction holds or waits for a lock")?,
            None => {}
        }
        for PendingTx { id, shard, participants, age_ms, locks, waiting_for, key } in &self.transactions {
            write!(f, "{id:<0$}  {shard:>5}  {age_ms:>6} ms  {locks:>5}  ", width.unwrap_or(0))?;
            match (waiting_for.as_slice(), participants.first()) {
                ([], Some(decider)) => write!(f, "prepared; shard {decider} decides")?,
                ([], None) => f.write_str("prepared")?,
                (holders, _) => write!(f, "waits for {}", joined(holders))?,
            }
            match key {
                Some(key) => writeln!(f, " on {}", Data::of(key.as_bytes()))?,
                None => writeln!(f)?,
            }
        }
        self.unreachable.iter().try_for_each(|shard| writeln!(f, "shard {shard} did not respond"))
    }
}

pub(super) fn joined(items: &[impl ToString]) -> String {
    items.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_sharded_cluster_needs_the_token() {
        assert_eq!(Begin::new(4, "t".into(), Vec::new()).sharded_token(), None);
        assert_eq!(Begin::new(4, "t".into(), vec![4, 9]).sharded_token(), Some("t"));
    }

    #[test]
    fn the_list_says_what_each_transaction_waits_for() {
        let prepared = PendingTx {
            id: "aaaa".into(),
            shard: 2,
            participants: vec![1, 2],
            age_ms: 40,
            locks: 3,
            ..PendingTx::default()
        };
        let waiting = PendingTx {
            id: "bbbb".into(),
            locks: 0,
            waiting_for: vec!["aaaa".into()],
            key: Some("alice".into()),
            ..prepared.clone()
        };
        assert_eq!(
            PendingTxs { transactions: vec![prepared, waiting], unreachable: vec![0] }.to_string(),
            "id    shard        age  locks  state
aaaa      2      40 ms      3  prepared; shard 1 decides
bbbb      2      40 ms      0  waits for aaaa on alice
shard 0 did not respond
"
        );
    }
}
