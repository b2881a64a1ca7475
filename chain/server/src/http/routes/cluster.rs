//! `GET /v1/cluster`: the status of every member.

use std::sync::Arc;

use axum::Json as Answer;
use axum::extract::State;
use tensor_client::wire;

use crate::service::{Service, status};

/// Returns the status of every member, as the leader collects it. Without a leader this node collects it, and
/// `from_leader` is false.
#[cfg_attr(test, utoipa::path(get, path = "/v1/cluster", operation_id = "cluster_view",
    responses((status = 200, description = "The members and their status", body = wire::ClusterView))))]
pub(super) async fn view(State(service): State<Arc<Service>>) -> Answer<wire::ClusterView> {
    Answer(status::of_cluster(&service).await)
}
