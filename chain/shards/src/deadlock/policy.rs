//! Which transaction of a cycle is aborted.

use std::fmt;
use std::str::FromStr;

/// What a [`VictimPolicy`] knows about a transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Weight {
    /// When its commit started, in milliseconds since 1970.
    pub started_ms: u64,
    /// Its priority. A higher number is a lower priority.
    pub priority: u32,
    /// The number of locks that it holds in all shards.
    pub locks: u64,
}

/// Chooses the victim of a deadlock. Among equals it is the transaction with the highest id.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[non_exhaustive]
pub enum VictimPolicy {
    /// The one that started last.
    #[default]
    Youngest,
    /// The one that started first.
    Oldest,
    /// The one with the lowest priority.
    LowestPriority,
    /// The one that holds the most locks.
    MostLocks,
}

/// The text names no [`VictimPolicy`].
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("unknown victim policy {0:?}: expected youngest, oldest, lowest-priority or most-locks")]
pub struct UnknownPolicy(String);

impl VictimPolicy {
    /// Every policy.
    pub const ALL: [Self; 4] = [Self::Youngest, Self::Oldest, Self::LowestPriority, Self::MostLocks];

    /// Its name in settings.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Youngest => "youngest",
            Self::Oldest => "oldest",
            Self::LowestPriority => "lowest-priority",
            Self::MostLocks => "most-locks",
        }
    }

    /// The transaction with the highest score is the victim.
    pub(super) fn score(self, weight: Weight) -> u64 {
        match self {
            Self::Youngest => weight.started_ms,
            Self::Oldest => u64::MAX - weight.started_ms,
            Self::LowestPriority => u64::from(weight.priority),
            Self::MostLocks => weight.locks,
        }
    }
}

impl fmt::Display for VictimPolicy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for VictimPolicy {
    type Err = UnknownPolicy;

    fn from_str(text: &str) -> Result<Self, UnknownPolicy> {
        Self::ALL
            .into_iter()
            .find(|policy| policy.name() == text)
            .ok_or_else(|| UnknownPolicy(text.to_owned()))
    }
}
