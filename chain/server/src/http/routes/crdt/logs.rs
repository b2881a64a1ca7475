//! Pages of a log with the origins of its entries, and trimming it.

use std::collections::BTreeSet;
use std::sync::Arc;

use axum::extract::State;
use serde::Deserialize;
use tensor_client::wire::{CrdtLog, CrdtLogEntry, CrdtReceipt, CrdtTrim, Refused};
use tensor_gossip::crdt::{Kind, LogItem, LogPosition, Trim, Value};

use super::Local;
use super::reads::page_size;
use super::values::parsed;
use crate::http::body::Json;
use crate::http::request::{Key, Params};
use crate::service::Service;
use crate::service::refusal::{Refusal, invalid};

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(test, derive(utoipa::IntoParams), into_params(parameter_in = Query))]
pub(in crate::http) struct LogParams {
    /// Return only entries that follow the one with this id. Pass `next` of the previous page.
    after: Option<String>,
    /// Maximum entries per page, from 1 to 1,000. Default 1,000.
    limit: Option<usize>,
}

/// Returns entries of a log, each with its origin, sequence number and time, and the size of the log.
#[cfg_attr(test, utoipa::path(get, path = "/v1/crdt-log/{key}", operation_id = "crdt_log", params(("key" = String, Path), LogParams), responses(
    (status = 200, description = "One page of entries", body = CrdtLog, headers(("x-ledger" = bool))),
    (status = 404, description = "The key has no log on this node", body = tensor_client::wire::ProblemBody),
)))]
pub(in crate::http) async fn page(
    State(service): State<Arc<Service>>,
    Key(key): Key,
    Params(params): Params<LogParams>,
) -> Result<Local<CrdtLog>, Refusal> {
    let after = params.after.map(|id| id.parse::<LogPosition>()).transpose();
    let (after, limit) = (after.map_err(|error| invalid("after", error))?, page_size(params.limit)?);
    let Some(Value::Log(items)) = service.gossip()?.get(&key).and_then(|entry| entry.value_of(Kind::Log))
    else {
        return Err(Refused::NoSuchCrdt.into());
    };
    let later = &items[items.partition_point(|item| Some(item.position()) <= after)..];
    let mut log = CrdtLog::default();
    log.entries = later.iter().take(limit).map(entry).collect();
    log.next = log.entries.last().filter(|_| later.len() > limit).map(|last| last.id.clone());
    log.count = items.len() as u64;
    log.origins = items.iter().map(|item| item.dot.replica).collect::<BTreeSet<_>>().len() as u64;
    log.bytes = items.iter().map(|item| item.counted_bytes() as u64).sum();
    Ok(Local(log))
}

fn entry(item: &LogItem) -> CrdtLogEntry {
    let mut entry = CrdtLogEntry::default();
    (entry.id, entry.value) = (item.position().to_string(), parsed(&item.value));
    (entry.origin, entry.sequence) = (item.dot.replica.to_string(), item.dot.sequence);
    entry.timestamp_ms = item.stamp.millis();
    entry
}

/// Removes the oldest entries that this node has of a log. Entries that it has not received yet survive.
#[cfg_attr(test, utoipa::path(post, path = "/v1/crdt-trim/{key}", operation_id = "crdt_trim", params(("key" = String, Path)),
    request_body = CrdtTrim, responses(
    (status = 200, description = "Durable on this node; the others receive it later", body = CrdtReceipt,
        headers(("x-ledger" = bool))),
    (status = 409, description = "The key holds another type", body = tensor_client::wire::ProblemBody),
)))]
pub(in crate::http) async fn trim(
    State(service): State<Arc<Service>>,
    Key(key): Key,
    Json(trim): Json<CrdtTrim>,
) -> Result<Local<CrdtReceipt>, Refusal> {
    let trim = match trim {
        CrdtTrim::Keep(newest) => Trim::Keep(newest.try_into().unwrap_or(usize::MAX)),
        CrdtTrim::Through(id) => Trim::Through(id.parse().map_err(|error| invalid("through", error))?),
        _ => return Err(invalid("body", "expected keep or through")),
    };
    let gossip = service.gossip()?;
    let applied = gossip.trim(&key, trim).await?;
    Ok(Local(CrdtReceipt::new(gossip.node().to_string(), applied)))
}
