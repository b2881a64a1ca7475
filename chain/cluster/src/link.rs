//! The interface between replicas and a transport: opaque frames, as single calls or ordered streams.
//!
//! A replica sends requests through a [`PeerLink`] and serves them through a [`PeerService`]. Only replicas
//! interpret the frames. The link authenticates the sender.

use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::stream::BoxStream;
use tensor_chain::NodeId;

use crate::api::Peer;

/// Maximum size in bytes of a frame that a replica sends.
pub const MAX_FRAME_BYTES: usize = 4 << 20;

/// Traffic class of a frame. The classes are kept apart so that a large transfer never delays a heartbeat.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Channel {
    /// Log entries, votes, heartbeats and other small requests.
    Urgent,
    /// Snapshots.
    Bulk,
}

/// Why a request or its response was not delivered.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum LinkError {
    /// No connection: the request was not sent.
    #[error("node {node} cannot be reached: {reason}")]
    Unreachable {
        /// The node.
        node: NodeId,
        /// The cause.
        reason: String,
    },
    /// The connection closed before the response. The peer may have received the request.
    #[error("the connection to node {node} was lost: {reason}")]
    Lost {
        /// The node.
        node: NodeId,
        /// The cause.
        reason: String,
    },
    /// The peer could not decode the request, or did not respond to it.
    #[error("node {node} refused the request")]
    Refused {
        /// The node.
        node: NodeId,
    },
}

/// Responses of a stream, in request order. Ends after the response to the last request, or after an error.
pub type Answers = BoxStream<'static, Result<Bytes, LinkError>>;

/// Sends requests to other nodes. Order is guaranteed only within one stream.
///
/// The replica enforces timeouts by dropping the future or stream. The link then cancels the request.
pub trait PeerLink: Send + Sync + 'static {
    /// Sends one frame and waits for the response.
    fn call(
        &self,
        to: &Peer,
        channel: Channel,
        request: Bytes,
    ) -> BoxFuture<'static, Result<Bytes, LinkError>>;

    /// Sends frames pipelined, without waiting for earlier responses.
    fn stream(
        &self,
        to: &Peer,
        channel: Channel,
        requests: BoxStream<'static, Bytes>,
    ) -> BoxFuture<'static, Result<Answers, LinkError>>;
}

/// Serves requests from other nodes. The link passes each request with its authenticated sender.
pub trait PeerService: Send + Sync + 'static {
    /// Returns the response to one frame, or `None` if the request is invalid.
    fn call(&self, from: NodeId, request: Bytes) -> BoxFuture<'static, Option<Bytes>>;

    /// Returns the responses to a stream of frames, in order. The stream ends early after an invalid frame,
    /// or when no more responses can follow; the link then closes it for the sender.
    fn stream(&self, from: NodeId, requests: BoxStream<'static, Bytes>) -> BoxStream<'static, Bytes>;
}
