//! Starts and deletes this node's replicas.
//!
//! A member of a Raft group must never lose its log, so deleting and adding exclude each other through the map's
//! epoch. A node deletes a replica only after the group's leader has carried out a map that is at least as new as
//! its own. A leader adds a node only after that node has begun to follow the same map.

use std::sync::Arc;

use futures_util::future::join_all;

use super::{FIRST_EPOCH, Placement};
use crate::groups::HostError;
use crate::map::{ShardId, ShardMap};

impl Placement {
    pub(super) async fn host(&self, map: Arc<ShardMap>) {
        if self.progress.lock().hosting == 0 {
            // Shard 0 may not have replayed its map when the node started.
            self.shards.complete_inventory().await;
        }
        let me = self.root().node();
        let (wanted, others): (Vec<_>, Vec<_>) =
            (1..map.count()).partition(|&shard| map.voters(shard).contains(&me));
        join_all(wanted.into_iter().map(|shard| self.start(shard, &map))).await;
        self.progress.lock().hosting = map.epoch();
        let unwanted = others.into_iter().filter(|&shard| self.shards.local(shard).is_some());
        join_all(unwanted.map(|shard| self.delete_if_removed(shard, &map))).await;
    }

    pub(super) fn is_created(&self, shard: ShardId) -> bool {
        self.shards.local(shard).is_some_and(|local| local.replica().replicated().shard().is_some())
    }

    async fn start(&self, shard: ShardId, map: &ShardMap) {
        // The first map names one node, and is not replaced until all groups exist. So while it is current, no replica
        // has been deleted, and a group that is not here does not exist. A node that has lost one does not start.
        let started =
            match map.epoch() == FIRST_EPOCH && !self.is_created(shard) && self.is_current(map).await {
                true => self.shards.initialize(shard, map.count()).await,
                false => self.shards.open(shard).await,
            };
        match started {
            Ok(_) | Err(HostError::NotReady(_)) => {}
            Err(error) => {
                tracing::error!(shard, %error, "cannot start a replica; retrying");
                tokio::time::sleep(self.peer_timeout()).await;
            }
        }
    }

    async fn delete_if_removed(&self, shard: ShardId, map: &ShardMap) {
        if self.has_released(shard, self.root().node(), map.epoch()).await && self.is_current(map).await {
            self.progress.lock().settled.remove(&shard);
            if let Err(error) = self.shards.delete(shard).await {
                tracing::error!(shard, %error, "cannot delete a replica that is no longer used");
            }
        }
    }
}
