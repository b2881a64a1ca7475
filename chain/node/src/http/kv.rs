//! The key-value routes under `/v1/kv`.

use std::sync::Arc;

use axum::extract::State;
use axum::http::HeaderName;
use axum::response::{IntoResponse, Response};
use serde::Deserialize;
use tensor_chain::{Changeset, Height, TensorChain, Transaction};
use tensor_client::wire::{self, BatchError, Operation, Problem};
use tensor_cluster::api::{Committed, Write};

use super::body::{Json, Raw};
use super::refusal::Refusal;
use super::request::{Consistency, Key, Params, Session};
use super::service::{ReadPoint, Service};
use crate::answers;

const HEIGHT: HeaderName = HeaderName::from_static(wire::HEIGHT_HEADER);
const APPLIED_INDEX: HeaderName = HeaderName::from_static(wire::APPLIED_INDEX_HEADER);
const LOG_INDEX: HeaderName = HeaderName::from_static(wire::LOG_INDEX_HEADER);

/// Most keys of one page.
const MAX_PAGE: usize = 1_000;
/// Bytes of keys from which on a page is full.
const FULL_PAGE_BYTES: usize = 1 << 20;

#[derive(Debug, Deserialize, utoipa::IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(super) struct GetParams {
    /// Consistency level: linearizable (default) or stale.
    #[serde(default)]
    consistency: Consistency,
    /// Read the value at this block height instead of the latest.
    at: Option<u64>,
}

/// Returns the value of a key as raw bytes.
#[utoipa::path(get, path = "/v1/kv/{key}", params(("key" = String, Path), GetParams), responses(
    (status = 200, description = "The value", body = [u8], content_type = "application/octet-stream",
        headers(("x-height" = u64), ("x-applied-index" = u64))),
    (status = 404, description = "The key does not exist", body = wire::ProblemBody),
))]
pub(super) async fn get(
    State(service): State<Arc<Service>>,
    Key(key): Key,
    Params(params): Params<GetParams>,
) -> Result<Response, Refusal> {
    let point = service.read_point(params.consistency).await?;
    let height = params.at.map_or(point.height, Height);
    let question = move |chain: &TensorChain| {
        let value = chain.get_at(&key, height)?;
        Ok((key, value))
    };
    let (key, value) = match params.at {
        None => service.read_inline(question).await?,
        // What a key held earlier is read from its block.
        Some(_) => service.look_up(question).await?,
    };
    let value = value.ok_or(Problem::NoValue { key, height: height.0 })?;
    Ok(as_read_at(ReadPoint { height, ..point }, value))
}

/// An answer with what its read saw, as headers.
pub(super) fn as_read_at(point: ReadPoint, answer: impl IntoResponse) -> Response {
    let mut response = answer.into_response();
    response.headers_mut().insert(HEIGHT, point.height.0.into());
    if let Some(index) = point.applied {
        response.headers_mut().insert(APPLIED_INDEX, index.into());
    }
    response
}

/// Writes the request body as the key's value. Responds when the write is durable.
#[utoipa::path(put, path = "/v1/kv/{key}", params(("key" = String, Path),
    ("x-client-id" = Option<u64>, Header, description = "Client id of a session"),
    ("x-sequence" = Option<u64>, Header, description = "Sequence number in the session; a repeated number returns the earlier result")),
    request_body(content = [u8], content_type = "application/octet-stream"), responses(
    (status = 200, description = "Committed and durable", body = wire::Receipt),
    (status = 413, description = "The value is too large", body = wire::ProblemBody),
    (status = 503, description = "Unavailable; the error code says whether the write may have been applied", body = wire::ProblemBody),
    (status = 507, description = "The disk is full; nothing was applied", body = wire::ProblemBody),
))]
pub(super) async fn put(
    State(service): State<Arc<Service>>,
    Key(key): Key,
    session: Session,
    Raw(data): Raw,
) -> Result<Response, Refusal> {
    submit_one(&service, session, Transaction::Put { key, data }).await
}

/// Deletes a key. Succeeds even if the key does not exist.
#[utoipa::path(delete, path = "/v1/kv/{key}", params(("key" = String, Path),
    ("x-client-id" = Option<u64>, Header, description = "Client id of a session"),
    ("x-sequence" = Option<u64>, Header, description = "Sequence number in the session; a repeated number returns the earlier result")), responses(
    (status = 200, description = "Committed and durable", body = wire::Receipt),
    (status = 503, description = "Unavailable; the error code says whether the write may have been applied", body = wire::ProblemBody),
    (status = 507, description = "The disk is full; nothing was applied", body = wire::ProblemBody),
))]
pub(super) async fn delete(
    State(service): State<Arc<Service>>,
    Key(key): Key,
    session: Session,
) -> Result<Response, Refusal> {
    submit_one(&service, session, Transaction::Delete { key }).await
}

/// Compare and swap: writes a value if the current one is as expected, and fails otherwise.
#[utoipa::path(post, path = "/v1/kv/{key}/cas", params(("key" = String, Path),
    ("x-client-id" = Option<u64>, Header, description = "Client id of a session"),
    ("x-sequence" = Option<u64>, Header, description = "Sequence number in the session; a repeated number returns the earlier result")), request_body = wire::Cas, responses(
    (status = 200, description = "Committed and durable", body = wire::Receipt),
    (status = 409, description = "The current value is not the expected one", body = wire::ProblemBody),
    (status = 503, description = "Unavailable; the error code says whether the write may have been applied", body = wire::ProblemBody),
    (status = 507, description = "The disk is full; nothing was applied", body = wire::ProblemBody),
))]
pub(super) async fn cas(
    State(service): State<Arc<Service>>,
    Key(key): Key,
    session: Session,
    Json(wire::Cas { expected, new }): Json<wire::Cas>,
) -> Result<Response, Refusal> {
    submit_one(&service, session, Operation::Cas { key, expected, new }.into_transaction()?).await
}

async fn submit_one(
    service: &Service,
    session: Session,
    transaction: Transaction,
) -> Result<Response, Refusal> {
    let changeset = Changeset::single(transaction).map_err(BatchError::from)?;
    submit(service, session, changeset).await
}

/// Commits, and says where it went.
pub(super) async fn submit(
    service: &Service,
    Session(session): Session,
    changeset: Changeset,
) -> Result<Response, Refusal> {
    let Committed { height, block_hash, log_index } = service.commit(Write { changeset, session }).await??;
    let headers = [(HEIGHT, height.0), (LOG_INDEX, log_index)];
    let receipt = wire::Receipt { height: height.0, hash: block_hash.to_string() };
    Ok((headers, axum::Json(receipt)).into_response())
}

#[derive(Debug, Deserialize, utoipa::IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(super) struct ListParams {
    /// Return only keys with this prefix.
    #[serde(default)]
    prefix: String,
    /// Return only keys that sort after this one. Pass the last key of the previous page.
    after: Option<String>,
    /// Maximum keys per page, at most 1,000. A page of long keys may have fewer.
    limit: Option<usize>,
    /// Consistency level: linearizable (default) or stale.
    #[serde(default)]
    consistency: Consistency,
}

/// Lists existing keys in ascending order, one page at a time.
#[utoipa::path(get, path = "/v1/kv", params(ListParams),
    responses((status = 200, description = "A page of keys", body = wire::Keys,
        headers(("x-height" = u64), ("x-applied-index" = u64)))))]
pub(super) async fn list(
    State(service): State<Arc<Service>>,
    Params(params): Params<ListParams>,
) -> Result<Response, Refusal> {
    let point = service.read_point(params.consistency).await?;
    let limit = params.limit.unwrap_or(MAX_PAGE).clamp(1, MAX_PAGE);
    let mut keys = service
        .look_up(move |chain| answers::keys(chain, &params.prefix, params.after.as_deref(), limit))
        .await?;
    let mut bytes = 0;
    let fits = keys.keys.iter().take_while(|key| {
        let is_full = bytes >= FULL_PAGE_BYTES;
        bytes += key.len();
        !is_full
    });
    let count = fits.count();
    keys.more |= count < keys.keys.len();
    keys.keys.truncate(count);
    Ok(as_read_at(point, axum::Json(keys)))
}
