//! `GET /v1/usage` and `POST /v1/admin/prune`.

use std::sync::Arc;

use axum::Json as Answer;
use axum::extract::State;
use serde::Deserialize;
use tensor_chain::{Clock, SystemClock};
use tensor_client::at::At;
use tensor_client::wire::{self, Problem};
use tensor_shards::groups::ShardError;
use tensor_shards::map::ROOT;

use crate::http::body::Json;
use crate::service::Service;
use crate::service::refusal::Refusal;
use crate::service::shards::{await_map, needs_shard};
use crate::upstream::retention;

/// Returns the live keys, the size of the history and the horizon, as this node has them.
#[cfg_attr(test, utoipa::path(get, path = "/v1/usage", responses((status = 200, description = "The figures", body = wire::Usage))))]
pub(super) async fn usage(State(service): State<Arc<Service>>) -> Result<Answer<wire::Usage>, Refusal> {
    Ok(Answer(service.look_up(|chain| chain.recent_usage()).await?.into()))
}

/// A request to prune.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub(super) struct PruneBody {
    /// The new horizon: a height, a date or an RFC 3339 time, as a string.
    #[cfg_attr(test, schema(value_type = String))]
    before: At,
    /// The shard. Required if the cluster has several.
    #[serde(default)]
    shard: Option<u16>,
    /// Only says what would be lost and freed.
    #[serde(default)]
    dry_run: bool,
}

/// Gives up the history below a height, for good. Responds once the voters have signed the state at that height and the
/// horizon is committed; each node then removes its files. Succeeds if the horizon is already that high.
#[cfg_attr(test, utoipa::path(post, path = "/v1/admin/prune", request_body = PruneBody, responses(
    (status = 200, description = "What is lost and freed", body = wire::PruningReport),
    (status = 404, description = "The height is above the tip", body = wire::ProblemBody),
    (status = 409, description = "Too few voters signed, one has no room to finish, or a member is too old", body = wire::ProblemBody))))]
pub(super) async fn prune(
    State(service): State<Arc<Service>>,
    Json(PruneBody { before, shard, dry_run }): Json<PruneBody>,
) -> Result<Answer<wire::PruningReport>, Refusal> {
    let unsupported = || Problem::AdminRefused { reason: "this server cannot prune".to_owned() };
    let shards = &service.upstream.sharding().ok_or_else(unsupported)?.shards;
    await_map(&service).await?;
    let count = shards.count();
    let shard = shard.or((count == 1).then_some(ROOT)).ok_or_else(|| needs_shard("pruning", None))?;
    if shard >= count {
        return Err(ShardError::NoSuchShard { shard, count }.into());
    }
    tracing::info!(?before, shard, dry_run, "admin request to prune");
    if matches!(before, At::Time(unix_ms) if unix_ms > SystemClock.now_ms()) && !dry_run {
        tracing::warn!(?before, shard, "pruning to a time in the future, which gives up all history");
    }
    Ok(Answer(retention::prune(shards, shard, before, dry_run).await?))
}
