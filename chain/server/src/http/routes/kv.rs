//! The key-value routes under `/v1/kv`.

use std::sync::Arc;

use axum::extract::State;
use axum::http::header::{CACHE_CONTROL, ETAG};
use axum::http::{HeaderName, StatusCode};
use axum::response::{IntoResponse, Response};
use serde::Deserialize;
use tensor_chain::Operation;
use tensor_client::text::Data;
use tensor_client::wire::{self, BatchError, Problem, Refused};

use crate::http::admission;
use crate::http::body::{Json, Raw};
use crate::http::dispatch::Named;
use crate::http::request::{Key, Params, Session};
use crate::service::commit::Written;
use crate::service::conditional::{self, Fingerprint, KeyWrite, Preconditions};
use crate::service::lanes::{Lane, off_network};
use crate::service::ledger::keys::{self, KeyRange, KeyRead, MAX_PAGE};
use crate::service::ledger::{Past, View};
use crate::service::refusal::Refusal;
use crate::service::{Consistency, ReadPoint, Service};

const HEIGHT: HeaderName = HeaderName::from_static(wire::HEIGHT_HEADER);
const APPLIED_INDEX: HeaderName = HeaderName::from_static(wire::APPLIED_INDEX_HEADER);
const LOG_INDEX: HeaderName = HeaderName::from_static(wire::LOG_INDEX_HEADER);

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(test, derive(utoipa::IntoParams), into_params(parameter_in = Query))]
pub(super) struct GetParams {
    /// Consistency level: linearizable (default) or stale.
    #[serde(default)]
    pub(super) consistency: Consistency,
    /// Read an earlier value: at a block height, a token of `/v1/begin`, an RFC 3339 time, or the end of a date
    /// (YYYY-MM-DD) in UTC.
    #[cfg_attr(test, param(value_type = Option<String>))]
    pub(super) at: Option<Past>,
}

/// Returns the value of a key as raw bytes.
#[cfg_attr(test, utoipa::path(get, path = "/v1/kv/{key}", params(("key" = String, Path),
    ("if-match" = Option<String>, Header, description = "Entity tags of which the value must have one, or * if it must exist"),
    ("if-none-match" = Option<String>, Header, description = "Entity tags that the value must not have, or * if it must not exist"),
    GetParams), responses(
    (status = 200, description = "The value", body = [u8], content_type = "application/octet-stream",
        headers(("etag" = String), ("x-height" = u64), ("x-applied-index" = u64))),
    (status = 304, description = "The value has an entity tag of if-none-match",
        headers(("etag" = String), ("x-height" = u64), ("x-applied-index" = u64))),
    (status = 404, description = "The key does not exist, or the height is above the tip", body = wire::ProblemBody),
)))]
pub(super) async fn get(
    State(service): State<Arc<Service>>,
    Key(key): Key,
    Named(shard): Named,
    Params(GetParams { consistency, at }): Params<GetParams>,
    preconditions: Preconditions,
) -> Result<Response, Refusal> {
    let view = View { shard, at, consistency };
    let answer = |read: KeyRead| {
        let (point, height) = (read.point, read.point.height.0);
        let (written, value) = read.found().ok_or_else(|| Problem::NoValue { key: key.clone(), height })?;
        tagged(point, Fingerprint::of(&value).tag(written), &preconditions, value)
    };
    let read = keys::read(&service, &key, &view, false).await?;
    if read.value.len() <= admission::SMALL_BYTES {
        return answer(read);
    }
    service.detour_point_reads();
    if let Some(_place) = service.lanes.try_enter(Lane::Main) {
        return off_network(|| answer(read));
    }
    // Those who wait hold no value.
    drop(read);
    let again = async { answer(keys::read(&service, &key, &view, false).await?) };
    Box::pin(service.lanes.run(Lane::Main, 1, again)).await?
}

/// The response to a read of a value with this entity tag, under the request's conditions.
pub(super) fn tagged(
    point: ReadPoint,
    tag: String,
    preconditions: &Preconditions,
    value: impl IntoResponse,
) -> Result<Response, Refusal> {
    if !preconditions.match_holds(Some(&tag)) {
        return Err(Refused::PreconditionFailed.into());
    }
    let answer = match preconditions.none_match_holds(Some(&tag)) {
        true => value.into_response(),
        false => StatusCode::NOT_MODIFIED.into_response(),
    };
    // A cache must revalidate, or reads through it would not be linearizable.
    Ok(as_read_at(point, ([(ETAG, tag)], [(CACHE_CONTROL, "no-cache")], answer)))
}

/// An answer with what its read saw, as headers. A read of all shards has no such point.
pub(super) fn as_read_at(point: impl Into<Option<ReadPoint>>, answer: impl IntoResponse) -> Response {
    let mut response = answer.into_response();
    if let Some(ReadPoint { height, applied }) = point.into() {
        response.headers_mut().insert(HEIGHT, height.0.into());
        response.headers_mut().extend(applied.map(|index| (APPLIED_INDEX, index.into())));
    }
    response
}

/// Writes the request body as the key's value. Responds when the write is durable.
#[cfg_attr(test, utoipa::path(put, path = "/v1/kv/{key}", params(("key" = String, Path),
    ("if-match" = Option<String>, Header, description = "Entity tags of which the value must have one, or * if it must exist"),
    ("if-none-match" = Option<String>, Header, description = "Entity tags that the value must not have, or * if it must not exist"),
    ("x-client-id" = Option<u64>, Header, description = "Client id of a session"),
    ("x-sequence" = Option<u64>, Header, description = "Sequence number in the session; a repeated number returns the earlier result")),
    request_body(content = [u8], content_type = "application/octet-stream"), responses(
    (status = 200, description = "Committed and durable", body = wire::Receipt, headers(("etag" = String))),
    (status = 413, description = "The value is too large", body = wire::ProblemBody),
    (status = 503, description = "Unavailable; the error code says whether the write may have been applied", body = wire::ProblemBody),
    (status = 507, description = "The disk is full; nothing was applied", body = wire::ProblemBody),
)))]
pub(super) async fn put(
    State(service): State<Arc<Service>>,
    Key(key): Key,
    session: Session,
    preconditions: Preconditions,
    Raw(data): Raw,
) -> Result<Response, Refusal> {
    conditional::write(&service, session.0, preconditions, Operation::Put { key, data })
        .await
        .map(tagged_receipt)
}

/// Deletes a key. Succeeds even if the key does not exist.
#[cfg_attr(test, utoipa::path(delete, path = "/v1/kv/{key}", params(("key" = String, Path),
    ("if-match" = Option<String>, Header, description = "Entity tags of which the value must have one, or * if it must exist"),
    ("if-none-match" = Option<String>, Header, description = "Entity tags that the value must not have, or * if it must not exist"),
    ("x-client-id" = Option<u64>, Header, description = "Client id of a session"),
    ("x-sequence" = Option<u64>, Header, description = "Sequence number in the session; a repeated number returns the earlier result")), responses(
    (status = 200, description = "Committed and durable", body = wire::Receipt),
    (status = 503, description = "Unavailable; the error code says whether the write may have been applied", body = wire::ProblemBody),
    (status = 507, description = "The disk is full; nothing was applied", body = wire::ProblemBody),
)))]
pub(super) async fn delete(
    State(service): State<Arc<Service>>,
    Key(key): Key,
    session: Session,
    preconditions: Preconditions,
) -> Result<Response, Refusal> {
    conditional::write(&service, session.0, preconditions, Operation::Delete { key })
        .await
        .map(|write| receipt(write.written))
}

/// Compare and swap: writes a value if the current one is as expected, and fails otherwise.
#[cfg_attr(test, utoipa::path(post, path = "/v1/kv/{key}/cas", params(("key" = String, Path),
    ("x-client-id" = Option<u64>, Header, description = "Client id of a session"),
    ("x-sequence" = Option<u64>, Header, description = "Sequence number in the session; a repeated number returns the earlier result")), request_body = wire::Cas, responses(
    (status = 200, description = "Committed and durable", body = wire::Receipt, headers(("etag" = String))),
    (status = 409, description = "The current value is not the expected one", body = wire::ProblemBody),
    (status = 503, description = "Unavailable; the error code says whether the write may have been applied", body = wire::ProblemBody),
    (status = 507, description = "The disk is full; nothing was applied", body = wire::ProblemBody),
)))]
pub(super) async fn cas(
    State(service): State<Arc<Service>>,
    Key(key): Key,
    session: Session,
    Json(wire::Cas { expected, new }): Json<wire::Cas>,
) -> Result<Response, Refusal> {
    let bytes = |value: Data| value.into_bytes().map_err(BatchError::from);
    let swap =
        Operation::CompareAndSwap { key, expected: expected.map(bytes).transpose()?, new: bytes(new)? };
    conditional::swap(&service, session.0, swap).await.map(tagged_receipt)
}

/// The response that says where a write went, and how its additions merged.
pub(super) fn receipt(written: Written) -> Response {
    let committed = &written.committed;
    let headers = [(HEIGHT, committed.height.0), (LOG_INDEX, committed.log_index)];
    let (shard, body) = (written.shard, written.into_receipt());
    (headers, shard.map(|shard| [(wire::SHARD_HEADER, u64::from(shard))]), axum::Json(body)).into_response()
}

/// A [`receipt`] with the entity tag of the value that was written.
pub(super) fn tagged_receipt(write: KeyWrite) -> Response {
    ([(ETAG, write.tag())], receipt(write.written)).into_response()
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(test, derive(utoipa::IntoParams), into_params(parameter_in = Query))]
pub(super) struct ListParams {
    /// Return only keys with this prefix.
    #[serde(default)]
    prefix: String,
    /// Return only keys that sort after this one. Pass the last key of the previous page.
    after: Option<String>,
    /// List an earlier state: at a block height, a token, an RFC 3339 time, or the end of a date (YYYY-MM-DD) in UTC.
    /// Pass `token` of the first page, or else its `height`, to get further pages of the same state.
    #[cfg_attr(test, param(value_type = Option<String>))]
    at: Option<Past>,
    /// Maximum keys per page, at most 1,000. A page of long keys may have fewer.
    limit: Option<usize>,
    /// Consistency level: linearizable (default) or stale.
    #[serde(default)]
    consistency: Consistency,
}

/// Lists existing keys in ascending order, one page at a time.
#[cfg_attr(test, utoipa::path(get, path = "/v1/kv", params(ListParams),
    responses((status = 200, description = "A page of keys", body = wire::Keys,
        headers(("x-height" = u64), ("x-applied-index" = u64))))))]
pub(super) async fn list(
    State(service): State<Arc<Service>>,
    Named(shard): Named,
    Params(ListParams { prefix, after, at, limit, consistency }): Params<ListParams>,
) -> Result<Response, Refusal> {
    let range = KeyRange { prefix, after, limit: limit.unwrap_or(MAX_PAGE), skips_documents: false };
    let (point, page) = keys::list(&service, range, &View { shard, at, consistency }).await?;
    Ok(as_read_at(point, axum::Json(page)))
}
