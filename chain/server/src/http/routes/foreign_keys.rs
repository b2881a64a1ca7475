//! Moves [foreign keys](crate::upstream::foreign_keys) from shard 0 to their own shards.

use std::collections::BTreeSet;
use std::sync::Arc;

use axum::Json as Answer;
use axum::extract::State;
use axum::http::StatusCode;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Deserialize;
use tensor_chain::{Changeset, Operation};
use tensor_client::wire::{self, Kind, Problem};
use tensor_cluster::api::Write;
use tensor_shards::map::ROOT;

use crate::http::body::Json;
use crate::service::ledger::calls::{self, Head, Question, Relayed};
use crate::service::ledger::{View, keys};
use crate::service::refusal::{Refusal, of_write};
use crate::service::{Consistency, Service};
use crate::upstream::{Sharding, foreign_keys};

/// A request to repair keys.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub(super) struct RepairBody {
    /// Deletes from the wrong shard the keys that their own shard has written or deleted.
    #[serde(default)]
    discard: bool,
}

/// What came of copying a key to its own shard.
enum Copied {
    Yes,
    /// Its own shard has a history of it, and nothing says which of the two is later.
    Contested,
    /// Its own shard may have deleted it in a block that has been pruned.
    Unknown,
    Refused(Problem),
}

/// Moves each key that is in the wrong shard to its own, unless that shard has ever written or deleted it or has been
/// pruned, and lists the rest. Repeat it after a failure.
#[cfg_attr(test, utoipa::path(post, path = "/v1/admin/repair-keys", request_body = RepairBody,
    responses((status = 200, description = "What became of the keys", body = wire::RepairedKeys))))]
pub(super) async fn repair_keys(
    State(service): State<Arc<Service>>,
    Json(RepairBody { discard }): Json<RepairBody>,
) -> Result<Answer<wire::RepairedKeys>, Refusal> {
    service.read_point(Consistency::Linearizable).await?;
    let mut repaired = wire::RepairedKeys::default();
    let Some(sharding) = service.sharded() else { return Ok(Answer(repaired)) };
    let count = sharding.shards.count();
    for key in service.search(move |chain| foreign_keys::find(chain, ROOT, count)).await? {
        let wanted = key.clone();
        let found = service.look_up(move |chain| {
            Ok((chain.get_with_height(&wanted, chain.height())?, chain.get_embedding(&wanted)?))
        });
        let (Some((height, data)), vector) = found.await? else { continue };
        let operation = match vector {
            Some(vector) => Operation::Embed { key: key.clone(), vector },
            None => Operation::Put { key: key.clone(), data },
        };
        let reason = match Box::pin(copy(&service, sharding, operation)).await? {
            Copied::Yes => {
                repaired.moved.push(delete(sharding, key).await?);
                continue;
            }
            Copied::Contested if discard => {
                repaired.discarded.push(delete(sharding, key).await?);
                continue;
            }
            Copied::Contested => "its own shard has also written or deleted it".to_owned(),
            Copied::Unknown => {
                "its own shard has been pruned, and may have deleted it: put or delete the key, then \
                                repeat this with --discard"
                    .to_owned()
            }
            Copied::Refused(problem) => format!("its own shard refuses it: {problem}"),
        };
        let mut left = wire::LeftKey::default();
        (left.key, left.height, left.reason) = (key, height.0, reason);
        repaired.left.push(left);
    }
    Ok(Answer(repaired))
}

async fn copy(service: &Service, sharding: &Sharding, operation: Operation) -> Result<Copied, Refusal> {
    let own = keys::read(service, operation.key(), &View::default(), false).await?;
    // As after a repair that was interrupted between the copy and the deletion.
    if own.written.is_some() && operation.written().as_deref() == Some(&own.value[..]) {
        return Ok(Copied::Yes);
    }
    if own.written.is_some() || has_history(sharding, operation.key(), 0).await? == Some(true) {
        return Ok(Copied::Contested);
    }
    if has_history(sharding, operation.key(), 1).await?.is_none() {
        return Ok(Copied::Unknown);
    }
    // With a begin height, so that it loses against a client that writes the key meanwhile.
    let changeset = Changeset::new(Some(own.point.height), BTreeSet::new(), vec![operation], None);
    let verdict = service.commit(Write { changeset: changeset.map_err(failed)?, session: None }).await?;
    match verdict.map_err(|error| of_write(error, None)) {
        Ok(_) => Ok(Copied::Yes),
        Err(Refusal { problem, .. }) if problem.kind() == Kind::Final => Ok(Copied::Refused(problem)),
        Err(refusal) => Err(refusal),
    }
}

/// Whether a key's own shard has changed it from a height on; `None` if that height has been pruned. 0 is the horizon.
async fn has_history(sharding: &Sharding, key: &str, from: u64) -> Result<Option<bool>, Refusal> {
    let encoded = utf8_percent_encode(key, NON_ALPHANUMERIC).to_string();
    let question = Question::Http(Relayed {
        route: "/v1/history/{key}".to_owned(),
        method: "GET".to_owned(),
        target: format!("/v1/history/{encoded}?limit=1&from={from}"),
        segment: key.into(),
        content_type: None,
        waits_for: Some(key.to_owned()),
    });
    let shard = sharding.shards.shard_of(key);
    let ((status, _), body) = calls::ask_with_bytes::<Head>(sharding, shard, &question, &[]).await?;
    if status == StatusCode::GONE {
        return Ok(None);
    }
    if status != StatusCode::OK {
        return Err(failed(format!("shard {shard} gave no history: {}", String::from_utf8_lossy(&body))));
    }
    let history: wire::History = serde_json::from_slice(&body).map_err(failed)?;
    Ok(Some(!history.changes.is_empty() || history.next.is_some()))
}

/// Deletes a key from shard 0, and returns it.
async fn delete(sharding: &Sharding, key: String) -> Result<String, Refusal> {
    let changeset = Changeset::single(Operation::Delete { key: key.clone() }).map_err(failed)?;
    let deleted = sharding.shards.root().submit(Write { changeset, session: None }).await;
    deleted.map(|_| key).map_err(|error| of_write(error, None))
}

fn failed(error: impl std::fmt::Display) -> Refusal {
    Problem::NodeFailed { reason: format!("cannot repair a key: {error}") }.into()
}
