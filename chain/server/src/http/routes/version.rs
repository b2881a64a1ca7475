//! The route `/version`.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use tensor_client::wire::{self, Problem};
use tensor_cluster::NODE_VERSION;

use crate::service::Service;
use crate::service::refusal::Refusal;

/// Returns the cluster version and the highest version that each member supports. Needs no quorum.
#[cfg_attr(test, utoipa::path(get, path = "/version", responses(
    (status = 200, description = "The versions", body = wire::Versions),
    (status = 404, description = "The ledger behind this server has no cluster version", body = wire::ProblemBody),
)))]
pub(super) async fn version(State(service): State<Arc<Service>>) -> Result<Json<wire::Versions>, Refusal> {
    let report = service.upstream.versions().await.ok_or(Problem::NoSuchRoute)?;
    let members = report.members.iter();
    let members = members.map(|&(node, version)| wire::MemberVersion { node: node.to_string(), version });
    Ok(Json(wire::Versions {
        cluster_version: report.cluster,
        node_version: NODE_VERSION,
        members: members.collect(),
    }))
}
