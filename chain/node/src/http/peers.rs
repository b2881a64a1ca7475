//! Requests between the HTTP servers of nodes, as JSON over the peer link, and the service that answers them.

use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::stream::{self, BoxStream, StreamExt};
use serde::{Deserialize, Serialize};
use tensor_chain::NodeId;
use tensor_client::wire;
use tensor_cluster::api::Peer;
use tensor_cluster::forward::Forwarder;
use tensor_cluster::link::{Channel, LinkError, PeerService};
use tensor_cluster::multiplexer::ServiceId;
use tokio::time::timeout;

use super::forward::{self, ForwardedRequest, ForwardedResponse};
use super::routes::Router;
use super::{cluster, health};

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum PeerRequest {
    /// Whether the node serves these requests.
    Probe,
    /// The node's own status.
    Status,
    /// The status of all members, collected by the node.
    Cluster,
    /// An admin request, for the leader's router.
    Http(ForwardedRequest),
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum PeerResponse {
    Ready,
    Status(Box<wire::Status>),
    Cluster(wire::ClusterView),
    Http(ForwardedResponse),
    /// Nothing was done: the node is stopping, or the request needs a leader and this is none.
    Unavailable,
}

/// Why a node gave no response.
#[derive(Debug, thiserror::Error)]
pub(super) enum PeerError {
    #[error(transparent)]
    Link(#[from] LinkError),
    #[error("no response within {0:?}")]
    Timeout(Duration),
    #[error("invalid message: {0}")]
    Invalid(#[from] serde_json::Error),
}

/// Sends a request to another node.
pub(super) async fn ask(
    forwarder: &Forwarder,
    to: &Peer,
    request: &PeerRequest,
    limit: Duration,
) -> Result<PeerResponse, PeerError> {
    // A status is small, and must not wait behind a snapshot that the leader is sending to that node.
    let channel = if matches!(request, PeerRequest::Status) { Channel::Urgent } else { Channel::Bulk };
    let call =
        forwarder.replica().link(ServiceId::Node).call(to, channel, serde_json::to_vec(request)?.into());
    let response = timeout(limit, call).await.map_err(|_| PeerError::Timeout(limit))??;
    Ok(serde_json::from_slice(&response)?)
}

/// Answers other nodes for as long as the router exists.
pub(super) fn serve(router: &Arc<Router>) {
    if let Some(forwarder) = router.service().upstream.forwarder() {
        forwarder.replica().register(ServiceId::Node, Arc::new(NodeService(Arc::downgrade(router))));
    }
}

/// Weak, because the replica holds this, and shutdown waits until the router is gone.
struct NodeService(Weak<Router>);

impl PeerService for NodeService {
    fn call(&self, _: NodeId, request: Bytes) -> BoxFuture<'static, Option<Bytes>> {
        let router = self.0.upgrade().filter(|router| !*router.service().stop.borrow());
        Box::pin(async move {
            let request: PeerRequest = serde_json::from_slice(&request).ok()?;
            let response = match router {
                Some(router) => answer(&router, request).await?,
                None => PeerResponse::Unavailable,
            };
            serde_json::to_vec(&response).ok().map(Bytes::from)
        })
    }

    fn stream(&self, _: NodeId, _: BoxStream<'static, Bytes>) -> BoxStream<'static, Bytes> {
        stream::empty().boxed()
    }
}

async fn answer(router: &Router, request: PeerRequest) -> Option<PeerResponse> {
    let service = router.service();
    Some(match request {
        PeerRequest::Probe => PeerResponse::Ready,
        PeerRequest::Status => {
            let status = health::status(axum::extract::State(Arc::clone(service))).await;
            PeerResponse::Status(Box::new(status.0))
        }
        PeerRequest::Cluster => PeerResponse::Cluster(cluster::collect(service).await),
        PeerRequest::Http(request) => forward::serve(router, request).await?,
    })
}
