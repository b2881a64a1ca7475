//! [`Replica`], one node of a cluster: sessions, reads, status and shutdown.

mod admin;
#[cfg(test)]
mod admin_tests;
mod admission;
#[cfg(test)]
mod append_tests;
#[cfg(test)]
mod conformance_tests;
mod contradiction;
mod export;
pub(super) mod genesis;
mod joining;
mod membership_checks;
pub(super) mod open;
mod peer_service;
mod quorum_room;
mod recovery;
pub(super) mod restore;
pub(super) mod retention;
mod route;
pub(super) mod sharding;
#[cfg(feature = "simulation")]
pub mod simulation;
mod start;
mod start_repair;
mod statistics;
mod storage;
pub(super) mod tokens;
#[cfg(test)]
mod transfer_tests;
mod truncation;
pub(super) mod version;
pub(super) mod watch;
mod writes;

use std::collections::BTreeSet;
use std::fmt;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures_util::future::join_all;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::{Raft, ServerState};
use tensor_chain::replicated::{
    ControlEntry, ControlOutcome, EntryOutcome, LogEntry, ReplicatedChain, ReplicatedEntry, Tokens,
};
use tensor_chain::{ChainError, Changeset, NodeId, TensorChain};
use tokio::task::JoinSet;

use crate::api::{Member, Peer, ReadError, ReplicaStatus, Role, SubmitError};
use crate::link::{Channel, PeerLink, PeerService};
use crate::multiplexer::{Multiplexer, ServiceId, ServiceLink, Services};
use crate::raft::config::ReplicaConfig;
use crate::raft::counters::Counters;
use crate::raft::error::{FirstFailure, ReplicaError};
use crate::raft::log::disk_guard::DiskGuard;
use crate::raft::log::store::{Hold, LogFigures};
use crate::raft::proposer::{Queue, propose_entry};
use crate::raft::read::coalesce::Coalescer;
use crate::raft::read::read_index::{Confirmations, index_of_sole_member};
use crate::raft::replica::admission::Admission;
use crate::raft::replica::contradiction::Contradiction;
use crate::raft::replica::genesis::PendingGenesis;
use crate::raft::replica::peer_service::Service;
use crate::raft::replica::quorum_room::QuorumRoom;
use crate::raft::replica::recovery::Recovery;
use crate::raft::replica::version::Versions;
use crate::raft::rpc::messages::{Request, Response};
use crate::raft::rpc::network;
use crate::raft::rpc::retention::History;
use crate::raft::rpc::reversion::RevertedFollowers;
use crate::raft::runtime::blocking::blocking;
use crate::raft::snapshot::Snapshots;
use crate::raft::state_machine::StateMachine;
use crate::raft::tasks::forks::Forks;
use crate::raft::tasks::health_monitor::HealthMonitor;
use crate::raft::tasks::round_trips::RoundTrips;
use crate::raft::tasks::storage_check::StorageCheck;
use crate::raft::types::{Addresses, LogId, Metrics, RaftNode, TypeConfig, peer};

/// How long the tasks of the library may take to end.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(5);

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
    history: Arc<History>,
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
    forks: Forks,
    /// `None` in a simulation.
    storage: Option<Arc<StorageCheck>>,
    reverted: Arc<RevertedFollowers>,
    recovery: Arc<Recovery>,
    contradiction: Arc<Contradiction>,
    quorum_room: Arc<QuorumRoom>,
    joining: Option<Arc<joining::Joining>>,
    admits: OnceLock<fn(&ReplicatedChain, &Changeset) -> bool>,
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
    /// Returns the service to which the transport must pass all requests from other nodes.
    #[must_use]
    pub fn service(&self) -> Arc<dyn PeerService> {
        let Inner { raft, chain, snapshots, monitor, counters, confirmations, config, .. } = &*self.inner;
        let admission = Arc::new(Admission {
            raft: raft.clone(),
            chain: Arc::downgrade(chain),
            recovery: Arc::clone(&self.inner.recovery),
            contradiction: Arc::clone(&self.inner.contradiction),
            counters: Arc::clone(counters),
            log: self.inner.log.clone(),
            disk: Arc::clone(&self.inner.disk),
            snapshots: Arc::clone(snapshots),
        });
        let raft = Arc::new(Service {
            raft: raft.clone(),
            chain: Arc::downgrade(chain),
            snapshots: Arc::clone(snapshots),
            monitor: Arc::clone(monitor),
            confirmations: Arc::clone(confirmations),
            admission,
            joining: self.inner.joining.clone(),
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
    /// [`SubmitError::DiskFull`]; [`SubmitError::Retry`] while the node cannot rely on its files.
    pub fn check_disk(&self) -> Result<(), SubmitError> {
        if self.inner.counters.storage_fault.get().is_some() {
            return Err(SubmitError::Retry);
        }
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
        if let Some(index) = index_of_sole_member(&self.inner.raft, &self.inner.log.marks) {
            return Ok(index);
        }
        let replica = self.clone();
        let answer = self.inner.reads.ask(async move { replica.reach_read_index().await });
        answer.await.unwrap_or(Err(ReadError::Stopped))
    }

    async fn reach_read_index(&self) -> Result<u64, ReadError> {
        let deadline = tokio::time::Instant::now() + self.inner.config.read_timeout;
        let index = tokio::time::timeout_at(deadline, self.read_index()).await;
        let index = index.map_err(|_| ReadError::NoQuorum)??;
        // The leader's index says nothing about another log.
        if self.inner.contradiction.evidence().is_some() {
            return Err(ReadError::NoQuorum);
        }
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
        self.members_known_to(self.status().members.into_iter().map(|member| member.peer).collect()).await
    }

    /// Like [`members_elsewhere`](Self::members_elsewhere), but asks these nodes.
    #[doc(hidden)]
    pub async fn members_known_to(&self, peers: Vec<Peer>) -> BTreeSet<NodeId> {
        let own = *self.inner.raft.metrics().borrow_watched().membership_config.log_id();
        let own = own.as_ref().map(LogId::index);
        let others = peers.into_iter().filter(|peer| peer.node != self.inner.node);
        let (link, peer_timeout) = (&*self.inner.link, self.peer_timeout());
        let told = join_all(others.map(|peer| async move {
            network::ask(link, &peer, Channel::Urgent, &Request::Members, peer_timeout).await
        }));
        let members = told.await.into_iter().filter_map(|answer| match answer {
            Ok(Response::Members { since, members }) if since > own => Some(members),
            _ => None,
        });
        members.flatten().map(NodeId::from).collect()
    }

    /// Whether the leader and a quorum have room for a write. A follower names the leader instead, even if its own
    /// disk is full.
    fn check_room(&self) -> Result<(), SubmitError> {
        let leads = || self.inner.raft.metrics().borrow_watched().state == ServerState::Leader;
        let room = self.check_disk().and_then(|()| self.inner.quorum_room.check());
        room.or_else(|full| if leads() { Err(full) } else { Ok(()) })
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
        // Last, so that peers get an answer for as long as the replica runs.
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

/// The members of a Raft configuration.
pub(super) fn members_of(membership: &openraft::Membership<RaftNode, Addresses>) -> Vec<Member> {
    let voters: BTreeSet<RaftNode> = membership.voter_ids().collect();
    let member = |(node, addresses): (&RaftNode, &Addresses)| Member {
        peer: peer(*node, addresses),
        voter: voters.contains(node),
    };
    membership.nodes().map(member).collect()
}
