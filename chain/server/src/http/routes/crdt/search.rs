//! Searches among the patterns that this node has received.

use std::sync::Arc;

use axum::extract::State;
use serde::Deserialize;
use tensor_client::wire::{self, Problem};
use tensor_kernels::Decimal;

use super::{Local, components};
use crate::http::body::Json;
use crate::http::request::Params;
use crate::service::Service;
use crate::service::refusal::{Refusal, invalid};

const DEFAULT_THRESHOLD: Decimal = Decimal::from_ten_thousandths(9_900);
const DEFAULT_PAIRS: usize = 1_000;

/// Finds the patterns whose vectors are nearest to a query: the exact k best. This is not the ledger.
#[cfg_attr(test, utoipa::path(post, path = "/v1/crdt-search", operation_id = "crdt_nearest", request_body = wire::PatternQuery, responses(
    (status = 200, description = "The nearest patterns", body = wire::NearestPatterns, headers(("x-ledger" = bool))),
    (status = 400, description = "All patterns have another dimension, a component is invalid, or k is out of range", body = wire::ProblemBody),
    (status = 429, description = "The queue of searches is full", body = wire::ProblemBody),
)))]
pub(in crate::http) async fn nearest(
    State(service): State<Arc<Service>>,
    Json(wire::PatternQuery { vector, k, metric, .. }): Json<wire::PatternQuery>,
) -> Result<Local<wire::NearestPatterns>, Refusal> {
    let (gossip, query) = (service.gossip()?.clone(), components(vector)?);
    let (_queued, turn) = service.index_turn().await?;
    let found = detached(turn, async move { gossip.nearest(&query, metric.into(), k).await }).await??;
    let results =
        found.into_iter().map(|near| wire::NearPattern { key: near.key, score: near.score }).collect();
    Ok(Local(wire::NearestPatterns { results }))
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(test, derive(utoipa::IntoParams), into_params(parameter_in = Query))]
pub(in crate::http) struct DuplicateParams {
    /// The lowest cosine similarity of a pair: above 0 and at most 1, with up to four decimals. Default 0.99.
    #[cfg_attr(test, param(value_type = Option<f64>))]
    threshold: Option<String>,
    /// Maximum number of pairs, from 1 to 10,000. Default 1,000.
    limit: Option<usize>,
}

/// Lists the pairs of patterns that are near copies.
#[cfg_attr(test, utoipa::path(get, path = "/v1/crdt-duplicates", operation_id = "crdt_duplicates", params(DuplicateParams), responses(
    (status = 200, description = "The most similar pairs", body = wire::Duplicates, headers(("x-ledger" = bool))),
    (status = 429, description = "Too many searches are running", body = wire::ProblemBody),
)))]
pub(in crate::http) async fn duplicates(
    State(service): State<Arc<Service>>,
    Params(params): Params<DuplicateParams>,
) -> Result<Local<wire::Duplicates>, Refusal> {
    let threshold = params.threshold.map_or(Ok(DEFAULT_THRESHOLD), |text| text.parse());
    let threshold = threshold.map_err(|error| invalid("threshold", error))?;
    let (gossip, limit) = (service.gossip()?.clone(), params.limit.unwrap_or(DEFAULT_PAIRS));
    let found =
        detached(service.search_turn()?, async move { gossip.duplicates(threshold, limit).await }).await??;
    let pairs: Vec<_> = found
        .into_iter()
        .map(|pair| wire::Duplicate { first: pair.left, second: pair.right, similarity: pair.score })
        .collect();
    Ok(Local(wire::Duplicates { truncated: pairs.len() == limit, pairs }))
}

/// Keeps the permit until the search ends, which is not when the client hangs up.
async fn detached<T: Send + 'static>(
    permit: tokio::sync::OwnedSemaphorePermit,
    search: impl Future<Output = T> + Send + 'static,
) -> Result<T, Problem> {
    let task = tokio::spawn(async move {
        let _permit = permit;
        search.await
    });
    task.await.map_err(|error| Problem::NodeFailed { reason: error.to_string() })
}
