//! Starts, creates, deletes and stops the replicas on this node.
//!
//! The node's [inventory](tensor_cluster::inventory) records each of them. One that is recorded and missing has lost
//! its log and its vote, so it must neither found its group again nor pass for a new member.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, PoisonError, Weak};
use std::{fs, io};

use futures_util::future::{join_all, select_all};
use tensor_chain::atomic_io::sync_dir;
use tensor_chain::log::LOG_FILE_NAME;
use tensor_chain::{ChainError, Parameters, TensorChain};
use tensor_cluster::api::AdminError;
use tensor_cluster::forward::Forwarder;
use tensor_cluster::inventory::{Inventory, Item};
use tensor_cluster::{InitError, Replica, ReplicaConfig, replace_lost_replica};
use tracing::Instrument;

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

/// Returns the directory of a shard's replica, given the node's data directory.
#[must_use]
pub fn shard_dir(data: &Path, shard: ShardId) -> PathBuf {
    if shard == ROOT { data.to_owned() } else { data.join(SHARDS).join(shard.to_string()) }
}

/// Lists the shards other than 0 that have a replica in a node's data directory, in ascending order.
///
/// # Errors
/// The directory cannot be read.
pub fn shards_in(data: &Path) -> io::Result<Vec<ShardId>> {
    let present =
        |shard| shard_dir(data, shard).try_exists().map(|exists| exists.then_some(shard)).transpose();
    (1..MAX_SHARDS).filter_map(present).collect()
}

/// Lists the shards whose replicas a node has recorded and no longer has, in ascending order. An empty directory, such
/// as the mount point of an absent volume, is no replica.
///
/// # Errors
/// The directory cannot be read.
#[doc(hidden)]
pub fn lost_shards_in(data: &Path) -> io::Result<Vec<ShardId>> {
    let inventory = Inventory::of(data);
    let mut lost = Vec::new();
    for shard in 1..MAX_SHARDS {
        let has = |name| shard_dir(data, shard).join(name).try_exists();
        if inventory.contains(Item::Replica(shard))? && !has("raft")? && !has(LOG_FILE_NAME)? {
            lost.push(shard);
        }
    }
    Ok(lost)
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
        join_all(others.values().map(|local| local.replica().shutdown())).await.into_iter().collect()
    }

    pub(super) async fn open_all(&self) -> Result<(), HostError> {
        for shard in self.with_files(lost_shards_in).await? {
            self.replace_lost(shard).await?;
        }

        let present = self.with_files(|data| remove_deleted(data).and_then(|_| shards_in(data))).await?;
        // Shard 0 may not have replayed its map yet.
        let count = present.last().map_or(1, |last| last + 1).max(self.count());
        for shard in present {
            self.open_among(shard, count).await?;
        }
        Ok(())
    }

    /// Leaves an empty replica that recovers from the shard's other voters.
    async fn replace_lost(&self, shard: ShardId) -> Result<(), HostError> {
        let root = self.root().replica();
        let is_sole_voter = self.map().is_some_and(|map| map.voters(shard).iter().eq([&root.node()]));
        if is_sole_voter || !root.has_peers().await {
            return Err(HostError::Lost { shard, path: shard_dir(&self.0.config.replica.dir, shard) });
        }
        self.with_files(move |data| {
            create_replica_dir(data, shard)?;
            replace_lost_replica(&shard_dir(data, shard))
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
        self.with_files(move |data| create_replica_dir(data, shard)).await?;
        let starting = self.root().replica().start_shard(self.config_of(shard), self.link_of(shard), count);
        let started = starting.instrument(tracing::error_span!(parent: None, "shard", number = shard)).await;
        let local = Forwarder::new(started.map_err(|source| HostError::Start { shard, source })?);

        // Before any other node can reach it.
        self.with_files(move |data| {
            Inventory::of(data).add(Item::Replica(shard));
            Ok(())
        })
        .await?;
        self.0.hosted.send_modify(|hosted| drop(hosted.insert(shard, local.clone())));
        Ok(local)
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
    fs::create_dir_all(shard_dir(data, shard))?;
    sync(&data.join(SHARDS)).and_then(|()| sync(data))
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
