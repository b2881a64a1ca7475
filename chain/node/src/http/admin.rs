//! The admin routes under `/v1/admin`, which need the admin role, and `/v1/join`.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::State;
use axum::http::StatusCode;
use serde::Deserialize;
use tensor_chain::NodeId;
use tensor_client::wire::{self, Problem};
use tensor_cluster::api::Peer;
use tensor_cluster::ticket::Ticket;

use super::body::Json;
use super::refusal::Refusal;
use super::service::Service;
use crate::upstream::AdminRequest;

type Done = Result<StatusCode, Refusal>;

/// A node and its addresses.
#[derive(Debug, Deserialize, utoipa::ToSchema)]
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
#[derive(Debug, Deserialize, utoipa::ToSchema)]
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
    let invalid = |error: tensor_chain::ids::ParseIdError| Problem::InvalidRequest {
        what: "node".to_owned(),
        reason: error.to_string(),
    };
    text.parse().map_err(|error| invalid(error).into())
}

async fn administer(service: &Service, change: AdminRequest) -> Done {
    tracing::info!(?change, "admin request");
    service.upstream.administer(change).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Initializes a cluster with this node as its only member. Other nodes join with tickets.
#[utoipa::path(post, path = "/v1/admin/initialize",
    responses((status = 204, description = "Done")))]
pub(super) async fn initialize(State(service): State<Arc<Service>>) -> Done {
    administer(&service, AdminRequest::Initialize).await
}

/// Adds a learner, which receives the log but does not vote. Responds when the change is committed.
#[utoipa::path(post, path = "/v1/admin/learners", request_body = PeerBody,
    responses((status = 204, description = "Done")))]
pub(super) async fn add_learner(State(service): State<Arc<Service>>, Json(peer): Json<PeerBody>) -> Done {
    administer(&service, AdminRequest::AddLearner(peer.peer()?)).await
}

/// A request for a join ticket.
#[derive(Debug, Deserialize, utoipa::ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct TicketBody {
    /// The ticket's lifetime in seconds.
    valid_for_s: u64,
}

/// A request to join the cluster.
#[derive(Debug, Deserialize, utoipa::ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct JoinBody {
    /// The join ticket.
    ticket: String,
    /// The joining node.
    peer: PeerBody,
}

/// Issues a join ticket for the first node that presents it before it expires. The issuing node must still be
/// the leader then.
#[utoipa::path(post, path = "/v1/admin/tickets", request_body = TicketBody,
    responses((status = 200, description = "The ticket", body = wire::IssuedTicket)))]
pub(super) async fn issue_ticket(
    State(service): State<Arc<Service>>,
    Json(TicketBody { valid_for_s }): Json<TicketBody>,
) -> Result<axum::Json<wire::IssuedTicket>, Refusal> {
    let ticket = service.upstream.issue_ticket(Duration::from_secs(valid_for_s))?;
    Ok(axum::Json(wire::IssuedTicket { ticket }))
}

/// Adds a node that presents a join ticket, as a learner.
#[utoipa::path(post, path = "/v1/join", request_body = JoinBody,
    responses((status = 204, description = "Done"), (status = 409, description = "The ticket is unknown, already used or expired", body = wire::ProblemBody)))]
pub(super) async fn join(
    State(service): State<Arc<Service>>,
    Json(JoinBody { ticket, peer }): Json<JoinBody>,
) -> Done {
    let invalid = |reason: String| Problem::InvalidRequest { what: "ticket".to_owned(), reason };
    let ticket = Ticket::decode(&ticket).map_err(|error| invalid(error.to_string()))?;
    let peer = peer.peer()?;
    tracing::info!(node = %peer.node, "a node asks to join");
    service.upstream.administer(AdminRequest::Join { ticket, peer }).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// A request to promote a learner.
#[derive(Debug, Deserialize, utoipa::ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct PromoteBody {
    /// The node id.
    node: String,
    /// Skips the checks of lag, health and cooldown. The promotion is still refused if the cluster would lose
    /// its quorum.
    #[serde(default)]
    force: bool,
}

/// Promotes a learner to voter. It must be reachable and fewer than 100 log entries behind.
#[utoipa::path(post, path = "/v1/admin/promote", request_body = PromoteBody,
    responses((status = 204, description = "Done"),
        (status = 409, description = "The learner lags, or another promotion check failed", body = wire::ProblemBody)))]
pub(super) async fn promote(
    State(service): State<Arc<Service>>,
    Json(PromoteBody { node, force }): Json<PromoteBody>,
) -> Done {
    administer(&service, AdminRequest::Promote { node: node_id(&node)?, force }).await
}

/// Removes a member.
#[utoipa::path(post, path = "/v1/admin/remove", request_body = NodeBody,
    responses((status = 204, description = "Done")))]
pub(super) async fn remove(
    State(service): State<Arc<Service>>,
    Json(NodeBody { node }): Json<NodeBody>,
) -> Done {
    administer(&service, AdminRequest::Remove(node_id(&node)?)).await
}

/// Transfers leadership to another voter.
#[utoipa::path(post, path = "/v1/admin/transfer", request_body = NodeBody,
    responses((status = 204, description = "Done")))]
pub(super) async fn transfer(
    State(service): State<Arc<Service>>,
    Json(NodeBody { node }): Json<NodeBody>,
) -> Done {
    administer(&service, AdminRequest::TransferLeader(node_id(&node)?)).await
}

/// Triggers a snapshot on this node.
#[utoipa::path(post, path = "/v1/admin/snapshot",
    responses((status = 204, description = "Done")))]
pub(super) async fn snapshot(State(service): State<Arc<Service>>) -> Done {
    administer(&service, AdminRequest::Snapshot).await
}
