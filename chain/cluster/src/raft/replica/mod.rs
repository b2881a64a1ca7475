//! [`Replica`], one node of a cluster: start-up, sessions, reads, status and shutdown.

mod admin;
#[cfg(test)]
mod admin_tests;
#[cfg(test)]
mod append_tests;
#[cfg(test)]
mod conformance_tests;
pub(super) mod genesis;
mod membership_checks;
mod peer_service;
pub(super) mod restore;
mod route;
#[cfg(feature = "simulation")]
pub mod simulation;
mod statistics;
pub(super) mod tokens;
#[cfg(test)]
mod transfer_tests;
pub(super) mod version;
pub(super) mod watch;
mod writes;

use std::collections::BTreeSet;
use std::fmt;
use std::future::Future;
use std::panic::AssertUnwindSafe;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::{BoxFuture, join_all};
use openraft::async_runtime::watch::WatchReceiver;
use openraft::errors::Fatal;
use openraft::{Raft, ServerState};
use tensor_chain::replicated::{
    ControlEntry, ControlOutcome, EntryOutcome, LogEntry, ReplicatedChain, ReplicatedEntry, Tokens,
};
use tensor_chain::{ChainError, NodeId, StoreError, TensorChain, TensorStore};
use tokio::task::JoinSet;

use crate::api::{Member, ReadError, ReplicaStatus, Role, SubmitError};
use crate::link::{Channel, PeerLink, PeerService};
use crate::multiplexer::{Multiplexer, ServiceId, ServiceLink, Services};
use crate::raft::command::Command;
use crate::raft::config::ReplicaConfig;
use crate::raft::counters::Counters;
use crate::raft::error::{FirstFailure, ReplicaError};
use crate::raft::log::disk_guard::DiskGuard;
use crate::raft::log::store::{Hold, LogFigures, LogStore};
use crate::raft::proposer::{self, Queue, propose_entry};
use crate::raft::read::coalesce::Coalescer;
use crate::raft::read::read_index::Confirmations;
use crate::raft::replica::genesis::PendingGenesis;
use crate::raft::replica::peer_service::Service;
use crate::raft::replica::version::{VersionService, Versions};
use crate::raft::rpc::messages::{Request, Response};
use crate::raft::rpc::network::{self, Network};
use crate::raft::rpc::reversion::{LostEntry, RevertedFollowers};
use crate::raft::runtime::blocking::blocking;
use crate::raft::snapshot::Snapshots;
use crate::raft::state_machine::StateMachine;
use crate::raft::tasks::checkpoints::CheckpointSigner;
use crate::raft::tasks::health_monitor::HealthMonitor;
use crate::raft::tasks::heartbeats::send_heartbeats;
use crate::raft::tasks::leader_changes::count_leaders;
use crate::raft::tasks::leader_transfer::LeaderTransfer;
use crate::raft::tasks::round_trips::RoundTrips;
use crate::raft::tasks::snapshot_trigger::snapshot_after;
use crate::raft::types::{Addresses, LogId, Metrics, RaftNode, TypeConfig, peer};

/// How long the tasks of the library may take to end.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(5);

/// Between attempts of a leader to begin the chain.
const BEGIN_PAUSE: Duration = Duration::from_millis(10);

/// A handle to a running replica. Clones share it.
#[derive(Clone)]
pub struct Replica {
    inner: Arc<Inner>,
}

struct Inner {
    node: NodeId,
    config: ReplicaConfig,
    raft: Raft<TypeConfig, StateMachine>,
    chain: Arc<ReplicatedChain>,
    snapshots: Arc<Snapshots>,
    link: Arc<dyn PeerLink>,
    services: Arc<Services>,
    versions: Arc<Versions>,
    genesis: Arc<PendingGenesis>,
    tokens: tokio::sync::watch::Receiver<Arc<Tokens>>,
    /// See [`ControlEntry::Session`].
    session_offset: u64,
    log: Hold,
    queue: Queue,
    reads: Coalescer<Result<u64, ReadError>>,
    confirmations: Arc<Confirmations>,
    counters: Arc<Counters>,
    monitor: Arc<HealthMonitor>,
    round_trips: Arc<RoundTrips>,
    reverted: Arc<RevertedFollowers>,
    lost: Arc<LostEntry>,
    /// When this node, leading, changed the voters last.
    voters_changed: Mutex<Option<tokio::time::Instant>>,
    disk: Arc<DiskGuard>,
    failure: FirstFailure,
    tasks: tokio::sync::Mutex<JoinSet<()>>,
}

impl fmt::Debug for Replica {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Replica").field("node", &self.inner.node).finish_non_exhaustive()
    }
}

impl Replica {
    /// Opens the data directory and rejoins its cluster. A new replica waits to be initialized or added to
    /// one.
    ///
    /// # Errors
    /// The directory is locked or corrupt, or the configuration is invalid.
    pub fn start(
        config: ReplicaConfig,
        link: Arc<dyn PeerLink>,
    ) -> BoxFuture<'static, Result<Self, ReplicaError>> {
        // Boxed: the consensus library is compiled with this crate, not again with each that starts a replica.
        Box::pin(Self::open(config, link))
    }

    async fn open(config: ReplicaConfig, link: Arc<dyn PeerLink>) -> Result<Self, ReplicaError> {
        let raft_config = config.raft().map_err(ReplicaError::Config)?;
        let session_offset = session_offset(&config)?;
        let (counters, failure) = (Arc::<Counters>::default(), FirstFailure::default());
        let (opening, counting, first_failure) = (config.clone(), Arc::clone(&counters), failure.clone());
        let open = move || -> Result<_, ReplicaError> {
            let store = open_store(&opening).map_err(ChainError::from)?;
            let node = store.identity().map_err(ChainError::from)?.node_id();
            let chain = Arc::new(ReplicatedChain::open(store, opening.chain)?);
            let snapshots = Snapshots::open(&opening.dir, &chain).map_err(|error| {
                match chain.chain().store().divergence() {
                    Some(&divergence) => ReplicaError::Chain(divergence.into()),
                    None => ReplicaError::Snapshot(error),
                }
            })?;
            let log = LogStore::open(&opening.dir.join("raft"), counting, first_failure);
            let log = log.map_err(ReplicaError::Log)?.checked_early_by(Arc::clone(&chain));
            #[cfg(feature = "simulation")]
            let log = log.on(opening.simulated.map(|simulated| simulated.disk));
            let genesis = PendingGenesis::load(&opening.dir).map_err(ReplicaError::Log)?;
            Ok((node, chain, Arc::new(snapshots), log, Arc::new(genesis)))
        };
        let (node, chain, snapshots, log, genesis) =
            blocking(open).await.map_err(|error| ReplicaError::Raft(error.to_string()))??;
        let peer_timeout = config.timing.peer_timeout();
        let (hold, durable) = (log.hold(), log.durable());
        let confirmations = Arc::new(Confirmations::new(peer_timeout));
        let reverted = Arc::<RevertedFollowers>::default();
        let network = Network {
            link: Arc::clone(&link),
            node: node.into(),
            peer_timeout,
            confirmations: Arc::clone(&confirmations),
            reverted: Arc::clone(&reverted),
        };
        let machine = StateMachine::new(
            Arc::clone(&chain),
            Arc::clone(&snapshots),
            durable.clone(),
            Arc::clone(&counters),
            failure.clone(),
            log.in_use(),
        );
        let tokens = machine.watch_tokens();
        let raft = Raft::new(node.into(), raft_config, network, log, machine)
            .await
            .map_err(|error: Fatal<_>| failure.at_the_start(&error))?;
        reverted.attach(&raft);
        let (queue, end) = Queue::new();
        let mut tasks = JoinSet::new();
        let proposing = proposer::run(end, raft.clone(), Arc::clone(&chain));
        tasks.spawn(stop_on_panic("proposer", proposing, raft.clone()));
        let services = Arc::<Services>::default();
        services.register(ServiceId::Version, Arc::new(VersionService));
        let versions = Arc::new(Versions::new(&raft, &chain, &link, &confirmations, &config));
        tasks.spawn(stop_on_panic("cluster_version", Arc::clone(&versions).run(), raft.clone()));
        let beginning =
            begin_chain(raft.clone(), Arc::clone(&chain), Arc::clone(&versions), Arc::clone(&genesis));
        tasks.spawn(stop_on_panic("begin_chain", beginning, raft.clone()));
        let signer = CheckpointSigner {
            raft: raft.clone(),
            chain: Arc::clone(&chain),
            link: Arc::clone(&link),
            every: config.checkpoint_every,
            deadline: config.write_timeout,
        };
        tasks.spawn(stop_on_panic("checkpoint_signer", signer.run(), raft.clone()));
        let heartbeats =
            send_heartbeats(raft.clone(), Duration::from_millis(config.timing.heartbeat_ms.max(1)));
        tasks.spawn(stop_on_panic("heartbeats", heartbeats, raft.clone()));
        let round_trips = Arc::<RoundTrips>::default();
        let probes = Arc::clone(&round_trips).measure(raft.clone(), Arc::clone(&link), config.look_every);
        tasks.spawn(stop_on_panic("round_trips", probes, raft.clone()));
        tasks.spawn(count_leaders(raft.clone(), Arc::clone(&counters), node));
        let noting = hold.clone().flush_commit_index(config.look_every);
        tasks.spawn(stop_on_panic("flush_commit_index", noting, raft.clone()));
        let growing =
            snapshot_after(config.snapshot_every_bytes, config.look_every, hold.clone(), raft.clone());
        tasks.spawn(stop_on_panic("snapshot_trigger", growing, raft.clone()));
        let disk = Arc::new(DiskGuard::new(&config));
        let guard = Arc::clone(&disk);
        tasks.spawn(stop_on_panic("disk_guard", async move { guard.watch().await }, raft.clone()));
        let monitor = Arc::new(HealthMonitor::new(
            Arc::clone(&chain),
            Arc::clone(&disk),
            Arc::clone(&counters),
            durable,
            config.look_every,
        ));
        let transfer =
            LeaderTransfer { raft: raft.clone(), link: Arc::clone(&link), monitor: Arc::clone(&monitor) };
        tasks.spawn(stop_on_panic("leader_transfer", transfer.run(), raft.clone()));
        let tasks = tokio::sync::Mutex::new(tasks);
        Ok(Self {
            inner: Arc::new(Inner {
                node,
                config,
                raft,
                chain,
                snapshots,
                link,
                services,
                versions,
                genesis,
                tokens,
                session_offset,
                log: hold,
                queue,
                reads: Coalescer::default(),
                confirmations,
                counters,
                monitor,
                round_trips,
                reverted,
                lost: Arc::default(),
                voters_changed: Mutex::default(),
                disk,
                failure,
                tasks,
            }),
        })
    }

    /// Returns the service to which the transport must pass all requests from other nodes.
    #[must_use]
    pub fn service(&self) -> Arc<dyn PeerService> {
        let Inner { raft, chain, snapshots, monitor, counters, confirmations, config, .. } = &*self.inner;
        let raft = Arc::new(Service {
            raft: raft.clone(),
            chain: Arc::downgrade(chain),
            snapshots: Arc::clone(snapshots),
            monitor: Arc::clone(monitor),
            counters: Arc::clone(counters),
            confirmations: Arc::clone(confirmations),
            lost: Arc::clone(&self.inner.lost),
            deadline: config.write_timeout,
        });
        Arc::new(Multiplexer::new(raft, &self.inner.services))
    }

    /// Serves the requests that other nodes send to `id`, replacing any earlier service. The replica keeps
    /// the service until [`shutdown`](Self::shutdown), so one that holds the replica keeps it alive until then.
    pub fn register(&self, id: ServiceId, service: Arc<dyn PeerService>) {
        self.inner.services.register(id, service);
    }

    /// Returns a link to the service `id` of other nodes. A node without it answers
    /// [`Refused`](crate::link::LinkError::Refused).
    #[must_use]
    pub fn link(&self, id: ServiceId) -> Arc<dyn PeerLink> {
        Arc::new(ServiceLink { id, link: Arc::clone(&self.inner.link) })
    }

    /// Checks that this node's disk is below its usage limit, for writes that bypass the log.
    ///
    /// # Errors
    /// [`SubmitError::DiskFull`].
    pub fn check_disk(&self) -> Result<(), SubmitError> {
        self.inner.disk.check()
    }

    /// Returns this node's id: the hash of its public key.
    #[must_use]
    pub fn node(&self) -> NodeId {
        self.inner.node
    }

    /// Returns the local chain, for reading. It may be stale: call [`read_barrier`](Self::read_barrier) first
    /// to see every acknowledged write.
    #[must_use]
    pub fn chain(&self) -> Arc<TensorChain> {
        Arc::clone(self.inner.chain.chain())
    }

    /// Opens a session and returns its unique client id. Writes in a session are idempotent: each is applied
    /// exactly once.
    ///
    /// # Errors
    /// As [`submit`](Self::submit).
    pub async fn open_session(&self) -> Result<u64, SubmitError> {
        self.check_room()?;
        if !self.inner.chain.has_begun() {
            let status = self.status();
            if !status.leads() {
                return Err(SubmitError::NotLeader { leader: status.leader });
            }
            // A new cluster gets its version before its first session.
            self.inner.versions.raise().await?;
        }
        let session = ControlEntry::Session { offset: self.inner.session_offset };
        let entry = match self.cluster_version() >= session.since() {
            true => LogEntry::Control(session),
            false => LogEntry::Chain(ReplicatedEntry::Session),
        };
        let answer = propose_entry(self.raft(), entry, self.write_timeout()).await?;
        match (answer.control, answer.outcome) {
            (Some(ControlOutcome::Session { client }), _) | (_, Some(EntryOutcome::Session { client })) => {
                Ok(client)
            }
            _ => Err(SubmitError::Unknown),
        }
    }

    /// Waits until the local chain includes every write acknowledged by any node before this call, and
    /// returns the read index, which is then applied. Uses ReadIndex; concurrent calls share one quorum
    /// round.
    ///
    /// # Errors
    /// No leader is reachable, or no quorum confirms it before the timeout.
    pub async fn read_barrier(&self) -> Result<u64, ReadError> {
        let replica = self.clone();
        let answer = self.inner.reads.ask(async move { replica.reach_read_index().await });
        answer.await.unwrap_or(Err(ReadError::Stopped))
    }

    async fn reach_read_index(&self) -> Result<u64, ReadError> {
        let deadline = tokio::time::Instant::now() + self.inner.config.read_timeout;
        let index = tokio::time::timeout_at(deadline, self.read_index()).await;
        let index = index.map_err(|_| ReadError::NoQuorum)??;
        let mut applied = self.inner.raft.watch_apply_progress();
        let reached = applied.wait_until(|applied| applied.as_ref().is_some_and(|id| id.index() >= index));
        match tokio::time::timeout_at(deadline, reached).await {
            Ok(Ok(_)) => Ok(index),
            Ok(Err(_)) => Err(ReadError::Stopped),
            Err(_) => Err(ReadError::NoQuorum),
        }
    }

    /// The index that a read must not miss, from the leader.
    async fn read_index(&self) -> Result<u64, ReadError> {
        #[cfg(feature = "simulation")]
        if let Some(index) = self.index_without_quorum() {
            return Ok(index);
        }
        let leader = match self.inner.confirmations.read_index(&self.inner.raft).await {
            Err(ReadError::NotLeader { leader }) => leader.filter(|leader| leader.node != self.inner.node),
            own => return own,
        };
        let leader = leader.ok_or(ReadError::NotLeader { leader: None })?;
        let question = network::ask(
            &*self.inner.link,
            &leader,
            Channel::Urgent,
            &Request::ReadIndex,
            self.inner.config.read_timeout,
        );
        match question.await {
            Ok(Response::ReadIndex(Some(index))) => Ok(index),
            Ok(Response::ReadIndex(None)) => Err(ReadError::NoQuorum),
            _ => Err(ReadError::NotLeader { leader: Some(leader) }),
        }
    }

    /// Asks the other members for their membership and returns the nodes of those that are newer than the one
    /// in this node's log. Empty if none is newer.
    pub async fn members_elsewhere(&self) -> BTreeSet<NodeId> {
        let own = *self.inner.raft.metrics().borrow_watched().membership_config.log_id();
        let own = own.as_ref().map(LogId::index);
        let others = self.status().members.into_iter().filter(|member| member.peer.node != self.inner.node);
        let (link, peer_timeout) = (&*self.inner.link, self.peer_timeout());
        let told = join_all(others.map(|member| async move {
            network::ask(link, &member.peer, Channel::Urgent, &Request::Members, peer_timeout).await
        }));
        let members = told.await.into_iter().filter_map(|answer| match answer {
            Ok(Response::Members { since, members }) if since > own => Some(members),
            _ => None,
        });
        members.flatten().map(NodeId::from).collect()
    }

    /// Whether the leader's disk has room for a write. Another node says who leads, however full its own is.
    fn check_room(&self) -> Result<(), SubmitError> {
        let leads = || self.inner.raft.metrics().borrow_watched().state == ServerState::Leader;
        self.inner.disk.check().or_else(|full| if leads() { Err(full) } else { Ok(()) })
    }

    /// Returns the storage error that stopped this replica, if any.
    #[must_use]
    pub fn failure(&self) -> Option<&ReplicaError> {
        self.inner.failure.get()
    }

    /// Returns this node's current view of itself and the cluster.
    #[must_use]
    pub fn status(&self) -> ReplicaStatus {
        self.status_of(&self.inner.raft.metrics().borrow_watched())
    }

    pub(super) fn status_of(&self, metrics: &Metrics) -> ReplicaStatus {
        let tip = self.inner.chain.chain().tip();
        let members = metrics.membership_config.membership();
        let role = match (&metrics.running_state, metrics.state) {
            (Err(_), _) | (Ok(()), ServerState::Shutdown) => Role::Stopped,
            (Ok(()), ServerState::Leader) => Role::Leader,
            (Ok(()), ServerState::Follower) => Role::Follower,
            (Ok(()), ServerState::Candidate) => Role::Candidate,
            (Ok(()), ServerState::Learner) => Role::Learner,
        };
        ReplicaStatus {
            node: self.inner.node,
            role,
            term: metrics.current_term,
            leader: metrics.current_leader.and_then(|node| Some(peer(node, members.get_node(&node)?))),
            last_log: metrics.last_log_index,
            committed: metrics.local_committed.as_ref().map(|id| id.index()),
            applied: metrics.last_applied.as_ref().map(|id| id.index()),
            height: tip.height,
            tip_hash: tip.hash,
            state_hash: tip.state_root,
            finalized: self.inner.chain.finalized(),
            members: members_of(members),
        }
    }

    /// Stops the replica and closes its storage cleanly. Writes in flight have an unknown outcome.
    ///
    /// # Errors
    /// Storage cannot be written. Acknowledged writes are still durable.
    pub async fn shutdown(&self) -> Result<(), ChainError> {
        if let Err(error) = self.inner.raft.shutdown().await {
            tracing::error!(%error, "the Raft task panicked");
        }
        self.inner.tasks.lock().await.shutdown().await;
        if tokio::time::timeout(RELEASE_TIMEOUT, self.inner.log.released()).await.is_err() {
            tracing::warn!("the Raft log is still open: its directory stays locked until this process ends");
        }
        let chain = Arc::clone(&self.inner.chain);
        let closed = blocking(move || chain.close()).await.unwrap_or(Ok(()));
        // Last: a peer takes a node without its services for an older version.
        self.inner.services.clear();
        closed
    }

    pub(super) fn raft(&self) -> &Raft<TypeConfig, StateMachine> {
        &self.inner.raft
    }

    pub(super) fn snapshots(&self) -> &Arc<Snapshots> {
        &self.inner.snapshots
    }

    pub(super) fn counters(&self) -> &Counters {
        &self.inner.counters
    }

    pub(super) fn queue(&self) -> &Queue {
        &self.inner.queue
    }

    pub(super) fn disk(&self) -> &DiskGuard {
        &self.inner.disk
    }

    pub(super) fn log_figures(&self) -> LogFigures {
        self.inner.log.figures()
    }

    pub(super) fn peer_timeout(&self) -> Duration {
        self.inner.config.timing.peer_timeout()
    }

    /// Since when the voters are as this node, leading, has made them.
    pub(super) fn voters_changed(&self) -> Option<tokio::time::Instant> {
        *self.inner.voters_changed.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn note_change_of_voters(&self) {
        *self.inner.voters_changed.lock().unwrap_or_else(PoisonError::into_inner) =
            Some(tokio::time::Instant::now());
    }

    #[cfg(feature = "simulation")]
    pub(super) fn log(&self) -> &Hold {
        &self.inner.log
    }

    #[cfg(feature = "simulation")]
    pub(super) fn config(&self) -> &ReplicaConfig {
        &self.inner.config
    }

    pub(crate) fn write_timeout(&self) -> Duration {
        self.inner.config.write_timeout
    }
}

/// Who takes part.
pub(super) fn members_of(membership: &openraft::Membership<RaftNode, Addresses>) -> Vec<Member> {
    let voters: BTreeSet<RaftNode> = membership.voter_ids().collect();
    let member = |(node, addresses): (&RaftNode, &Addresses)| Member {
        peer: peer(*node, addresses),
        voter: voters.contains(node),
    };
    membership.nodes().map(member).collect()
}

/// Runs a task that nobody could do without: where it panics, the replica stops and says so instead of taking writes
/// that go nowhere.
async fn stop_on_panic(task: &str, run: impl Future<Output = ()>, raft: Raft<TypeConfig, StateMachine>) {
    if AssertUnwindSafe(run).catch_unwind().await.is_err() {
        tracing::error!(task, "a task panicked; stopping the replica");
        // An error says that it has stopped already.
        let _ = raft.shutdown().await;
    }
}

fn open_store(config: &ReplicaConfig) -> Result<TensorStore, StoreError> {
    #[cfg(feature = "simulation")]
    if let Some(simulated) = &config.simulated {
        return TensorStore::open_replicated_over(&config.dir, simulated.disk.index());
    }
    TensorStore::open_replicated(&config.dir)
}

/// Random, except in a simulation, which must be a function of its seed.
fn session_offset(config: &ReplicaConfig) -> Result<u64, ReplicaError> {
    #[cfg(feature = "simulation")]
    if config.simulated.is_some() {
        return Ok(0);
    }
    let failed = |error| format!("cannot start in {}: no random numbers: {error}", config.dir.display());
    getrandom::u64().map_err(|error| ReplicaError::Raft(failed(error)))
}

/// The leader of a new cluster sets the cluster version and then creates the genesis block.
async fn begin_chain(
    raft: Raft<TypeConfig, StateMachine>,
    chain: Arc<ReplicatedChain>,
    versions: Arc<Versions>,
    genesis: Arc<PendingGenesis>,
) {
    let mut metrics = raft.metrics();
    while !chain.has_begun() {
        let leads = metrics.borrow_and_update().state == ServerState::Leader;
        if leads {
            match versions.raise().await {
                Ok(()) => {}
                Err(SubmitError::Stopped) => return,
                Err(_) => {
                    tokio::time::sleep(BEGIN_PAUSE).await;
                    continue;
                }
            }
            match genesis
                .get()
                .map_or_else(|| chain.genesis_entry(), |params| chain.genesis_entry_with(params))
            {
                // Where this fails, another leader begins it, or this one later. Asking is a change by itself: without
                // the pause a leader that is not ready would be asked all the time.
                Ok(entry) => {
                    if raft.client_write(Command::new(entry)).await.is_err() {
                        tokio::time::sleep(BEGIN_PAUSE).await;
                    }
                }
                Err(error) => return tracing::error!(%error, "cannot create the genesis block"),
            }
        }
        if !chain.has_begun() && metrics.changed().await.is_err() {
            return;
        }
    }
    if let Err(error) = genesis.clear() {
        tracing::warn!(%error, "cannot remove the file `genesis`, which is no longer needed");
    }
}
