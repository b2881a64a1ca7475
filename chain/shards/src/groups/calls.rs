//! Requests that run on a node that hosts a shard. The layers above register a handler for each [`Topic`].
//!
//! A call is one frame (topic, shard, body). Its response is a stream, since it may be larger than a frame. Each
//! frame of it starts with a tag.

use std::sync::{Arc, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::stream::{self, BoxStream, StreamExt};
use tensor_chain::NodeId;
use tensor_cluster::api::Peer;
use tensor_cluster::forward::LEADER_WAIT;
use tensor_cluster::link::{Answers, Channel};
use tokio::time::{Instant, sleep, timeout};

use super::leaders::RETRY_PAUSE;
use super::link::{CALL, number};
use super::{ShardError, Shards};
use crate::map::ShardId;

/// Maximum size in bytes of a call's request.
pub const MAX_REQUEST_BYTES: usize = tensor_cluster::multiplexer::MAX_REQUEST_BYTES - 3;
/// Maximum size in bytes of a call's response.
pub const MAX_RESPONSE_BYTES: usize = 64 << 20;
const CHUNK_BYTES: usize = 1 << 20;

const MORE: u8 = 0;
const LAST: u8 = 1;
/// Followed by the response's size, as a little-endian u64.
const TOO_LARGE: u8 = 2;

/// What a call is about. The numbers are part of the protocol between nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
#[repr(u8)]
pub enum Topic {
    /// Whether a node leads a shard. [`Shards`] serves it.
    Leader = 0,
    /// Reading a key. [`Shards`] serves it.
    Read = 1,
    /// Waiting for a key's locks. [`Shards`] serves it.
    Unlocked = 2,
    /// Prepared transactions and their outcomes.
    Driver = 3,
    /// Consistent cuts.
    Cut = 5,
    /// The state of replicas and their groups.
    Placement = 6,
    /// Routes of the HTTP API.
    Http = 7,
    /// Backups.
    Backup = 8,
    /// Pruning.
    Prune = 9,
    /// Holding back transactions for a write that keeps meeting their locks. [`Shards`] serves it.
    Turn = 10,
    /// Transferring leadership.
    Transfer = 11,
}

/// A request, as its handler gets it.
#[derive(Debug)]
#[non_exhaustive]
pub struct Call {
    /// The shards of the node that serves it.
    pub shards: Shards,
    /// The shard that it is about. This node may not host it.
    pub shard: ShardId,
    /// The node that sent it, which may be this one.
    pub from: NodeId,
    /// The request.
    pub body: Bytes,
}

/// Serves the calls of one topic. A call may be cancelled or delivered twice, so it must be idempotent.
pub trait Handler: Send + Sync + 'static {
    /// Returns the response, or `None` if this node cannot serve the call. The caller then tries again elsewhere.
    fn handle(&self, call: Call) -> BoxFuture<'static, Option<Bytes>>;
}

impl<F, R> Handler for F
where
    F: Fn(Call) -> R + Send + Sync + 'static,
    R: Future<Output = Option<Bytes>> + Send + 'static,
{
    fn handle(&self, call: Call) -> BoxFuture<'static, Option<Bytes>> {
        Box::pin(self(call))
    }
}

impl Shards {
    /// Serves a topic on this node, replacing any earlier handler. It is kept until [`shutdown`](Self::shutdown).
    pub fn register(&self, topic: Topic, handler: impl Handler) {
        self.0
            .handlers
            .write()
            .unwrap_or_else(PoisonError::into_inner)
            .insert(topic as u8, Arc::new(handler));
    }

    /// Runs a request on a node that hosts the shard: this one if it [serves](Self::serving) it, else the shard's
    /// leader, else any. That replica may lag, so a handler that needs current state starts with a read barrier.
    ///
    /// # Errors
    /// [`Unavailable`](ShardError::Unavailable) if there is no response `within` the timeout, or no node has taken
    /// the request after [`LEADER_WAIT`].
    pub async fn call(
        &self,
        shard: ShardId,
        topic: Topic,
        body: Bytes,
        within: Duration,
    ) -> Result<Bytes, ShardError> {
        self.call_host(shard, topic, body, within, false).await
    }

    /// Like [`call`](Self::call), on the shard's leader. It may have been replaced by the time it responds.
    ///
    /// # Errors
    /// As [`call`](Self::call).
    pub async fn call_leader(
        &self,
        shard: ShardId,
        topic: Topic,
        body: Bytes,
        within: Duration,
    ) -> Result<Bytes, ShardError> {
        self.call_host(shard, topic, body, within, true).await
    }

    /// Runs a request once on the given node, which may be this one and need not host the shard.
    ///
    /// # Errors
    /// [`Unavailable`](ShardError::Unavailable) if the node is unreachable, declines, or does not respond in time.
    pub async fn call_node(
        &self,
        node: &Peer,
        shard: ShardId,
        topic: Topic,
        body: Bytes,
        within: Duration,
    ) -> Result<Bytes, ShardError> {
        let response = timeout(within, self.send_call(Some(node), shard, topic, body)).await;
        response.unwrap_or(Err(ShardError::Unavailable { shard }))
    }

    async fn call_host(
        &self,
        shard: ShardId,
        topic: Topic,
        body: Bytes,
        within: Duration,
        needs_leader: bool,
    ) -> Result<Bytes, ShardError> {
        self.check(shard)?;
        let began = Instant::now();
        let attempts = async {
            loop {
                if self.serving(shard).is_some_and(|local| !needs_leader || local.replica().leads()) {
                    match self.send_call(None, shard, topic, body.clone()).await {
                        Err(ShardError::Unavailable { .. }) => {}
                        response => return response,
                    }
                }
                if let Some(host) = self.locate(shard).await.filter(|host| host.leads || !needs_leader) {
                    match self.send_call(Some(&host.peer), shard, topic, body.clone()).await {
                        Err(ShardError::Unavailable { .. }) => self.forget(shard, &host),
                        response => return response,
                    }
                }
                if began.elapsed() >= LEADER_WAIT {
                    return Err(ShardError::Unavailable { shard });
                }
                sleep(RETRY_PAUSE).await;
            }
        };
        timeout(within, Box::pin(attempts)).await.unwrap_or(Err(ShardError::Unavailable { shard }))
    }

    /// Makes one attempt. `None` is this node. The limits hold there too, so that no result depends on placement.
    async fn send_call(
        &self,
        to: Option<&Peer>,
        shard: ShardId,
        topic: Topic,
        body: Bytes,
    ) -> Result<Bytes, ShardError> {
        if body.len() > MAX_REQUEST_BYTES {
            return Err(ShardError::request_too_large(body.len()));
        }
        let (me, unavailable) = (self.root().replica().node(), ShardError::Unavailable { shard });
        let Some(to) = to.filter(|to| to.node != me) else {
            let response = self.handle(me, topic as u8, shard, body).await.ok_or(unavailable)?;
            return check_response(response.len()).map(|()| response);
        };
        // A search for a leader must not queue behind a snapshot.
        let channel = if topic == Topic::Leader { Channel::Urgent } else { Channel::Bulk };
        let frame = Bytes::from([&[CALL, topic as u8, number(shard)], &body[..]].concat());
        match self.0.link.stream(to, channel, stream::iter([frame]).boxed()).await {
            Ok(frames) => join_frames(frames).await.unwrap_or(Err(unavailable)),
            Err(_) => Err(unavailable),
        }
    }

    /// Serves another node's call. No frames mean that it was declined.
    pub(super) async fn serve_call(&self, from: NodeId, frame: Bytes) -> Option<BoxStream<'static, Bytes>> {
        let &[topic, shard] = frame.first_chunk()?;
        self.handle(from, topic, shard.into(), frame.slice(2..)).await.map(split_frames)
    }

    async fn handle(&self, from: NodeId, topic: u8, shard: ShardId, body: Bytes) -> Option<Bytes> {
        let handler = self.0.handlers.read().unwrap_or_else(PoisonError::into_inner).get(&topic).cloned()?;
        handler.handle(Call { shards: self.clone(), shard, from, body }).await
    }
}

const fn check_response(bytes: usize) -> Result<(), ShardError> {
    if bytes > MAX_RESPONSE_BYTES {
        Err(ShardError::TooLarge { bytes, limit: MAX_RESPONSE_BYTES })
    } else {
        Ok(())
    }
}

fn split_frames(response: Bytes) -> BoxStream<'static, Bytes> {
    let tagged = |tag: u8, bytes: &[u8]| Bytes::from([&[tag], bytes].concat());
    if check_response(response.len()).is_err() {
        return stream::iter([tagged(TOO_LARGE, &(response.len() as u64).to_le_bytes())]).boxed();
    }
    let last = response.len() / CHUNK_BYTES;
    let frame = move |number: usize| match &response[number * CHUNK_BYTES..] {
        rest if number == last => tagged(LAST, rest),
        rest => tagged(MORE, &rest[..CHUNK_BYTES]),
    };
    stream::iter((0..=last).map(frame)).boxed()
}

/// `None` if the response is missing, incomplete or invalid.
async fn join_frames(mut frames: Answers) -> Option<Result<Bytes, ShardError>> {
    let mut response = Vec::new();
    loop {
        let frame = frames.next().await?.ok()?;
        let (&tag, bytes) = frame.split_first()?;
        check_response(response.len() + bytes.len()).ok()?;
        match tag {
            MORE => response.extend_from_slice(bytes),
            LAST => {
                response.extend_from_slice(bytes);
                return Some(Ok(response.into()));
            }
            TOO_LARGE => {
                let bytes = usize::try_from(u64::from_le_bytes(bytes.try_into().ok()?)).ok()?;
                return check_response(bytes).err().map(Err);
            }
            _ => return None,
        }
    }
}
