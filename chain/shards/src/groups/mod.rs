//! The Raft groups of a sharded cluster, as one node sees them.
//!
//! Shard 0 is the node's own [`Forwarder`]. The other shards that the node hosts are replicas in
//! `DATA/shards/N`, which share its identity and its connections. [`Shards`] reaches every shard, hosted or not.

mod calls;
mod error;
mod folders;
mod hosting;
mod leaders;
mod link;
mod reads;
#[cfg(test)]
mod tests;
mod turns;
mod writes;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex, PoisonError, RwLock};
use std::time::Duration;

use tensor_chain::encoding::{Decode, Encode};
use tensor_cluster::forward::Forwarder;
use tensor_cluster::link::PeerLink;
use tensor_cluster::multiplexer::ServiceId;
use tensor_cluster::{Replica, ReplicaConfig, ShardingError};
use tokio::sync::watch;

pub use self::calls::{Call, Handler, MAX_REQUEST_BYTES, MAX_RESPONSE_BYTES, Topic};
pub use self::error::{HostError, ShardError};
pub use self::folders::{shard_dir, shards_in};
#[doc(hidden)]
pub use self::folders::{unexpected_folders, unrecorded_shards};
pub use self::reads::Readable;
use crate::map::{MAX_SHARDS, ROOT, ShardId, ShardMap, shard_of};

/// The [write timeout](ReplicaConfig::write_timeout) that the timeouts of steps and cuts are chosen for.
const DEFAULT_WRITE_TIMEOUT: Duration = Duration::from_secs(10);
/// Limits how long the hold of a crashed node can delay commits.
const MAX_STRETCH: f64 = 10.0;

/// The replicas on one node, including shard 0.
pub type Hosted = BTreeMap<ShardId, Forwarder>;

/// Changes the settings of one shard's replica before it starts.
pub type Adjust = Arc<dyn Fn(ShardId, &mut ReplicaConfig) + Send + Sync>;

/// Settings of [`Shards`].
#[derive(Clone)]
#[non_exhaustive]
pub struct ShardsConfig {
    /// The settings of shard 0. The other shards use them with their own directory and chain id.
    pub replica: ReplicaConfig,
    /// How long a read or a plain write waits for a locked key. Default 3 s.
    pub lock_wait: Duration,
    /// For a simulation, where each shard has a disk of its own. Default: none.
    pub adjust: Option<Adjust>,
    /// For a simulation: use no other thread for files. Default false.
    pub inline_io: bool,
}

impl ShardsConfig {
    /// Returns the defaults for a node whose shard 0 has these settings.
    #[must_use]
    pub const fn new(replica: ReplicaConfig) -> Self {
        Self { replica, lock_wait: Duration::from_secs(3), adjust: None, inline_io: false }
    }
}

impl fmt::Debug for ShardsConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { replica, lock_wait, .. } = self;
        f.debug_struct("ShardsConfig")
            .field("replica", replica)
            .field("lock_wait", lock_wait)
            .finish_non_exhaustive()
    }
}

/// One node's access to all shards. An unsharded cluster counts as one shard. Clones share it.
#[derive(Clone)]
pub struct Shards(Arc<Inner>);

struct Inner {
    root: Forwarder,
    config: ShardsConfig,
    /// To the same service on other nodes.
    link: Arc<dyn PeerLink>,
    /// The latest map that was decoded, and its epoch.
    map: Mutex<Option<(u64, Option<Arc<ShardMap>>)>>,
    hosted: watch::Sender<Hosted>,
    /// Held while a replica is started or deleted.
    hosting: tokio::sync::Mutex<hosting::Hosting>,
    /// One for each possible shard.
    leaders: Vec<leaders::Leader>,
    handlers: RwLock<BTreeMap<u8, Arc<dyn Handler>>>,
    turns: turns::Turns,
}

impl fmt::Debug for Shards {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Shards").field("root", &self.0.root).finish_non_exhaustive()
    }
}

impl Shards {
    /// Starts the replicas in the data directory and serves the other nodes. `root` is shard 0.
    ///
    /// # Errors
    /// A replica cannot start. Those that had started are stopped again.
    pub async fn start(root: Forwarder, config: ShardsConfig) -> Result<Self, HostError> {
        let shards = Self(Arc::new(Inner {
            link: root.replica().link(ServiceId::Shard),
            hosted: watch::Sender::new(Hosted::from([(ROOT, root.clone())])),
            root,
            map: Mutex::default(),
            config,
            hosting: tokio::sync::Mutex::default(),
            leaders: (0..MAX_SHARDS).map(|_| leaders::Leader::default()).collect(),
            handlers: RwLock::default(),
            turns: turns::Turns::new(),
        }));
        shards
            .root()
            .replica()
            .register(ServiceId::Shard, Arc::new(link::Service(Arc::downgrade(&shards.0))));
        shards.register(Topic::Leader, leaders::serve);
        shards.register(Topic::Read, reads::serve);
        shards.register(Topic::Unlocked, writes::serve_unlocked);
        shards.register(Topic::Turn, turns::serve);
        if let Err(error) = shards.open_all().await {
            // The first error is the one to report.
            let _ = shards.shutdown().await;
            return Err(error);
        }
        Ok(shards)
    }

    /// Returns shard 0, which every node hosts.
    #[must_use]
    pub fn root(&self) -> &Forwarder {
        &self.0.root
    }

    /// Returns the settings.
    #[must_use]
    pub fn config(&self) -> &ShardsConfig {
        &self.0.config
    }

    /// Stretches a timeout of the protocol as much as the write timeout exceeds its default, for slow machines.
    pub(crate) fn stretched(&self, timeout: Duration) -> Duration {
        let factor = self.0.config.replica.write_timeout.div_duration_f64(DEFAULT_WRITE_TIMEOUT);
        timeout.mul_f64(factor.clamp(1.0, MAX_STRETCH))
    }

    /// Returns the map as far as this node has applied shard 0's log. `None` if the cluster is not sharded.
    #[must_use]
    pub fn map(&self) -> Option<Arc<ShardMap>> {
        let (epoch, bytes) = self.root().replica().replicated().shard_map()?;
        let mut decoded = self.0.map.lock().unwrap_or_else(PoisonError::into_inner);
        if decoded.as_ref().is_none_or(|(known, _)| *known < epoch) {
            let map = ShardMap::from_bytes(&bytes);
            let map = map.inspect_err(|error| tracing::error!(epoch, %error, "cannot decode the shard map"));
            *decoded = Some((epoch, map.ok().map(Arc::new)));
        }
        decoded.as_ref()?.1.clone()
    }

    /// Installs the first map, which makes the cluster a sharded one, or the [successor](ShardMap::with_voters) of the
    /// current one. Only shard 0's leader can. Returns false if the map has changed meanwhile or has another count.
    ///
    /// # Errors
    /// See [`ShardingError`].
    pub async fn set_map(&self, map: &ShardMap) -> Result<bool, ShardingError> {
        let root = self.root().replica();
        if !root.set_shard(ROOT, map.count()).await? {
            return Ok(false);
        }
        // The log is applied now. If it has no map, this node has never held a replica.
        self.complete_inventory().await;
        root.set_shard_map(map.epoch(), map.to_bytes()).await
    }

    /// Returns the number of shards: 1 if the cluster is not sharded. Cheap enough for every request.
    #[must_use]
    pub fn count(&self) -> ShardId {
        // Not from the map: shard 0 knows the count first, and from then on must not take the others' keys.
        self.root().replica().replicated().shard().map_or(1, |shard| shard.count)
    }

    /// Returns the shard of a key.
    #[must_use]
    pub fn shard_of(&self, key: &str) -> ShardId {
        shard_of(key, self.count())
    }

    /// Returns this node's replica of a shard. It may be empty, lag, or have been removed from its group.
    #[must_use]
    pub fn local(&self, shard: ShardId) -> Option<Forwarder> {
        self.0.hosted.borrow().get(&shard).cloned()
    }

    /// Returns this node's replica of a shard if requests should go to it: it is initialized, and it either leads
    /// or is a voter that the map wants. Shard 0 is always served.
    #[must_use]
    pub fn serving(&self, shard: ShardId) -> Option<Forwarder> {
        // A removed replica may never hear of its removal, but the map has dropped it before.
        let is_wanted = |replica: &Replica| {
            self.map().is_some_and(|map| map.voters(shard).contains(&replica.node())) && replica.is_voter()
        };
        let serves = |replica: &Replica| {
            replica.replicated().shard().is_some() && (replica.leads() || is_wanted(replica))
        };
        self.local(shard).filter(|local| shard == ROOT || serves(local.replica()))
    }

    /// Returns all replicas on this node.
    #[must_use]
    pub fn hosted(&self) -> Hosted {
        self.0.hosted.borrow().clone()
    }

    /// Subscribes to the replicas on this node. Drop the handles of a replica that has left, to free its storage.
    #[must_use]
    pub fn watch_hosted(&self) -> watch::Receiver<Hosted> {
        self.0.hosted.subscribe()
    }

    /// Checks that the map has a shard.
    ///
    /// # Errors
    /// [`ShardError::NoSuchShard`].
    pub fn check(&self, shard: ShardId) -> Result<(), ShardError> {
        let count = self.count();
        if shard < count { Ok(()) } else { Err(ShardError::NoSuchShard { shard, count }) }
    }
}
