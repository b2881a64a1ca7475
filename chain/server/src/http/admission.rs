//! Admission control: limits the resources that concurrent reads can use.
//!
//! The threads that serve HTTP also serve Raft. An expensive read therefore queues for permits in a lane, holding only
//! its raw body. While it runs, another thread takes over the runtime's other tasks. Writes never wait here.

use axum::body::Body;
use axum::http::{Method, Request};
use axum::response::{IntoResponse, Response};
use serde::Deserialize;
use tensor_chain::MAX_NEAREST;

use super::api::Api;
use super::route::Route;
use super::{body, outgoing};
use crate::service::lanes::{Lane, places_for_body, places_for_search};
use crate::service::refusal::Refusal;

/// A body or a value up to this size is handled on a network thread, where that is faster than handing it over.
pub(super) const SMALL_BYTES: usize = 64 << 10;
/// The same for the results of a search.
const SMALL_K: usize = 100;

/// Calls the handler of a request that has passed access control, in its turn.
pub(super) async fn admit<F: Future<Output = Response>>(
    api: &Api,
    route: &Route,
    request: Request<Body>,
    handle: impl FnOnce(Request<Body>) -> F,
) -> Response {
    match route.lane(request.method()) {
        None => handle(request).await,
        // Boxed, to keep the future of every other request small.
        Some(lane) => Box::pin(admit_to(api, lane, request, handle)).await.into_response(),
    }
}

async fn admit_to<F: Future<Output = Response>>(
    api: &Api,
    lane: Lane,
    mut request: Request<Body>,
    handle: impl FnOnce(Request<Body>) -> F,
) -> Result<Response, Refusal> {
    // First the body, so that a slow sender holds no place. Its room is kept for what is parsed from it.
    let _room = match request.method() == Method::POST {
        true => Some(body::receive_ahead(&mut request, api).await?),
        false => None,
    };
    let (service, len) = (&api.service, body::received(&request).len());
    let answer = async move |request| outgoing::hold(&api.shared.outgoing_bytes, handle(request).await);
    let (lane, places) = match lane {
        Lane::Searches => {
            let _place = service.lanes.enter(lane, 1).await?;
            let k = wanted(&request);
            if k <= SMALL_K && len <= SMALL_BYTES && service.sharded().is_none() {
                return Ok(answer(request).await);
            }
            // The results of all shards are collected before they are merged.
            let copies = if k <= SMALL_K { 1 } else { service.shard_count().into() };
            (Lane::Main, places_for_body(len) + places_for_search(service, k) + copies)
        }
        Lane::Main => (lane, 1 + places_for_body(len)),
        _ => (lane, 1),
    };
    service.lanes.run(lane, places, answer(request)).await
}

/// The number of results that a search asks for, or the most if finding out would take long.
fn wanted(request: &Request<Body>) -> usize {
    #[derive(Deserialize)]
    struct Wanted {
        #[serde(default)]
        k: usize,
    }
    let wanted = match body::received(request) {
        [] => axum::extract::Query::try_from_uri(request.uri()).ok().map(|query| query.0),
        body if body.len() <= 4 * SMALL_BYTES => serde_json::from_slice(body).ok(),
        _ => None,
    };
    wanted.map_or(MAX_NEAREST, |Wanted { k }| k)
}
