//! `GET /v1/cluster`: the status of every member, collected over the peer links.

use std::sync::Arc;
use std::time::Duration;

use axum::Json as Answer;
use axum::extract::State;
use futures_util::future::join_all;
use tensor_chain::NodeId;
use tensor_client::wire;
use tensor_cluster::api::Member;
use tensor_cluster::link::LinkError;

use super::health;
use super::peers::{self, PeerError, PeerRequest, PeerResponse};
use super::service::Service;

/// Timeout of a member's status.
const MEMBER_TIMEOUT: Duration = Duration::from_secs(2);
/// Timeout of the leader's view, which may itself wait for a member.
const LEADER_TIMEOUT: Duration = Duration::from_millis(2_500);

/// Returns the status of every member, as the leader collects it. Without a leader this node collects it, and
/// `from_leader` is false.
#[utoipa::path(get, path = "/v1/cluster", operation_id = "cluster_view",
    responses((status = 200, description = "The members and their status", body = wire::ClusterView)))]
pub(super) async fn view(State(service): State<Arc<Service>>) -> Answer<wire::ClusterView> {
    let status = service.upstream.status();
    let leader = status.leader.as_ref().filter(|_| !status.leads());
    if let Some((leader, forwarder)) = leader.zip(service.upstream.forwarder()) {
        match peers::ask(forwarder, leader, &PeerRequest::Cluster, LEADER_TIMEOUT).await {
            Ok(PeerResponse::Cluster(view)) if view.from_leader => return Answer(view),
            Ok(_) => {}
            Err(error) => tracing::debug!(%error, "the leader did not report the cluster's status"),
        }
    }
    Answer(collect(&service).await)
}

/// Asks every member that this node knows.
pub(super) async fn collect(service: &Arc<Service>) -> wire::ClusterView {
    let status = service.upstream.status();
    let asking: Vec<_> = status.members.iter().map(|member| ask(service, status.node, member)).collect();
    let members = join_all(asking).await;
    wire::ClusterView::new(status.node.to_string(), status.leads(), members)
}

async fn ask(service: &Arc<Service>, me: NodeId, Member { peer, voter }: &Member) -> wire::MemberView {
    let mut view = wire::MemberView::new(peer.node.to_string(), peer.http_address.clone(), *voter);
    if peer.node == me {
        view.status = Some(health::status(State(Arc::clone(service))).await.0);
    } else if let Some(forwarder) = service.upstream.forwarder() {
        match peers::ask(forwarder, peer, &PeerRequest::Status, MEMBER_TIMEOUT).await {
            Ok(PeerResponse::Status(status)) => view.status = Some(*status),
            Ok(_) => view.error = Some("the node is stopping".to_owned()),
            // An older version.
            Err(PeerError::Link(LinkError::Refused { .. })) => {}
            Err(PeerError::Link(LinkError::Unreachable { reason, .. } | LinkError::Lost { reason, .. })) => {
                view.error = Some(format!("node {:.12} cannot reach it: {reason}", me.to_string()));
            }
            Err(error) => view.error = Some(error.to_string()),
        }
    }
    view
}
