//! Which shard of the key space a chain covers. Its blocks do not record that: shard 0 looks like an unsharded chain.

use std::fmt;
use std::str::FromStr;

use super::error::AuditError;
use crate::replicated::shard_of;
use crate::replicated::two_phase::{MAX_SHARDS, ShardId};

/// Whether a chain holds all keys or is one shard. As text it is `unsharded` or `shard N of M`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Layout {
    number: ShardId,
    count: ShardId,
}

impl Layout {
    /// A chain that holds all keys.
    pub const UNSHARDED: Self = Self { number: 0, count: 1 };

    /// Shard `number`, from 0, of `count`; `None` if there can be no such shard. Shard 0 of 1 is unsharded.
    #[must_use]
    pub const fn shard(number: ShardId, count: ShardId) -> Option<Self> {
        if number < count && count <= MAX_SHARDS { Some(Self { number, count }) } else { None }
    }

    /// The number of shards; 1 if the chain is unsharded.
    #[must_use]
    pub const fn count(self) -> ShardId {
        self.count
    }

    /// Checks that reads of the key go to this chain. No other chain can say what the key holds, even if it has a copy.
    ///
    /// # Errors
    /// The key belongs to another shard.
    pub fn check(self, key: &str) -> Result<(), AuditError> {
        match shard_of(key, self.count) {
            owner if owner == self.number => Ok(()),
            owner => Err(AuditError::OtherShard { key: key.to_owned(), owner, chain: self }),
        }
    }
}

impl fmt::Display for Layout {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::UNSHARDED => f.write_str("unsharded"),
            Self { number, count } => write!(f, "shard {number} of {count}"),
        }
    }
}

impl FromStr for Layout {
    type Err = AuditError;

    fn from_str(text: &str) -> Result<Self, AuditError> {
        let shard = || {
            let (number, count) = text.strip_prefix("shard ")?.split_once(" of ")?;
            Self::shard(number.parse().ok()?, count.parse().ok()?)
        };
        let layout = Some(shard().unwrap_or(Self::UNSHARDED)).filter(|layout| layout.to_string() == text);
        layout.ok_or_else(|| AuditError::format("layout", "expected `unsharded` or `shard N of M`"))
    }
}
