//! Replica ids, and the dots (replica id and sequence number) that identify writes.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use tensor_chain::encoding::{Decode, DecodeError, Encode, Reader, Writer};

use super::{CrdtError, MAX_SEQUENCE};

/// The random name of one store. It takes a new one whenever it is opened or resynchronised.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ReplicaId(pub u64);

impl fmt::Display for ReplicaId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

/// The name of one write or deletion. As text: `00c0ffee00c0ffee-7`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Dot {
    /// The store that took the write.
    pub replica: ReplicaId,
    /// Counts that store's writes to all keys, from 1.
    pub sequence: u64,
}

impl fmt::Display for Dot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.replica, self.sequence)
    }
}

impl FromStr for Dot {
    type Err = CrdtError;

    fn from_str(text: &str) -> Result<Self, CrdtError> {
        let parse = |(replica, sequence): (&str, &str)| {
            let replica = ReplicaId(u64::from_str_radix(replica, 16).ok()?);
            Some(Self { replica, sequence: sequence.parse().ok()? })
        };
        let malformed = CrdtError::Invalid("a version looks like 00c0ffee00c0ffee-7");
        text.split_once('-').and_then(parse).ok_or(malformed)
    }
}

impl Encode for Dot {
    fn encode(&self, writer: &mut Writer) {
        writer.u64(self.replica.0);
        writer.varint(self.sequence);
    }
}

impl Decode for Dot {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self { replica: ReplicaId(reader.u64()?), sequence: decode_sequence(reader)? })
    }
}

pub(super) fn decode_sequence(reader: &mut Reader<'_>) -> Result<u64, DecodeError> {
    match reader.varint()? {
        sequence @ 1..=MAX_SEQUENCE => Ok(sequence),
        _ => Err(DecodeError::Invalid { what: "sequence number" }),
    }
}

/// A vector clock: the highest sequence number of each replica.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Frontier(BTreeMap<ReplicaId, u64>);

impl Frontier {
    /// The highest sequence number of `replica`, or 0.
    #[must_use]
    pub fn get(&self, replica: ReplicaId) -> u64 {
        self.0.get(&replica).copied().unwrap_or(0)
    }

    /// Whether `dot` is at or below the frontier.
    #[must_use]
    pub fn covers(&self, dot: Dot) -> bool {
        dot.sequence <= self.get(dot.replica)
    }

    /// Whether all of `other` is at or below the frontier. Two clocks are concurrent if neither includes the other.
    #[must_use]
    pub fn includes(&self, other: &Self) -> bool {
        other.dots().all(|dot| self.covers(dot))
    }

    /// Raises the frontier to cover `dot`.
    pub fn advance(&mut self, dot: Dot) {
        if !self.covers(dot) {
            self.0.insert(dot.replica, dot.sequence);
        }
    }

    /// The highest dot of each replica, ordered by replica.
    pub fn dots(&self) -> impl ExactSizeIterator<Item = Dot> + '_ {
        self.0.iter().map(|(&replica, &sequence)| Dot { replica, sequence })
    }

    /// Whether it covers no write.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl Extend<Dot> for Frontier {
    fn extend<I: IntoIterator<Item = Dot>>(&mut self, dots: I) {
        dots.into_iter().for_each(|dot| self.advance(dot));
    }
}

impl FromIterator<Dot> for Frontier {
    fn from_iter<I: IntoIterator<Item = Dot>>(dots: I) -> Self {
        let mut frontier = Self::default();
        frontier.extend(dots);
        frontier
    }
}

impl Encode for Frontier {
    fn encode(&self, writer: &mut Writer) {
        writer.varint(self.0.len() as u64);
        self.dots().for_each(|dot| dot.encode(writer));
    }
}

impl Decode for Frontier {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let dots = (0..reader.count(9)?).map(|_| Dot::decode(reader)).collect::<Result<Vec<_>, _>>()?;
        if !dots.is_sorted_by(|a, b| a.replica < b.replica) {
            return Err(DecodeError::Invalid { what: "order of replicas" });
        }
        Ok(dots.into_iter().collect())
    }
}
