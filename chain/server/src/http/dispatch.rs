//! Decides where a request runs, and takes its `shard` parameter.

use axum::body::Body;
use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use axum::http::{Request, Uri};
use axum::response::{IntoResponse, Response};
use axum::routing::MethodRouter;
use tensor_client::wire::SHARD_HEADER;
use tensor_shards::groups::ShardError;
use tensor_shards::map::{ROOT, ShardId};

use super::api::Api;
use super::request::Segment;
use super::route::{Route, Scope};
use super::{forward, relay, responses};
use crate::service::refusal::{Refusal, invalid};
use crate::service::shards::{await_map, check_key, is_unsharded, lacks_state, needs_shard};
use crate::upstream::foreign_keys::is_in_all_shards;

/// The shard that a request names. Always `None` on a cluster without shards.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Named(pub(super) Option<ShardId>);

impl FromRequestParts<Api> for Named {
    type Rejection = Refusal;

    async fn from_request_parts(parts: &mut Parts, _: &Api) -> Result<Self, Refusal> {
        Ok(parts.extensions.get().copied().unwrap_or_default())
    }
}

/// Removes `shard` from the query of a route that takes it, so that the handlers need not know it.
pub(super) fn take_shard<B>(request: &mut Request<B>, scope: Scope) -> Result<Option<ShardId>, Refusal> {
    let query = request.uri().query().filter(|query| scope.takes_shard() && query.contains("shard="));
    let Some(query) = query else { return Ok(None) };
    let (named, rest): (Vec<_>, Vec<_>) = query.split('&').partition(|pair| pair.starts_with("shard="));
    let shard = match named[..] {
        [] => return Ok(None),
        [pair] => {
            pair["shard=".len()..].parse().map_err(|_| invalid("shard", "expected a shard's number"))?
        }
        _ => return Err(invalid("shard", "given more than once")),
    };
    let target = format!("{}?{}", request.uri().path(), rest.join("&"));
    *request.uri_mut() = Uri::try_from(target).map_err(|error| invalid("query", error))?;
    Ok(Some(shard))
}

/// Calls the handler of a request that has passed access control, here or on a replica of its shard.
pub(super) async fn call(
    api: &Api,
    (route, named): (&Route, Option<ShardId>),
    handler: &MethodRouter,
    request: Request<Body>,
) -> Response {
    let service = &api.service;
    let scope = route.scope(request.method());
    let needs_cluster = scope != Scope::Node || route.needs_cluster;
    if service.upstream.is_removed() && needs_cluster && !is_stale(&request) {
        return responses::removed();
    }

    let response = if scope == Scope::Node || named.is_none() && is_unsharded(service) {
        forward::call(api, handler, request).await
    } else {
        // Boxed, to keep the future of every other request small.
        Box::pin(call_sharded(api, (route, named), handler, request)).await.into_response()
    };
    responses::with_local_cause(response, service)
}

fn is_stale(request: &Request<Body>) -> bool {
    request.uri().query().is_some_and(|query| query.split('&').any(|pair| pair == "consistency=stale"))
}

async fn call_sharded(
    api: &Api,
    (route, named): (&Route, Option<ShardId>),
    handler: &MethodRouter,
    mut request: Request<Body>,
) -> Result<Response, Refusal> {
    let (service, scope, is_stale) = (&api.service, route.scope(request.method()), is_stale(&request));
    if !is_stale || lacks_state(service) {
        await_map(service).await?;
    }
    let count = service.shard_count();
    if let Some(shard) = named.filter(|shard| *shard >= count) {
        return Err(ShardError::NoSuchShard { shard, count }.into());
    }
    let Some(sharding) = service.sharded() else { return Ok(forward::call(api, handler, request).await) };
    let key = request.extensions().get::<Segment>().and_then(Segment::text);
    let reads_value = scope == Scope::Key && request.method().is_safe();
    let shard = match key.filter(|_| matches!(scope, Scope::Key | Scope::OnKeyShard)) {
        // What a shard lists must be readable at that shard's heights.
        Some(key) if named.is_some() && reads_value && is_in_all_shards(key) => named,
        Some(key) => check_key(service, key, named).map(|()| service.shard_of(key))?,
        None if scope.needs_shard() && named.is_none() => return Err(needs_shard(route.path, None)),
        // A key that is not text is refused by the handler of any shard.
        None if scope.runs_on_replica() => named.or(Some(ROOT)),
        None => named,
    };
    let mut response = match shard.filter(|_| scope.runs_on_replica()) {
        Some(shard) => relay::relay((api, sharding), shard, route, request, is_stale).await.into_response(),
        None => {
            request.extensions_mut().insert(Named(named));
            forward::call(api, handler, request).await
        }
    };
    if let Some(shard) = shard {
        response.headers_mut().entry(SHARD_HEADER).or_insert(shard.into());
    }
    Ok(response)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_shard_is_taken_out_of_the_query() {
        let taken = |target: &str| {
            let mut request = Request::get(target).body(()).unwrap();
            take_shard(&mut request, Scope::AnyShard).ok().map(|shard| (shard, request.uri().to_string()))
        };
        assert_eq!(taken("/a?b=1&shard=7&c"), Some((Some(7), "/a?b=1&c".to_owned())));
        assert_eq!(taken("/a?prefix=shard=7"), Some((None, "/a?prefix=shard=7".to_owned())));
        for bad in ["/a?shard=", "/a?shard=-1", "/a?shard=70000", "/a?shard=1&shard=1"] {
            assert_eq!(taken(bad), None, "{bad}");
        }
    }
}
