//! The routes that say where shards and keys are, and that move shards.

use std::sync::Arc;

use axum::Json as Answer;
use axum::extract::State;
use tensor_chain::{ChainError, NodeId};
use tensor_client::wire::{self, Problem, Refused};
use tensor_shards::map::ROOT;
use tensor_shards::placement::ShardStatus;

use super::audit::NoParams;
use super::vectors;
use crate::http::body::Json;
use crate::http::request::Params;
use crate::service::refusal::{Refusal, invalid};
use crate::service::shards::{await_map, lacks_state};
use crate::service::{Consistency, Service};

/// Returns each shard's leader, voters, height and size. A cluster without shards reports one.
#[cfg_attr(test, utoipa::path(get, path = "/v1/shards", operation_id = "list_shards", responses(
    (status = 200, description = "The shards", body = wire::ShardMap),
    (status = 404, description = "The program that embeds this API is not a cluster node", body = wire::ProblemBody),
)))]
pub(super) async fn list(
    State(service): State<Arc<Service>>,
    Params(NoParams {}): Params<NoParams>,
) -> Result<Answer<wire::ShardMap>, Refusal> {
    let sharding = service.upstream.sharding().ok_or(Problem::NoSuchRoute)?;
    if lacks_state(&service) {
        await_map(&service).await?;
    }
    let mut map = wire::ShardMap::default();
    map.shards = sharding.placement.status().await.iter().map(info).collect();
    map.epoch = sharding.shards.map().map_or(0, |map| map.epoch());
    Ok(Answer(map))
}

fn info(status: &ShardStatus) -> wire::ShardInfo {
    let names = |nodes: &[NodeId]| nodes.iter().map(ToString::to_string).collect();
    let mut info = wire::ShardInfo::default();
    (info.shard, info.leader) = (status.shard, status.leader.map(|node| node.to_string()));
    (info.voters, info.learners, info.wanted) =
        (names(&status.voters), names(&status.learners), names(&status.wanted));
    (info.height, info.bytes) = (status.height.map_or(0, |height| height.0), status.bytes.unwrap_or(0));
    info.prepared = status.prepared as usize;
    info.error = status.height.is_none().then(|| "no reachable node has a replica".to_owned());
    info
}

/// Assigns every shard to its rendezvous placement. Responds at once; the replicas then move in the background.
#[cfg_attr(test, utoipa::path(post, path = "/v1/admin/rebalance", responses(
    (status = 200, description = "The shards, with their new wanted voters", body = wire::ShardMap),
    (status = 404, description = "The program that embeds this API is not a cluster node", body = wire::ProblemBody),
)))]
pub(super) async fn rebalance(
    State(service): State<Arc<Service>>,
) -> Result<Answer<wire::ShardMap>, Refusal> {
    let sharding = service.upstream.sharding().ok_or(Problem::NoSuchRoute)?;
    let moves = sharding.placement.rebalance().await?;
    tracing::info!(moves = moves.len(), "admin request to rebalance");
    list(State(service), Params(NoParams {})).await
}

/// Returns the shard of a key, or the tag of a vector's nearest codebook entry. Keys that start with the same tag
/// are in the same shard.
#[cfg_attr(test, utoipa::path(post, path = "/v1/route", request_body = wire::RouteQuery, responses(
    (status = 200, description = "The shard, and for a vector its tag", body = wire::Route),
    (status = 404, description = "The chain has no codebook", body = wire::ProblemBody),
)))]
pub(super) async fn route(
    State(service): State<Arc<Service>>,
    Json(query): Json<wire::RouteQuery>,
) -> Result<Answer<wire::Route>, Refusal> {
    let mut route = wire::Route::default();
    let key = match (query.key, query.vector) {
        (Some(key), None) => key,
        (None, Some(vector)) => {
            let entry = nearest_entry(&service, vectors::validated(&service, vector)?.to_dense()).await?;
            route.entry = Some(entry);
            route.tag.insert(format!("{{c{entry}}}")).clone()
        }
        _ => return Err(invalid("body", "expected either a key or a vector")),
    };
    route.shard = service.shard_of(&key).unwrap_or(ROOT);
    Ok(Answer(route))
}

/// Shard 0 decides every change of the codebook, so its copy is the latest.
async fn nearest_entry(service: &Service, vector: Vec<f32>) -> Result<u16, Refusal> {
    service.read_point(Consistency::Linearizable).await?;
    let found = service.look_up(move |chain| {
        let codebook = chain.load_global_codebook()?.filter(|codebook| !codebook.is_empty());
        codebook.map(|codebook| codebook.quantize(&vector)).transpose().map_err(ChainError::from)
    });
    Ok(found.await?.ok_or(Refused::NoCodebook)?.0)
}
