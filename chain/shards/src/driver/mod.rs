//! Drives transactions through [two-phase commit](tensor_chain::replicated::two_phase).
//!
//! ```text
//! commit ─► Prepare in every shard ─► Decide in the lowest ─► respond ─► Finish in the others
//!              │ blocked: give up the locks of higher shards, then wait in ascending order
//! ```
//!
//! A driver keeps nothing on disk. If it crashes, the leader of each shard that is left prepared asks the decider,
//! which aborts the transaction unless it is decided or its driver still sends heartbeats.

mod commit;
mod detector;
mod listing;
mod locking;
mod recovery;
mod service;
mod statistics;
mod steps;
mod strict;
mod transaction;

use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tensor_chain::hash::sha256;
use tensor_chain::replicated::two_phase::TxId;
use tensor_chain::{Clock, SystemClock};
use tokio::sync::Notify;

pub use self::listing::{InFlight, Listing, Wait};
use self::locking::Contention;
use self::recovery::Leases;
use self::statistics::Counters;
pub use self::statistics::DriverStatistics;
use self::strict::LastCut;
pub use self::transaction::{Commit, CommitError, Transaction};
use crate::cut::{Cut, CutError, Cuts, Frozen};
use crate::deadlock::VictimPolicy;
use crate::groups::{Shards, Topic};

/// Settings of a [`Driver`]. None of them affects atomicity.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct DriverConfig {
    /// Which transaction of a deadlock starts again. Nodes that disagree may each choose one. Default: the youngest.
    pub victim: VictimPolicy,
    /// How long a transaction waits for locks before it is aborted. Default 3 s.
    pub lock_timeout: Duration,
    /// How long a wait lasts before a search for deadlocks, and the shortest pause between searches. Default 25 ms.
    pub deadlock_interval: Duration,
    /// How often a leader asks about the transactions that stay pending in its shard. Default 200 ms.
    pub recovery_interval: Duration,
    /// How long a decider waits for a heartbeat from a transaction's driver before it aborts. Default 1 s.
    pub lease: Duration,
    /// How long a shard keeps the outcome of a transaction, for `verify`. Default 1 hour.
    pub retention: Duration,
    /// The source of start times and ages.
    pub clock: Arc<dyn Clock>,
    /// For a simulation: replaces the randomness in transaction ids.
    pub seed: Option<u64>,
}

impl Default for DriverConfig {
    fn default() -> Self {
        Self {
            victim: VictimPolicy::default(),
            lock_timeout: Duration::from_secs(3),
            deadlock_interval: Duration::from_millis(25),
            recovery_interval: Duration::from_millis(200),
            lease: Duration::from_secs(1),
            retention: Duration::from_secs(3_600),
            clock: Arc::new(SystemClock),
            seed: None,
        }
    }
}

/// Commits transactions over any shards. Every node needs one, since it also serves the other nodes' drivers. Clones
/// share it.
#[derive(Debug, Clone)]
pub struct Driver(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    shards: Shards,
    config: DriverConfig,
    cuts: Cuts,
    leases: Leases,
    contention: Contention,
    last_strict_cut: tokio::sync::Mutex<Option<LastCut>>,
    /// Notified by transactions that have waited long enough to be in a deadlock.
    suspicion: Notify,
    counters: Counters,
    /// Starts at a random number, so that a restarted node repeats no id.
    next_id: AtomicU64,
}

impl Driver {
    /// Creates the driver of a node. It serves other nodes until [`Shards::shutdown`].
    #[must_use]
    pub fn new(shards: Shards, config: DriverConfig) -> Self {
        let driver = Self(Arc::new(Inner {
            cuts: Cuts::new(shards.clone()),
            leases: Leases::default(),
            contention: Contention::default(),
            last_strict_cut: tokio::sync::Mutex::default(),
            suspicion: Notify::new(),
            counters: Counters::default(),
            next_id: AtomicU64::new(config.seed.unwrap_or_else(|| RandomState::new().hash_one(()))),
            shards,
            config,
        }));
        // A strong reference would form a cycle through the handlers.
        let weak = Arc::downgrade(&driver.0);
        driver.0.shards.register(Topic::Driver, move |call| {
            let driver = weak.upgrade().map(Self);
            async move { driver?.serve(call).await }
        });
        driver
    }

    /// Recovers abandoned transactions, breaks deadlocks and deletes old outcomes, until shard 0 stops.
    pub async fn run(&self) {
        tokio::select! {
            biased;
            () = self.0.shards.root().replica().stopped() => {}
            () = self.recover() => {}
            () = self.break_deadlocks() => {}
            () = self.collect() => {}
        }
    }

    /// Returns the heights at which a transaction begins. They cover every commit acknowledged before the call,
    /// unless its driver has crashed and it awaits recovery.
    ///
    /// This delays no writer, so the heights need not be a consistent [`cut`](Self::cut). A transaction that has seen
    /// part of another one conflicts when it commits.
    ///
    /// # Errors
    /// A shard does not respond.
    pub async fn begin(&self) -> Result<Cut, CutError> {
        self.0.cuts.begin().await
    }

    /// Returns heights that cover every commit acknowledged before the call, and no transaction in part.
    ///
    /// # Errors
    /// A shard does not respond, or a commit stays unfinished.
    pub async fn cut(&self) -> Result<Cut, CutError> {
        self.0.cuts.cut().await
    }

    /// Takes a [`cut`](Self::cut) and keeps transactions from committing across shards, for readers that cannot
    /// choose a height. Those transactions keep their locks meanwhile, so release it soon.
    ///
    /// # Errors
    /// As [`cut`](Self::cut).
    pub async fn freeze(&self) -> Result<Frozen, CutError> {
        self.0.cuts.freeze().await
    }

    /// An id for a transaction outside a session.
    fn unique_id(&self, started_ms: u64) -> TxId {
        let (node, number) =
            (self.0.shards.root().replica().node(), self.0.next_id.fetch_add(1, Ordering::Relaxed));
        let hash = sha256(&[&node.0, &number.to_le_bytes(), &started_ms.to_le_bytes()]);
        TxId(std::array::from_fn(|place| hash[place]))
    }
}
