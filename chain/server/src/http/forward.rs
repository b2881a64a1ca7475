//! Forwards admin requests and joins to the leader.
//!
//! The local handler runs first, so a request is authorised and validated here. Only if it responds that it
//! needs the leader does the request go to the leader's router, with its token: the leader authorises it
//! again, and being a member grants no admin rights. Handlers need no forwarding code of their own.

use std::time::Duration;

use axum::body::{Body, Bytes};
use axum::http::header::{AUTHORIZATION, CONTENT_TYPE};
use axum::http::{HeaderMap, Method, Request};
use axum::response::{IntoResponse, Response};
use axum::routing::MethodRouter;
use tensor_client::wire::Problem;
use tensor_cluster::api::Peer;
use tensor_cluster::forward::Forwarder;
use tensor_cluster::link::LinkError;
use tokio::time::{Instant, timeout};
use tower_service::Service as _;

use super::api::Api;
use super::body::receive;
use super::responses::NeedsLeader;
use crate::service::Service;
use crate::service::peers::{
    self, ForwardedRequest, ForwardedResponse, PeerError, PeerRequest, PeerResponse,
};
use crate::service::refusal::Refusal;

/// Maximum body of an admin request or response. The longest, a join ticket, has 15 KiB.
pub(super) const MAX_BODY_BYTES: usize = 64 << 10;
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);
/// Timeout of a forwarded request. The leader gives up on a change after 10 s.
const TIMEOUT: Duration = Duration::from_secs(12);
/// How long a response waits for this node to apply the change. A node that was removed never does.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(1);

/// Marks a request that came from another node. It is not forwarded again.
#[derive(Clone)]
struct Forwarded;

/// Whether a request may need the leader. Reads do not, and writes have their own, batched path.
pub(super) fn is_forwardable(method: &Method, path: &str) -> bool {
    !method.is_safe() && (path.starts_with("/v1/admin/") || path == "/v1/join")
}

/// Calls the handler of a request, here or on the leader.
pub(super) async fn call(api: &Api, handler: &MethodRouter, request: Request<Body>) -> Response {
    let may_forward = is_forwardable(request.method(), request.uri().path())
        && request.extensions().get::<Forwarded>().is_none();
    match api.service.upstream.forwarder().filter(|_| may_forward) {
        // Boxed: it is rare, and would be the largest part of every request's future.
        Some(forwarder) => Box::pin(call_or_forward(api, forwarder, handler, request)).await,
        None => call_here(handler, request).await,
    }
}

async fn call_here(handler: &MethodRouter, request: Request<Body>) -> Response {
    let answering = handler.clone().call(request);
    answering.await.into_response()
}

async fn call_or_forward(
    api: &Api,
    forwarder: &Forwarder,
    handler: &MethodRouter,
    request: Request<Body>,
) -> Response {
    let (head, body) = request.into_parts();
    let body = match receive(Request::from_parts(head.clone(), body), api, MAX_BODY_BYTES).await {
        Ok(body) => Bytes::from(body),
        Err(refusal) => return refusal.into_response(),
    };
    let mut headers = pairs(&head.headers);
    headers.retain(|(name, _)| [AUTHORIZATION.as_str(), CONTENT_TYPE.as_str()].contains(&name.as_str()));
    let forwarded = PeerRequest::Http(ForwardedRequest {
        method: head.method.to_string(),
        target: head.uri.path_and_query().map_or("/", |target| target.as_str()).to_owned(),
        headers,
        body: body.to_vec(),
    });
    let (service, began) = (&api.service, Instant::now());
    loop {
        let local = call_here(handler, Request::from_parts(head.clone(), Body::from(body.clone()))).await;
        if local.extensions().get::<NeedsLeader>().is_none() {
            return local;
        }
        let status = service.upstream.status();
        if let Some(leader) = status.leader.as_ref().filter(|_| !status.leads())
            && let Some(response) = send(service, forwarder, leader, &forwarded).await
        {
            return response;
        }
        if !forwarder.wait_for_leader(began).await {
            return Refusal::from(Problem::NoLeader).into_response();
        }
    }
}

/// Returns the response for the client, which may say that the outcome is unknown. `None` if the leader certainly did
/// nothing.
async fn send(
    service: &Service,
    forwarder: &Forwarder,
    leader: &Peer,
    request: &PeerRequest,
) -> Option<Response> {
    // Without the probe, a refusal could come from a leader that is starting or from one that failed halfway.
    let Ok(PeerResponse::Ready) = peers::ask(forwarder, leader, &PeerRequest::Probe, PROBE_TIMEOUT).await
    else {
        return None;
    };
    let response = match peers::ask(forwarder, leader, request, TIMEOUT).await {
        Ok(PeerResponse::Unavailable) | Err(PeerError::Link(LinkError::Unreachable { .. })) => {
            return None;
        }
        Ok(PeerResponse::Http(response)) => response.decode(),
        _ => None,
    };
    service.metrics.forwarded_admin.inc();
    let response = response.unwrap_or_else(|| Refusal::from(Problem::UnknownOutcome).into_response());
    if response.status().is_success() {
        // So that the client's next request to this node sees the change. It has been made in any case.
        let _ = timeout(CATCH_UP_TIMEOUT, service.upstream.read_barrier()).await;
    }
    Some(response)
}

pub(super) fn pairs(headers: &HeaderMap) -> Vec<(String, String)> {
    let texts = headers.iter().map(|(name, value)| (name, String::from_utf8_lossy(value.as_bytes())));
    texts.map(|(name, value)| (name.to_string(), value.into_owned())).collect()
}

impl ForwardedRequest {
    pub(super) fn decode(self) -> Option<Request<Body>> {
        let start = Request::builder().method(self.method.as_str()).uri(self.target).extension(Forwarded);
        let head = self.headers.into_iter().fold(start, |head, (name, value)| head.header(name, value));
        head.body(Body::from(self.body)).ok()
    }
}

impl ForwardedResponse {
    fn decode(self) -> Option<Response> {
        let start = axum::http::Response::builder().status(self.status);
        let head = self.headers.into_iter().fold(start, |head, (name, value)| head.header(name, value));
        head.body(Body::from(self.body)).ok()
    }
}
