//! Rendezvous hashing: each shard ranks all nodes, so a new node takes replicas from the others and moves no more.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use tensor_chain::NodeId;
use tensor_chain::hash::Domain;

use crate::map::ShardId;

/// The number of voters of a shard, if the cluster has that many nodes.
pub const REPLICAS: usize = 3;

const SCORE: Domain = Domain::new("tensor-chain/placement/v1");

/// Sorts nodes by a shard's preference. The first [`REPLICAS`] are its placement, and the first is to lead it.
#[must_use]
pub fn rank(shard: ShardId, nodes: impl IntoIterator<Item = NodeId>) -> Vec<NodeId> {
    let mut nodes: Vec<_> = nodes.into_iter().collect();
    nodes.sort_by_cached_key(|node| Reverse(SCORE.hash(&[&shard.to_le_bytes(), node.as_bytes()])));
    nodes
}

/// Adds the shard's preferred candidates to `voters` until there are `count`, or no candidate is left.
pub(super) fn fill(
    shard: ShardId,
    voters: &mut BTreeSet<NodeId>,
    candidates: &BTreeSet<NodeId>,
    count: usize,
) {
    let missing = count.saturating_sub(voters.len());
    if missing > 0 {
        let ranked = rank(shard, candidates.difference(voters).copied());
        voters.extend(ranked.into_iter().take(missing));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::map::MAX_SHARDS;

    fn place(shard: ShardId, nodes: u8) -> BTreeSet<NodeId> {
        let mut voters = BTreeSet::new();
        fill(shard, &mut voters, &(0..nodes).map(|node| NodeId([node; 32])).collect(), REPLICAS);
        voters
    }

    #[test]
    fn a_new_node_takes_its_share_and_nothing_else_moves() {
        for nodes in 3..10 {
            let mut taken = 0;
            for shard in 0..MAX_SHARDS {
                let (before, after) = (place(shard, nodes), place(shard, nodes + 1));
                assert_eq!(after.len(), REPLICAS);
                assert!(after.difference(&before).all(|node| *node == NodeId([nodes; 32])));
                taken += after.difference(&before).count();
            }
            let share = usize::from(MAX_SHARDS) * REPLICAS / usize::from(nodes + 1);
            assert!(taken.abs_diff(share) <= share / 2, "{taken} of {share} with {nodes} nodes");
        }
    }
}
