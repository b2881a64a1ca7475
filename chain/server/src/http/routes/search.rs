//! Query routes: proofs, histories, heights by time, blocks, similarity search and drift.

use std::num::NonZeroUsize;
use std::sync::Arc;

use axum::Json as Answer;
use axum::extract::State;
use axum::response::Response;
use serde::{Deserialize, Serialize};
use tensor_chain::{ChainError, Height, VectorError};
use tensor_client::answers;
use tensor_client::wire::{self, SimilarBy};
use tensor_cluster::audit::AuditorError;

use super::{kv, vectors};
use crate::http::body::Json;
use crate::http::dispatch::Named;
use crate::http::request::{HeightPath, Key, Params};
use crate::service::ledger::View;
use crate::service::ledger::search::{self, Among};
use crate::service::refusal::{Refusal, invalid};
use crate::service::shards::needs_shard;
use crate::service::{Consistency, ReadPoint, Service};

/// Most blocks of one answer to a search.
const MAX_NEAR: usize = 1_000;

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(test, derive(utoipa::IntoParams), into_params(parameter_in = Query))]
pub(super) struct ReadParams {
    /// Consistency level: linearizable (default) or stale.
    #[serde(default)]
    pub(super) consistency: Consistency,
}

/// An answer, and the applied state that it reflects at least.
pub(super) fn as_of(point: impl Into<Option<ReadPoint>>, answer: impl Serialize) -> Response {
    kv::as_read_at(point, Answer(answer))
}

/// Returns a proof of a key's value or absence, which can be verified with only a block hash.
#[cfg_attr(test, utoipa::path(get, path = "/v1/proof/{key}", params(("key" = String, Path), ReadParams),
    responses((status = 200, description = "A proof", body = wire::Proof,
        headers(("x-height" = u64), ("x-applied-index" = u64))))))]
pub(super) async fn proof(
    State(service): State<Arc<Service>>,
    Key(key): Key,
    Params(params): Params<ReadParams>,
) -> Result<Response, Refusal> {
    let point = service.read_point(params.consistency).await?;
    let proof = service
        .look_up(move |chain| Ok(answers::checked_proof(chain, &key)))
        .await?
        .map_err(AuditorError::Audit)?;
    Ok(as_of(point, proof))
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(test, derive(utoipa::IntoParams), into_params(parameter_in = Query))]
pub(super) struct HistoryParams {
    /// Height to start at. Pass `next` of the previous page. Default 0.
    #[serde(default)]
    from: u64,
    /// End the page with the block in which it reaches this many operations. Default and maximum 1,000.
    #[cfg_attr(test, param(value_type = Option<usize>, minimum = 1))]
    limit: Option<NonZeroUsize>,
    /// Consistency level: linearizable (default) or stale.
    #[serde(default)]
    consistency: Consistency,
}

/// Lists all operations on a key, one page at a time.
#[cfg_attr(test, utoipa::path(get, path = "/v1/history/{key}", params(("key" = String, Path), HistoryParams),
    responses((status = 200, description = "A page of its history", body = wire::History,
        headers(("x-height" = u64), ("x-applied-index" = u64))))))]
pub(super) async fn history(
    State(service): State<Arc<Service>>,
    Key(key): Key,
    Params(params): Params<HistoryParams>,
) -> Result<Response, Refusal> {
    let point = service.read_point(params.consistency).await?;
    let HistoryParams { from, limit, .. } = params;
    let history = service.look_up(move |chain| answers::history(chain, &key, Height(from), limit));
    Ok(as_of(point, history.await?))
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(test, derive(utoipa::IntoParams), into_params(parameter_in = Query))]
pub(super) struct HeightParams {
    /// Milliseconds since 1970-01-01 UTC.
    timestamp_ms: u64,
    /// Consistency level: linearizable (default) or stale.
    #[serde(default)]
    consistency: Consistency,
}

/// Returns the height of the last block at or before a time.
#[cfg_attr(test, utoipa::path(get, path = "/v1/height", params(HeightParams),
    responses((status = 200, description = "The height", body = wire::HeightAtTime,
        headers(("x-height" = u64), ("x-applied-index" = u64))))))]
pub(super) async fn height_at_time(
    State(service): State<Arc<Service>>,
    Params(HeightParams { timestamp_ms, consistency }): Params<HeightParams>,
) -> Result<Response, Refusal> {
    let point = service.read_point(consistency).await?;
    let height = service.look_up(move |chain| chain.height_at_time(timestamp_ms)).await?;
    Ok(as_of(point, wire::HeightAtTime { height: height.map(|height| height.0) }))
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(test, derive(utoipa::IntoParams), into_params(parameter_in = Query))]
pub(super) struct BlockParams {
    /// If true, each `embed` operation has the stored bytes of its vector as its value.
    #[serde(default)]
    vectors: bool,
    /// Consistency level: linearizable (default) or stale.
    #[serde(default)]
    consistency: Consistency,
}

/// Returns a block with its operations, delta and codes.
#[cfg_attr(test, utoipa::path(get, path = "/v1/blocks/{height}", params(("height" = u64, Path), BlockParams), responses(
    (status = 200, description = "The block", body = wire::Block,
        headers(("x-height" = u64), ("x-applied-index" = u64))),
    (status = 404, description = "The height is above the tip", body = wire::ProblemBody),
)))]
pub(super) async fn block(
    State(service): State<Arc<Service>>,
    HeightPath(height): HeightPath,
    Params(params): Params<BlockParams>,
) -> Result<Response, Refusal> {
    let point = service.read_point(params.consistency).await?;
    let height = Height(height);
    let read = move |chain: &tensor_chain::TensorChain| {
        let block = chain.get_block(height)?.ok_or(ChainError::BlockNotFound(height))?;
        let mut answer = answers::block(&block)?;
        if params.vectors {
            answers::add_vectors(&block, &mut answer.operations);
        }
        answers::add_documents(&mut answer);
        Ok(answer)
    };
    let block = service.look_up(read).await?;
    Ok(as_of(point, block))
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(test, derive(utoipa::IntoParams), into_params(parameter_in = Query))]
pub(super) struct SimilarParams {
    /// Height of the block whose delta is the query.
    block: u64,
    /// Number of blocks to return, at most 1,000. Default 10.
    k: Option<usize>,
    /// Consistency level: linearizable (default) or stale.
    #[serde(default)]
    consistency: Consistency,
}

/// Finds the blocks whose deltas are most similar to that of a given block. With shards, `shard` says whose block
/// that is, and all shards are searched.
#[cfg_attr(test, utoipa::path(get, path = "/v1/similar", params(SimilarParams), responses(
    (status = 200, description = "The nearest blocks", body = wire::Similar,
        headers(("x-height" = u64), ("x-applied-index" = u64))),
    (status = 429, description = "The queue of searches is full", body = wire::ProblemBody),
)))]
pub(super) async fn similar_to_block(
    State(service): State<Arc<Service>>,
    Named(shard): Named,
    Params(params): Params<SimilarParams>,
) -> Result<Response, Refusal> {
    let (height, k) = (Height(params.block), params.k.unwrap_or(10).min(MAX_NEAR));
    if let Some(sharding) = service.sharded() {
        let shard = shard.ok_or_else(|| needs_shard("`block`", None))?;
        let blocks = search::similar_to_block((&service, sharding), (shard, height.0), k).await?.results;
        return Ok(as_of(None, wire::Similar { blocks }));
    }
    let point = service.read_point(params.consistency).await?;
    let similar = service.search_index(move |chain| answers::similar_to_block(chain, height, k)).await?;
    Ok(as_of(point, similar))
}

/// Blocks or transactions, as `by` asked.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(untagged)]
enum SimilarResults {
    Blocks(wire::Similar),
    Transactions(wire::SimilarTransactions),
}

/// Finds the blocks, or the transactions, whose deltas are most similar to a vector.
#[cfg_attr(test, utoipa::path(post, path = "/v1/similar", params(ReadParams), request_body = wire::DeltaQuery, responses(
    (status = 200, description = "The nearest blocks or transactions", body = SimilarResults,
        headers(("x-height" = u64), ("x-applied-index" = u64))),
    (status = 429, description = "The queue of searches is full", body = wire::ProblemBody),
)))]
pub(super) async fn similar_to_vector(
    State(service): State<Arc<Service>>,
    Named(shard): Named,
    Params(params): Params<ReadParams>,
    Json(wire::DeltaQuery { vector, k, by, prefix, from, to, .. }): Json<wire::DeltaQuery>,
) -> Result<Response, Refusal> {
    if by == SimilarBy::Block && (prefix.is_some() || from.is_some() || to.is_some()) {
        return Err(invalid("by", "prefix, from and to need \"by\": \"transaction\""));
    }
    if let (Some(from), Some(to)) = (from, to)
        && from > to
    {
        return Err(invalid("from", format!("from {from} is greater than to {to}")));
    }
    let vector = vectors::validated(&service, vector)?;
    if let Some(sharding) = service.sharded() {
        if shard.is_none() && (from.is_some() || to.is_some()) {
            return Err(needs_shard("a height in `from` or `to`", None));
        }
        let (ledger, view) =
            ((&*service, sharding), View { shard, at: None, consistency: params.consistency });
        if by == SimilarBy::Transaction {
            let found =
                search::in_shards(ledger, vector.to_dense(), k, Among::Deltas { prefix, from, to }, &view)
                    .await?;
            return Ok(as_of(found.point, wire::SimilarTransactions { transactions: found.results }));
        }
        let among = Among::Blocks { except: None };
        let found = search::in_shards(ledger, vector.to_dense(), k.min(MAX_NEAR), among, &view).await?;
        return Ok(as_of(found.point, wire::Similar { blocks: found.results }));
    }
    let point = service.read_point(params.consistency).await?;
    let results = service.search_index(move |chain| match by {
        SimilarBy::Transaction => {
            answers::similar_transactions(chain, &vector, k, prefix.as_deref(), from, to)
                .map(SimilarResults::Transactions)
        }
        _ => answers::similar_to_vector(chain, &vector, k.min(MAX_NEAR))
            .map(SimilarResults::Blocks)
            .map_err(VectorError::Chain),
    });
    let results = results.await?;
    Ok(as_of(point, results))
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(test, derive(utoipa::IntoParams), into_params(parameter_in = Query))]
pub(super) struct DriftParams {
    /// Height of the first block. Default 0.
    from: Option<u64>,
    /// Height of the last block. Default: the tip.
    to: Option<u64>,
    /// Consistency level: linearizable (default) or stale.
    #[serde(default)]
    consistency: Consistency,
}

/// Returns how far the blocks' deltas are from the codebook's typical patterns, and the trend.
#[cfg_attr(test, utoipa::path(get, path = "/v1/drift", params(DriftParams), responses(
    (status = 200, description = "The drift", body = wire::Drift,
        headers(("x-height" = u64), ("x-applied-index" = u64))),
    (status = 429, description = "Too many searches are running", body = wire::ProblemBody),
)))]
pub(super) async fn drift(
    State(service): State<Arc<Service>>,
    Params(DriftParams { from, to, consistency }): Params<DriftParams>,
) -> Result<Response, Refusal> {
    let point = service.read_point(consistency).await?;
    let drift = service.search(move |chain| answers::drift(chain, from, to, None)).await?;
    Ok(as_of(point, drift))
}
