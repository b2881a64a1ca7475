//! The map: how many shards there are, and which nodes should vote in each. It is replicated state of shard 0.

use std::collections::BTreeSet;

use tensor_chain::NodeId;
use tensor_chain::encoding::{Decode, DecodeError, Encode, Reader, Writer};

use super::{MAX_SHARDS, ShardId};

/// Maximum voters that a map lists for one shard.
pub const MAX_VOTERS: usize = 9;
const VERSION: u8 = 1;

/// The number of shards, which never changes, and the voters that each should have. A group's actual voters differ
/// while replicas move.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ShardMap {
    epoch: u64,
    voters: Vec<BTreeSet<NodeId>>,
}

/// Why there is no such map.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum MapError {
    /// Too few or too many shards.
    #[error("a cluster has 1 to {MAX_SHARDS} shards, not {0}")]
    Count(usize),
    /// A successor has another number of shards.
    #[error("the number of shards cannot be changed")]
    CountChanged,
    /// A shard has too few or too many voters.
    #[error("a shard has 1 to {MAX_VOTERS} voters, not {0}")]
    Voters(usize),
}

impl ShardMap {
    /// Returns the first map of a cluster, with one set of voters for each shard.
    ///
    /// # Errors
    /// See [`MapError`].
    pub fn new(voters: Vec<BTreeSet<NodeId>>) -> Result<Self, MapError> {
        if !(1..=usize::from(MAX_SHARDS)).contains(&voters.len()) {
            return Err(MapError::Count(voters.len()));
        }
        match voters.iter().map(BTreeSet::len).find(|len| !(1..=MAX_VOTERS).contains(len)) {
            Some(len) => Err(MapError::Voters(len)),
            None => Ok(Self { epoch: 1, voters }),
        }
    }

    /// Returns the map that follows this one, with these voters.
    ///
    /// # Errors
    /// See [`MapError`].
    pub fn with_voters(&self, voters: Vec<BTreeSet<NodeId>>) -> Result<Self, MapError> {
        if voters.len() != self.voters.len() {
            return Err(MapError::CountChanged);
        }
        Ok(Self { epoch: self.epoch.saturating_add(1), ..Self::new(voters)? })
    }

    /// Returns the map's number: 1 for the first, and one more for each successor.
    #[must_use]
    pub const fn epoch(&self) -> u64 {
        self.epoch
    }

    /// Returns the number of shards.
    #[must_use]
    pub const fn count(&self) -> ShardId {
        self.voters.len() as ShardId // at most `MAX_SHARDS`
    }

    /// Returns the nodes that should vote in a shard; none if there is no such shard.
    #[must_use]
    pub fn voters(&self, shard: ShardId) -> &BTreeSet<NodeId> {
        static NONE: BTreeSet<NodeId> = BTreeSet::new();
        self.voters.get(usize::from(shard)).unwrap_or(&NONE)
    }

    /// Returns the voters of all shards, in order.
    #[must_use]
    pub fn all_voters(&self) -> &[BTreeSet<NodeId>] {
        &self.voters
    }
}

impl Encode for ShardMap {
    fn encode(&self, writer: &mut Writer) {
        writer.u8(VERSION);
        writer.varint(self.epoch);
        writer.varint(self.voters.len() as u64);
        for voters in &self.voters {
            writer.varint(voters.len() as u64);
            voters.iter().for_each(|node| writer.raw(&node.0));
        }
    }
}

impl Decode for ShardMap {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        const INVALID: DecodeError = DecodeError::Invalid { what: "shard map" };
        match reader.u8()? {
            VERSION => {}
            got => return Err(DecodeError::UnknownTag { what: "shard map version", got }),
        }
        let (epoch, count) = (reader.varint()?, reader.count(1)?);
        let shard = |_| {
            let nodes = (0..reader.count(32)?).map(|_| reader.array().map(NodeId));
            let nodes: Vec<NodeId> = nodes.collect::<Result<_, _>>()?;
            if nodes.is_sorted_by(|a, b| a < b) { Ok(nodes.into_iter().collect()) } else { Err(INVALID) }
        };
        let voters = (0..count).map(shard).collect::<Result<_, _>>()?;
        Ok(Self { epoch, ..Self::new(voters).map_err(|_| INVALID)? })
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn nodes(bytes: &[u8]) -> BTreeSet<NodeId> {
        bytes.iter().map(|&byte| NodeId([byte; 32])).collect()
    }

    fn stored() -> Vec<u8> {
        [&[1, 2, 2, 1][..], &[5; 32], &[2], &[5; 32], &[6; 32]].concat()
    }

    #[test]
    fn the_format_is_stable_and_limits_hold() {
        let first = ShardMap::new(vec![nodes(&[5]); 2]).unwrap();
        let second = first.with_voters(vec![nodes(&[5]), nodes(&[6, 5])]).unwrap();
        assert_eq!(second.to_bytes(), stored());
        assert_eq!(ShardMap::from_bytes(&stored()), Ok(second));
        assert_eq!(first.with_voters(vec![nodes(&[5])]), Err(MapError::CountChanged));
        assert_eq!(ShardMap::new(vec![nodes(&[5]); 65]), Err(MapError::Count(65)));
        assert_eq!(ShardMap::new(vec![nodes(&[])]), Err(MapError::Voters(0)));
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: prop::test_runner::RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn damaged_bytes_are_refused_or_canonical(place in 0..stored().len(), byte: u8, cut in 0..3_usize) {
            let mut bytes = stored();
            bytes[place] = byte;
            bytes.truncate(bytes.len() - cut);
            if let Ok(map) = ShardMap::from_bytes(&bytes) {
                prop_assert_eq!(map.to_bytes(), bytes);
            }
        }
    }
}
