//! Implements [`Upstream`] for a replica.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::future::BoxFuture;
use tensor_chain::{ChainId, Height, NodeId, Parameters, TensorChain};
use tensor_client::wire::TicketInfo;
use tensor_cluster::api::{
    AdminError, Diagnosis, Export, Peer, ReadError, ReplicaStatistics, ReplicaStatus, SubmitError, Write,
    WriteResult,
};
use tensor_cluster::audit::Auditor;
use tensor_cluster::forward::{Caller, Forwarder};
use tensor_cluster::ticket::Ticket;
use tensor_cluster::{InitError, Replica};
use tensor_gossip::service::Gossip;
use tokio::sync::watch;
use tokio::time::Instant;

use super::changes::{self, SeenMembers};
use super::tickets::{Leadership, Tickets};
use tensor_server::upstream::{AdminRequest, Sharding, TokenStore, Upstream};

/// The replica of this node.
#[derive(Debug)]
pub(super) struct ReplicaUpstream {
    pub(super) replica: Replica,
    forwarder: Forwarder,
    sharding: Sharding,
    gossip: Gossip,
    me: Peer,
    cluster: ChainId,
    pub(super) auditor: Auditor,
    heights: watch::Sender<Height>,
    tickets: Tickets,
    seen: SeenMembers,
    /// Whether it has started with a ticket, or with what it kept of one.
    has_hosts: bool,
    pub(super) is_removed: AtomicBool,
}

impl ReplicaUpstream {
    pub(super) fn new(
        forwarder: Forwarder,
        sharding: Sharding,
        gossip: Gossip,
        me: Peer,
        cluster: ChainId,
        seen: SeenMembers,
        has_hosts: bool,
    ) -> Self {
        let replica = forwarder.replica().clone();
        let heights = watch::Sender::new(replica.chain().height());
        let auditor = Auditor::register(&replica);
        Self {
            replica,
            forwarder,
            sharding,
            gossip,
            me,
            cluster,
            auditor,
            heights,
            tickets: Tickets::default(),
            seen,
            has_hosts,
            is_removed: AtomicBool::new(false),
        }
    }

    /// The status, if this node leads.
    fn leads(&self) -> Result<ReplicaStatus, AdminError> {
        let status = self.replica.status();
        if status.leads() { Ok(status) } else { Err(AdminError::NotLeader { leader: status.leader }) }
    }

    /// A joining node has its ticket's cluster id, so it would found a second cluster with that id.
    fn check_not_joining(&self) -> Result<(), AdminError> {
        let reason = "this node is joining another cluster. Start that cluster's members, or empty this node's data \
                      directory and start it without --join";
        if self.is_joining() { Err(AdminError::InitFailed { reason: reason.to_owned() }) } else { Ok(()) }
    }

    fn leadership(&self) -> Leadership {
        Leadership { term: self.replica.status().term, changes: self.replica.statistics().leader_changes }
    }

    fn usable_tickets(&self) -> &Tickets {
        self.spend_tickets_of_members();
        self.tickets.usable(&self.replica.tokens(), self.leadership())
    }

    fn spend_tickets_of_members(&self) {
        let members = self.replica.status().members;
        self.tickets.spend_those_of(|node| members.iter().any(|member| member.peer.node == node));
    }

    /// Whether a node may join with a ticket. One that is a member needs none: it may not have heard that it has
    /// joined.
    fn admits(&self, ticket: &Ticket, peer: &Peer) -> bool {
        let is_member = || self.replica.status().members.iter().any(|member| member.peer == *peer);
        is_member() || self.usable_tickets().show(ticket, peer.node)
    }
}

/// Passes the height on whenever it moves, until the replica stops.
pub(super) async fn show_heights(upstream: Arc<ReplicaUpstream>) {
    let mut heights = upstream.replica.heights();
    while let Some(now) = heights.next().await {
        upstream.heights.send_if_modified(|height| std::mem::replace(height, now) != now);
    }
}

impl Upstream for ReplicaUpstream {
    fn submit(&self, write: Write) -> BoxFuture<'_, WriteResult> {
        Box::pin(self.forwarder.submit(write))
    }

    fn submit_many(&self, writes: Vec<Write>) -> BoxFuture<'_, Vec<WriteResult>> {
        Box::pin(self.forwarder.submit_many(writes))
    }

    fn open_session(&self) -> BoxFuture<'_, Result<u64, SubmitError>> {
        Box::pin(self.forwarder.open_session())
    }

    fn read_barrier(&self) -> BoxFuture<'_, Result<u64, ReadError>> {
        Box::pin(async {
            let began = Instant::now();
            loop {
                match self.replica.read_barrier().await {
                    // A redirect would name a leader that this node cannot reach, most likely a dead one.
                    Err(ReadError::NotLeader { .. }) => {}
                    result => return result,
                }
                if !self.forwarder.wait_for_leader(began).await {
                    return Err(ReadError::NotLeader { leader: None });
                }
            }
        })
    }

    fn forwarder(&self) -> Option<&Forwarder> {
        Some(&self.forwarder)
    }

    fn gossip(&self) -> Option<&Gossip> {
        Some(&self.gossip)
    }

    fn sharding(&self) -> Option<&Sharding> {
        Some(&self.sharding)
    }

    fn check_disk(&self) -> Result<(), SubmitError> {
        self.replica.check_disk()
    }

    fn token_store(&self) -> Option<&dyn TokenStore> {
        Some(&self.replica)
    }

    fn chain(&self) -> Arc<TensorChain> {
        self.replica.chain()
    }

    fn status(&self) -> ReplicaStatus {
        self.replica.status()
    }

    fn auditor(&self) -> Option<&Auditor> {
        Some(&self.auditor)
    }

    fn statistics(&self) -> ReplicaStatistics {
        self.replica.statistics()
    }

    fn versions(&self) -> BoxFuture<'_, Option<tensor_cluster::VersionReport>> {
        Box::pin(async { Some(self.replica.versions().await) })
    }

    fn former_member(&self, prefix: &str) -> Option<NodeId> {
        let members = self.replica.status().members;
        let is_current = members.iter().any(|member| member.peer.node.to_string().starts_with(prefix));
        if is_current { None } else { self.seen.find(prefix) }
    }

    fn is_removed(&self) -> bool {
        self.is_removed.load(Ordering::Relaxed)
    }

    fn is_joining(&self) -> bool {
        self.has_hosts && self.replica.status().members.is_empty()
    }

    fn dropped_log_lines(&self) -> Option<fn() -> u64> {
        Some(tensor_tools::stderr::dropped_lines)
    }

    fn diagnosis(&self) -> Diagnosis {
        self.replica.diagnosis()
    }

    fn heights(&self) -> watch::Receiver<Height> {
        self.heights.subscribe()
    }

    fn issue_ticket(&self, valid_for: Duration) -> Result<String, AdminError> {
        self.issue_ticket_for(Caller::Trusted, valid_for)
    }

    fn tickets(&self) -> Result<Vec<TicketInfo>, AdminError> {
        self.leads().map(|_| self.usable_tickets().list(&self.replica.tokens()))
    }

    fn revoke_ticket(&self, id: &str) -> Result<bool, AdminError> {
        self.leads().map(|_| self.usable_tickets().revoke(id))
    }

    fn issue_ticket_for(&self, issuer: Caller, valid_for: Duration) -> Result<String, AdminError> {
        let ReplicaStatus { node, members, .. } = self.leads()?;
        // The one that issues it first: it is the one to ask.
        let others = members.into_iter().map(|member| member.peer).filter(|peer| peer.node != node);
        let peers = [self.me.clone()].into_iter().chain(others).collect();
        let issued = self.usable_tickets().issue(self.cluster, peers, valid_for, (issuer, self.leadership()));
        issued.map_err(|error| AdminError::TicketFailed { reason: error.to_string() })
    }

    fn export(&self) -> BoxFuture<'_, Result<Export, AdminError>> {
        Box::pin(self.replica.export())
    }

    fn initialize_with(&self, parameters: Parameters) -> BoxFuture<'_, Result<(), InitError>> {
        Box::pin(async move {
            self.check_not_joining()?;
            self.replica.initialize_with(self.me.clone(), parameters).await
        })
    }

    fn administer(&self, change: AdminRequest) -> BoxFuture<'_, Result<(), AdminError>> {
        Box::pin(async move {
            match change {
                AdminRequest::Initialize => {
                    self.check_not_joining()?;
                    self.replica.initialize(vec![self.me.clone()]).await
                }
                AdminRequest::Join { ticket, peer } => {
                    // Only the leader knows its tickets and who is a member now.
                    self.leads()?;
                    if ticket.cluster != self.cluster || !self.admits(&ticket, &peer) {
                        return Err(AdminError::TicketRefused);
                    }
                    self.replica.admit(peer).await?;
                    self.tickets.spend(&ticket);
                    Ok(())
                }
                AdminRequest::AddLearner(peer) => self.replica.add_learner(peer).await,
                AdminRequest::Promote { node, force } => changes::promote(&self.replica, node, force).await,
                AdminRequest::Remove(node) => {
                    // Or its old ticket could admit it again.
                    self.spend_tickets_of_members();
                    changes::remove(&self.replica, &self.seen, node).await
                }
                AdminRequest::TransferLeader(node) => self.replica.transfer_leader(node).await,
                AdminRequest::Snapshot => self.replica.snapshot().await,
            }
        })
    }
}
