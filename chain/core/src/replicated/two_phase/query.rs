//! What a shard reports about its transactions. A caller that needs the latest state passes a read barrier first.

use super::rows;
use super::step::Outcome;
use super::tx::{Tx, TxId};
use crate::error::ChainError;
use crate::model::changeset::Changeset;
use crate::primitives::ids::Height;
use crate::replicated::chain::ReplicatedChain;

/// A shard's height and its pending transactions at one instant.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct ShardStatus {
    /// The tip. No pending transaction is in a block up to here, and every other that has committed in this shard is.
    pub height: Height,
    /// A digest of the commits up to here. The XOR of the balances of all shards is 0 if every transaction is in all of
    /// its shards or in none, and otherwise almost certainly not.
    pub balance: u128,
    /// By ascending id.
    pub pending: Vec<Pending>,
}

/// A transaction that is prepared or waiting in a shard.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Pending {
    /// The transaction.
    pub tx: Tx,
    /// When it entered its state, by the leader's clock.
    pub since_ms: u64,
    /// Its state.
    pub state: PendingState,
}

/// Whether a pending transaction has its locks.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PendingState {
    /// It has voted yes.
    Prepared {
        /// Number of keys that it has locked.
        locks: u32,
        /// Whether a commit makes a block in this shard.
        writes: bool,
    },
    /// Its last Prepare was blocked.
    Waiting {
        /// Its wait-for edges: those that blocked it and are still pending. If there is none, it can try again.
        holders: Vec<TxId>,
        /// A key that it waits for; `None` if its delta conflicts, or a lock is on the whole shard.
        key: Option<String>,
    },
}

/// A transaction that has ended in a shard and is not forgotten yet.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct Ended {
    /// The transaction.
    pub tx: Tx,
    /// The shard's height just after it ended.
    pub height: Height,
    /// Whether the block at that height is its own.
    pub wrote: bool,
    /// When it ended, by the leader's clock.
    pub ended_ms: u64,
    /// How it ended.
    pub outcome: Outcome,
}

impl ReplicatedChain {
    /// The height and the pending transactions.
    #[must_use]
    pub fn shard_status(&self) -> ShardStatus {
        // A commit moves the tip and releases its locks under this guard.
        let locks = self.locks();
        let height = locks.stale_at.unwrap_or_else(|| self.chain().height());
        ShardStatus { height, balance: locks.balance, pending: locks.pending() }
    }

    /// Whether a transaction is prepared or waiting here.
    #[must_use]
    pub fn is_pending(&self, id: TxId) -> bool {
        self.locks().get(id).is_some()
    }

    /// The prepared transaction that writes a key. It may have committed elsewhere, so a read of the key has to wait
    /// until it is no longer [pending](Self::is_pending).
    #[must_use]
    pub fn write_lock(&self, key: &str) -> Option<TxId> {
        self.locks().writer(key)
    }

    /// The transactions for which a plain write would now be refused as [`Locked`](crate::verdict::Refusal::Locked).
    ///
    /// # Errors
    /// The chain has no genesis block, or the kernels fail.
    pub fn blockers(&self, changeset: &Changeset) -> Result<Vec<TxId>, ChainError> {
        let blocked = self.locks().blocking_write(self.chain().ledger()?.rules(), changeset)?;
        Ok(blocked.map_or_else(Vec::new, |blocked| blocked.holders))
    }

    /// How a transaction ended here; `None` if it has not, or is forgotten.
    ///
    /// # Errors
    /// The index cannot be read.
    pub fn ended(&self, id: TxId) -> Result<Option<Ended>, ChainError> {
        Ok(rows::ended(self.chain().store().index(), id)?)
    }

    /// Up to `limit` ended transactions, ascending by height and id, from `from` on. For the next page, pass the last
    /// one's height, and its id as `after`.
    ///
    /// # Errors
    /// The index cannot be read.
    pub fn ended_from(
        &self,
        from: Height,
        after: Option<TxId>,
        limit: usize,
    ) -> Result<Vec<Ended>, ChainError> {
        Ok(rows::ended_from(self.chain().store().index(), from, after, limit)?)
    }
}
