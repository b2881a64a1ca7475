//! Carries a request whose handler knows only one chain to a replica of its shard, and serves it there.

use axum::body::{Body, to_bytes};
use axum::http::Request;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use tensor_chain::contract::CONTRACT_KEY;
use tensor_client::wire::Problem;
use tensor_shards::groups::{MAX_REQUEST_BYTES, MAX_RESPONSE_BYTES};
use tensor_shards::map::ShardId;
use tower_service::Service as _;

use super::api::Api;
use super::body::receive;
use super::forward;
use super::request::Segment;
use super::route::{Route, Scope};
use crate::service::ledger::calls::{Head, Question, Relayed, ask_with_bytes, failed};
use crate::service::refusal::Refusal;
use crate::upstream::Sharding;

/// Has a replica of the shard serve a request.
pub(super) async fn relay(
    (api, sharding): (&Api, &Sharding),
    shard: ShardId,
    route: &Route,
    request: Request<Body>,
    is_stale: bool,
) -> Result<Response, Refusal> {
    let segment: Segment = request.extensions().get().cloned().unwrap_or_default();
    let waits_for = match route.scope(request.method()) {
        Scope::OnKeyShard => segment.text(),
        Scope::OnAnyShard => Some(CONTRACT_KEY),
        _ => None,
    };
    let question = Question::Http(Relayed {
        route: route.path.to_owned(),
        method: request.method().to_string(),
        target: request.uri().path_and_query().map_or("/", |target| target.as_str()).to_owned(),
        content_type: request
            .headers()
            .get(CONTENT_TYPE)
            .and_then(|value| value.to_str().ok())
            .map(str::to_owned),
        waits_for: waits_for.filter(|_| !is_stale).map(str::to_owned),
        segment: segment.0,
    });
    let body = receive(request, api, MAX_REQUEST_BYTES).await?;
    let ((status, headers), body) = ask_with_bytes::<Head>(sharding, shard, &question, &body).await?;
    let head = Response::builder().status(status);
    let head = headers.into_iter().fold(head, |head, (name, value)| head.header(name, value));
    head.body(Body::from(body)).map_err(failed)
}

/// Serves a request that another node has relayed, on the replica whose service `api` has.
pub(super) async fn serve(
    api: Api,
    route: Option<&Route>,
    relayed: Relayed,
    body: Bytes,
) -> Result<(Head, Bytes), Refusal> {
    let Relayed { method, target, segment, content_type, .. } = relayed;
    let head = Request::builder().method(method.as_str()).uri(target).extension(Segment(segment));
    let head = content_type.into_iter().fold(head, |head, value| head.header(CONTENT_TYPE, value));
    let request = head.body(Body::from(body)).map_err(failed)?;
    // Being a member gives no right to write.
    let route = route.filter(|route| route.scope(request.method()).runs_on_replica());
    let mut handler = route.ok_or(Problem::NoSuchRoute)?.handler(api);
    let (head, body) = handler.call(request).await.into_response().into_parts();
    let body = to_bytes(body, MAX_RESPONSE_BYTES).await.map_err(failed)?;
    Ok(((head.status.as_u16(), forward::pairs(&head.headers)), body))
}
