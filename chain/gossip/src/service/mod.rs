//! The tasks that run membership and replication over a peer link. [`Gossip`] is a node's one handle to them.
//!
//! ```
//! use std::sync::Arc;
//! use tensor_chain::identity::Identity;
//! use tensor_cluster::api::{Member, Peer};
//! use tensor_cluster::memory_link::MemoryNetwork;
//! use tensor_gossip::crdt::{Operation, Value};
//! use tensor_gossip::service::{Config, Gossip, Host};
//! use tensor_gossip::store::Store;
//!
//! struct Alone(Peer);
//!
//! impl Host for Alone {
//!     fn members(&self) -> Vec<Member> {
//!         vec![Member { peer: self.0.clone(), voter: true }]
//!     }
//! }
//!
//! # tokio::runtime::Runtime::new()?.block_on(async {
//! let identity = Arc::new(Identity::generate()?);
//! let (peer_address, http_address) = ("127.0.0.1:7001".to_owned(), "127.0.0.1:8001".to_owned());
//! let me = Peer { node: identity.node_id(), peer_address, http_address };
//! let (config, host) = (Config::new(me.clone()), Arc::new(Alone(me)));
//! let gossip = Gossip::start_in_memory(config, identity, Store::in_memory(1), &MemoryNetwork::default(), host)?;
//!
//! gossip.write("visits", Operation::Add(3), None).await?;
//! assert_eq!(gossip.get("visits").and_then(|entry| entry.value()), Some(Value::Counter(3)));
//! gossip.shutdown().await;
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! # })?;
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod checkpoint;
mod config;
mod detector;
mod drain;
mod error;
mod filling;
mod memory;
mod messages;
mod reads;
mod replication;
mod serve;
mod tasks;
mod writes;

use std::fmt;
use std::mem::DropGuard;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tensor_chain::{GlobalCodebook, Identity, NodeId};
use tokio::time::{Instant, timeout};

pub use config::{Config, Host, Links};
pub use error::GossipError;
#[doc(hidden)]
pub use messages::fuzz_messages;
pub use reads::{Statistics, Status};

use crate::crdt::Basis;
use crate::repair::Replicator;
use crate::store::Store;
use detector::Detector;
use tasks::{Tasks, every};
use writes::Writes;

/// How long a shutdown waits for its last pushes, and then for its farewell.
const SHUTDOWN_GRACE: Duration = Duration::from_millis(500);

/// Interval at which [`Gossip::failed`] looks at the store.
const FAILURE_POLL: Duration = Duration::from_millis(100);

/// A node's failure detector and CRDT store. Clones share them.
///
/// Dropping the last clone stops the tasks as a crash would; [`shutdown`](Self::shutdown) tells the others first.
#[derive(Clone)]
pub struct Gossip {
    shared: Arc<Shared>,
    _owner: Arc<StopOnDrop>,
}

impl fmt::Debug for Gossip {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Gossip").field("node", &self.shared.me()).finish_non_exhaustive()
    }
}

/// The tasks hold [`Shared`] too, so its own drop cannot stop them.
type StopOnDrop = DropGuard<Arc<Shared>, fn(Arc<Shared>)>;

/// What the handle, the tasks and the peer services have in common.
struct Shared {
    config: Config,
    host: Arc<dyn Host>,
    links: Links,
    tasks: Tasks,
    store: Store,
    replicator: Replicator,
    detector: Detector,
    writes: Writes,
    /// The host's codebook, and its prepared form.
    codebook: Mutex<Option<(Arc<GlobalCodebook>, Arc<Basis>)>>,
    draining_since: Mutex<Option<Instant>>,
    /// Held while this node coordinates a checkpoint.
    coordinating: tokio::sync::Mutex<()>,
    counters: Counters,
    /// Set while the store replaces a lost one, and no peer has filled it.
    on_filled: Mutex<Option<Box<dyn FnOnce() + Send>>>,
}

#[derive(Default)]
struct Counters {
    checkpoints_completed: AtomicU64,
    checkpoints_failed: AtomicU64,
    messages_refused: AtomicU64,
}

impl Shared {
    const fn me(&self) -> NodeId {
        self.config.me.node
    }

    /// Runs work on the store off the async threads.
    async fn blocking<T: Send + 'static>(
        self: &Arc<Self>,
        work: impl FnOnce(&Self) -> T + Send + 'static,
    ) -> Result<T, GossipError> {
        let shared = Arc::clone(self);
        self.tasks.blocking(move || work(&shared)).await
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Gossip {
    /// Starts the tasks on the current Tokio runtime. Register [`gossip_service`](Self::gossip_service) and
    /// [`repair_service`](Self::repair_service) next, so that the other members reach this one.
    ///
    /// # Errors
    /// A setting is out of range, `identity` is not that of `config.me`, or there is no runtime.
    pub fn start(
        config: Config,
        identity: Arc<Identity>,
        store: Store,
        links: Links,
        host: Arc<dyn Host>,
    ) -> Result<Self, GossipError> {
        config.check()?;
        if identity.node_id() != config.me.node {
            return Err(GossipError::Config(format!("the key is not that of node {}", config.me.node)));
        }
        let seed = config.seed.map_or_else(getrandom::u64, Ok);
        let seed = seed.map_err(|error| GossipError::Config(format!("no random seed: {error}")))?;
        let (writes, queued) = Writes::new();
        let shared = Arc::new(Shared {
            tasks: Tasks::new(config.inline_io)?,
            replicator: Replicator::new(config.repair.clone(), seed),
            detector: Detector::new(&config, identity, seed)?,
            draining_since: Mutex::new(store.was_drained().then(Instant::now)),
            config,
            host,
            links,
            store,
            writes,
            codebook: Mutex::default(),
            coordinating: tokio::sync::Mutex::default(),
            counters: Counters::default(),
            on_filled: Mutex::default(),
        });
        shared.refresh_members();
        shared.tasks.spawn(writes::run(Arc::clone(&shared), queued));
        shared.tasks.spawn(detector::run(Arc::clone(&shared)));
        shared.tasks.spawn(detector::follow_members(Arc::clone(&shared)));
        shared.tasks.spawn(replication::push(Arc::clone(&shared)));
        shared.tasks.spawn(replication::repair(Arc::clone(&shared)));
        shared.tasks.spawn(checkpoint::run(Arc::clone(&shared)));
        let owner = StopOnDrop::new(Arc::clone(&shared), |shared| shared.tasks.stop());
        Ok(Self { shared, _owner: Arc::new(owner) })
    }

    /// Refuses further writes, pushes those that are queued, tells the others that this node has left, and waits for
    /// the tasks to end. Reads keep working. The store's files close with the last clone.
    pub async fn shutdown(&self) {
        let shared = &self.shared;
        if !shared.tasks.is_stopped() {
            shared.writes.close().await;
            // Neither is needed for safety: the writes are on disk, and the others would find this node failed.
            let _ = timeout(SHUTDOWN_GRACE, shared.flush()).await;
            let _ = timeout(SHUTDOWN_GRACE, shared.leave()).await;
            if let Ok(Err(error)) = shared.blocking(|shared| shared.store.seal()).await {
                tracing::warn!(%error, "cannot mark the CRDT store as cleanly closed");
            }
            shared.tasks.stop();
        }
        shared.tasks.ended().await;
    }

    /// Waits until a write to the store's disk has failed. The store refuses every change from then on. A full disk
    /// is reported as the I/O error itself, since its remedy differs.
    pub async fn failed(&self) -> GossipError {
        let mut timer = every(FAILURE_POLL);
        loop {
            timer.tick().await;
            if let Some(error) = self.shared.store.failure() {
                return self.shared.store.lack_of_space().unwrap_or(error).into();
            }
        }
    }
}
