//! What makes a chain a shard: its number, and in shard 0 the map and the session ids for all shards.
//!
//! ```text
//! s   the shard's number and the number of shards; absent in an unsharded cluster
//! m   the map's epoch and its bytes
//! i   the last session id, and the offset that it was issued with
//! ```

use std::sync::Arc;

use super::apply::applied_op;
use super::chain::ReplicatedChain;
use super::control::ControlOutcome;
use super::entry::LogPosition;
use super::sessions::{self, FIRST_OFFSET_ID};
use super::two_phase::{MAX_SHARDS, ShardId};
use crate::error::ChainError;
use crate::primitives::encoding::{DecodeError, Reader, Writer};
use crate::primitives::ids::Height;
use crate::storage::error::StoreError;
use crate::storage::index::{Index, IndexOp, Keyspace};

/// Maximum bytes of the shard map.
pub const MAX_SHARD_MAP_BYTES: usize = 64 << 10;
/// Session ids skip fewer than this many when the offset changes. That leaves room for millions of new leaders.
const MAX_ID_GAP: u64 = 1 << 28;

const SHARD_KEY: &[u8] = b"s";
const MAP_KEY: &[u8] = b"m";
const ISSUED_KEY: &[u8] = b"i";

/// A chain's place in a sharded cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct ShardInfo {
    /// Its number.
    pub number: ShardId,
    /// The number of shards.
    pub count: ShardId,
}

impl ShardInfo {
    pub(super) const fn adopts_sessions(self) -> bool {
        self.number > 0
    }
}

/// The rows of this module, cached in memory.
#[derive(Debug)]
pub(super) struct Sharding {
    info: Option<ShardInfo>,
    map: Option<(u64, Arc<[u8]>)>,
    /// The last id and its offset.
    issued: Option<(u64, u64)>,
}

impl Sharding {
    pub(super) fn load(index: &dyn Index) -> Result<Self, StoreError> {
        Ok(Self {
            info: get(index, SHARD_KEY, |row| Ok(ShardInfo { number: row.u16()?, count: row.u16()? }))?,
            map: get(index, MAP_KEY, |row| Ok((row.u64()?, row.bytes()?.into())))?,
            issued: get(index, ISSUED_KEY, |row| Ok((row.u64()?, row.u64()?)))?,
        })
    }
}

fn get<T>(
    index: &dyn Index,
    key: &[u8],
    read: impl FnOnce(&mut Reader<'_>) -> Result<T, DecodeError>,
) -> Result<Option<T>, StoreError> {
    let row = index.get(Keyspace::Sessions, key)?;
    row.map(|row| read(&mut Reader::new(&row))).transpose().map_err(StoreError::Session)
}

impl ReplicatedChain {
    /// Which shard this chain is; `None` in an unsharded cluster.
    #[must_use]
    pub fn shard(&self) -> Option<ShardInfo> {
        self.control().sharding.info
    }

    /// The number of this chain and the number of shards, which is 1 in an unsharded cluster. `None` while that may
    /// still change: until a chain's first write it can become a shard, and a snapshot's blocks arrive before its rows.
    #[must_use]
    pub fn settled_shard(&self) -> Option<ShardInfo> {
        self.shard().or_else(|| {
            let has_writes = self.has_begun() && self.shard_status().height > Height::GENESIS;
            // Read again: the rest of a snapshot may have been installed meanwhile.
            self.shard().or(has_writes.then_some(ShardInfo { number: 0, count: 1 }))
        })
    }

    /// The epoch and the bytes of the shard map. Only shard 0 has one.
    #[must_use]
    pub fn shard_map(&self) -> Option<(u64, Arc<[u8]>)> {
        self.control().sharding.map.clone()
    }

    /// Whether a session id is within the range that this chain, as shard 0, has issued so far.
    ///
    /// Ask before passing an id to another shard. That shard adopts any id above the highest that it has evicted, so
    /// evicting a made-up high one would expire all sessions to come.
    #[must_use]
    pub fn has_issued(&self, client: u64) -> bool {
        self.control().sharding.issued.is_some_and(|(last, _)| (FIRST_OFFSET_ID..=last).contains(&client))
    }

    pub(super) fn become_shard(
        &self,
        position: LogPosition,
        info: ShardInfo,
    ) -> Result<ControlOutcome, ChainError> {
        if self.shard().is_some() || info.number >= info.count || info.count > MAX_SHARDS {
            self.advance(position, None)?;
            return Ok(if self.shard() == Some(info) { ControlOutcome::Done } else { ControlOutcome::Stale });
        }
        let row = [info.number.to_le_bytes(), info.count.to_le_bytes()].concat();
        self.write_row(position, SHARD_KEY, row, Vec::new())?;
        self.control().sharding.info = Some(info);
        Ok(ControlOutcome::Done)
    }

    pub(super) fn replace_map(
        &self,
        position: LogPosition,
        epoch: u64,
        map: &[u8],
    ) -> Result<ControlOutcome, ChainError> {
        let current = self.shard_map().map_or(0, |(epoch, _)| epoch);
        if current.checked_add(1) != Some(epoch) || map.len() > MAX_SHARD_MAP_BYTES {
            return self.advance(position, None).map(|()| ControlOutcome::Stale);
        }
        let mut row = Writer::new();
        row.u64(epoch);
        row.bytes(map);
        self.write_row(position, MAP_KEY, row.into_bytes(), Vec::new())?;
        self.control().sharding.map = Some((epoch, map.into()));
        Ok(ControlOutcome::Done)
    }

    /// Opens a session for all shards. Ids ascend, so that one number tells a shard which of them it may have evicted.
    /// A new offset skips some, so that a restored cluster does not issue an id again.
    pub(super) fn open_shared_session(
        &self,
        position: LogPosition,
        offset: u64,
    ) -> Result<ControlOutcome, ChainError> {
        let (index, issued) = (self.chain().store().index(), self.control().sharding.issued);
        let next = match issued {
            Some((last, same)) if same == offset => last + 1,
            _ => issued.map_or(0, |(last, _)| last + 1) + offset % MAX_ID_GAP,
        };
        let client = sessions::unused_id(index, next)?;
        let row = [client.to_le_bytes(), offset.to_le_bytes()].concat();
        self.write_row(position, ISSUED_KEY, row, sessions::open_as(index, client, position.index)?)?;
        self.control().sharding.issued = Some((client, offset));
        Ok(ControlOutcome::Session { client })
    }

    fn write_row(
        &self,
        position: LogPosition,
        key: &[u8],
        row: Vec<u8>,
        mut ops: Vec<IndexOp>,
    ) -> Result<(), StoreError> {
        ops.extend([IndexOp::put(Keyspace::Sessions, key.to_vec(), row), applied_op(position)]);
        self.chain().store().write(ops)
    }
}
