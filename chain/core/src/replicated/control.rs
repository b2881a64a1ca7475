//! The log entries added after version 1, and the state that they change. None of them creates a block.
//!
//! The state lies beside the sessions in the index, so every snapshot carries it:
//!
//! ```text
//! v   the cluster version; absent at version 1. From version 9 on, then the height up to which deltas count as forgotten
//! t   the tokens; absent until the first is created
//! z   the horizon, after the index of its entry; absent until the chain is pruned
//! ```

use std::sync::Arc;

use super::apply::applied_op;
use super::chain::ReplicatedChain;
use super::entry::{LogPosition, ReplicatedEntry};
use super::horizon::Horizon;
use super::sessions;
use super::shard::{ShardInfo, Sharding};
use super::tokens::{TokenChange, TokenRecord, TokenRefusal, Tokens};
use super::two_phase::{ShardId, TwoPhaseEntry};
use super::version::{
    self, BASES, DELTA_BLOCKS, DOCUMENTS, FAITHFUL_SUMS, FIRST_VERSION, LONG_TRANSACTIONS, SHARDS,
};
use crate::apply::{LossySums, Window};
use crate::error::ChainError;
use crate::primitives::encoding::{Decode, DecodeError, Encode, Reader, Writer};
use crate::primitives::ids::Height;
use crate::storage::error::StoreError;
use crate::storage::index::{Index, IndexOp, Keyspace};

const VERSION_KEY: &[u8] = b"v";
const TOKENS_KEY: &[u8] = b"t";

/// Any entry of the replicated log.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum LogEntry {
    /// An entry that every version supports.
    Chain(ReplicatedEntry),
    /// An entry that may be proposed only if every member supports [its version](ControlEntry::since).
    Control(ControlEntry),
    /// A step of two-phase commit. Only a [shard](ControlEntry::Shard) may get one.
    TwoPhase(TwoPhaseEntry),
}

/// A log entry that version 1 cannot decode.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum ControlEntry {
    /// Raises the cluster version. It never falls.
    Version(u32),
    /// Opens a client session. Its id is at least 2^52 and below 2^53.
    Session {
        /// Added to the entry's log index to form the id. A node draws it at random when it starts, so a cluster that
        /// was restored and uses a log index again does not issue the same id.
        offset: u64,
    },
    /// Creates or revokes a token.
    Token(TokenChange),
    /// Makes the chain a shard, for good. It must come before the first session.
    Shard {
        /// Its number, below `count`.
        number: ShardId,
        /// The number of shards, at most [`MAX_SHARDS`](super::two_phase::MAX_SHARDS).
        count: ShardId,
    },
    /// Replaces the shard map.
    ShardMap {
        /// The current epoch plus one. The first is 1.
        epoch: u64,
        /// The caller's own encoding, of at most [`MAX_SHARD_MAP_BYTES`](super::MAX_SHARD_MAP_BYTES).
        map: Vec<u8>,
    },
    /// Raises the horizon. Each node removes the older blocks in its own time.
    Prune(Horizon),
}

/// The outcome of applying a [`ControlEntry`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum ControlOutcome {
    /// The entry took effect, or had done so before.
    Done,
    /// A client session was opened.
    Session {
        /// The new client id.
        client: u64,
    },
    /// The tokens are unchanged.
    TokenRefused(TokenRefusal),
    /// The entry was ignored because the cluster version is below [`ControlEntry::since`].
    ClusterTooOld,
    /// The entry was ignored: the chain is another shard, the map has another epoch, or a limit is exceeded.
    Stale,
}

impl ControlEntry {
    /// The cluster version from which this entry takes effect.
    #[must_use]
    pub const fn since(&self) -> u32 {
        match self {
            Self::Version(_) => FIRST_VERSION,
            Self::Token(TokenChange::Create(record)) if record.is_limited() => DOCUMENTS,
            Self::Session { .. } | Self::Token(_) => 2,
            Self::Shard { .. } | Self::ShardMap { .. } => SHARDS,
            Self::Prune(_) => BASES,
        }
    }
}

/// The state that control entries change, cached in memory.
#[derive(Debug)]
pub(super) struct Control {
    pub(super) version: u32,
    /// See [`Window::DeltaBlocks`].
    deltas_known_after: Option<Height>,
    pub(super) tokens: Arc<Tokens>,
    pub(super) sharding: Sharding,
    /// With the index of its log entry.
    pub(super) horizon: Option<(u64, Horizon)>,
}

impl Control {
    pub(super) fn load(index: &dyn Index) -> Result<Self, StoreError> {
        let version = index.get(Keyspace::Sessions, VERSION_KEY)?;
        let read = |reader: &mut Reader<'_>| {
            let version = version::decode(reader)?;
            Ok((version, (version >= DELTA_BLOCKS).then(|| Height::decode(reader)).transpose()?))
        };
        let version = version.map_or(Ok((FIRST_VERSION, None)), |row| read(&mut Reader::new(&row)));
        let (version, deltas_known_after) = version.map_err(StoreError::Session)?;
        let tokens = index.get(Keyspace::Sessions, TOKENS_KEY)?;
        let tokens = tokens.map_or_else(|| Ok(Tokens::default()), |row| Tokens::from_row(&row));
        Ok(Self {
            version,
            deltas_known_after,
            tokens: Arc::new(tokens.map_err(StoreError::Session)?),
            sharding: Sharding::load(index)?,
            horizon: Horizon::load(index)?,
        })
    }
}

impl ReplicatedChain {
    /// The cluster version after the entries applied so far.
    #[must_use]
    pub fn cluster_version(&self) -> u32 {
        self.control().version
    }

    /// The limit on a transaction's age after the entries applied so far.
    pub(super) fn window(&self) -> Window {
        let control = self.control();
        match control.deltas_known_after {
            Some(known_after) => Window::DeltaBlocks { known_after },
            None if control.version >= LONG_TRANSACTIONS => Window::ForDeltas,
            None => Window::ForAll,
        }
    }

    pub(super) fn lossy_sums(&self) -> LossySums {
        if self.cluster_version() >= FAITHFUL_SUMS { LossySums::Refuse } else { LossySums::Accept }
    }

    /// The tokens after the entries applied so far.
    #[must_use]
    pub fn tokens(&self) -> Arc<Tokens> {
        Arc::clone(&self.control().tokens)
    }

    /// Applies a control entry. A refusal is part of the outcome, not an error.
    ///
    /// # Errors
    /// As [`apply`](Self::apply); also if the entry names a version that this program does not support.
    pub fn apply_control(
        &self,
        position: LogPosition,
        entry: &ControlEntry,
    ) -> Result<ControlOutcome, ChainError> {
        let (store, current) = (self.chain().store(), self.cluster_version());
        let unchanged = |outcome| self.advance(position, None).map(|()| outcome);
        let put = |key: &[u8], row| {
            store.write(vec![IndexOp::put(Keyspace::Sessions, key.to_vec(), row), applied_op(position)])
        };
        match entry {
            _ if entry.since() > current => unchanged(ControlOutcome::ClusterTooOld),
            &ControlEntry::Version(raised) if raised <= current => unchanged(ControlOutcome::Done),
            &ControlEntry::Version(raised) => {
                store.raise_format(version::check(raised).map_err(StoreError::Session)?)?;
                let window_start = (raised >= DELTA_BLOCKS).then_some(Window::start(self.chain().height()));
                let known_after = self.control().deltas_known_after.or(window_start);
                let mut row = raised.to_le_bytes().to_vec();
                row.extend(known_after.iter().flat_map(Encode::to_bytes));
                put(VERSION_KEY, row)?;
                let mut control = self.control();
                (control.version, control.deltas_known_after) = (raised, known_after);
                tracing::info!(version = raised, "raised the cluster version");
                Ok(ControlOutcome::Done)
            }
            &ControlEntry::Shard { number, count } => {
                self.become_shard(position, ShardInfo { number, count })
            }
            ControlEntry::Prune(horizon) => self.apply_horizon(position, horizon),
            ControlEntry::ShardMap { epoch, map } => self.replace_map(position, *epoch, map),
            &ControlEntry::Session { offset } if self.shard().is_some() => {
                self.open_shared_session(position, offset)
            }
            &ControlEntry::Session { offset } => {
                let client = sessions::unused_id(store.index(), offset.wrapping_add(position.index))?;
                let mut ops = sessions::open_as(store.index(), client, position.index)?;
                ops.push(applied_op(position));
                store.write(ops)?;
                Ok(ControlOutcome::Session { client })
            }
            ControlEntry::Token(change) => match self.tokens().changed(change) {
                Ok(tokens) => {
                    put(TOKENS_KEY, tokens.to_row())?;
                    // After a crash a node may serve requests before it learns that this entry was committed. It must
                    // not accept a revoked token meanwhile.
                    self.sync()?;
                    self.control().tokens = Arc::new(tokens);
                    Ok(ControlOutcome::Done)
                }
                Err(refusal) => unchanged(ControlOutcome::TokenRefused(refusal)),
            },
        }
    }
}

impl From<ReplicatedEntry> for LogEntry {
    fn from(entry: ReplicatedEntry) -> Self {
        Self::Chain(entry)
    }
}

impl From<ControlEntry> for LogEntry {
    fn from(entry: ControlEntry) -> Self {
        Self::Control(entry)
    }
}

impl From<TwoPhaseEntry> for LogEntry {
    fn from(entry: TwoPhaseEntry) -> Self {
        Self::TwoPhase(entry)
    }
}

// The tags continue those of `ReplicatedEntry`.
const VERSION: u8 = 4;
const SESSION: u8 = 5;
const CREATE_TOKEN: u8 = 6;
const REVOKE_TOKEN: u8 = 7;
const SHARD: u8 = 8;
const SHARD_MAP: u8 = 9;
const TWO_PHASE: u8 = 10;
const PRUNE: u8 = 11;

impl Encode for ControlEntry {
    fn encode(&self, writer: &mut Writer) {
        match self {
            Self::Version(version) => {
                writer.u8(VERSION);
                writer.u32(*version);
            }
            Self::Session { offset } => {
                writer.u8(SESSION);
                writer.u64(*offset);
            }
            Self::Token(TokenChange::Create(record)) => {
                writer.u8(CREATE_TOKEN);
                record.encode(writer);
            }
            Self::Token(TokenChange::Revoke { name }) => {
                writer.u8(REVOKE_TOKEN);
                writer.str(name);
            }
            Self::Shard { number, count } => {
                writer.u8(SHARD);
                writer.u16(*number);
                writer.u16(*count);
            }
            Self::ShardMap { epoch, map } => {
                writer.u8(SHARD_MAP);
                writer.varint(*epoch);
                writer.bytes(map);
            }
            Self::Prune(horizon) => {
                writer.u8(PRUNE);
                horizon.encode(writer);
            }
        }
    }
}

impl Decode for ControlEntry {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(match reader.u8()? {
            VERSION => Self::Version(version::decode(reader)?),
            SESSION => Self::Session { offset: reader.u64()? },
            CREATE_TOKEN => Self::Token(TokenChange::Create(TokenRecord::decode(reader)?)),
            REVOKE_TOKEN => Self::Token(TokenChange::Revoke { name: reader.str()?.to_owned() }),
            SHARD => Self::Shard { number: reader.u16()?, count: reader.u16()? },
            SHARD_MAP => Self::ShardMap { epoch: reader.varint()?, map: reader.bytes()?.to_vec() },
            PRUNE => Self::Prune(Horizon::decode(reader)?),
            got => return Err(DecodeError::UnknownTag { what: "entry", got }),
        })
    }
}

impl Encode for LogEntry {
    fn encode(&self, writer: &mut Writer) {
        match self {
            Self::Chain(entry) => entry.encode(writer),
            Self::Control(entry) => entry.encode(writer),
            Self::TwoPhase(entry) => {
                writer.u8(TWO_PHASE);
                entry.encode(writer);
            }
        }
    }

    fn size_hint(&self) -> usize {
        match self {
            Self::Chain(entry) => entry.size_hint(),
            Self::Control(_) => 0,
            Self::TwoPhase(entry) => entry.size_hint(),
        }
    }
}

impl Decode for LogEntry {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        match reader.clone().u8()? {
            ..VERSION => ReplicatedEntry::decode(reader).map(Self::Chain),
            TWO_PHASE => reader.u8().and_then(|_| TwoPhaseEntry::decode(reader)).map(Self::TwoPhase),
            _ => ControlEntry::decode(reader).map(Self::Control),
        }
    }
}
