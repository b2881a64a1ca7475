//! Answers the [requests of other nodes](crate::service::peers).

use std::sync::{Arc, Weak};

use axum::body::to_bytes;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::stream::{self, BoxStream, StreamExt};
use tensor_chain::NodeId;
use tensor_cluster::link::PeerService;
use tensor_cluster::multiplexer::ServiceId;

use super::forward::{MAX_BODY_BYTES, is_forwardable, pairs};
use super::responses::NeedsLeader;
use super::router::Router;
use crate::service::peers::{ForwardedRequest, ForwardedResponse, PeerRequest, PeerResponse};
use crate::service::status;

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
        PeerRequest::Status => PeerResponse::Status(Box::new(status::own(service))),
        PeerRequest::Cluster => PeerResponse::Cluster(status::collect(service).await),
        PeerRequest::Http(request) => serve_forwarded(router, request).await?,
    })
}

/// Serves a request that another node has forwarded. `None` if it is invalid.
async fn serve_forwarded(router: &Router, request: ForwardedRequest) -> Option<PeerResponse> {
    let request =
        request.decode().filter(|request| is_forwardable(request.method(), request.uri().path()))?;
    let (head, body) = router.route(request).await.into_parts();
    if head.extensions.get::<NeedsLeader>().is_some() {
        return Some(PeerResponse::Unavailable);
    }
    let body = to_bytes(body, MAX_BODY_BYTES).await.ok()?.to_vec();
    Some(PeerResponse::Http(ForwardedResponse {
        status: head.status.as_u16(),
        headers: pairs(&head.headers),
        body,
    }))
}
