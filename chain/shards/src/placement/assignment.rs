//! Creates and changes the map, on the leader of shard 0.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use tensor_chain::{Height, NodeId};
use tensor_cluster::ShardingError;
use tensor_cluster::api::{AdminError, Member, SubmitError};
use tokio::time::{Instant, sleep, timeout};

use super::rendezvous::{REPLICAS, fill};
use super::report::Detail;
use super::{FIRST_EPOCH, Move, Placement, PlacementError};
use crate::map::{MAX_SHARDS, MAX_VOTERS, ROOT, ShardId, ShardMap};

/// A removal that nobody repeats for this long is given up, so that shards which it left short of voters get them back.
const REMOVAL_EXPIRY: Duration = Duration::from_secs(30);

/// The voters of each shard.
type Voters = Vec<BTreeSet<NodeId>>;

fn ids<'m>(members: impl IntoIterator<Item = &'m Member>) -> BTreeSet<NodeId> {
    members.into_iter().map(|member| member.peer.node).collect()
}

impl Placement {
    /// Checks the number of shards of a new cluster.
    ///
    /// # Errors
    /// [`PlacementError::Count`].
    pub fn check_count(count: ShardId) -> Result<(), PlacementError> {
        if (2..=MAX_SHARDS).contains(&count) { Ok(()) } else { Err(PlacementError::Count(count)) }
    }

    /// Divides a cluster that has just been initialized into `count` shards, all on this node, and waits until they
    /// exist. Once the map is committed they are created even if the node restarts.
    ///
    /// # Errors
    /// The count is out of range, or the cluster has shards, data or other members.
    pub async fn create(&self, count: ShardId) -> Result<(), PlacementError> {
        Self::check_count(count)?;
        let changing = self.leaving.lock().await;
        let (map, status) = (self.current_map().await?, self.root().status());
        // The count is fixed just before the first map, so an interrupted attempt can have left only the count.
        match self.shards.count() {
            1 if status.height > Height(0) || status.members.len() > 1 => return Err(PlacementError::InUse),
            fixed if fixed != 1 && fixed != count => return Err(PlacementError::OtherCount(fixed)),
            _ if map.is_some() => return Err(AdminError::AlreadyInitialized.into()),
            _ => self.commit(&ShardMap::new(vec![BTreeSet::from([status.node]); count.into()])?).await?,
        }
        drop(changing);
        let created = async {
            while !(1..count).all(|shard| self.is_created(shard)) {
                sleep(self.interval() / 4).await;
            }
        };
        timeout(self.shards.config().replica.write_timeout, created)
            .await
            .map_err(|_| AdminError::Unknown.into())
    }

    /// Assigns every shard but 0 to its preferred nodes among all members, learners of shard 0 included, and cancels
    /// unfinished removals. Returns once the map is committed; [`status`](Self::status) shows the moves' progress.
    ///
    /// # Errors
    /// This node does not lead shard 0, the cluster has no shards, or a member is unreachable.
    pub async fn rebalance(&self) -> Result<Vec<Move>, PlacementError> {
        let mut leaving = self.leaving.lock().await;
        let map = self.current_map().await?.ok_or(PlacementError::NotSharded)?;
        let members = ids(&self.root().status().members);
        let reports = self.survey(Detail::Groups).await;
        if let Some(silent) = members.iter().find(|node| !reports.contains_key(node)) {
            return Err(PlacementError::Unreachable(*silent));
        }
        leaving.clear();
        let mut voters = map.all_voters().to_vec();
        for (shard, voters) in (0..).zip(&mut voters).skip(1) {
            voters.clear();
            fill(shard, voters, &members, REPLICAS);
        }
        self.assign(&map, voters).await
    }

    /// Reassigns a member's replicas, and waits until no shard but 0 needs it. It may then be removed from shard 0.
    /// Does nothing in a cluster without shards.
    ///
    /// # Errors
    /// This node does not lead shard 0, or the replicas have not moved `within` the timeout.
    pub async fn evacuate(&self, node: NodeId, within: Duration) -> Result<(), PlacementError> {
        if self.shards.map().is_none() {
            return Ok(());
        }
        let mut leaving = self.leaving.lock().await;
        let map = self.current_map().await?.ok_or(PlacementError::NotSharded)?;
        leaving.insert(node, Instant::now() + within.min(Duration::from_secs(86_400)));
        self.assign(&map, self.repaired(&map, &leaving)).await?;
        drop(leaving);
        let epoch = self.shards.map().map_or(map.epoch(), |map| map.epoch());
        let mut shards: Vec<ShardId> = (1..map.count()).collect();
        let released = async {
            while !shards.is_empty() {
                let needs =
                    |&shard| async move { (!self.has_released(shard, node, epoch).await).then_some(shard) };
                shards = join_all(shards.iter().map(needs)).await.into_iter().flatten().collect();
                sleep(self.interval()).await;
            }
        };
        if timeout(within, released).await.is_err() && !shards.is_empty() {
            return Err(PlacementError::Moving { node, shards });
        }
        // Once removed it can no longer learn that its files are unused. This is best effort: it may be down.
        let deleted = async {
            while self.ask(node, Detail::Groups).await.is_some_and(|report| report.replicas.len() > 1) {
                sleep(self.interval()).await;
            }
        };
        let _ = timeout(self.peer_timeout().min(within), deleted).await;
        Ok(())
    }

    /// Gives up [evacuating](Self::evacuate) a member. Shards that it left short of voters get it back.
    #[doc(hidden)]
    pub async fn cancel_evacuation(&self, node: NodeId) {
        self.leaving.lock().await.remove(&node);
    }

    /// Gives shards with too few voters more, and replaces those that are no longer members.
    pub(super) async fn follow_members(&self, map: Arc<ShardMap>) {
        let mut leaving = self.leaving.lock().await;
        if !self.root().leads() {
            return leaving.clear();
        }
        let members = ids(&self.root().status().members);
        leaving.retain(|node, asked| members.contains(node) && asked.elapsed() < REMOVAL_EXPIRY);
        let voters = self.repaired(&map, &leaving);
        if let Err(error) = self.assign(&map, voters).await {
            tracing::debug!(%error, "cannot change the shard map yet");
        }
    }

    /// The least change that fits the map to the members. Shards grow only onto voters of shard 0, because an operator
    /// has chosen those. Any member can replace one that leaves.
    fn repaired(&self, map: &ShardMap, leaving: &BTreeMap<NodeId, Instant>) -> Voters {
        let members = self.root().status().members;
        let root_voters = ids(members.iter().filter(|member| member.voter));
        let staying = &ids(&members) - &leaving.keys().copied().collect();
        let followers = self.root().statistics().followers.into_iter();
        let silent = followers.filter(|node| node.last_contact.is_none_or(|last| last > self.peer_timeout()));
        let available = &staying - &silent.map(|follower| follower.node).collect();
        let chosen = &available & &root_voters;
        let repair = |(shard, old): (ShardId, BTreeSet<NodeId>)| {
            if shard == ROOT {
                return root_voters.iter().copied().take(MAX_VOTERS).collect();
            }
            let mut voters = &old & &staying;
            fill(shard, &mut voters, &chosen, REPLICAS);
            fill(shard, &mut voters, &available, old.len());
            if voters.is_empty() { old } else { voters }
        };
        (0..).zip(map.all_voters().iter().cloned()).map(repair).collect()
    }

    /// Commits the successor of `map`, unless it would be the same.
    async fn assign(&self, map: &ShardMap, voters: Voters) -> Result<Vec<Move>, PlacementError> {
        let changed = (0..).zip(map.all_voters()).zip(&voters).filter(|((_, old), new)| old != new);
        let moves: Vec<_> = changed.map(|((shard, old), new)| Move::between(shard, old, new)).collect();
        if moves.is_empty() {
            return Ok(moves);
        }
        if map.epoch() == FIRST_EPOCH {
            let reports = self.survey(Detail::Groups).await;
            let exists =
                |shard| reports.values().filter_map(|node| node.replicas.get(&shard)).any(|r| r.is_created);
            if !(0..map.count()).all(exists) {
                return Err(PlacementError::Creating);
            }
        }
        self.commit(&map.with_voters(voters)?).await?;
        tracing::info!(epoch = map.epoch() + 1, shards = moves.len(), "changed the shard map");
        Ok(moves)
    }

    async fn commit(&self, map: &ShardMap) -> Result<(), PlacementError> {
        let error = match self.shards.set_map(map).await {
            Ok(true) => return Ok(()),
            Ok(false) => AdminError::MembershipChangeInProgress { log_index: None },
            Err(ShardingError::Submit(SubmitError::NotLeader { leader })) => AdminError::NotLeader { leader },
            Err(ShardingError::Submit(SubmitError::Retry)) => AdminError::NotLeader { leader: None },
            Err(ShardingError::Submit(SubmitError::Unknown)) => AdminError::Unknown,
            Err(error) => return Err(PlacementError::Sharding(error)),
        };
        Err(error.into())
    }

    async fn current_map(&self) -> Result<Option<Arc<ShardMap>>, AdminError> {
        let status = self.root().status();
        if !status.leads() {
            return Err(AdminError::NotLeader { leader: status.leader });
        }
        self.root().read_barrier().await.map_err(|_| AdminError::NotLeader { leader: None })?;
        Ok(self.shards.map())
    }
}
