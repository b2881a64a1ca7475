//! Finds the leader of a shard by asking the nodes, and remembers it until a request to it fails.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use futures_util::stream::{FuturesUnordered, StreamExt};
use tensor_cluster::api::Peer;
use tensor_cluster::forward::Remote;
use tokio::time::Instant;

use super::{Call, Shards, Topic};
use crate::map::ShardId;

/// Pause between attempts to reach a shard.
pub(super) const RETRY_PAUSE: Duration = Duration::from_millis(20);

const FOLLOWS: &[u8] = &[0];
const LEADS: &[u8] = &[1];

/// A node that serves a shard.
pub(super) struct Host {
    pub(super) peer: Peer,
    pub(super) leads: bool,
    /// Batches the writes to it.
    pub(super) remote: Remote,
}

/// What this node knows about one shard's leader.
#[derive(Default)]
pub(super) struct Leader {
    /// The result of the last search.
    found: Mutex<Option<Arc<Host>>>,
    /// When the last search ended. Held during a search, so that waiting requests share it.
    searched: tokio::sync::Mutex<Option<Instant>>,
}

impl Leader {
    fn found(&self) -> MutexGuard<'_, Option<Arc<Host>>> {
        self.found.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Serves [`Topic::Leader`]. A leader that has lost its quorum does not count: it may have been replaced.
pub(super) async fn serve(Call { shards, shard, .. }: Call) -> Option<Bytes> {
    let local = shards.serving(shard)?;
    let replica = local.replica();
    let leads = replica.leads() && !replica.statistics().leads_alone(shards.election_timeout());
    Some(Bytes::from_static(if leads { LEADS } else { FOLLOWS }))
}

impl Shards {
    /// Returns the shard's leader or, if none is found, another node that serves the shard.
    pub(super) async fn locate(&self, shard: ShardId) -> Option<Arc<Host>> {
        let leader = self.0.leaders.get(usize::from(shard))?;
        let known = || leader.found().clone().filter(|host| host.leads);
        if let Some(host) = known() {
            return Some(host);
        }
        let asked = Instant::now();
        let mut searched = leader.searched.lock().await;
        if known().is_none() && searched.is_none_or(|ended| ended + RETRY_PAUSE <= asked) {
            let host = Box::pin(self.search(shard)).await;
            *leader.found() = host.map(Arc::new);
            *searched = Some(Instant::now());
        }
        leader.found().clone()
    }

    /// Notes that a request to this host failed.
    pub(super) fn forget(&self, shard: ShardId, host: &Arc<Host>) {
        if let Some(leader) = self.0.leaders.get(usize::from(shard)) {
            leader.found().take_if(|found| Arc::ptr_eq(found, host));
        }
    }

    /// Asks the voters in the map first. While replicas move, the leader may be any other node.
    async fn search(&self, shard: ShardId) -> Option<Host> {
        let map = self.map();
        let is_wanted = |peer: &Peer| map.as_ref().is_some_and(|map| map.voters(shard).contains(&peer.node));
        let members = self.root().replica().status().members.into_iter().map(|member| member.peer);
        let (wanted, others): (Vec<Peer>, Vec<Peer>) = members.partition(is_wanted);
        let mut follower = None;
        for peers in [wanted, others] {
            let ask = |peer: Peer| async move {
                (
                    self.call_node(&peer, shard, Topic::Leader, Bytes::new(), self.election_timeout()).await,
                    peer,
                )
            };
            let mut responses: FuturesUnordered<_> = peers.into_iter().map(ask).collect();
            while let Some((response, peer)) = responses.next().await {
                match response.as_deref() {
                    Ok(LEADS) => return Some(self.host(shard, peer, true)),
                    Ok(_) => follower = follower.or(Some(peer)),
                    Err(_) => {}
                }
            }
        }
        follower.map(|peer| self.host(shard, peer, false))
    }

    fn host(&self, shard: ShardId, peer: Peer, leads: bool) -> Host {
        let remote = Remote::new(self.link_of(shard), peer.clone(), self.0.config.replica.write_timeout);
        Host { peer, leads, remote }
    }

    fn election_timeout(&self) -> Duration {
        Duration::from_millis(self.0.config.replica.timing.election_max_ms)
    }
}
