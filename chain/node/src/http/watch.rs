//! `/v1/watch`: streams applied blocks as server-sent events. An event's id is its block height, so a
//! disconnected client resumes by sending the last id it saw, as browsers do automatically.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::State;
use axum::http::HeaderMap;
use axum::response::sse::{Event, KeepAlive, Sse};
use axum::response::{IntoResponse, Response};
use futures_util::StreamExt;
use futures_util::stream::{iter, unfold};
use serde::Deserialize;
use tensor_chain::{ChainError, Height};
use tensor_client::wire::{self, Problem, ProblemBody};
use tensor_shards::map::ShardId;
use tokio::sync::watch::Receiver;
use tokio::time::timeout;

use super::health::{ALONE, is_led};
use super::refusal::Refusal;
use super::request::{Consistency, Params, invalid};
use super::server::stopped;
use super::service::{ReadPoint, Service};
use super::shards::calls::{self, Question};
use super::shards::dispatch::Named;
use crate::answers;

/// How long a shard's replica holds a request for a block that it does not have yet.
const POLL: Duration = Duration::from_secs(2);

#[derive(Debug, Deserialize, utoipa::IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(super) struct WatchParams {
    /// Height of the first block, at most one above the tip. Default: the next new block.
    from: Option<u64>,
    /// Report only operations on keys with this prefix. A block without any sends only its id.
    #[serde(default)]
    prefix: String,
}

/// Streams blocks as this node applies them. Each event's id is its block height. A `last-event-id` header
/// resumes after that block and overrides `from`.
#[utoipa::path(get, path = "/v1/watch", params(WatchParams,
    ("last-event-id" = Option<u64>, Header, description = "Height of the last block received")), responses(
    (status = 200, description = "An endless stream with one event per block", body = wire::BlockSeen, content_type = "text/event-stream"),
    (status = 404, description = "The block before the first is above the tip, for example after a restore", body = ProblemBody),
))]
pub(super) async fn watch(
    State(service): State<Arc<Service>>,
    Named(shard): Named,
    Params(WatchParams { from, prefix }): Params<WatchParams>,
    headers: HeaderMap,
) -> Result<Response, Refusal> {
    let tip = match shard {
        // Successive calls may reach different replicas.
        Some(_) => latest(&service, shard).await?,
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
        && last > latest(&service, shard).await?
    {
        return Err(Problem::NoBlock { height: last.0 }.into());
    }
    // Without an id, a client that reconnects before its first block would start at a later tip.
    let first = match next.previous().filter(|_| resumed.is_some() || from.is_none()) {
        Some(last) => Event::default().id(last.to_string()),
        None => Event::default().comment(""),
    };
    let watcher = Watcher { stop: service.stop.clone(), service, shard, prefix, next: Some(next) };
    let events = iter([Ok(first)]).chain(unfold(watcher, Watcher::step));
    // A proxy that buffers or compresses would hold events back.
    let unbuffered = [("cache-control", "no-cache, no-transform"), ("x-accel-buffering", "no")];
    Ok((unbuffered, Sse::new(events).keep_alive(KeepAlive::default())).into_response())
}

/// The height that covers every acknowledged write.
async fn latest(service: &Service, shard: Option<ShardId>) -> Result<Height, Refusal> {
    let point: ReadPoint = match service.sharded().zip(shard) {
        Some((sharding, shard)) => calls::ask(sharding, shard, &Question::Tip).await?,
        None => service.read_point(Consistency::Linearizable).await?,
    };
    Ok(point.height)
}

/// Waits for a block. `None` if the chain has stopped.
async fn next_block(
    service: &Service,
    shard: Option<ShardId>,
    height: Height,
) -> Result<Option<wire::BlockSeen>, Refusal> {
    if let Some((sharding, shard)) = service.sharded().zip(shard) {
        // Asking anew each time follows the shard when it moves to other nodes.
        loop {
            if let Some(seen) = calls::ask(sharding, shard, &Question::NextBlock(height.0)).await? {
                return Ok(Some(seen));
            }
        }
    }
    tokio::select! {
        is_reached = reached(service, height) => if !is_reached { return Ok(None) },
        // Others may have blocks that this node will not get.
        () = cut_off(service) => return Err(Problem::NoLeader.into()),
    }
    read_block(service, height).await.map(Some)
}

/// Waits briefly for a block of the service's own chain. `None` if it has not come yet.
pub(super) async fn next_block_here(
    service: &Service,
    height: Height,
) -> Result<Option<wire::BlockSeen>, Refusal> {
    match timeout(POLL, reached(service, height)).await {
        Ok(true) => read_block(service, height).await.map(Some),
        Ok(false) => Err(Problem::Stopping.into()),
        Err(_) if is_led(&service.upstream.status(), &service.upstream.statistics()) => Ok(None),
        Err(_) => Err(Problem::NoLeader.into()),
    }
}

async fn reached(service: &Service, height: Height) -> bool {
    service.upstream.heights().wait_for(|tip| *tip >= height).await.is_ok()
}

async fn read_block(service: &Service, height: Height) -> Result<wire::BlockSeen, Refusal> {
    let read = move |chain: &tensor_chain::TensorChain| {
        let block = chain.get_block(height)?.ok_or(ChainError::BlockNotFound(height))?;
        Ok(answers::block_seen(&block))
    };
    service.look_up(read).await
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
    service: Arc<Service>,
    shard: Option<ShardId>,
    stop: Receiver<bool>,
    prefix: String,
    /// The next block to be sent; none after a problem or the last height there can be.
    next: Option<Height>,
}

impl Watcher {
    /// The next event; the stream ends when the server stops or the block cannot be read.
    async fn step(mut self) -> Option<(Result<Event, Infallible>, Self)> {
        let height = self.next?;
        let seen = tokio::select! {
            seen = next_block(&self.service, self.shard, height) => seen.transpose()?,
            () = stopped(&mut self.stop) => return None,
        };
        let event = seen.and_then(|mut seen| {
            let event = Event::default().id(height.to_string());
            seen.operations.retain(|operation| operation.key.starts_with(&self.prefix));
            if seen.operations.is_empty() && !self.prefix.is_empty() {
                return Ok(event);
            }
            let event = event.event("block").json_data(&seen);
            event.map_err(|error| Problem::NodeFailed { reason: error.to_string() }.into())
        });
        match event {
            Ok(event) => {
                self.next = height.next();
                Some((Ok(event), self))
            }
            Err(Refusal(problem)) => self.end_with(problem),
        }
    }

    /// Says why the stream ends.
    fn end_with(mut self, problem: Problem) -> Option<(Result<Event, Infallible>, Self)> {
        self.next = None;
        let event = Event::default().event("problem").json_data(ProblemBody::from(problem));
        Some((Ok(event.ok()?), self))
    }
}
