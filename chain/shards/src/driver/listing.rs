//! The transactions that are prepared or waiting, gathered from all shards.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use tensor_chain::replicated::two_phase::{Pending, PendingState, Tx, TxId};

use super::Driver;
use crate::map::ShardId;

/// The result of [`Driver::pending`].
#[derive(Debug, Clone, PartialEq, Eq, Default)]
#[non_exhaustive]
pub struct Listing {
    /// Oldest first.
    pub transactions: Vec<InFlight>,
    /// The shards that did not respond. What is pending there is missing.
    pub unavailable: Vec<ShardId>,
}

/// A transaction that is prepared or waiting in at least one shard.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct InFlight {
    /// The transaction.
    pub tx: Tx,
    /// The time since its commit started.
    pub age: Duration,
    /// The shards in which it holds its locks, each with the number of locked keys.
    pub prepared: BTreeMap<ShardId, u32>,
    /// The sum of those numbers.
    pub locks: u64,
    /// The shards in which it is blocked.
    pub waits: Vec<Wait>,
}

/// What a transaction waits for in one shard.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Wait {
    /// The shard.
    pub shard: ShardId,
    /// A key that it needs; `None` if only its delta conflicts.
    pub key: Option<String>,
    /// The transactions that block it. Empty if they have just ended.
    pub holders: Vec<TxId>,
}

impl Driver {
    /// Lists the transactions that are prepared or waiting in any shard.
    pub async fn pending(&self) -> Listing {
        self.pending_within(self.step_timeout()).await
    }

    pub(super) async fn pending_within(&self, within: Duration) -> Listing {
        let statuses = (0..self.0.shards.count()).map(|shard| self.0.cuts.status(shard, Vec::new(), within));
        let statuses = join_all(statuses).await;
        let now_ms = self.0.config.clock.now_ms();
        let (mut by_id, mut unavailable) = (BTreeMap::new(), Vec::new());
        for (shard, status) in (0..).zip(statuses) {
            let Ok(status) = status else {
                unavailable.push(shard);
                continue;
            };
            for Pending { tx, state, .. } in status.pending {
                let in_flight = by_id.entry(tx.id).or_insert_with(|| {
                    let age = Duration::from_millis(now_ms.saturating_sub(tx.started_ms));
                    InFlight { tx, age, prepared: BTreeMap::new(), locks: 0, waits: Vec::new() }
                });
                match state {
                    PendingState::Prepared { locks, .. } => {
                        in_flight.prepared.insert(shard, locks);
                        in_flight.locks += u64::from(locks);
                    }
                    PendingState::Waiting { holders, key } => {
                        in_flight.waits.push(Wait { shard, key, holders })
                    }
                }
            }
        }
        let mut transactions: Vec<InFlight> = by_id.into_values().collect();
        transactions.sort_by_key(|in_flight| in_flight.tx.started_ms);
        Listing { transactions, unavailable }
    }
}
