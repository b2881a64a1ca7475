//! The routes of vectors as values: `/v1/vectors/{key}`, `/v1/add/{key}` and `/v1/nearest`.

use std::sync::Arc;

use axum::Json as Answer;
use axum::extract::State;
use axum::response::Response;
use tensor_chain::Operation;
use tensor_client::answers;
use tensor_client::at::At;
use tensor_client::wire::{self, InvalidVector, Problem, Refused, When};
use tensor_kernels::{DeltaVector, SparseVec};

use super::batch;
use super::kv::{self, GetParams};
use super::search::{ReadParams, as_of};
use crate::http::body::Json;
use crate::http::dispatch::Named;
use crate::http::request::{Key, Params, Session};
use crate::service::Service;
use crate::service::conditional::{self, Fingerprint, Preconditions};
use crate::service::ledger::{Past, View, keys, search};
use crate::service::refusal::{Refusal, invalid};

/// Returns the vector that a key holds.
#[cfg_attr(test, utoipa::path(get, path = "/v1/vectors/{key}", operation_id = "get_vector", params(("key" = String, Path),
    ("if-match" = Option<String>, Header, description = "Entity tags of which the value must have one, or * if it must exist"),
    ("if-none-match" = Option<String>, Header, description = "Entity tags that the value must not have, or * if it must not exist"),
    GetParams), responses(
    (status = 200, description = "The vector", body = wire::VectorValue,
        headers(("etag" = String), ("x-height" = u64), ("x-applied-index" = u64))),
    (status = 304, description = "The value has an entity tag of if-none-match",
        headers(("etag" = String), ("x-height" = u64), ("x-applied-index" = u64))),
    (status = 404, description = "The key does not exist, or the height is above the tip", body = wire::ProblemBody),
    (status = 409, description = "The key holds a value that is not a vector", body = wire::ProblemBody),
)))]
pub(super) async fn get(
    State(service): State<Arc<Service>>,
    Key(key): Key,
    Named(shard): Named,
    Params(GetParams { consistency, at }): Params<GetParams>,
    preconditions: Preconditions,
) -> Result<Response, Refusal> {
    let mut read = keys::read(&service, &key, &View { shard, at, consistency }, true).await?;
    let (point, vector) = (read.point, read.vector.take());
    let (written, value) = read.found().ok_or(Problem::NoValue { key, height: point.height.0 })?;
    let vector = Answer(wire::VectorValue { vector: vector.ok_or(Refused::NotAVector)? });
    kv::tagged(point, Fingerprint::of(&value).tag(written), &preconditions, vector)
}

/// Writes a vector as the key's value, in 16-bit fixed point. Responds when the write is durable.
#[cfg_attr(test, utoipa::path(put, path = "/v1/vectors/{key}", operation_id = "put_vector", params(("key" = String, Path),
    ("if-match" = Option<String>, Header, description = "Entity tags of which the value must have one, or * if it must exist"),
    ("if-none-match" = Option<String>, Header, description = "Entity tags that the value must not have, or * if it must not exist"),
    ("x-client-id" = Option<u64>, Header, description = "Client id of a session"),
    ("x-sequence" = Option<u64>, Header, description = "Sequence number in the session; a repeated number returns the earlier result")),
    request_body = wire::PutVector, responses(
    (status = 200, description = "Committed and durable", body = wire::Receipt, headers(("etag" = String))),
    (status = 400, description = "The vector has another dimension than the chain, or an invalid component", body = wire::ProblemBody),
)))]
pub(super) async fn put(
    State(service): State<Arc<Service>>,
    Key(key): Key,
    session: Session,
    preconditions: Preconditions,
    Json(wire::PutVector { vector }): Json<wire::PutVector>,
) -> Result<Response, Refusal> {
    let vector = DeltaVector::for_storage(&validated(&service, vector)?).map_err(InvalidVector::from)?;
    conditional::write(&service, session.0, preconditions, Operation::Embed { key, vector })
        .await
        .map(kv::tagged_receipt)
}

/// Adds a vector to the one that a key holds. Concurrent additions merge. Responds when the write is durable.
#[cfg_attr(test, utoipa::path(post, path = "/v1/add/{key}", params(("key" = String, Path),
    ("x-client-id" = Option<u64>, Header, description = "Client id of a session"),
    ("x-sequence" = Option<u64>, Header, description = "Sequence number in the session; a repeated number returns the earlier result")),
    request_body = wire::Add, responses(
    (status = 200, description = "Committed and durable, or left out as a duplicate", body = wire::Receipt),
    (status = 400, description = "The vector has another dimension than the chain, or the key holds something else than such a vector", body = wire::ProblemBody),
    (status = 409, description = "A conflict, or a broken rule of the contract", body = wire::ProblemBody),
)))]
pub(super) async fn add(
    State(service): State<Arc<Service>>,
    Key(key): Key,
    named: Named,
    session: Session,
    Json(add): Json<wire::Add>,
) -> Result<Response, Refusal> {
    validated(&service, add.vector.clone())?;
    batch::commit(&service, named, session, add.into_batch(key).into_changeset()?).await
}

/// Finds the keys whose vectors are nearest to a query: the exact k best, ties by key. With shards, each result
/// names its `shard`, and a search of all has a `token` in place of its height.
#[cfg_attr(test, utoipa::path(post, path = "/v1/nearest", params(ReadParams), request_body = wire::NearestQuery, responses(
    (status = 200, description = "The nearest keys", body = wire::Nearest,
        headers(("x-height" = u64), ("x-applied-index" = u64))),
    (status = 400, description = "Another dimension than the chain's, an invalid component, or k above the limit", body = wire::ProblemBody),
    (status = 404, description = "The height is above the tip", body = wire::ProblemBody),
    (status = 429, description = "The queue of searches is full", body = wire::ProblemBody),
)))]
pub(super) async fn nearest(
    State(service): State<Arc<Service>>,
    Named(shard): Named,
    Params(ReadParams { consistency }): Params<ReadParams>,
    Json(wire::NearestQuery { vector, k, metric, prefix, at, .. }): Json<wire::NearestQuery>,
) -> Result<Response, Refusal> {
    let vector = validated(&service, vector)?;
    let view = View { shard, at: at.map(point_in_past).transpose()?, consistency };
    let found = search::nearest(&service, vector, k, (metric, prefix), &view).await?;
    let nearest = wire::Nearest {
        height: found.point.map_or(0, |point| point.height.0),
        token: found.cut.map(|cut| cut.to_string()),
        results: found.results,
    };
    Ok(as_of(found.point, nearest))
}

/// Checks a vector against the chain's dimension, before the request waits for anything.
pub(super) fn validated(service: &Service, vector: wire::Vector) -> Result<SparseVec, Refusal> {
    let vector = vector.into_sparse()?;
    answers::check_dimension(&service.upstream.chain(), &vector)?;
    Ok(vector)
}

pub(super) fn point_in_past(when: When) -> Result<Past, Refusal> {
    match when {
        When::Height(height) => Ok(Past::At(At::Height(height))),
        When::Time(text) => Past::try_from(text).map_err(|reason| invalid("at", reason)),
        _ => Err(invalid("at", "expected a height, a date or a time")),
    }
}
