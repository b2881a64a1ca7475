//! Starts, creates, deletes and stops the replicas on this node.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::{Arc, PoisonError, Weak};
use std::{fs, io};

use futures_util::future::{join_all, select_all};
use tensor_chain::atomic_io::{settle_data_dir, sync_dir};
use tensor_chain::{ChainError, ChainId, Parameters, TensorChain};
use tensor_cluster::api::AdminError;
use tensor_cluster::forward::Forwarder;
use tensor_cluster::inventory::{Finding, Inventory, Item};
use tensor_cluster::{InitError, Replica, ReplicaConfig, mark_entries_as_lost};
use tracing::Instrument;

use super::folders::{self, shard_dir, shards_in, unexpected_folders};
use super::{HostError, Shards};
use crate::map::{MAX_SHARDS, ROOT, ShardId, chain_id_of};

const SHARDS: &str = "shards";
/// A replica's directory is renamed to this before it is removed, so that a crash never leaves half a replica.
const DELETED: &str = "deleted";

#[derive(Default)]
pub(super) struct Hosting {
    is_shut_down: bool,
    /// The chains of deleted replicas. Until the last reader drops one, its index may write to the old path.
    deleted: BTreeMap<ShardId, Weak<TensorChain>>,
}

impl Shards {
    /// Returns this node's replica of a shard, and first starts an empty one if there is none. An empty replica
    /// waits for its group's leader to add it.
    ///
    /// # Errors
    /// See [`HostError`].
    pub async fn open(&self, shard: ShardId) -> Result<Forwarder, HostError> {
        self.open_among(shard, self.count()).await
    }

    /// Creates the group of one of `count` shards, with this node as its only voter and with shard 0's parameters.
    /// The caller must be sure that no other node has ever created it. On this node it may be repeated, and then
    /// completes what a crash has interrupted.
    ///
    /// # Errors
    /// See [`HostError`].
    pub async fn initialize(&self, shard: ShardId, count: ShardId) -> Result<Forwarder, HostError> {
        let root = self.root().replica();
        let me = root.status().members.into_iter().find(|member| member.peer.node == root.node());
        let parameters = root.chain().params().ok().map(Parameters::from);
        let (me, parameters) = me.zip(parameters).ok_or(HostError::NotReady(shard))?;
        let local = self.open_among(shard, count).await?;
        match local.replica().initialize_with(me.peer, parameters).await {
            Ok(()) | Err(InitError::Admin(AdminError::AlreadyInitialized)) => {}
            Err(source) => return Err(HostError::Initialize { shard, source }),
        }
        match local.replica().set_shard(shard, count).await {
            Ok(true) => Ok(local),
            Ok(false) => Err(HostError::Initialize { shard, source: AdminError::AlreadyInitialized.into() }),
            Err(_) => Err(HostError::NotReady(shard)),
        }
    }

    /// Stops this node's replica of a shard and deletes its files. The caller must be sure that its removal from
    /// the group is committed: a member that forgets its log and its vote can make the group lose writes.
    ///
    /// # Errors
    /// See [`HostError`].
    pub async fn delete(&self, shard: ShardId) -> Result<(), HostError> {
        check_number(shard)?;
        let mut hosting = self.0.hosting.lock().await;
        let local = self.local(shard);
        if let Some(local) = &local {
            self.0.hosted.send_modify(|hosted| drop(hosted.remove(&shard)));
            hosting.deleted.insert(shard, Arc::downgrade(&local.replica().chain()));
            if let Err(error) = local.replica().shutdown().await {
                tracing::warn!(shard, %error, "a replica that is being deleted did not close cleanly");
            }
        }
        self.with_files(move |data| {
            // Closing its index reads and syncs files, which would keep a network thread from its heartbeats.
            drop(local);
            Inventory::of(data).remove(Item::Replica(shard))?;
            let deleted = remove_deleted(data)?;
            ignore_absent(
                fs::rename(shard_dir(data, shard), deleted).and_then(|()| sync(&data.join(SHARDS))),
            )?;
            remove_deleted(data).map(drop)
        })
        .await?;
        tracing::info!(shard, "deleted this node's replica");
        Ok(())
    }

    /// Waits until a replica other than shard 0 stops by itself, as after a disk error, and returns it.
    /// [`Replica::failure`] has the cause.
    pub async fn failed(&self) -> (ShardId, Replica) {
        let mut changes = self.watch_hosted();
        loop {
            let hosted = changes.borrow_and_update().clone();
            let stopped = |(shard, local): (ShardId, Forwarder)| {
                Box::pin(async move {
                    match shard {
                        ROOT => std::future::pending().await,
                        _ => local.replica().stopped().await,
                    }
                    (shard, local.replica().clone())
                })
            };
            // A replica leaves the list before it is stopped on purpose.
            tokio::select! {
                biased;
                _ = changes.changed() => {}
                (failed, ..) = select_all(hosted.into_iter().map(stopped)) => return failed,
            }
        }
    }

    /// Stops all replicas except shard 0, which the caller stops afterwards, and drops the handlers.
    ///
    /// # Errors
    /// A replica's storage cannot be written. The others are stopped all the same.
    pub async fn shutdown(&self) -> Result<(), ChainError> {
        let mut hosting = self.0.hosting.lock().await;
        hosting.is_shut_down = true;
        self.0.handlers.write().unwrap_or_else(PoisonError::into_inner).clear();
        let mut others = BTreeMap::new();
        self.0.hosted.send_modify(|hosted| others = hosted.split_off(&(ROOT + 1)));
        let closed = join_all(others.values().map(|local| local.replica().shutdown())).await;
        for &shard in others.keys() {
            self.update_inventory(move |data| Inventory::of(data).record_close(Item::Replica(shard))).await;
        }
        closed.into_iter().collect()
    }

    pub(super) async fn open_all(&self) -> Result<(), HostError> {
        let is_new = self.root().replica().members().await.is_ok_and(|members| members.is_empty());
        if is_new || self.map().is_some() {
            self.complete_inventory().await;
        }

        // No replica starts if one of them is in the wrong place.
        let cluster = self.cluster();
        let unexpected = self.with_files(move |data| unexpected_folders(data, cluster)).await?;
        for &(shard, finding) in &unexpected {
            if matches!(finding, Finding::Foreign(_)) {
                self.act_on(shard, finding).await?;
            }
        }

        let present = self.with_files(|data| remove_deleted(data).and_then(|_| shards_in(data))).await?;
        let held: BTreeSet<_> = unexpected.iter().map(|(shard, _)| *shard).chain(present).collect();
        // Shard 0 may not have replayed its map yet.
        let count = held.last().map_or(1, |last| last + 1).max(self.count());
        for shard in held {
            self.open_among(shard, count).await?;
        }
        Ok(())
    }

    /// Records the replicas that the map gives to this node, unless the inventory is known to be complete.
    pub(crate) async fn complete_inventory(&self) {
        let (map, node) = (self.map(), self.root().replica().node());
        self.update_inventory(move |data| folders::complete_inventory(data, map.as_deref(), node)).await;
    }

    /// Refuses a foreign folder. One that may lack entries recovers them from the shard's other voters.
    async fn act_on(&self, shard: ShardId, finding: Finding) -> Result<(), HostError> {
        let data = &self.0.config.replica.dir;
        let (path, record) = (shard_dir(data, shard), Inventory::of(data).path(Item::Replica(shard)));
        let (evidence, refusal) = match finding {
            Finding::Expected => return Ok(()),
            Finding::Foreign(found) => {
                return Err(HostError::Foreign(found.describe(data, Item::Replica(shard))));
            }
            Finding::Missing => {
                (format!("the replica in {} was missing", path.display()), HostError::Lost { shard, path })
            }
            Finding::Earlier => (
                format!("{} is not the replica that this node has used last", path.display()),
                HostError::Earlier { shard, path, record },
            ),
        };

        let root = self.root().replica();
        let is_sole_voter = self.map().is_some_and(|map| map.voters(shard).iter().eq([&root.node()]));
        if is_sole_voter || !root.has_peers().await {
            return Err(refusal);
        }
        self.with_files(move |data| {
            create_replica_dir(data, shard)?;
            mark_entries_as_lost(&shard_dir(data, shard), &evidence)
        })
        .await
    }

    /// The replica gets one `count`th of the memory budgets.
    async fn open_among(&self, shard: ShardId, count: ShardId) -> Result<Forwarder, HostError> {
        check_number(shard)?;
        let hosting = self.0.hosting.lock().await;
        if let Some(local) = self.local(shard) {
            return Ok(local);
        }
        if hosting.is_shut_down || hosting.deleted.get(&shard).is_some_and(|chain| chain.strong_count() > 0) {
            return Err(HostError::NotReady(shard));
        }
        let cluster = self.cluster();
        let finding = self.with_files(move |data| folders::examine(data, cluster, shard)).await?;
        self.act_on(shard, finding).await?;

        self.with_files(move |data| create_replica_dir(data, shard)).await?;
        let starting = self.root().replica().start_shard(self.config_of(shard), self.link_of(shard), count);
        let started = starting.instrument(tracing::error_span!(parent: None, "shard", number = shard)).await;
        let local = Forwarder::new(started.map_err(|source| HostError::Start { shard, source })?);

        // Before any other node can reach it. Until a replacement takes part, the folder that it replaces may come back.
        let record = move |data: &Path| Inventory::of(data).record(Item::Replica(shard), cluster);
        if local.replica().diagnosis().lost_entries.is_some() {
            let data = self.0.config.replica.dir.clone();
            local.replica().before_recovering(move || record(&data));
        } else {
            self.update_inventory(record).await;
        }
        self.0.hosted.send_modify(|hosted| drop(hosted.insert(shard, local.clone())));
        Ok(local)
    }

    /// The id of the cluster, which a node gives to shard 0 as that of a new chain.
    fn cluster(&self) -> ChainId {
        self.0.config.replica.chain.chain_id.unwrap_or_default()
    }

    async fn update_inventory(&self, update: impl FnOnce(&Path) + Send + 'static) {
        let updated = self.with_files(move |data| {
            update(data);
            Ok(())
        });
        if let Err(error) = updated.await {
            tracing::warn!(%error, "cannot update the inventory");
        }
    }

    fn config_of(&self, shard: ShardId) -> ReplicaConfig {
        let mut config = self.0.config.replica.clone();
        config.dir = shard_dir(&config.dir, shard);
        let cluster = self.root().replica().chain().params().ok().map(|params| params.chain_id);
        config.chain.chain_id = cluster.map(|cluster| chain_id_of(cluster, shard));
        if let Some(adjust) = &self.0.config.adjust {
            adjust(shard, &mut config);
        }
        config
    }

    /// Runs file operations on the node's data directory.
    async fn with_files<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Path) -> io::Result<T> + Send + 'static,
    ) -> Result<T, HostError> {
        let data = self.0.config.replica.dir.clone();
        let path = data.join(SHARDS);
        let done = match self.0.config.inline_io {
            true => work(&data),
            false => tokio::task::spawn_blocking(move || work(&data)).await.unwrap_or_else(|e| Err(e.into())),
        };
        done.map_err(|source| HostError::Directory { path, source })
    }
}

fn check_number(shard: ShardId) -> Result<(), HostError> {
    if (1..MAX_SHARDS).contains(&shard) { Ok(()) } else { Err(HostError::Number(shard)) }
}

fn create_replica_dir(data: &Path, shard: ShardId) -> io::Result<()> {
    settle_data_dir(&data.join(SHARDS))?;
    Ok(settle_data_dir(&shard_dir(data, shard))?)
}

/// Removes what is left of a deleted replica, and returns its path.
fn remove_deleted(data: &Path) -> io::Result<PathBuf> {
    let deleted = data.join(SHARDS).join(DELETED);
    ignore_absent(fs::remove_dir_all(&deleted)).map(|()| deleted)
}

fn ignore_absent(result: io::Result<()>) -> io::Result<()> {
    result.or_else(|error| if error.kind() == io::ErrorKind::NotFound { Ok(()) } else { Err(error) })
}

fn sync(dir: &Path) -> io::Result<()> {
    sync_dir(dir).map_err(io::Error::other)
}
