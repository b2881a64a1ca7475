//! The admin routes under `/v1/admin`, which need the admin role, and `/v1/join`.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::State;
use axum::http::StatusCode;
use serde::Deserialize;
use tensor_chain::NodeId;
use tensor_chain::ids::ParseIdError;
use tensor_client::wire::{self, Kind, Problem};
use tensor_cluster::api::{AdminError, Peer};
use tensor_cluster::ticket::Ticket;
use tensor_gossip::members::State as MemberState;
use tensor_gossip::service::{Gossip, GossipError};
use tensor_shards::groups::ShardError;
use tensor_shards::map::ROOT;
use tokio::time::timeout;

use crate::http::body::Json;
use crate::service::access::caller;
use crate::service::refusal::{Refusal, invalid};
use crate::service::shards::await_map;
use crate::service::{Consistency, Service};
use crate::upstream::{AdminRequest, leadership};

/// How long a removal waits for the member to hand over its CRDT writes. Clients wait little longer for the response.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(3);
/// How long it waits for the member's replicas to move. After that the client retries.
const EVACUATION_TIMEOUT: Duration = Duration::from_secs(2);
const RESUME_TIMEOUT: Duration = Duration::from_secs(1);

/// The lifetime of a ticket above which it draws a warning.
pub const LONG_TICKET_S: u64 = 7 * 24 * 3_600;
/// The warning about a ticket that lives longer than [`LONG_TICKET_S`].
pub const LONG_TICKET: &str =
    "this join ticket is valid for more than a week, and whoever holds it can read all data";

type Done = Result<StatusCode, Refusal>;

/// A node and its addresses.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub(super) struct PeerBody {
    /// The node id.
    node: String,
    /// Address for connections from other nodes, as `host:port`.
    peer_address: String,
    /// Address for client connections, as `host:port`.
    http_address: String,
}

/// A member.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub(super) struct NodeBody {
    /// The node id.
    node: String,
}

impl PeerBody {
    fn peer(self) -> Result<Peer, Refusal> {
        let Self { node, peer_address, http_address } = self;
        Ok(Peer { node: node_id(&node)?, peer_address, http_address })
    }
}

fn node_id(text: &str) -> Result<NodeId, Refusal> {
    text.parse().map_err(|error: ParseIdError| invalid("node", error))
}

async fn administer(service: &Service, change: AdminRequest) -> Done {
    tracing::info!(?change, "admin request");
    service.upstream.administer(change).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Initializes a cluster with this node as its only member. Other nodes join with tickets.
#[cfg_attr(test, utoipa::path(post, path = "/v1/admin/initialize",
    responses((status = 204, description = "Done"))))]
pub(super) async fn initialize(State(service): State<Arc<Service>>) -> Done {
    administer(&service, AdminRequest::Initialize).await
}

/// Adds a learner, which receives the log but does not vote. Responds when the change is committed.
#[cfg_attr(test, utoipa::path(post, path = "/v1/admin/learners", request_body = PeerBody,
    responses((status = 204, description = "Done"))))]
pub(super) async fn add_learner(State(service): State<Arc<Service>>, Json(peer): Json<PeerBody>) -> Done {
    administer(&service, AdminRequest::AddLearner(peer.peer()?)).await
}

/// A request for a join ticket.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub(super) struct TicketBody {
    /// The ticket's lifetime in seconds.
    valid_for_s: u64,
}

/// A request to join the cluster.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub(super) struct JoinBody {
    /// The join ticket.
    ticket: String,
    /// The joining node.
    peer: PeerBody,
}

/// Issues a join ticket for the first node that presents it before it expires. It is void once another node
/// has led, or the token that issued it is revoked.
#[cfg_attr(test, utoipa::path(post, path = "/v1/admin/tickets", request_body = TicketBody,
    responses((status = 200, description = "The ticket", body = wire::IssuedTicket))))]
pub(super) async fn issue_ticket(
    State(service): State<Arc<Service>>,
    Json(TicketBody { valid_for_s }): Json<TicketBody>,
) -> Result<axum::Json<wire::IssuedTicket>, Refusal> {
    let ticket = service.upstream.issue_ticket_for(caller(), Duration::from_secs(valid_for_s))?;
    if valid_for_s > LONG_TICKET_S {
        tracing::warn!(valid_for_s, "{LONG_TICKET}");
    }
    Ok(axum::Json(wire::IssuedTicket { ticket }))
}

/// Lists the join tickets that can still be used, without their secrets. Only the leader has them.
#[cfg_attr(test, utoipa::path(get, path = "/v1/admin/tickets", responses(
    (status = 200, description = "The tickets", body = wire::TicketList),
    (status = 503, description = "No leader, or no quorum", body = wire::ProblemBody))))]
pub(super) async fn list_tickets(
    State(service): State<Arc<Service>>,
) -> Result<axum::Json<wire::TicketList>, Refusal> {
    // So that a deposed leader does not say that there are none.
    service.read_point(Consistency::Linearizable).await?;
    Ok(axum::Json(wire::TicketList::new(service.upstream.tickets()?)))
}

/// A request to revoke a join ticket.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub(super) struct RevokeTicketBody {
    /// The ticket's id.
    id: String,
}

/// Revokes a join ticket.
#[cfg_attr(test, utoipa::path(post, path = "/v1/admin/tickets/revoke", request_body = RevokeTicketBody, responses(
    (status = 204, description = "Done"),
    (status = 409, description = "No usable ticket has this id", body = wire::ProblemBody))))]
pub(super) async fn revoke_ticket(
    State(service): State<Arc<Service>>,
    Json(RevokeTicketBody { id }): Json<RevokeTicketBody>,
) -> Done {
    if !service.upstream.revoke_ticket(&id)? {
        let reason = "no ticket has this id: it may have been used, or be void already".to_owned();
        return Err(Problem::AdminRefused { reason }.into());
    }
    tracing::info!(id, "revoked a join ticket");
    Ok(StatusCode::NO_CONTENT)
}

/// Adds a node that presents a join ticket, as a learner.
#[cfg_attr(test, utoipa::path(post, path = "/v1/join", request_body = JoinBody,
    responses((status = 204, description = "Done"), (status = 409, description = "The ticket is unknown, already used or expired", body = wire::ProblemBody))))]
pub(super) async fn join(
    State(service): State<Arc<Service>>,
    Json(JoinBody { ticket, peer }): Json<JoinBody>,
) -> Done {
    let ticket = Ticket::decode(&ticket).map_err(|error| invalid("ticket", error))?;
    let peer = peer.peer()?;
    tracing::info!(node = %peer.node, "a node asks to join");
    service.upstream.administer(AdminRequest::Join { ticket, peer }).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// A request to promote a learner.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub(super) struct PromoteBody {
    /// The node id.
    node: String,
    /// Skips the checks of lag, health and cooldown. The promotion is still refused if the cluster would lose
    /// its quorum.
    #[serde(default)]
    force: bool,
}

/// Promotes a learner to voter. It must be reachable and fewer than 100 log entries behind, or get there within 3 s.
/// Succeeds if the node is already a voter.
#[cfg_attr(test, utoipa::path(post, path = "/v1/admin/promote", request_body = PromoteBody,
    responses((status = 204, description = "Done"),
        (status = 409, description = "The learner lags, or another promotion check failed", body = wire::ProblemBody))))]
pub(super) async fn promote(
    State(service): State<Arc<Service>>,
    Json(PromoteBody { node, force }): Json<PromoteBody>,
) -> Done {
    administer(&service, AdminRequest::Promote { node: node_id(&node)?, force }).await
}

/// Removes a member. If it is reachable, it first hands over the CRDT writes that only it holds. Its replicas of shards
/// move to other members first; until they have, the response is `membership_change_in_progress`. Succeeds if the
/// node has already been removed.
#[cfg_attr(test, utoipa::path(post, path = "/v1/admin/remove", request_body = NodeBody,
    responses((status = 204, description = "Done"),
        (status = 409, description = "The member could not be drained, or the quorum would be lost", body = wire::ProblemBody))))]
pub(super) async fn remove(
    State(service): State<Arc<Service>>,
    Json(NodeBody { node }): Json<NodeBody>,
) -> Done {
    let node = node_id(&node).or_else(|invalid| service.upstream.former_member(&node).ok_or(invalid))?;
    let removed = hand_over_and_remove(&service, node).await;
    // After any other failure the client is told to repeat the request, and the replicas keep moving until then.
    let is_refused = |refusal: &Refusal| refusal.problem.kind() == Kind::Final;
    if let Some(sharding) = service.upstream.sharding().filter(|_| removed.as_ref().is_err_and(is_refused)) {
        sharding.placement.cancel_evacuation(node).await;
    }
    // With shards, waiting for replicas is part of every removal.
    if removed.as_ref().is_err_and(|refusal| refusal.problem == Problem::MembershipChangeInProgress)
        && let Some(sharding) = service.upstream.sharding().filter(|_| service.sharded().is_none())
        && let Some(voter) = sharding.shards.root().replica().fetching_voter(node).await
    {
        let reason = format!(
            "node {voter} is still fetching the history; repeat this when `tensorchain info` shows that it has all. \
             If no member has it any more, prune as `tensorchain cluster status` says"
        );
        return Err(Problem::AdminRefused { reason }.into());
    }
    removed
}

async fn hand_over_and_remove(service: &Service, node: NodeId) -> Done {
    let status = service.upstream.status();
    // Otherwise the removal is forwarded, refused or already done, and a member must keep taking writes.
    let may_remove = status.leads()
        && status.members.iter().any(|member| member.peer.node == node)
        && status.members.iter().any(|member| member.voter && member.peer.node != node);
    if let Some(sharding) = service.sharded().filter(|_| may_remove) {
        // Before any replica moves for a removal that would then be refused.
        match sharding.shards.root().replica().check_removal(node).await {
            Ok(()) | Err(AdminError::NodeNotFound { .. }) => {}
            Err(refused) => return Err(refused.into()),
        }
        let evacuated = sharding.placement.evacuate(node, EVACUATION_TIMEOUT).await;
        evacuated.inspect_err(|error| tracing::info!(%error, "a removal has to wait"))?;
    }
    let Some(gossip) = service.upstream.gossip().filter(|_| may_remove) else {
        return administer(service, AdminRequest::Remove(node)).await;
    };
    let removed = match drain(gossip, node).await {
        Ok(()) => administer(service, AdminRequest::Remove(node)).await,
        Err(refusal) => Err(refusal),
    };
    // After an unknown outcome it may be gone. If it is not, it resumes by itself.
    if removed.as_ref().is_err_and(|refusal| refusal.problem != Problem::UnknownOutcome) {
        // Before the response, so that it cannot end the drain of a retry.
        let _ = timeout(RESUME_TIMEOUT, gossip.resume(node)).await;
    }
    removed
}

/// Makes sure that another member holds the CRDT writes of `node`, unless it is unreachable or has no store.
async fn drain(gossip: &Gossip, node: NodeId) -> Result<(), Refusal> {
    let is_healthy = || {
        gossip
            .members()
            .members
            .iter()
            .any(|member| member.node == node && member.state == MemberState::Healthy)
    };
    // It is tried in any state, because a member that is listed as failed may just have come back.
    let cause = match timeout(DRAIN_TIMEOUT, gossip.drain(node)).await {
        Ok(Ok(())) => return Ok(()),
        Ok(Err(GossipError::Unreachable { node: other } | GossipError::Unsupported { node: other }))
            if other == node =>
        {
            None
        }
        Ok(Err(error)) => Some(error.to_string()),
        Err(_) => is_healthy().then(|| format!("it took more than {DRAIN_TIMEOUT:?}")),
    };
    let Some(cause) = cause else {
        tracing::warn!(member = %node, "cannot drain the member to remove; CRDT writes that only it holds are lost");
        return Ok(());
    };
    let reason = format!(
        "node {node} was not removed because it could not hand over its CRDT writes: {cause}. Retry, or stop the \
         node to remove it without them"
    );
    Err(Problem::AdminRefused { reason }.into())
}

/// A request to transfer leadership.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub(super) struct TransferBody {
    /// The node id of the next leader.
    node: String,
    /// The shard. Default 0.
    #[serde(default)]
    shard: Option<u16>,
}

/// Transfers leadership to another voter.
#[cfg_attr(test, utoipa::path(post, path = "/v1/admin/transfer", request_body = TransferBody,
    responses((status = 204, description = "Done"))))]
pub(super) async fn transfer(
    State(service): State<Arc<Service>>,
    Json(TransferBody { node, shard }): Json<TransferBody>,
) -> Done {
    let node = node_id(&node)?;
    let Some(shard) = shard.filter(|shard| *shard != ROOT) else {
        return administer(&service, AdminRequest::TransferLeader(node)).await;
    };

    await_map(&service).await?;
    let count = service.shard_count();
    let sharding =
        service.sharded().filter(|_| shard < count).ok_or(ShardError::NoSuchShard { shard, count })?;
    tracing::info!(%node, shard, "admin request to transfer leadership");
    leadership::transfer(&sharding.shards, shard, node).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Triggers a snapshot on this node.
#[cfg_attr(test, utoipa::path(post, path = "/v1/admin/snapshot",
    responses((status = 204, description = "Done"))))]
pub(super) async fn snapshot(State(service): State<Arc<Service>>) -> Done {
    administer(&service, AdminRequest::Snapshot).await
}
