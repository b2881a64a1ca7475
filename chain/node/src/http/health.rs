//! Routes for probes and monitoring: `/livez`, `/readyz`, `/health`, `/metrics`, `/status` and `/leader`.

use std::sync::Arc;
use std::time::Duration;

use axum::Json as Answer;
use axum::extract::State;
use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use serde::Deserialize;
use tensor_chain::replicated::Checkpoint;
use tensor_client::wire::{self, Band, Leader, Problem};
use tensor_cluster::api::{Peer, ReplicaStatistics, ReplicaStatus, Role};

use super::advice::{LOG_REVERTED, REMOVED};
use super::metrics::role_name;
use super::refusal::Refusal;
use super::request::Params;
use super::service::Service;
use super::shards::dispatch::lacks_state;

/// What `/metrics` is written in.
pub(super) const OPEN_METRICS: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";

/// Liveness probe: succeeds as long as the process serves requests.
#[utoipa::path(get, path = "/livez", responses((status = 200, description = "The process is alive", body = str)))]
pub(super) async fn live() -> &'static str {
    "ok\n"
}

#[derive(Debug, Deserialize, utoipa::IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(super) struct ReadyParams {
    /// Report ready even without a leader: for nodes that have yet to join a cluster, or that serve only
    /// stale reads.
    noleader: Option<String>,
}

/// Readiness probe: whether clients should be sent to this node.
#[utoipa::path(get, path = "/readyz", params(ReadyParams), responses(
    (status = 200, description = "Ready", body = str),
    (status = 503, description = "No leader is known, it has lost its quorum, this node is still joining, or its log has reverted", body = wire::ProblemBody),
))]
pub(super) async fn ready(
    State(service): State<Arc<Service>>,
    Params(params): Params<ReadyParams>,
) -> Response {
    if service.diagnosis().log_reverted {
        return cannot_follow(LOG_REVERTED);
    }
    if service.upstream.is_removed() && params.noleader.is_none() {
        return removed();
    }
    let status = service.upstream.status();
    // A joining node names a leader long before it has the log up to its own admission.
    let is_named = status.members.iter().any(|member| member.peer.node == status.node);
    let is_joining = lacks_state(&service) || service.upstream.sharding().is_some() && !is_named;
    match is_led(&status, &service.upstream.statistics()) && !is_joining || params.noleader.is_some() {
        true => "ready\n".into_response(),
        false => Refusal::from(Problem::NoLeader).into_response(),
    }
}

/// The response of a removed node to what needs the cluster.
pub(super) fn removed() -> Response {
    cannot_follow(REMOVED)
}

/// The node cannot follow a leader, and this code makes clients try another one.
pub(super) fn cannot_follow(why: &str) -> Response {
    let mut body = wire::ProblemBody::from(Problem::NoLeader);
    why.clone_into(&mut body.error.message);
    (StatusCode::SERVICE_UNAVAILABLE, Answer(body)).into_response()
}

/// How long a leader may go without a quorum that confirms it, and another node without hearing the leader: much longer
/// than until another one is elected.
pub(super) const ALONE: Duration = Duration::from_secs(5);

/// Whether a leader is known who can lead. One that has lost its quorum still takes itself for it, and those that have lost
/// it still name it.
pub(crate) fn is_led(status: &ReplicaStatus, statistics: &ReplicaStatistics) -> bool {
    let is_heard = match status.role {
        Role::Leader => !statistics.leads_alone(ALONE),
        _ => statistics.leader_heard.is_some_and(|heard| heard < ALONE),
    };
    status.leader.is_some() && is_heard
}

/// Returns the health checks and the worst level among them. The status is 503 if that is critical.
#[utoipa::path(get, path = "/health", responses(
    (status = 200, description = "Healthy, or with warnings", body = wire::Health),
    (status = 503, description = "Critical", body = wire::Health),
))]
pub(super) async fn health(State(service): State<Arc<Service>>) -> Response {
    let health = service.health(&service.upstream.status());
    let code = match health.status {
        Band::Critical => StatusCode::SERVICE_UNAVAILABLE,
        Band::Healthy | Band::Warning => StatusCode::OK,
    };
    (code, Answer(health)).into_response()
}

/// Returns the node's metrics, for Prometheus.
#[utoipa::path(get, path = "/metrics", responses((status = 200, description = "OpenMetrics text", body = str,
    content_type = "application/openmetrics-text; version=1.0.0; charset=utf-8")))]
pub(super) async fn metrics(State(service): State<Arc<Service>>) -> Result<Response, Refusal> {
    let (status, statistics) = (service.upstream.status(), service.upstream.statistics());
    // A new node has no chain yet.
    let contract = service.upstream.chain().contract_stats().ok();
    let text = service.metrics.text(
        status,
        statistics,
        service.diagnosis(),
        service.fallbacks(),
        contract,
        service.upstream.gossip(),
    );
    let text = text.map_err(|error| Problem::NodeFailed { reason: error.to_string() })?;
    Ok(([(CONTENT_TYPE, OPEN_METRICS)], text).into_response())
}

/// Returns this node's view of itself and the cluster.
pub(super) async fn status(State(service): State<Arc<Service>>) -> Answer<wire::Status> {
    let status = service.upstream.status();
    let health = service.health(&status);
    let ReplicaStatus {
        node,
        role,
        term,
        leader,
        last_log,
        committed,
        applied,
        height,
        tip_hash,
        state_hash,
        finalized,
        members,
    } = status;
    let member = |member: tensor_cluster::api::Member| wire::Member {
        node: member.peer.node.to_string(),
        peer_address: member.peer.peer_address,
        http_address: member.peer.http_address,
        voter: member.voter,
    };
    Answer(wire::Status {
        node: node.to_string(),
        role: role_name(role).to_owned(),
        term,
        leader: leader.map(leader_of),
        last_log,
        committed,
        applied,
        height: height.0,
        tip_hash: tip_hash.to_string(),
        state_hash: state_hash.to_string(),
        finalized: finalized.map(|Checkpoint { height, block_hash, .. }| wire::Finalized {
            height: height.0,
            block_hash: block_hash.to_string(),
        }),
        members: members.into_iter().map(member).collect(),
        handovers: service.upstream.statistics().handovers,
        version: env!("CARGO_PKG_VERSION").to_owned(),
        isa: service.config.isa().to_string(),
        device: service.config.device(),
        uptime_ms: service.started.elapsed().as_millis().try_into().unwrap_or(u64::MAX),
        health,
    })
}

/// Returns the current leader.
#[utoipa::path(get, path = "/leader", responses(
    (status = 200, description = "The leader", body = Leader),
    (status = 503, description = "No leader is known", body = wire::ProblemBody),
))]
pub(super) async fn leader(State(service): State<Arc<Service>>) -> Result<Answer<Leader>, Refusal> {
    let leader = service.upstream.status().leader.ok_or(Problem::NoLeader)?;
    Ok(Answer(leader_of(leader)))
}

fn leader_of(Peer { node, http_address, .. }: Peer) -> Leader {
    Leader { node: node.to_string(), http_address }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tensor_chain::{BlockHash, Height, NodeId, StateRoot};

    #[test]
    fn a_leader_that_is_named_has_to_be_heard() {
        let me = NodeId([1; 32]);
        let leader =
            Peer { node: NodeId([2; 32]), peer_address: "a:1".to_owned(), http_address: "a:2".to_owned() };
        let follower = ReplicaStatus {
            node: me,
            role: Role::Follower,
            term: 1,
            leader: Some(leader),
            last_log: None,
            committed: None,
            applied: None,
            height: Height::GENESIS,
            tip_hash: BlockHash::default(),
            state_hash: StateRoot::default(),
            finalized: None,
            members: Vec::new(),
        };
        let is_led =
            |leader_heard| is_led(&follower, &ReplicaStatistics { leader_heard, ..Default::default() });
        assert!(is_led(Some(Duration::from_secs(4))));
        assert!(!is_led(Some(ALONE)) && !is_led(None));
    }
}
