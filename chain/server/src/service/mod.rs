//! What the front ends share: the upstream, and concurrency limits for blocking work.

pub(crate) mod access;
pub(crate) mod commit;
pub(crate) mod conditional;
pub(crate) mod config;
pub(crate) mod indexing;
pub(crate) mod lanes;
pub(crate) mod ledger;
pub(crate) mod local_codebooks;
pub(crate) mod peers;
pub(crate) mod refusal;
pub(crate) mod replicas;
pub(crate) mod scope;
pub(crate) mod shards;
pub(crate) mod socket_owner;
pub(crate) mod status;
pub(crate) mod threads;
pub(crate) mod user;

use std::fmt;
use std::mem::DropGuard;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU32};
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};
use tensor_chain::{ChainError, Height, ReadLimits, TensorChain};
use tensor_client::wire::{Health, Problem};
use tensor_cluster::api::ReplicaStatus;
use tensor_gossip::service::Gossip;
use tensor_kernels::Kernels;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, SemaphorePermit, watch};

use self::access::is_writer;
use self::config::HttpConfig;
use self::lanes::Lanes;
use self::refusal::{Refusal, invalid};
use crate::monitor::evaluator::{Seen, SlidingWindow};
use crate::monitor::metrics::{Fallbacks, Metrics};
use crate::tls::Tls;
use crate::upstream::Upstream;

/// The ledger as HTTP and SQL see it.
pub(crate) struct Service {
    pub(crate) upstream: Arc<dyn Upstream>,
    pub(crate) config: HttpConfig,
    /// Whether other machines can reach the API, so that every request needs a token.
    pub(crate) is_exposed: bool,
    pub(crate) metrics: Metrics,
    pub(crate) stop: watch::Receiver<bool>,
    pub(crate) started: Instant,
    tls: Option<Tls>,
    pub(crate) lanes: Lanes,
    recent_commits: SlidingWindow,
    recent_conflicts: SlidingWindow,
    /// Whether the log has said that embeddings meet the Jaccard rule.
    has_warned_of_deltas: AtomicBool,
    recent_syncs: SlidingWindow,
    lookups: Arc<Semaphore>,
    /// The lookups that writes need.
    write_lookups: Arc<Semaphore>,
    searches: Arc<Semaphore>,
    /// One permit for each search of the vector index that runs.
    index_searches: Arc<Semaphore>,
    /// One permit for each that runs or waits.
    index_queue: Semaphore,
    /// Whether the vector index is worth keeping up to date.
    pub(crate) is_index_used: AtomicBool,
    /// Whether this node has been seen with a complete state that holds a write.
    pub(crate) has_writes: AtomicBool,
    /// Held while the live keys are counted for the metrics.
    counting: Arc<tokio::sync::Mutex<()>>,
    /// Number of point reads that still go to another thread after a slow one.
    detours: AtomicU32,
}

/// How clients reach a service.
#[derive(Default)]
pub(crate) struct Listeners {
    pub(crate) tls: Option<Tls>,
    /// Whether other machines can reach any of them.
    pub(crate) is_exposed: bool,
    pub(crate) has_postgres: bool,
}

/// No value that is in memory takes so long, but for a thread that has to wait for a processor.
const SLOW: Duration = Duration::from_millis(1);
/// Questions after a slow one that are asked on another thread.
const DETOURS: u32 = 256;
/// Searches of the vector index that run at once. The kernels batch small concurrent searches.
const INDEX_SEARCHES: usize = 16;
/// Searches of the vector index that run or wait. Further ones get a 429.
const INDEX_QUEUE: usize = 1_024;
/// How long a query may run.
const QUERY_TIMEOUT: Duration = Duration::from_secs(600);
/// Most bytes of the keys that a search of the vector index returns.
const SEARCH_BYTES: usize = 8 << 20;
/// Most bytes that a scan keeps of its blocks.
const SCAN_BYTES: usize = 128 << 20;

/// The consistency level of a read.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(rename_all = "lowercase")]
pub(crate) enum Consistency {
    /// Sees every write acknowledged before the read was sent.
    #[default]
    Linearizable,
    /// Sees whatever the responding node has applied, which may be out of date.
    Stale,
}

/// Which applied state a read saw.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct ReadPoint {
    #[serde(with = "HeightNumber")]
    pub(crate) height: Height,
    pub(crate) applied: Option<u64>,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "Height")]
struct HeightNumber(u64);

impl Service {
    pub(crate) fn new(
        upstream: Arc<dyn Upstream>,
        config: HttpConfig,
        listeners: Listeners,
        stop: watch::Receiver<bool>,
    ) -> Self {
        Self {
            metrics: Metrics::new(config.isa(), config.device(), listeners.has_postgres)
                .with_forwarder(upstream.forwarder())
                .with_certificate(listeners.tls.as_ref())
                .with_dropped_log_lines(upstream.dropped_log_lines())
                .with_shards(upstream.sharding()),
            upstream,
            is_exposed: listeners.is_exposed,
            stop,
            started: Instant::now(),
            recent_commits: SlidingWindow::new(),
            recent_conflicts: SlidingWindow::new(),
            has_warned_of_deltas: AtomicBool::new(false),
            recent_syncs: SlidingWindow::new(),
            tls: listeners.tls,
            lanes: Lanes::new(),
            lookups: Arc::new(Semaphore::new(config.max_lookups)),
            write_lookups: Arc::new(Semaphore::new(config.max_lookups)),
            searches: Arc::new(Semaphore::new(config.max_searches)),
            index_searches: Arc::new(Semaphore::new(INDEX_SEARCHES)),
            index_queue: Semaphore::new(INDEX_QUEUE),
            is_index_used: AtomicBool::new(false),
            has_writes: AtomicBool::new(false),
            counting: Arc::default(),
            detours: AtomicU32::new(0),
            config,
        }
    }

    /// The state for reads of one shard's replica. It shares this node's limits on blocking work.
    pub(crate) fn for_replica(&self, upstream: Arc<dyn Upstream>) -> Self {
        Self {
            lanes: self.lanes.clone(),
            lookups: Arc::clone(&self.lookups),
            searches: Arc::clone(&self.searches),
            index_searches: Arc::clone(&self.index_searches),
            ..Self::new(upstream, self.config.clone(), Listeners::default(), self.stop.clone())
        }
    }

    /// How often the device beside the CPU was asked, and what came of it.
    pub(crate) fn fallbacks(&self) -> Fallbacks {
        self.config.kernels.as_ref().map(Kernels::asked).unwrap_or_default()
    }

    /// Advances the sliding windows, also when nobody requests the health checks.
    pub(crate) fn sample(&self) {
        self.recent_commits.of(self.metrics.commits());
        self.recent_conflicts.of(self.metrics.conflicted());
        self.recent_syncs.of(self.upstream.statistics().log_sync);
    }

    /// How well the node is.
    pub(crate) fn health(&self, status: &ReplicaStatus) -> Health {
        let statistics = self.upstream.statistics();
        self.config.health.evaluate(&Seen {
            status,
            commits: self.recent_commits.of(self.metrics.commits()),
            conflicts: self.recent_conflicts.of(self.metrics.conflicted()).count(),
            log_sync: self.recent_syncs.of(statistics.log_sync.clone()),
            statistics: &statistics,
            diagnosis: &self.diagnosis(),
            connections: self.metrics.connections.get() as f64 / self.config.max_connections.max(1) as f64,
            certificate_used: self.tls.as_ref().and_then(Tls::validity).map(|validity| validity.used()),
            is_removed: self.upstream.is_removed(),
            refuses_stamps: self.upstream.gossip().map(Gossip::refuses_stamps),
            is_crdt_store_unfilled: self.upstream.gossip().is_some_and(Gossip::is_unfilled),
            members: self.upstream.gossip().map(Gossip::members),
            fallbacks: &self.fallbacks(),
            shards_without_leader: self.shards_without_leader(),
            shards_degraded: self.shards_degraded(),
        })
    }

    /// Waits until reads are as fresh as was asked for.
    pub(crate) async fn read_point(&self, consistency: Consistency) -> Result<ReadPoint, Refusal> {
        let applied = match consistency {
            Consistency::Linearizable => Some(self.upstream.read_barrier().await?),
            Consistency::Stale => self.upstream.status().applied,
        };
        Ok(ReadPoint { height: self.upstream.chain().height(), applied })
    }

    /// Asks the chain something that costs little, in turn.
    pub(crate) async fn look_up<T: Send + 'static>(
        &self,
        question: impl FnOnce(&TensorChain) -> Result<T, ChainError> + Send + 'static,
    ) -> Result<T, Refusal> {
        let lookups = if is_writer() { &self.write_lookups } else { &self.lookups };
        let turn = Arc::clone(lookups).acquire_owned().await.map_err(|_| Problem::Stopping)?;
        self.ask(turn, SCAN_BYTES, question).await
    }

    /// Runs a point read inline, since a thread hand-off costs more than the read. After a slow read, the
    /// next ones go to another thread so that peer traffic is not blocked.
    pub(crate) async fn read_inline<T: Send + 'static>(
        &self,
        question: impl FnOnce(&TensorChain) -> Result<T, ChainError> + Send + 'static,
    ) -> Result<T, Refusal> {
        if self.detours.try_update(Relaxed, Relaxed, |left| left.checked_sub(1)).is_ok() {
            return self.look_up(question).await;
        }
        let began = Instant::now();
        let answer = question(&self.upstream.chain());
        if began.elapsed() >= SLOW {
            self.detour_point_reads();
        }
        Ok(answer?)
    }

    /// Sends the next point reads to another thread.
    pub(crate) fn detour_point_reads(&self) {
        self.detours.store(DETOURS, Relaxed);
    }

    /// Asks the chain something that reads much of it; refused while others do.
    pub(crate) async fn search<T: Send + 'static, E: Into<Refusal> + Send + 'static>(
        &self,
        question: impl FnOnce(&TensorChain) -> Result<T, E> + Send + 'static,
    ) -> Result<T, Refusal> {
        self.ask(self.search_turn()?, SCAN_BYTES, question).await
    }

    /// The permit for a long search, unless too many are running.
    pub(crate) fn search_turn(&self) -> Result<OwnedSemaphorePermit, Problem> {
        Arc::clone(&self.searches).try_acquire_owned().map_err(|_| Problem::Busy)
    }

    /// Waits in the bounded queue of index searches. Returns the place in it, and the permit to run.
    pub(crate) async fn index_turn(&self) -> Result<(SemaphorePermit<'_>, OwnedSemaphorePermit), Problem> {
        let queued = self.index_queue.try_acquire().map_err(|_| Problem::Busy)?;
        let turn = Arc::clone(&self.index_searches).acquire_owned().await.map_err(|_| Problem::Stopping)?;
        Ok((queued, turn))
    }

    /// Searches the vector index, after waiting in a bounded queue.
    pub(crate) async fn search_index<T: Send + 'static, E: Into<Refusal> + Send + 'static>(
        &self,
        search: impl FnOnce(&TensorChain) -> Result<T, E> + Send + 'static,
    ) -> Result<T, Refusal> {
        let (_queued, turn) = self.index_turn().await?;
        self.is_index_used.store(true, Relaxed);
        self.ask(turn, SEARCH_BYTES, search).await
    }

    /// Erases the types, so that the runtime's code for a task is compiled once and not for each question.
    async fn ask<T: Send + 'static, E: Into<Refusal> + Send + 'static>(
        &self,
        turn: OwnedSemaphorePermit,
        max_bytes: usize,
        question: impl FnOnce(&TensorChain) -> Result<T, E> + Send + 'static,
    ) -> Result<T, Refusal> {
        let answer = self.ask_any(turn, max_bytes, Box::new(|chain| Box::new(question(chain)))).await?;
        let other = |_| Problem::NodeFailed { reason: "an answer has another type".to_owned() };
        answer.downcast::<Result<T, E>>().map_err(other)?.map_err(Into::into)
    }

    /// The work stops at its next block or page once nobody waits for it, and keeps its turn until then.
    async fn ask_any(
        &self,
        turn: OwnedSemaphorePermit,
        max_bytes: usize,
        question: Box<dyn FnOnce(&TensorChain) -> AnyAnswer + Send>,
    ) -> Result<AnyAnswer, Refusal> {
        let chain = self.upstream.chain();
        let span = tracing::Span::current();
        let limits = ReadLimits::new(max_bytes);
        let waiting = DropGuard::new(limits.clone(), |limits| limits.cancel());
        let work = threads::spawn_blocking(move || {
            let answer = span.in_scope(|| limits.run(|| question(&chain)));
            drop(turn);
            answer
        });
        let too_much = |what: String| invalid("request", format!("{what}: ask for fewer results or blocks"));
        let answer = tokio::time::timeout(QUERY_TIMEOUT, work).await;
        let answer = answer.map_err(|_| too_much(format!("it was stopped after {QUERY_TIMEOUT:?}")))?;
        if waiting.is_exceeded() {
            return Err(too_much(format!("its result needs more than {} MiB", max_bytes >> 20)));
        }
        Ok(answer.map_err(|error| Problem::NodeFailed { reason: error.to_string() })?)
    }
}

type AnyAnswer = Box<dyn std::any::Any + Send>;

impl fmt::Debug for Service {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Service").field("config", &self.config).finish_non_exhaustive()
    }
}

/// Waits until the server is to stop.
pub(crate) async fn stopped(stop: &mut watch::Receiver<bool>) {
    // An error means that the sender was dropped, which also counts as a stop.
    let _ = stop.wait_for(|stop| *stop).await;
}
