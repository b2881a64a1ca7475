//! The shards of a cluster: creation, placement and routing.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::parameters::Parameters;
use super::vector::Vector;

/// Body of `POST /v1/admin/shards`, which initializes a sharded cluster.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct ShardedGenesis {
    /// Number of shards, 2 to 64. It cannot be changed later.
    pub shards: u16,
    /// The parameters of every shard's chain.
    pub parameters: Parameters,
}

impl ShardedGenesis {
    /// Combines the two.
    #[must_use]
    pub const fn new(shards: u16, parameters: Parameters) -> Self {
        Self { shards, parameters }
    }
}

/// Response of `POST /v1/admin/repair-keys`: what became of the keys that were in the wrong shard.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct RepairedKeys {
    /// Those that are now in their own shard.
    pub moved: Vec<String>,
    /// Those that were deleted from the wrong shard without being moved.
    pub discarded: Vec<String>,
    /// Those that are still in the wrong shard.
    pub left: Vec<LeftKey>,
}

/// A key that was not moved to its own shard.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct LeftKey {
    /// The key.
    pub key: String,
    /// Height of the block of shard 0 that wrote its value.
    pub height: u64,
    /// Why it was not moved.
    pub reason: String,
}

impl fmt::Display for RepairedKeys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { moved, discarded, left } = self;
        moved.iter().try_for_each(|key| writeln!(f, "moved {key:?}"))?;
        discarded.iter().try_for_each(|key| writeln!(f, "discarded {key:?}"))?;
        for LeftKey { key, height, reason } in left {
            writeln!(f, "left {key:?}, written by block {height} of shard 0: {reason}")?;
        }
        write!(f, "{} moved, {} discarded, {} left", moved.len(), discarded.len(), left.len())
    }
}

/// Response of `GET /v1/shards` and `POST /v1/admin/rebalance`. A cluster without shards reports one.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct ShardMap {
    /// Version of the placement. It grows with every change.
    pub epoch: u64,
    /// All shards, in order.
    pub shards: Vec<ShardInfo>,
}

/// One shard, as its leader or else another of its replicas sees it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct ShardInfo {
    /// Its number, from 0.
    pub shard: u16,
    /// Node id of its leader. Omitted if it has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub leader: Option<String>,
    /// Node ids of its voters.
    pub voters: Vec<String>,
    /// Node ids of its learners.
    pub learners: Vec<String>,
    /// Node ids of the voters that the placement assigns to it. They differ from `voters` while replicas move.
    pub wanted: Vec<String>,
    /// Height of its chain.
    pub height: u64,
    /// Size of one replica on disk, in bytes.
    pub bytes: u64,
    /// Number of transactions that are prepared in it.
    pub prepared: usize,
    /// Why no replica responded. Only `shard` and `wanted` are known then.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

impl ShardInfo {
    /// Whether it has a leader and exactly the voters that the placement assigns to it.
    #[must_use]
    pub fn is_settled(&self) -> bool {
        self.leader.is_some()
            && self.voters.len() == self.wanted.len()
            && self.wanted.iter().all(|node| self.voters.contains(node))
    }
}

impl fmt::Display for ShardMap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let short =
            |nodes: &[String]| nodes.iter().map(|id| format!("{id:.8}")).collect::<Vec<_>>().join(" ");
        writeln!(f, "shard  leader      height        size  prepared  voters")?;
        for info in &self.shards {
            let ShardInfo { shard, leader, voters, wanted, height, bytes, prepared, error, .. } = info;
            if let Some(error) = error {
                writeln!(f, "{shard:>5}  no response from {}: {error}", short(wanted))?;
                continue;
            }
            let (name, size) = (leader.as_deref().unwrap_or("none"), *bytes as f64 / f64::from(1 << 20));
            write!(
                f,
                "{shard:>5}  {name:<8.8}  {height:>8}  {size:>6.1} MiB  {prepared:>8}  {}",
                short(voters)
            )?;
            match leader.is_some() && !info.is_settled() {
                true => writeln!(f, " (moving to {})", short(wanted))?,
                false => writeln!(f)?,
            }
        }
        Ok(())
    }
}

/// Body of `POST /v1/route`. It has either a key or a vector.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct RouteQuery {
    /// Find the shard of this key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// Find the tag of this vector's nearest codebook entry, and the tag's shard.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub vector: Option<Vector>,
}

/// Response of `POST /v1/route`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct Route {
    /// The shard.
    pub shard: u16,
    /// For a vector: the tag, with its braces. Every key that starts with it is in that shard.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tag: Option<String>,
    /// For a vector: the index of the nearest codebook entry.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub entry: Option<u16>,
}

impl fmt::Display for Route {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "shard {}", self.shard)?;
        self.tag.iter().try_for_each(|tag| write!(f, ", tag {tag}"))
    }
}
