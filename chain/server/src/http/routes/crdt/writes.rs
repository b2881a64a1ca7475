//! Writes, deletions and resolutions. Each is durable on this node before the response.

use std::sync::Arc;

use axum::extract::{FromRequestParts, State};
use axum::http::request::Parts;
use tensor_client::wire::{self, CrdtReceipt, CrdtWrite, IDEMPOTENCY_KEY_HEADER};
use tensor_gossip::crdt::{Kind, Operation, Value};

use super::values::stored;
use super::{Local, components};
use crate::http::api::Api;
use crate::http::body::Json;
use crate::http::request::Key;
use crate::service::Service;
use crate::service::refusal::{Refusal, invalid};

#[derive(Debug)]
#[cfg_attr(test, derive(utoipa::IntoParams), into_params(parameter_in = Header))]
pub(in crate::http) struct Idempotency {
    /// A retry with the same value counts once, if it goes to the same node.
    #[cfg_attr(test, param(rename = "idempotency-key"))]
    key: Option<String>,
}

impl FromRequestParts<Api> for Idempotency {
    type Rejection = Refusal;

    async fn from_request_parts(parts: &mut Parts, _: &Api) -> Result<Self, Refusal> {
        let mut values = parts.headers.get_all(IDEMPOTENCY_KEY_HEADER).iter();
        let key = values.next().map(|value| String::from_utf8(value.as_bytes().to_vec())).transpose();
        if values.next().is_some() {
            return Err(invalid(IDEMPOTENCY_KEY_HEADER, "given more than once"));
        }
        Ok(Self { key: key.map_err(|error| invalid(IDEMPOTENCY_KEY_HEADER, error))? })
    }
}

/// Writes to a counter, a register, a log or a pattern, without a quorum. This is not the ledger.
#[cfg_attr(test, utoipa::path(post, path = "/v1/crdt/{key}", operation_id = "crdt_write", params(("key" = String, Path), Idempotency),
    request_body = CrdtWrite, responses(
    (status = 200, description = "Durable on this node; the others receive it later", body = CrdtReceipt,
        headers(("x-ledger" = bool))),
    (status = 409, description = "The key holds another type", body = wire::ProblemBody),
)))]
pub(in crate::http) async fn write(
    State(service): State<Arc<Service>>,
    Key(key): Key,
    idempotency: Idempotency,
    Json(write): Json<CrdtWrite>,
) -> Result<Local<CrdtReceipt>, Refusal> {
    let operation = match write {
        CrdtWrite::Counter { add } => Operation::Add(add),
        CrdtWrite::Register { value } => Operation::Set(stored(&value)?),
        CrdtWrite::Log { append } => Operation::Append(stored(&append)?),
        CrdtWrite::Pattern { vector, confidence, citations, tolerance } => {
            let vector = service.gossip()?.round(&components(vector)?, tolerance)?;
            Operation::Pattern { vector, confidence, citations }
        }
        _ => return Err(invalid("type", "expected counter, register, log or pattern")),
    };
    apply(&service, &key, operation, idempotency).await
}

/// Deletes the updates of a key that this node has received. Concurrent updates survive.
#[cfg_attr(test, utoipa::path(delete, path = "/v1/crdt/{key}", operation_id = "crdt_delete", params(("key" = String, Path), Idempotency),
    responses((status = 200, description = "Durable on this node; the others receive it later", body = CrdtReceipt,
        headers(("x-ledger" = bool))))))]
pub(in crate::http) async fn delete(
    State(service): State<Arc<Service>>,
    Key(key): Key,
    idempotency: Idempotency,
) -> Result<Local<CrdtReceipt>, Refusal> {
    apply(&service, &key, Operation::Delete, idempotency).await
}

/// Replaces the concurrent versions of a pattern with one of them, and keeps the citations of all.
#[cfg_attr(test, utoipa::path(post, path = "/v1/crdt-conflicts/{key}", operation_id = "crdt_resolve",
    params(("key" = String, Path), Idempotency), request_body = wire::Resolution, responses(
    (status = 200, description = "Durable on this node; the others receive it later", body = CrdtReceipt,
        headers(("x-ledger" = bool))),
    (status = 400, description = "The key has no value, or the pattern has no such version", body = wire::ProblemBody),
    (status = 409, description = "The key holds another type", body = wire::ProblemBody),
)))]
pub(in crate::http) async fn resolve(
    State(service): State<Arc<Service>>,
    Key(key): Key,
    idempotency: Idempotency,
    Json(wire::Resolution { keep, .. }): Json<wire::Resolution>,
) -> Result<Local<CrdtReceipt>, Refusal> {
    let keep = keep.map(|version| version.parse()).transpose().map_err(|error| invalid("keep", error))?;
    apply(&service, &key, Operation::Resolve { keep }, idempotency).await
}

async fn apply(
    service: &Service,
    key: &str,
    operation: Operation,
    idempotency: Idempotency,
) -> Result<Local<CrdtReceipt>, Refusal> {
    let gossip = service.gossip()?;
    // A deletion is how a user frees space.
    if operation != Operation::Delete {
        service.upstream.check_disk()?;
    }
    let is_append = matches!(operation, Operation::Append(_));
    let written = gossip.write(key, operation, idempotency.key.as_deref()).await?;
    let (node, applied) = (gossip.node().to_string(), written.delta.is_some());
    let mut answer = CrdtReceipt::new(node, applied);
    if let Some(Value::Log(items)) =
        written.delta.filter(|_| is_append).and_then(|delta| delta.value_of(Kind::Log))
    {
        (answer.id, answer.sequence) =
            items.last().map(|item| (item.position().to_string(), item.dot.sequence)).unzip();
    }
    Ok(Local(answer))
}
