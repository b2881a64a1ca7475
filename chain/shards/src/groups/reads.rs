//! Linearizable reads of one key, which never show half of a transaction.
//!
//! A transaction that holds the key's write lock may already be visible in another shard, so the read waits for it.
//! One that takes the lock after the read barrier cannot have committed before the read began, and is not waited for.

use bytes::Bytes;
use futures_util::StreamExt;
use tensor_chain::Height;
use tensor_chain::encoding::{DecodeError, Reader, Writer};
use tensor_chain::replicated::two_phase::TxId;
use tensor_cluster::Replica;
use tokio::time::timeout;

use super::{Call, ShardError, Shards, Topic};
use crate::map::ShardId;

/// The point from which a key may be read on this node's replica.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Readable {
    /// The key may be read at this height or a later one.
    pub height: Height,
    /// A log index that is applied, and no lower than that of any write acknowledged before the call.
    pub log_index: u64,
}

const ABSENT: u8 = 0;
const PRESENT: u8 = 1;
const LOCKED: u8 = 2;
const STORAGE: u8 = 3;

impl Shards {
    /// Returns the current value of a key, from whichever node has it.
    ///
    /// # Errors
    /// See [`ShardError`].
    pub async fn read(&self, key: &str) -> Result<Option<Vec<u8>>, ShardError> {
        let shard = self.shard_of(key);
        let within = self.0.config.replica.read_timeout + self.0.config.lock_wait;
        let response = self.call(shard, Topic::Read, Bytes::copy_from_slice(key.as_bytes()), within).await?;
        decode(shard, &response).unwrap_or(Err(ShardError::Unavailable { shard }))
    }

    /// Passes a read barrier on this node's replica of a shard, and waits for the key's write lock.
    ///
    /// # Errors
    /// [`Unavailable`](ShardError::Unavailable) also if this node does not [serve](Self::serving) the shard;
    /// [`Locked`](ShardError::Locked) after [`lock_wait`](super::ShardsConfig::lock_wait).
    pub async fn readable(&self, shard: ShardId, key: &str) -> Result<Readable, ShardError> {
        let local = self.serving(shard).ok_or(ShardError::Unavailable { shard })?;
        let replica = local.replica();
        let log_index = replica.read_barrier().await.map_err(|_| ShardError::Unavailable { shard })?;
        if let Some(holder) = replica.replicated().write_lock(key) {
            let ended = timeout(self.0.config.lock_wait, until_ended(replica, &[holder])).await;
            ended.map_err(|_| ShardError::Locked { shard })?.ok_or(ShardError::Unavailable { shard })?;
        }
        Ok(Readable { height: replica.chain().height(), log_index })
    }
}

/// Waits until none of the transactions is pending. `None` if the replica stops first.
pub(super) async fn until_ended(replica: &Replica, holders: &[TxId]) -> Option<()> {
    let mut applied = replica.heights();
    while holders.iter().any(|&holder| replica.replicated().is_pending(holder)) {
        applied.next().await?;
    }
    Some(())
}

/// Serves [`Topic::Read`].
pub(super) async fn serve(Call { shards, shard, body, .. }: Call) -> Option<Bytes> {
    let (key, chain) = (str::from_utf8(&body).ok()?, shards.serving(shard)?.replica().chain());
    let mut writer = Writer::new();
    match shards.readable(shard, key).await.map(|_| chain.get(key)) {
        Ok(Ok(None)) => writer.u8(ABSENT),
        Ok(Ok(Some(value))) => {
            writer.u8(PRESENT);
            writer.bytes(&value);
        }
        Ok(Err(error)) => {
            writer.u8(STORAGE);
            writer.str(&error.to_string());
        }
        Err(ShardError::Locked { .. }) => writer.u8(LOCKED),
        Err(_) => return None,
    }
    Some(writer.into_bytes().into())
}

fn decode(shard: ShardId, response: &[u8]) -> Result<Result<Option<Vec<u8>>, ShardError>, DecodeError> {
    let mut reader = Reader::new(response);
    Ok(match reader.u8()? {
        ABSENT => Ok(None),
        PRESENT => Ok(Some(reader.bytes()?.to_vec())),
        LOCKED => Err(ShardError::Locked { shard }),
        STORAGE => Err(ShardError::Storage { shard, reason: reader.str()?.to_owned() }),
        got => return Err(DecodeError::UnknownTag { what: "response to a read", got }),
    })
}
