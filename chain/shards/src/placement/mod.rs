//! Decides which nodes hold which shard, and moves the replicas there.
//!
//! The map is the desired state. Three reconciliation loops on every node work towards it, and any of them can be
//! interrupted at any step:
//!
//! * `assignment.rs`: the leader of shard 0 keeps the map in step with the cluster's members.
//! * `hosting.rs`: a node starts the replicas that the map gives it, and deletes those that their group has removed.
//! * `moves.rs`: a shard's leader adds learners, promotes them, and then removes the voters that they replace.

mod assignment;
mod hosting;
mod moves;
mod rendezvous;
mod report;
mod status;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tensor_chain::NodeId;
use tensor_cluster::api::AdminError;
use tensor_cluster::{Replica, ShardingError};
use tokio::time::{Instant, sleep};

pub use self::rendezvous::{REPLICAS, rank};
pub use self::status::{Move, ShardStatus};
use crate::groups::{Shards, Topic};
use crate::map::{MAX_SHARDS, MapError, ShardId, ShardMap};

/// The epoch of a new cluster's map. The groups are created in it, and in no other.
const FIRST_EPOCH: u64 = 1;

/// Why the map was not created or changed.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
#[non_exhaustive]
pub enum PlacementError {
    /// Shard 0 did not take the change. Only its leader can make one.
    #[error(transparent)]
    Admin(#[from] AdminError),
    /// The map was not committed, or its outcome is unknown.
    #[error(transparent)]
    Sharding(ShardingError),
    /// No such map exists.
    #[error(transparent)]
    Map(#[from] MapError),
    /// The number of shards is out of range.
    #[error("a sharded cluster has 2 to {MAX_SHARDS} shards, not {0}")]
    Count(ShardId),
    /// The cluster has a different number of shards.
    #[error("the cluster is already initialized with {0} shards, which cannot be changed")]
    OtherCount(ShardId),
    /// The cluster has data or several members.
    #[error("the cluster is already in use without shards: export its data and import it into a new cluster")]
    InUse,
    /// The cluster has no map.
    #[error("the cluster has no shards; a new one gets them with `cluster init --shards N`")]
    NotSharded,
    /// Some of the groups do not exist yet.
    #[error("the shards are still being created: retry")]
    Creating,
    /// A member that would get replicas is unreachable.
    #[error("node {0} is not responding: start it or remove it, then retry")]
    Unreachable(NodeId),
    /// A node cannot leave yet. Its replicas keep moving.
    #[error(
        "node {node} is not removed yet because its replicas of shards {shards:?} are still moving: follow them \
         with `tensorchain shards`, then retry"
    )]
    Moving {
        /// The node.
        node: NodeId,
        /// The shards that still need it.
        shards: Vec<ShardId>,
    },
}

/// One node's part in placing the shards. Clones share it.
#[derive(Clone)]
pub struct Placement {
    shards: Shards,
    progress: Arc<Progress>,
    /// The members that are being removed, and so get no replicas, and until when somebody waits for that. Locked while
    /// the map is changed. A new leader of shard 0 learns of a removal when it is retried.
    leaving: Arc<tokio::sync::Mutex<BTreeMap<NodeId, Instant>>>,
}

/// How far this node has followed the map.
#[derive(Default)]
struct Progress(Mutex<Epochs>);

#[derive(Default)]
struct Epochs {
    /// The map for which it has started its replicas. It deletes none that this map wants.
    hosting: u64,
    /// For each shard, the last map that it has seen carried out and committed while it led.
    settled: BTreeMap<ShardId, u64>,
    /// The shards in which it has promoted a voter and not yet offered the leadership to the preferred one.
    grown: BTreeSet<ShardId>,
}

impl Progress {
    fn lock(&self) -> MutexGuard<'_, Epochs> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl fmt::Debug for Placement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Placement").field("shards", &self.shards).finish_non_exhaustive()
    }
}

impl Placement {
    /// Starts to answer the other nodes. No replica is started or moved without [`run`](Self::run).
    #[must_use]
    pub fn new(shards: Shards) -> Self {
        let progress = Arc::<Progress>::default();
        let reported = Arc::clone(&progress);
        shards.register(Topic::Placement, move |call| report::serve(call, Arc::clone(&reported)));
        Self { shards, progress, leaving: Arc::default() }
    }

    /// Follows the map until shard 0 stops.
    pub async fn run(self) {
        let loops = async {
            tokio::join!(
                biased;
                self.repeat(|map| self.follow_members(map)),
                self.repeat(|map| self.host(map)),
                self.repeat(|map| self.lead(map)),
            )
        };
        tokio::select! {
            biased;
            () = self.root().stopped() => {}
            _ = loops => {}
        }
    }

    /// While nothing is to be done, a pass reads only memory.
    async fn repeat<F: Future<Output = ()>>(&self, pass: impl Fn(Arc<ShardMap>) -> F) {
        loop {
            match self.shards.map() {
                Some(map) => {
                    pass(map).await;
                    sleep(self.interval()).await;
                }
                None => sleep(self.shards.config().replica.look_every / 2).await,
            }
        }
    }

    fn root(&self) -> &Replica {
        self.shards.root().replica()
    }

    fn interval(&self) -> Duration {
        Duration::from_millis(2 * self.shards.config().replica.timing.heartbeat_ms.max(1))
    }

    fn peer_timeout(&self) -> Duration {
        peer_timeout(&self.shards)
    }

    /// Whether a quorum of shard 0 confirms that no later map exists.
    async fn is_current(&self, map: &ShardMap) -> bool {
        self.root().read_barrier().await.is_ok()
            && self.shards.map().is_some_and(|now| now.epoch() == map.epoch())
    }
}

/// How long a node may be silent before it counts as unreachable.
fn peer_timeout(shards: &Shards) -> Duration {
    Duration::from_millis(2 * shards.config().replica.timing.election_max_ms)
}
