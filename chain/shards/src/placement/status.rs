//! The location and health of each shard.

use std::collections::BTreeSet;

use tensor_chain::{Height, NodeId};

use super::Placement;
use super::report::Detail;
use crate::map::{ROOT, ShardId};

/// One shard, according to the map and to its leader, or else to the most advanced replica that responded.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct ShardStatus {
    /// The shard.
    pub shard: ShardId,
    /// Its leader, if one responded.
    pub leader: Option<NodeId>,
    /// Its voters.
    pub voters: Vec<NodeId>,
    /// Its learners.
    pub learners: Vec<NodeId>,
    /// The voters that the map assigns to it. Those of shard 0 are the ones that it has.
    pub wanted: Vec<NodeId>,
    /// Whether it has a leader and no move is in progress.
    pub settled: bool,
    /// The height of its tip. `None` if no replica responded.
    pub height: Option<Height>,
    /// The size of one replica's files. `None` if no replica responded.
    pub bytes: Option<u64>,
    /// The number of transactions that are prepared in it.
    pub prepared: u64,
}

/// A change of one shard's voters.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Move {
    /// The shard.
    pub shard: ShardId,
    /// The nodes that give up their replica.
    pub from: Vec<NodeId>,
    /// The nodes that get one.
    pub to: Vec<NodeId>,
}

impl Move {
    pub(super) fn between(shard: ShardId, old: &BTreeSet<NodeId>, new: &BTreeSet<NodeId>) -> Self {
        Self {
            shard,
            from: old.difference(new).copied().collect(),
            to: new.difference(old).copied().collect(),
        }
    }
}

impl Placement {
    /// Asks all members about their replicas, and returns the shards in order. Works on any node and needs no quorum.
    /// A cluster without shards has one.
    pub async fn status(&self) -> Vec<ShardStatus> {
        let reports = self.survey(Detail::Sizes).await;
        let map = self.shards.map();
        let status = |shard| {
            let replicas =
                reports.iter().filter_map(|(node, report)| Some((*node, report.replicas.get(&shard)?)));
            let best =
                replicas.filter(|(_, r)| r.is_created).max_by_key(|(_, r)| (r.term, r.leads, r.height));
            let leader = best.filter(|(_, replica)| replica.leads).map(|(node, _)| node);
            let replica = best.map(|(_, replica)| replica);
            let (voters, learners) =
                replica.map(|r| (r.voters.clone(), r.learners.clone())).unwrap_or_default();
            let map = map.as_ref().filter(|_| shard != ROOT);
            let wanted =
                map.map_or_else(|| voters.clone(), |map| map.voters(shard).iter().copied().collect());
            let is_carried_out =
                map.is_none_or(|map| replica.is_some_and(|replica| replica.settled >= map.epoch()));
            ShardStatus {
                shard,
                leader,
                settled: leader.is_some() && is_carried_out,
                voters,
                learners,
                wanted,
                height: replica.map(|replica| replica.height),
                bytes: replica.map(|replica| replica.bytes),
                prepared: replica.map_or(0, |replica| replica.prepared),
            }
        };
        (0..self.shards.count()).map(status).collect()
    }
}
