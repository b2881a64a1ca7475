//! Negotiates the cluster version. Every member reports the highest version that it supports, and the leader raises
//! the cluster's to the lowest of those.
//!
//! A request to [`ServiceId::Version`] is empty and the response is a little-endian u32. Version 1 has no such
//! service, so a refusal means 1.

use std::future::ready;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::{BoxFuture, join_all};
use futures_util::stream::{self, BoxStream, StreamExt};
use openraft::async_runtime::watch::WatchReceiver;
use openraft::{Raft, ServerState};
use tensor_chain::NodeId;
use tensor_chain::replicated::{ControlEntry, FIRST_VERSION, NODE_VERSION, ReplicatedChain};
use tokio::sync::{Mutex, MutexGuard};
use tokio::time::timeout;

use crate::api::{AdminError, Peer, ReadError, SubmitError};
use crate::link::{Channel, LinkError, PeerLink, PeerService};
use crate::multiplexer::{ServiceId, ServiceLink};
use crate::raft::config::ReplicaConfig;
use crate::raft::proposer::propose_entry;
use crate::raft::read::read_index::Confirmations;
use crate::raft::replica::{Replica, members_of};
use crate::raft::state_machine::StateMachine;
use crate::raft::types::{LogId, TypeConfig};

/// How often a leader asks the members while the cluster version is below its own.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How long a report waits for a member. A client waits for the report, so this does not grow with the Raft timing.
const REPORT_TIMEOUT: Duration = Duration::from_secs(2);

/// The cluster version and the versions of the members.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct VersionReport {
    /// The cluster version, as far as this node has applied the log.
    pub cluster: u32,
    /// The highest version that each member supports, sorted by node id. `None` if it did not respond.
    pub members: Vec<(NodeId, Option<u32>)>,
}

impl Replica {
    /// Returns the cluster version, as far as this node has applied the log.
    #[must_use]
    pub fn cluster_version(&self) -> u32 {
        self.inner.chain.cluster_version()
    }

    /// Asks all members for their versions. Works on any node and needs no quorum.
    pub async fn versions(&self) -> VersionReport {
        let members = self.inner.versions.ask_members(REPORT_TIMEOUT).await;
        VersionReport { cluster: self.cluster_version(), members }
    }
}

/// Reports this node's version.
pub(super) struct VersionService;

impl PeerService for VersionService {
    fn call(&self, _: NodeId, _: Bytes) -> BoxFuture<'static, Option<Bytes>> {
        Box::pin(ready(Some(Bytes::copy_from_slice(&NODE_VERSION.to_le_bytes()))))
    }

    fn stream(&self, _: NodeId, _: BoxStream<'static, Bytes>) -> BoxStream<'static, Bytes> {
        stream::empty().boxed()
    }
}

/// The leader's side of the negotiation.
pub(super) struct Versions {
    raft: Raft<TypeConfig, StateMachine>,
    chain: Arc<ReplicatedChain>,
    link: ServiceLink,
    confirmations: Arc<Confirmations>,
    peer_timeout: Duration,
    write_timeout: Duration,
    /// Held while the version is raised and while a node is added, so that neither overlooks the other.
    changing: Mutex<()>,
}

impl Versions {
    pub(super) fn new(
        raft: &Raft<TypeConfig, StateMachine>,
        chain: &Arc<ReplicatedChain>,
        link: &Arc<dyn PeerLink>,
        confirmations: &Arc<Confirmations>,
        config: &ReplicaConfig,
    ) -> Self {
        Self {
            raft: raft.clone(),
            chain: Arc::clone(chain),
            link: ServiceLink { id: ServiceId::Version, link: Arc::clone(link) },
            confirmations: Arc::clone(confirmations),
            peer_timeout: config.timing.peer_timeout(),
            write_timeout: config.write_timeout,
            changing: Mutex::new(()),
        }
    }

    /// Tries to raise the version whenever this node leads, until the cluster has this node's version.
    pub(super) async fn run(self: Arc<Self>) {
        let mut server = self.raft.server_metrics();
        while self.chain.cluster_version() < NODE_VERSION {
            let leads = server.borrow_and_update().state == ServerState::Leader;
            if leads {
                if let Err(error) = self.raise().await {
                    tracing::debug!(%error, "the cluster version was not raised");
                }
                tokio::time::sleep(POLL_INTERVAL).await;
            } else if server.changed().await.is_err() {
                return;
            }
        }
    }

    /// Raises the cluster version as far as the members allow. `Ok` also if they allow nothing.
    ///
    /// A silent member may be an old one, so it blocks the change. Only a new cluster, which has no genesis block,
    /// assumes that it is not: otherwise one slow node would make it start at version 1.
    pub(super) async fn raise(&self) -> Result<(), SubmitError> {
        if self.chain.cluster_version() >= NODE_VERSION {
            return Ok(());
        }
        let asked = self.membership_id();
        let members = self.ask_members(self.peer_timeout).await;
        let raised = || {
            let silent = if self.chain.has_begun() { FIRST_VERSION } else { NODE_VERSION };
            let supported = members.iter().map(|(_, version)| version.unwrap_or(silent));
            Some(supported.fold(NODE_VERSION, u32::min)).filter(|to| *to > self.chain.cluster_version())
        };
        if raised().is_none() {
            return Ok(());
        }
        let _changing = self.changing.lock().await;
        self.catch_up().await.map_err(|error| match error {
            ReadError::NotLeader { leader } => SubmitError::NotLeader { leader },
            ReadError::NoQuorum => SubmitError::Retry,
            ReadError::Stopped => SubmitError::Stopped,
        })?;
        if self.membership_id() != asked {
            return Err(SubmitError::Retry);
        }
        // Again: the entries applied meanwhile may include the genesis block or a version.
        let Some(version) = raised() else { return Ok(()) };
        propose_entry(&self.raft, ControlEntry::Version(version).into(), self.write_timeout).await.map(drop)
    }

    /// Refuses a node that reports a version below the cluster's. A silent node passes, because a learner may be added
    /// before it runs. Keep the guard until the membership has changed.
    pub(super) async fn admit(&self, peer: &Peer) -> Result<MutexGuard<'_, ()>, AdminError> {
        let reported = self.ask(peer, self.peer_timeout).await;
        let changing = self.changing.lock().await;
        let Some(version) = reported.filter(|version| *version < NODE_VERSION) else { return Ok(changing) };
        self.catch_up().await.map_err(|error| match error {
            ReadError::NotLeader { leader } => AdminError::NotLeader { leader },
            ReadError::NoQuorum => AdminError::NotLeader { leader: None },
            ReadError::Stopped => AdminError::Stopped,
        })?;
        let (node, cluster) = (peer.node, self.chain.cluster_version());
        if version >= cluster {
            return Ok(changing);
        }
        Err(AdminError::NodeTooOld { node, supported: version, cluster })
    }

    /// Confirms that this node leads, and waits until it has applied all that is committed.
    async fn catch_up(&self) -> Result<(), ReadError> {
        let caught_up = async {
            let index = self.confirmations.read_index(&self.raft).await?;
            let mut applied = self.raft.watch_apply_progress();
            let reached =
                applied.wait_until(|applied| applied.as_ref().is_some_and(|id| id.index() >= index));
            let reached = reached.await.is_ok();
            if reached { Ok(()) } else { Err(ReadError::Stopped) }
        };
        timeout(self.write_timeout, caught_up).await.unwrap_or(Err(ReadError::NoQuorum))
    }

    fn membership_id(&self) -> Option<LogId> {
        *self.raft.metrics().borrow_watched().membership_config.log_id()
    }

    /// Learners count too: they must decode every entry.
    async fn ask_members(&self, within: Duration) -> Vec<(NodeId, Option<u32>)> {
        let members = members_of(self.raft.metrics().borrow_watched().membership_config.membership());
        let asked = members
            .into_iter()
            .map(|member| async move { (member.peer.node, self.ask(&member.peer, within).await) });
        join_all(asked).await
    }

    async fn ask(&self, peer: &Peer, within: Duration) -> Option<u32> {
        if peer.node == NodeId::from(*self.raft.node_id()) {
            return Some(NODE_VERSION);
        }
        match timeout(within, self.link.call(peer, Channel::Urgent, Bytes::new())).await.ok()? {
            Ok(response) => response.first_chunk().copied().map(u32::from_le_bytes),
            Err(LinkError::Refused { .. }) => Some(FIRST_VERSION),
            Err(_) => None,
        }
    }
}
