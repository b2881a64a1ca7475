//! What a reader sees of an entry.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::fmt;

use super::{Dot, Entry, Frontier, Vector};
use crate::clock::Stamp;

/// Concurrent versions of a pattern conflict if the cosine of their vectors is below this.
pub const CONFLICT_BELOW_COSINE: f64 = 0.8;

/// The type of a value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Kind {
    /// A sum of additions of either sign.
    Counter = 0,
    /// Bytes; the last writer wins.
    Register = 1,
    /// Appended items, in one causal order.
    Log = 2,
    /// A vector with a confidence and citations.
    Pattern = 3,
}

impl Kind {
    /// All types, in order of precedence.
    pub const ALL: [Self; 4] = [Self::Counter, Self::Register, Self::Log, Self::Pattern];

    /// The name in lower case.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Counter => "counter",
            Self::Register => "register",
            Self::Log => "log",
            Self::Pattern => "pattern",
        }
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// The value of a key.
#[derive(Debug, Clone, PartialEq)]
pub enum Value {
    /// The sum of the additions that no deletion has seen.
    Counter(i128),
    /// The latest value by stamp, then by replica id.
    Register(Vec<u8>),
    /// The items by stamp, then by dot. An item comes after all those that its writer had seen.
    Log(Vec<LogItem>),
    /// A pattern.
    Pattern(Pattern),
}

impl Value {
    /// Its type.
    #[must_use]
    pub const fn kind(&self) -> Kind {
        match self {
            Self::Counter(_) => Kind::Counter,
            Self::Register(_) => Kind::Register,
            Self::Log(_) => Kind::Log,
            Self::Pattern(_) => Kind::Pattern,
        }
    }
}

/// One item of a log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogItem {
    /// The append that wrote it.
    pub dot: Dot,
    /// When it was appended.
    pub stamp: Stamp,
    /// What was appended.
    pub value: Vec<u8>,
}

/// A pattern, with all versions that were written concurrently.
#[derive(Debug, Clone, PartialEq)]
pub struct Pattern {
    /// The version with the highest confidence, then the most citations, then the latest stamp and dot.
    pub winner: Version,
    /// The other concurrent versions, best first. The next write replaces them along with the winner.
    pub others: Vec<Version>,
    /// The citations of all versions, sorted.
    pub citations: Vec<String>,
    /// The latest write of each replica. Replaced writes leave it when their tombstones are collected.
    pub clock: Frontier,
    /// The stamp of the first write.
    pub created: Stamp,
    /// The stamp of the latest write.
    pub updated: Stamp,
}

/// One write of a pattern.
#[derive(Debug, Clone, PartialEq)]
pub struct Version {
    /// Names the version.
    pub dot: Dot,
    /// When it was written.
    pub stamp: Stamp,
    /// The vector as stored.
    pub vector: Vector,
    /// From 0 to 1.
    pub confidence: f64,
}

impl Pattern {
    /// The winner, then the other versions.
    pub fn versions(&self) -> impl Iterator<Item = &Version> {
        std::iter::once(&self.winner).chain(&self.others)
    }

    /// The versions that conflict with the winner: their vectors have another dimension, or a cosine below
    /// [`CONFLICT_BELOW_COSINE`].
    pub fn conflicts(&self) -> impl Iterator<Item = &Version> {
        let winner = &self.winner.vector;
        self.others.iter().filter(move |other| {
            other.vector != *winner
                && other.vector.cosine(winner).is_none_or(|cosine| cosine < CONFLICT_BELOW_COSINE)
        })
    }

    /// Whether there are [`conflicts`](Self::conflicts).
    #[must_use]
    pub fn has_conflict(&self) -> bool {
        self.conflicts().next().is_some()
    }
}

impl Entry {
    /// The type of [`value`](Self::value).
    #[must_use]
    pub fn kind(&self) -> Option<Kind> {
        self.cells.iter().find(|(_, cell)| cell.update.is_some()).map(|(id, _)| id.kind)
    }

    /// The value, unless it was deleted: the first of [`values`](Self::values).
    #[must_use]
    pub fn value(&self) -> Option<Value> {
        self.value_of(self.kind()?)
    }

    /// One value for each type that the key holds, in the order of [`Kind::ALL`]. There are several only if nodes
    /// created the key concurrently with different types.
    pub fn values(&self) -> impl Iterator<Item = Value> + '_ {
        Kind::ALL.into_iter().filter_map(|kind| self.value_of(kind))
    }

    /// The value of one type.
    #[must_use]
    pub fn value_of(&self, kind: Kind) -> Option<Value> {
        match kind {
            Kind::Counter => self.counter().map(Value::Counter),
            Kind::Register => self.register().map(Value::Register),
            Kind::Log => self.log().map(Value::Log),
            Kind::Pattern => self.pattern().map(Value::Pattern),
        }
    }

    /// The pattern that the key holds.
    #[must_use]
    pub fn pattern(&self) -> Option<Pattern> {
        let mut live: Vec<_> = self
            .live(Kind::Pattern)
            .filter_map(|(dot, update)| Some((dot, update.stamp, update.pattern()?)))
            .collect();
        live.sort_by_key(|&(dot, stamp, content)| {
            Reverse((content.confidence, content.citations.len(), stamp, dot))
        });
        let mut versions = live.iter().map(|&(dot, stamp, content)| Version {
            dot,
            stamp,
            vector: content.vector.clone(),
            confidence: f64::from_bits(content.confidence),
        });
        let citations: BTreeSet<_> = live.iter().flat_map(|(_, _, content)| &content.citations).collect();
        Some(Pattern {
            winner: versions.next()?,
            others: versions.collect(),
            citations: citations.into_iter().cloned().collect(),
            clock: self.cells_of(Kind::Pattern).map(|(id, cell)| id.dot(cell.sequence())).collect(),
            created: live.iter().map(|(_, _, content)| content.created).min()?,
            updated: live.iter().map(|&(_, stamp, _)| stamp).max()?,
        })
    }

    fn counter(&self) -> Option<i128> {
        let shares = self.cells_of(Kind::Counter).filter_map(|(_, cell)| {
            Some(cell.update.as_ref()?.total()? - cell.removal.map_or(0, |removal| removal.total))
        });
        shares.reduce(i128::saturating_add)
    }

    fn register(&self) -> Option<Vec<u8>> {
        let (_, latest) = self.live(Kind::Register).max_by_key(|&(dot, update)| (update.stamp, dot))?;
        latest.bytes().map(<[u8]>::to_vec)
    }

    fn log(&self) -> Option<Vec<LogItem>> {
        let mut items: Vec<_> = self
            .live(Kind::Log)
            .filter_map(|(dot, update)| {
                Some(LogItem { dot, stamp: update.stamp, value: update.bytes()?.to_vec() })
            })
            .collect();
        items.sort_by_key(LogItem::position);
        (!items.is_empty()).then_some(items)
    }
}
