//! `/v1/watch`: streams applied blocks as server-sent events. An event's id is its block height, so a
//! disconnected client resumes by sending the last id it saw, as browsers do automatically.

use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, Bytes};
use axum::extract::State;
use axum::http::HeaderMap;
use axum::response::{IntoResponse, Response};
use futures_util::StreamExt;
use futures_util::stream::{iter, unfold};
use serde::Deserialize;
use tensor_chain::Height;
use tensor_client::wire::{self, Problem, ProblemBody, Refused};
use tensor_shards::map::ShardId;
use tokio::sync::watch::Receiver;
use tokio::time::timeout;

use crate::http::api::Api;
use crate::http::dispatch::Named;
use crate::http::outgoing;
use crate::http::request::Params;
use crate::monitor::leader::{ALONE, is_led};
use crate::service::ledger::blocks::{latest, reached, read_block, shard_block};
use crate::service::refusal::{Refusal, invalid};
use crate::service::{Service, scope, stopped};

/// How often a silent stream sends a comment, so that both sides notice a broken connection.
const KEEP_ALIVE: Duration = Duration::from_secs(15);

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
#[cfg_attr(test, derive(utoipa::IntoParams), into_params(parameter_in = Query))]
pub(super) struct WatchParams {
    /// Height of the first block, at most one above the tip. Default: the next new block.
    from: Option<u64>,
    /// Report only operations on keys with this prefix. A block without any sends only its id.
    #[serde(default)]
    prefix: String,
}

/// Streams blocks as this node applies them. Each event's id is its block height. A `last-event-id` header
/// resumes after that block and overrides `from`.
#[cfg_attr(test, utoipa::path(get, path = "/v1/watch", params(WatchParams,
    ("last-event-id" = Option<u64>, Header, description = "Height of the last block received")), responses(
    (status = 200, description = "An endless stream with one event per block", body = wire::BlockSeen, content_type = "text/event-stream"),
    (status = 404, description = "The block before the first is above the tip, for example after a restore", body = ProblemBody),
)))]
pub(super) async fn watch(
    State(api): State<Api>,
    Named(shard): Named,
    Params(WatchParams { from, prefix }): Params<WatchParams>,
    headers: HeaderMap,
) -> Result<Response, Refusal> {
    let service = &api.service;
    let tip = match shard {
        // Successive calls may reach different replicas.
        Some(_) => latest(service, shard).await?,
        None => service.upstream.chain().height(),
    };
    let resumed = headers.get("last-event-id");
    let next = match (resumed, from) {
        (Some(last), _) => {
            let last: Option<u64> = last.to_str().ok().and_then(|last| last.parse().ok());
            last.and_then(|last| Height(last).next())
                .ok_or_else(|| invalid("last-event-id", "expected a height"))?
        }
        (None, Some(from)) => Height(from),
        (None, None) => tip.next().ok_or(Problem::NoBlock { height: u64::MAX })?,
    };
    // Either this node lags, or the client has seen blocks that the cluster no longer has. Waiting for that height
    // would then skip the blocks that replace them.
    if let Some(last) = next.previous().filter(|last| *last > tip)
        && last > latest(service, shard).await?
    {
        return Err(Problem::NoBlock { height: last.0 }.into());
    }
    // Without an id, a client that reconnects before its first block would start at a later tip.
    let first = match next.previous().filter(|_| resumed.is_some() || from.is_none()) {
        Some(last) => format!("id: {last}\n\n"),
        None => ": \n\n".to_owned(),
    };
    let watcher = Watcher {
        stop: service.stop.clone(),
        api,
        shard,
        prefixes: scope::narrow(prefix)?.into(),
        next: Some(next),
    };
    // History that is missing gets a status, so that clients give up or ask another node.
    if next <= tip
        && let Err(refusal) = watcher.event(next).await
        && matches!(refusal.cause.as_deref(), Some(Refused::Pruned { .. } | Refused::Fetching { .. }))
    {
        return Err(refusal);
    }
    let events = iter([Bytes::from(first)]).chain(unfold(watcher, Watcher::step)).boxed();
    let kept_alive = unfold(events, async |mut events| {
        let event = timeout(KEEP_ALIVE, events.next()).await.unwrap_or(Some(Bytes::from_static(b":\n\n")))?;
        Some((Ok::<_, !>(event), events))
    });
    // A proxy that buffers or compresses would hold events back.
    let unbuffered = [("cache-control", "no-cache, no-transform"), ("x-accel-buffering", "no")];
    Ok(([("content-type", "text/event-stream")], unbuffered, Body::from_stream(kept_alive)).into_response())
}

/// The event for a block. It has only an id if the prefixes leave no operation.
fn block_event(mut seen: wire::BlockSeen, prefixes: &[String]) -> Result<String, Problem> {
    seen.operations.retain(|operation| prefixes.iter().any(|prefix| operation.key.starts_with(prefix)));
    if seen.operations.is_empty() && prefixes != [""] {
        return Ok(format!("id: {}\n\n", seen.height));
    }
    let data =
        serde_json::to_string(&seen).map_err(|error| Problem::NodeFailed { reason: error.to_string() })?;
    Ok(format!("id: {}\nevent: block\ndata: {data}\n\n", seen.height))
}

/// Waits until the node has not heard of a leader for long.
async fn cut_off(service: &Service) {
    loop {
        tokio::time::sleep(ALONE).await;
        if !is_led(&service.upstream.status(), &service.upstream.statistics()) {
            return;
        }
    }
}

/// Where a watcher stands; nothing is read ahead of what its client takes.
struct Watcher {
    api: Api,
    shard: Option<ShardId>,
    stop: Receiver<bool>,
    prefixes: Arc<[String]>,
    /// The next block to be sent; none after a problem or the last height there can be.
    next: Option<Height>,
}

impl Watcher {
    /// The next event; the stream ends when the server stops or the block cannot be read.
    async fn step(mut self) -> Option<(Bytes, Self)> {
        let (height, mut stop) = (self.next.take()?, self.stop.clone());
        let event = tokio::select! {
            event = self.event_in_room(height) => event.transpose()?,
            () = stopped(&mut stop) => return None,
        };
        match event {
            Ok(event) => Some((event, Self { next: height.next(), ..self })),
            Err(refusal) => {
                let data = serde_json::to_string(&ProblemBody::from(refusal)).ok()?;
                Some((format!("event: problem\ndata: {data}\n\n").into(), self))
            }
        }
    }

    /// As [`event`](Self::event), within the budget for responses that clients have not read yet.
    async fn event_in_room(&self, height: Height) -> Result<Option<Bytes>, Refusal> {
        let Some(event) = self.event(height).await? else { return Ok(None) };
        if event.len() as u64 <= outgoing::SMALL_BYTES {
            return Ok(Some(event));
        }
        let budget = &self.api.shared.outgoing_bytes;
        let len = event.len().min(self.api.service.config.max_outgoing_bytes) as u32;
        if let Ok(room) = Arc::clone(budget).try_acquire_many_owned(len) {
            return Ok(Some(outgoing::in_room(event, room)));
        }
        // Those who wait hold no event.
        drop(event);
        let room = Arc::clone(budget).acquire_many_owned(len).await.map_err(|_| Problem::Stopping)?;
        Ok(self.event(height).await?.map(|event| outgoing::in_room(event, room)))
    }

    /// Waits for a block. `None` if the chain has stopped.
    async fn event(&self, height: Height) -> Result<Option<Bytes>, Refusal> {
        let (service, prefixes) = (&self.api.service, Arc::clone(&self.prefixes));
        let event = match service.sharded().and(self.shard) {
            Some(shard) => {
                let fetched = shard_block(&self.api.shared.blocks, service, shard, height).await?;
                service.look_up(move |_| Ok(block_event(fetched.0.clone(), &prefixes))).await?
            }
            None => {
                tokio::select! {
                    is_reached = reached(service, height) => if !is_reached { return Ok(None) },
                    // Others may have blocks that this node will not get.
                    () = cut_off(service) => return Err(Problem::NoLeader.into()),
                }
                service.look_up(move |chain| Ok(block_event(read_block(chain, height)?, &prefixes))).await?
            }
        };
        Ok(Some(event?.into()))
    }
}
