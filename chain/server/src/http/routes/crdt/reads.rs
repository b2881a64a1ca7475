//! Reads of values and keys. They return what this node has received so far.

use std::sync::Arc;

use axum::extract::State;
use serde::Deserialize;
use tensor_client::wire::{CrdtChange, CrdtChanges, CrdtKey, CrdtKeys, CrdtValue, Refused};
use tensor_gossip::crdt::{Entry, Kind};
use tensor_gossip::store::Changed;

use super::Local;
use super::values::shown;
use crate::http::request::{Key, Params};
use crate::service::Service;
use crate::service::refusal::{Refusal, invalid};

/// The most keys on a page.
const PAGE: usize = 1_000;
/// Entries that are copied at once to list their keys. Each can take megabytes.
const STEP: usize = 4;

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(test, derive(utoipa::IntoParams), into_params(parameter_in = Query))]
pub(in crate::http) struct GetParams {
    /// The type to read: counter, register, log or pattern. Default: the first of these that the key holds. It holds
    /// several only if nodes created it concurrently with different types.
    #[serde(rename = "type")]
    kind: Option<String>,
}

/// Returns the value of a key in this node's CRDT store. This is not the ledger.
#[cfg_attr(test, utoipa::path(get, path = "/v1/crdt/{key}", operation_id = "crdt_get", params(("key" = String, Path), GetParams), responses(
    (status = 200, description = "The type and the value", body = CrdtValue, headers(("x-ledger" = bool))),
    (status = 404, description = "The key has no value on this node", body = tensor_client::wire::ProblemBody),
)))]
pub(in crate::http) async fn get(
    State(service): State<Arc<Service>>,
    Key(key): Key,
    Params(params): Params<GetParams>,
) -> Result<Local<CrdtValue>, Refusal> {
    let kind = params.kind.as_deref().map(kind_named).transpose()?;
    let entry = service.gossip()?.get(&key);
    let value = entry.and_then(|entry| entry.value_of(kind.or(entry.kind())?));
    Ok(Local(shown(value.ok_or(Refused::NoSuchCrdt)?)))
}

fn kind_named(name: &str) -> Result<Kind, Refusal> {
    let kind = Kind::ALL.into_iter().find(|kind| kind.name() == name);
    kind.ok_or_else(|| invalid("type", "expected counter, register, log or pattern"))
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(test, derive(utoipa::IntoParams), into_params(parameter_in = Query))]
pub(in crate::http) struct PageParams {
    /// Return only keys with this prefix.
    #[serde(default)]
    prefix: String,
    /// Return only keys that sort after this one. Pass `next` of the previous page.
    after: Option<String>,
    /// Maximum keys per page, from 1 to 1,000. Default 1,000.
    limit: Option<usize>,
}

pub(super) fn page_size(limit: Option<usize>) -> Result<usize, Refusal> {
    match limit.unwrap_or(PAGE) {
        limit @ 1..=PAGE => Ok(limit),
        _ => Err(invalid("limit", format!("expected a number from 1 to {PAGE}"))),
    }
}

/// Lists the keys of this node's CRDT store with their types, in order.
#[cfg_attr(test, utoipa::path(get, path = "/v1/crdt", operation_id = "crdt_list", params(PageParams),
    responses((status = 200, description = "One page of keys", body = CrdtKeys, headers(("x-ledger" = bool))))))]
pub(in crate::http) async fn list(
    State(service): State<Arc<Service>>,
    Params(params): Params<PageParams>,
) -> Result<Local<CrdtKeys>, Refusal> {
    let (gossip, limit) = (service.gossip()?.clone(), page_size(params.limit)?);
    let keys = service.look_up(move |_| {
        let kinds = |(key, entry): (String, Entry)| (key, entry.values().map(|value| value.kind()).collect());
        let mut found: Vec<(String, Vec<Kind>)> = Vec::new();
        while found.len() <= limit {
            let after = found.last().map(|(key, _)| key).or(params.after.as_ref());
            let entries = gossip.list(&params.prefix, after.map(String::as_str), STEP);
            if entries.is_empty() {
                break;
            }
            found.extend(entries.into_iter().map(kinds));
        }
        Ok(page(found, limit))
    });
    Ok(Local(keys.await?))
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(test, derive(utoipa::IntoParams), into_params(parameter_in = Query))]
pub(in crate::http) struct ConflictParams {
    /// Return only keys that sort after this one. Pass `next` of the previous page.
    after: Option<String>,
    /// Maximum keys per page, from 1 to 1,000. Default 1,000.
    limit: Option<usize>,
}

/// Lists the patterns that have conflicting versions, in order.
#[cfg_attr(test, utoipa::path(get, path = "/v1/crdt-conflicts", operation_id = "crdt_conflicts", params(ConflictParams),
    responses((status = 200, description = "One page of keys", body = CrdtKeys, headers(("x-ledger" = bool))))))]
pub(in crate::http) async fn conflicts(
    State(service): State<Arc<Service>>,
    Params(params): Params<ConflictParams>,
) -> Result<Local<CrdtKeys>, Refusal> {
    let limit = page_size(params.limit)?;
    let mut found: Vec<(String, Vec<Kind>)> = Vec::new();
    while found.len() <= limit {
        let after = found.last().map(|(key, _)| key).or(params.after.as_ref());
        let patterns = service.gossip()?.conflicts(after.map(String::as_str), STEP).await?;
        if patterns.is_empty() {
            break;
        }
        found.extend(patterns.into_iter().map(|(key, _)| (key, vec![Kind::Pattern])));
    }
    Ok(Local(page(found, limit)))
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(test, derive(utoipa::IntoParams), into_params(parameter_in = Query))]
pub(in crate::http) struct ChangeParams {
    /// Return only keys with this prefix.
    #[serde(default)]
    prefix: String,
    /// `next` of the previous response. Without it there are no changes, and `next` is the present.
    after: Option<String>,
    /// Maximum changes per page, from 1 to 1,000. Default 1,000.
    limit: Option<usize>,
}

/// Lists the keys that clients or peers have changed on this node. It remembers the latest 10,000 changes.
#[cfg_attr(test, utoipa::path(get, path = "/v1/crdt-changes", operation_id = "crdt_changes", params(ChangeParams),
    responses((status = 200, description = "One page of changes", body = CrdtChanges, headers(("x-ledger" = bool))))))]
pub(in crate::http) async fn changes(
    State(service): State<Arc<Service>>,
    Params(params): Params<ChangeParams>,
) -> Result<Local<CrdtChanges>, Refusal> {
    let after = params.after.map(|next| next.parse()).transpose().map_err(|error| invalid("after", error))?;
    let found = service.gossip()?.changes(after, &params.prefix, page_size(params.limit)?);
    let change = |Changed { generation, key, kind, .. }| {
        let mut change = CrdtChange::default();
        (change.generation, change.key, change.kind) = (generation, key, kind.map(|kind| kind.to_string()));
        change
    };
    let mut page = CrdtChanges::default();
    (page.next, page.missed) = (found.next.to_string(), found.missed);
    page.changes = found.changed.into_iter().map(change).collect();
    Ok(Local(page))
}

/// The first `limit` keys. A further one shows that there is a next page.
fn page(mut found: Vec<(String, Vec<Kind>)>, limit: usize) -> CrdtKeys {
    let has_more = found.len() > limit;
    found.truncate(limit);
    let next = found.last().filter(|_| has_more).map(|(key, _)| key.clone());
    let keys = found.iter().flat_map(|(key, kinds)| {
        kinds.iter().map(|kind| CrdtKey { key: key.clone(), kind: kind.to_string() })
    });
    CrdtKeys { keys: keys.collect(), next }
}
