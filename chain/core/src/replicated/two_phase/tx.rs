//! A transaction across shards: its id, its participants, and the part that each of them gets.

use std::collections::BTreeSet;
use std::fmt;

use tensor_kernels::DeltaVector;

use crate::model::addition::Step;
use crate::model::changeset::{Changeset, ChangesetError};
use crate::model::operation::{MAX_BLOCK_BYTES, TransactionError, is_key};
use crate::primitives::encoding::{Encode, Writer};
use crate::primitives::hash::Domain;
use crate::primitives::ids::Height;
use crate::replicated::entry::SessionRequest;

/// The number of a shard, from 0.
pub type ShardId = u16;
/// Maximum number of shards in a cluster.
pub const MAX_SHARDS: ShardId = 64;

const TX_ID: Domain = Domain::new("tx-id");
const BALANCE: Domain = Domain::new("tx-balance");

/// Identifies a transaction in all of its shards. Shown as 32 hex digits.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TxId(pub [u8; 16]);

impl TxId {
    /// The id of a request in a session. A retry gets the same id on any node, and so continues the same transaction.
    /// A different request with the same sequence number gets another id. `parts` must be in the order of their shards.
    #[must_use]
    pub fn of_request<'p>(request: SessionRequest, parts: impl IntoIterator<Item = &'p Part>) -> Self {
        let mut writer = Writer::new();
        writer.u64(request.client);
        writer.u64(request.sequence);
        for part in parts {
            match part {
                Part::Write(changeset) => {
                    writer.bool(true);
                    writer.raw(&changeset.digest());
                }
                Part::Read { .. } | Part::Exclusive => part.encode(&mut writer),
            }
        }
        let hash = TX_ID.hash(&[writer.as_bytes()]);
        Self(std::array::from_fn(|place| hash[place]))
    }

    /// The id of the attempt that follows a [restart](super::AbortCause::Restarted). Every driver derives the same.
    #[doc(hidden)]
    #[must_use]
    pub const fn next_attempt(mut self) -> Self {
        self.0[15] = self.0[15].wrapping_add(1);
        self
    }

    /// What the ids of all attempts at one request have in common.
    #[doc(hidden)]
    #[must_use]
    pub const fn request(mut self) -> [u8; 16] {
        self.0[15] = 0;
        self.0
    }
}

impl fmt::Display for TxId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", u128::from_be_bytes(self.0))
    }
}

impl fmt::Debug for TxId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// What every participant knows about a transaction. It is enough to recover it.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Tx {
    /// From [`TxId::of_request`] in a session; otherwise unique.
    pub id: TxId,
    /// The shards that get a part.
    pub participants: BTreeSet<ShardId>,
    /// When its driver began, in milliseconds since the Unix epoch.
    pub started_ms: u64,
    /// For choosing the victim of a deadlock. A higher number is a lower priority.
    pub priority: u32,
    /// The request that it carries out. Each participant remembers the outcome in that session.
    pub session: Option<SessionRequest>,
}

impl Tx {
    /// A transaction of priority 0 without a session.
    #[must_use]
    pub fn new(id: TxId, participants: impl IntoIterator<Item = ShardId>, started_ms: u64) -> Self {
        Self { id, participants: participants.into_iter().collect(), started_ms, priority: 0, session: None }
    }

    /// The shard whose log holds the decision: the lowest participant.
    #[must_use]
    pub fn decider(&self) -> ShardId {
        self.participants.first().copied().unwrap_or_default()
    }

    /// What its commit adds to a shard's balance. Each other participant cancels one term of the decider's.
    pub(super) fn balance_in(&self, shard: ShardId) -> u128 {
        let term = |shard: ShardId| {
            let hash = BALANCE.hash(&[&self.id.0, &shard.to_le_bytes()]);
            u128::from_le_bytes(std::array::from_fn(|place| hash[place]))
        };
        match shard == self.decider() {
            true => self.participants.iter().skip(1).fold(0, |sum, &other| sum ^ term(other)),
            false => term(shard),
        }
    }
}

/// What a transaction does in one shard.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Part {
    /// It writes there, and may also have read.
    Write(Changeset),
    /// It only read there.
    Read {
        /// The keys must not have been written above this height. `None` only locks them.
        begin: Option<Height>,
        /// The keys.
        keys: BTreeSet<String>,
    },
    /// It only locks the whole shard against other parts and plain writes, for example while a backup begins.
    Exclusive,
}

impl Part {
    /// Like [`Changeset::from_steps`], but there may be no steps. Such a part has no use for a delta.
    ///
    /// # Errors
    /// A key or an operation exceeds a limit, or the part is larger than a block.
    pub fn new(
        begin: Option<Height>,
        reads: BTreeSet<String>,
        steps: Vec<Step>,
        delta: Option<DeltaVector>,
    ) -> Result<Self, ChangesetError> {
        if !steps.is_empty() {
            return Changeset::from_steps(begin, reads, steps, delta).map(Self::Write);
        }
        let part = Self::Read { begin, keys: reads };
        part.check().map(|()| part)
    }

    /// Checks the limits that a [`Changeset`] enforces by itself.
    pub(super) fn check(&self) -> Result<(), ChangesetError> {
        let Self::Read { keys, .. } = self else { return Ok(()) };
        match (keys.iter().find(|key| !is_key(key)), self.encoded_len()) {
            (Some(key), _) => Err(TransactionError::KeyLength { got: key.len() }.into()),
            (None, got) if got > MAX_BLOCK_BYTES => Err(ChangesetError::TooLarge { got }),
            (None, _) => Ok(()),
        }
    }

    pub(super) fn encoded_len(&self) -> usize {
        match self {
            Self::Write(changeset) => changeset.encoded_len(),
            Self::Read { .. } | Self::Exclusive => self.to_bytes().len(),
        }
    }

    pub(super) const fn changeset(&self) -> Option<&Changeset> {
        if let Self::Write(changeset) = self { Some(changeset) } else { None }
    }

    pub(super) fn reads(&self) -> impl Iterator<Item = &str> {
        let keys = match self {
            Self::Write(changeset) => Some(changeset.reads()),
            Self::Read { keys, .. } => Some(keys),
            Self::Exclusive => None,
        };
        keys.into_iter().flatten().map(String::as_str)
    }
}
