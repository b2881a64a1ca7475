//! Brings the members of the groups that this node leads in line with the map, one change at a time.

use std::sync::Arc;

use futures_util::future::join_all;
use tensor_chain::NodeId;
use tensor_cluster::Replica;
use tensor_cluster::api::{AdminError, Member, Peer, ReplicaStatus};
use tokio::time::timeout;

use super::Placement;
use super::rendezvous::rank;
use super::report::{Detail, NodeReport};
use crate::map::{ROOT, ShardId, ShardMap};

/// A replica that lacks this many entries, or blocks, neither votes nor leads yet: writes might have to wait for it.
const MAX_LAG: u64 = 100;

#[derive(Debug, PartialEq, Eq)]
enum Change {
    /// Records the addresses that a member has in shard 0.
    Relocate(Peer),
    Add(Peer),
    Promote(NodeId),
    Remove(NodeId),
    /// The leader is to leave. Its successor removes it.
    HandOver,
}

/// The changes that `leader` can make now, most urgent first. No voter leaves until all wanted ones vote.
fn changes(leader: NodeId, group: &[Member], wanted: &[NodeId], cluster: &[Member]) -> Vec<Change> {
    let find = |members: &[Member], node| members.iter().find(|member| member.peer.node == node).cloned();
    let mut changes = Vec::new();
    for member in group {
        let moved = find(cluster, member.peer.node).filter(|known| known.peer != member.peer);
        changes.extend(moved.map(|known| Change::Relocate(known.peer)));
    }
    let mut is_complete = true;
    for &node in wanted {
        match find(group, node) {
            Some(Member { voter: true, .. }) => continue,
            Some(_) => changes.push(Change::Promote(node)),
            None => changes.extend(find(cluster, node).map(|known| Change::Add(known.peer))),
        }
        is_complete = false;
    }
    let may_leave = |member: &&Member| !wanted.contains(&member.peer.node) && (is_complete || !member.voter);
    let leaving = group.iter().filter(may_leave).map(|member| member.peer.node);
    changes.extend(leaving.map(|node| if node == leader { Change::HandOver } else { Change::Remove(node) }));
    changes
}

impl Placement {
    pub(super) async fn lead(&self, map: Arc<ShardMap>) {
        let led = self
            .shards
            .hosted()
            .into_iter()
            .filter(|(shard, local)| *shard != ROOT && local.replica().leads());
        let (map, cluster) = (&*map, &self.root().status().members);
        join_all(led.map(|(shard, local)| async move {
            if let Err(error) = self.step(shard, local.replica(), map, cluster).await {
                tracing::debug!(shard, %error, "cannot move a replica yet");
            }
        }))
        .await;
    }

    async fn step(
        &self,
        shard: ShardId,
        group: &Replica,
        map: &ShardMap,
        cluster: &[Member],
    ) -> Result<(), AdminError> {
        if group.replicated().shard().is_none() || group.finish_membership_change().await? {
            return Ok(());
        }
        let (status, wanted) = (group.status(), map.voters(shard).iter().copied().collect::<Vec<_>>());
        let changes = changes(status.node, &status.members, &wanted, cluster);
        if changes.is_empty() {
            return self.settle(shard, group, &status, map).await;
        }
        if !self.is_current(map).await {
            return Ok(());
        }
        for change in changes {
            match &change {
                Change::Relocate(peer) => group.update_addresses(peer.clone()).await?,
                Change::Add(peer) if self.is_ready(peer.node, shard, map).await => {
                    group.add_learner(peer.clone()).await?
                }
                Change::Promote(node) if self.keeps_up(shard, group, *node).await => {
                    // Forced only past the cooldown between an operator's changes. The quorum is still checked.
                    group.promote_by_force(*node).await?;
                    self.progress.lock().grown.insert(shard);
                }
                Change::Remove(node) => {
                    group.check_removal(*node).await?;
                    group.remove(*node).await?;
                }
                Change::HandOver => self.hand_over(shard, group, map).await?,
                Change::Add(_) | Change::Promote(_) => continue,
            }
            tracing::info!(shard, ?change, "changed a shard's members");
            break;
        }
        Ok(())
    }

    /// Records that the map is carried out, once the membership in `status` is committed.
    async fn settle(
        &self,
        shard: ShardId,
        group: &Replica,
        status: &ReplicaStatus,
        map: &ShardMap,
    ) -> Result<(), AdminError> {
        let is_settled = self.progress.lock().settled.get(&shard) == Some(&map.epoch());
        // A map can name a node that has left the cluster, which no change can add.
        if is_settled || status.members.len() != map.voters(shard).len() {
            return Ok(());
        }
        // Spreads the leaders. Only after a move, so that it never undoes a transfer away from a slow or stopping node.
        if self.progress.lock().grown.remove(&shard) {
            return self.hand_over(shard, group, map).await;
        }
        let mut watch = group.watch();
        let committed = watch.until(|now| now.term != status.term || now.applied >= status.last_log);
        let now = timeout(self.peer_timeout(), committed).await.ok().flatten();
        if now.is_some_and(|now| now.term == status.term && now.members == status.members) {
            self.progress.lock().settled.insert(shard, map.epoch());
        }
        Ok(())
    }

    /// Transfers the leadership to the shard's most preferred voter that keeps up, which may be this node.
    async fn hand_over(&self, shard: ShardId, group: &Replica, map: &ShardMap) -> Result<(), AdminError> {
        self.progress.lock().grown.remove(&shard);
        for heir in rank(shard, map.voters(shard).iter().copied()) {
            if heir == group.node() || self.keeps_up(shard, group, heir).await {
                return group.transfer_leader(heir).await;
            }
        }
        Err(AdminError::NoVoters)
    }

    async fn is_ready(&self, node: NodeId, shard: ShardId, map: &ShardMap) -> bool {
        let report = self.ask(node, Detail::Groups).await;
        report.is_some_and(|report| report.epoch == map.epoch() && report.replicas.contains_key(&shard))
    }

    /// A new replica has the log long before it has applied it, and as a leader it would serve nothing until then.
    async fn keeps_up(&self, shard: ShardId, group: &Replica, node: NodeId) -> bool {
        let has_log = group.statistics().followers.iter().any(|follower| {
            follower.node == node
                && follower.lag < MAX_LAG
                && follower.last_contact.is_some_and(|last| last < self.peer_timeout())
        });
        let height = group.status().height.0;
        let has_applied = |report: NodeReport| {
            report.replicas.get(&shard).is_some_and(|there| height.saturating_sub(there.height.0) < MAX_LAG)
        };
        has_log && self.ask(node, Detail::Groups).await.is_some_and(has_applied)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(id: u8, voter: bool) -> Member {
        let address = format!("node-{id}:1");
        Member { peer: Peer { node: node(id), peer_address: address.clone(), http_address: address }, voter }
    }

    const fn node(id: u8) -> NodeId {
        NodeId([id; 32])
    }

    #[test]
    fn a_voter_leaves_only_after_its_replacement_votes() {
        let cluster = [1, 2, 3, 4, 5].map(|id| member(id, true));
        let next = |leader, more: &[Member]| {
            changes(node(leader), &[&cluster[..3], more].concat(), &[2, 3, 4].map(node), &cluster)
        };
        assert_eq!(next(2, &[]), [Change::Add(member(4, false).peer)]);
        assert_eq!(next(2, &[member(4, false)]), [Change::Promote(node(4))]);
        assert_eq!(next(2, &[member(4, true)]), [Change::Remove(node(1))]);
        assert_eq!(next(1, &[member(4, true)]), [Change::HandOver]);
        let abandoned = [Change::Add(member(4, false).peer), Change::Remove(node(5))];
        assert_eq!(next(2, &[member(5, false)]), abandoned, "the learner of an earlier map");
    }

    #[test]
    fn addresses_follow_shard_0() {
        let (old, mut new) = (member(1, true), member(1, true));
        new.peer.peer_address = "elsewhere:1".to_owned();
        assert_eq!(changes(node(1), &[old], &[node(1)], &[new.clone()]), [Change::Relocate(new.peer)]);
    }
}
