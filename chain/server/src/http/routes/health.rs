//! Routes for probes and monitoring: `/livez`, `/readyz`, `/health`, `/metrics`, `/status` and `/leader`.

use std::sync::Arc;

use axum::Json as Answer;
use axum::extract::State;
use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use serde::Deserialize;
use tensor_client::wire::{Band, Leader, Problem};

use crate::http::request::Params;
use crate::http::responses::{cannot_follow, removed};
use crate::monitor::advice;
use crate::monitor::leader::is_led;
use crate::service::Service;
use crate::service::refusal::Refusal;
use crate::service::shards::lacks_state;
use crate::service::status::leader_of;

/// What `/metrics` is written in.
pub(super) const OPEN_METRICS: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";

/// Liveness probe: succeeds as long as the process serves requests.
#[cfg_attr(test, utoipa::path(get, path = "/livez", responses((status = 200, description = "The process is alive", body = str))))]
pub(in crate::http) async fn live() -> &'static str {
    "ok\n"
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(test, derive(utoipa::IntoParams), into_params(parameter_in = Query))]
pub(super) struct ReadyParams {
    /// Report ready even without a leader: for nodes that have yet to join a cluster, or that serve only
    /// stale reads.
    noleader: Option<String>,
}

/// Readiness probe: whether clients should be sent to this node.
#[cfg_attr(test, utoipa::path(get, path = "/readyz", params(ReadyParams), responses(
    (status = 200, description = "Ready", body = str),
    (status = 503, description = "No leader is known, it has lost its quorum, this node is still joining, its files are damaged, or its disk is too full to follow", body = tensor_client::wire::ProblemBody),
)))]
pub(super) async fn ready(
    State(service): State<Arc<Service>>,
    Params(params): Params<ReadyParams>,
) -> Response {
    let diagnosis = service.diagnosis();
    if let Some(why) = advice::out_of_service(&diagnosis) {
        return cannot_follow(&why);
    }
    if diagnosis.is_too_full_to_follow && params.noleader.is_none() {
        return cannot_follow(advice::TOO_FULL_TO_FOLLOW);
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

/// Returns the health checks and the worst level among them. The status is 503 if that is critical.
#[cfg_attr(test, utoipa::path(get, path = "/health", responses(
    (status = 200, description = "Healthy, or with warnings", body = tensor_client::wire::Health),
    (status = 503, description = "Critical", body = tensor_client::wire::Health),
)))]
pub(super) async fn health(State(service): State<Arc<Service>>) -> Response {
    let health = service.health(&service.upstream.status());
    let code = match health.status {
        Band::Critical => StatusCode::SERVICE_UNAVAILABLE,
        Band::Healthy | Band::Warning => StatusCode::OK,
    };
    (code, Answer(health)).into_response()
}

/// Returns the node's metrics, for Prometheus.
#[cfg_attr(test, utoipa::path(get, path = "/metrics", responses((status = 200, description = "OpenMetrics text", body = str,
    content_type = "application/openmetrics-text; version=1.0.0; charset=utf-8"))))]
pub(super) async fn metrics(State(service): State<Arc<Service>>) -> Result<Response, Refusal> {
    let status = service.upstream.status();
    let statistics = service.upstream.statistics();
    // A new node has no chain yet.
    let contract = service.upstream.chain().contract_stats().ok();
    let text = service.metrics.text(
        status,
        statistics,
        service.diagnosis(),
        service.fallbacks(),
        (contract, service.usages().await),
        service.upstream.gossip(),
    );
    let text = text.map_err(|error| Problem::NodeFailed { reason: error.to_string() })?;
    Ok(([(CONTENT_TYPE, OPEN_METRICS)], text).into_response())
}

/// Returns the current leader.
#[cfg_attr(test, utoipa::path(get, path = "/leader", responses(
    (status = 200, description = "The leader", body = Leader),
    (status = 503, description = "No leader is known", body = tensor_client::wire::ProblemBody),
)))]
pub(super) async fn leader(State(service): State<Arc<Service>>) -> Result<Answer<Leader>, Refusal> {
    let leader = service.upstream.status().leader.ok_or(Problem::NoLeader)?;
    Ok(Answer(leader_of(leader)))
}
