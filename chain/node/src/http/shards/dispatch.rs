//! Decides where a request runs, and takes its `shard` parameter.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use axum::body::Body;
use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use axum::http::{Method, Request, Uri};
use axum::response::{IntoResponse, Response};
use axum::routing::MethodRouter;
use tensor_chain::Height;
use tensor_client::wire::SHARD_HEADER;
use tensor_shards::groups::ShardError;
use tensor_shards::map::{ROOT, ShardId};

use super::{calls, check_key, needs_shard};
use crate::http::refusal::Refusal;
use crate::http::request::{Segment, invalid};
use crate::http::service::Service;
use crate::http::{forward, health};

/// What a route means on a sharded cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::http) enum Scope {
    /// It concerns this node or the cluster's members, and takes no shard.
    Node,
    /// Its handler deals with all shards, and it takes none.
    Ledger,
    /// Its handler deals with all shards, or with the one that is named.
    AnyShard,
    /// Its handler deals with the shard that must be named.
    NamedShard,
    /// Its handler deals with the shard of the key.
    Key,
    /// Its handler knows only one chain, and runs on a replica of the shard that must be named.
    OnShard,
    /// Its handler knows only one chain, and runs on a replica of the key's shard.
    OnKeyShard,
    /// It reads what all shards have in common, from shard 0 unless another is named.
    OnAnyShard,
}

impl Scope {
    /// `None` for a route that is not listed. A test holds that there is none.
    pub(in crate::http) fn of(route: &str, method: &Method) -> Option<Self> {
        Some(match route {
            "/v1/kv/{key}" | "/v1/kv/{key}/cas" | "/v1/vectors/{key}" | "/v1/add/{key}" => Self::Key,
            "/v1/kv" | "/v1/nearest" | "/v1/similar" | "/v1/begin" | "/v1/batch" | "/v1/batches" => {
                Self::AnyShard
            }
            "/v1/watch" | "/v1/codebook/train" => Self::NamedShard,
            "/v1/proof/{key}" | "/v1/history/{key}" | "/v1/audit/proof/{key}" => Self::OnKeyShard,
            "/v1/codebook" if !method.is_safe() => Self::Ledger,
            "/v1/blocks/{height}" | "/v1/height" | "/v1/conflict" | "/v1/contract-check" => Self::OnShard,
            "/v1/drift" | "/v1/drift/series" | "/v1/codebook" | "/v1/codebook/analysis" => Self::OnShard,
            "/v1/audit/keys" | "/v1/audit/checkpoint" | "/v1/audit/consistency" => Self::OnShard,
            "/v1/contract" => Self::OnAnyShard,
            "/v1/tx" | "/v1/route" | "/v1/contract/{name}" | "/v1/crdt-checkpoint" => Self::Ledger,
            // Its statements name their shards themselves.
            "/v1/sql" => Self::Node,
            "/v1/session" | "/v1/shards" | "/v1/cluster" | "/v1/parameters" | "/v1/members" | "/v1/join" => {
                Self::Node
            }
            _ if route.starts_with("/v1/admin/")
                || route.starts_with("/v1/crdt")
                || !route.starts_with("/v1/") =>
            {
                Self::Node
            }
            _ => return None,
        })
    }

    pub(in crate::http) const fn takes_shard(self) -> bool {
        !matches!(self, Self::Node | Self::Ledger)
    }

    pub(in crate::http) const fn needs_shard(self) -> bool {
        matches!(self, Self::NamedShard | Self::OnShard)
    }

    /// Whether the handler runs on a replica of one shard. All of these only read.
    pub(super) const fn runs_on_replica(self) -> bool {
        matches!(self, Self::OnShard | Self::OnKeyShard | Self::OnAnyShard)
    }
}

/// The shard that a request names. Always `None` on a cluster without shards.
#[derive(Debug, Clone, Copy, Default)]
pub(in crate::http) struct Named(pub(in crate::http) Option<ShardId>);

impl FromRequestParts<Arc<Service>> for Named {
    type Rejection = Refusal;

    async fn from_request_parts(parts: &mut Parts, _: &Arc<Service>) -> Result<Self, Refusal> {
        Ok(parts.extensions.get().copied().unwrap_or_default())
    }
}

/// Removes `shard` from the query of a route that takes it, so that the handlers need not know it.
pub(in crate::http) fn take_shard<B>(
    request: &mut Request<B>,
    scope: Scope,
) -> Result<Option<ShardId>, Refusal> {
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
pub(in crate::http) async fn call(
    service: &Arc<Service>,
    (route, scope, named): (&'static str, Scope, Option<ShardId>),
    handler: &MethodRouter,
    request: Request<Body>,
) -> Response {
    let needs_cluster = scope != Scope::Node || ["/v1/shards", "/v1/session"].contains(&route);
    if service.upstream.is_removed() && needs_cluster && !is_stale(&request) {
        return health::removed();
    }
    if scope == Scope::Node || named.is_none() && is_unsharded(service) {
        return forward::call(service, handler, request).await;
    }
    // Boxed, to keep the future of every other request small.
    Box::pin(call_sharded(service, (route, scope, named), handler, request)).await.into_response()
}

fn is_stale(request: &Request<Body>) -> bool {
    request.uri().query().is_some_and(|query| query.split('&').any(|pair| pair == "consistency=stale"))
}

/// Whether the cluster certainly has no shards. In the log the map precedes the first write, but a snapshot's blocks
/// are installed before its map. So only a write that is part of a complete state proves it.
fn is_unsharded(service: &Service) -> bool {
    let Some(sharding) = service.upstream.sharding() else { return true };
    if sharding.shards.count() > 1 {
        return false;
    }
    // Remembered, because finding out takes a lock that applying holds.
    if service.has_writes.load(Ordering::Acquire) {
        return sharding.shards.count() == 1;
    }
    let has_writes = sharding.shards.root().replica().replicated().shard_status().height > Height::GENESIS;
    service.has_writes.fetch_or(has_writes, Ordering::Release);
    has_writes && sharding.shards.count() == 1
}

/// Whether this node has no state yet, or only the first part of its first snapshot.
pub(in crate::http) fn lacks_state(service: &Service) -> bool {
    service.upstream.sharding().is_some_and(|sharding| {
        let root = sharding.shards.root().replica().replicated();
        let is_partial = || root.chain().height() > root.shard_status().height;
        sharding.shards.count() == 1 && !is_unsharded(service) && (!root.has_begun() || is_partial())
    })
}

/// Waits until this node knows whether the cluster has shards.
pub(in crate::http) async fn await_map(service: &Service) -> Result<(), Refusal> {
    if service.sharded().is_none() && !is_unsharded(service) {
        service.upstream.read_barrier().await?;
    }
    Ok(())
}

async fn call_sharded(
    service: &Arc<Service>,
    (route, scope, named): (&'static str, Scope, Option<ShardId>),
    handler: &MethodRouter,
    mut request: Request<Body>,
) -> Result<Response, Refusal> {
    let is_stale = is_stale(&request);
    if !is_stale || lacks_state(service) {
        await_map(service).await?;
    }
    let count = service.shard_count();
    if let Some(shard) = named.filter(|shard| *shard >= count) {
        return Err(ShardError::NoSuchShard { shard, count }.into());
    }
    let Some(sharding) = service.sharded() else { return Ok(forward::call(service, handler, request).await) };
    let key = request.extensions().get::<Segment>().and_then(Segment::text);
    let shard = match key.filter(|_| matches!(scope, Scope::Key | Scope::OnKeyShard)) {
        Some(key) => check_key(service, key, named).map(|()| service.shard_of(key))?,
        None if scope.needs_shard() && named.is_none() => return Err(needs_shard(route, None)),
        // A key that is not text is refused by the handler of any shard.
        None if scope.runs_on_replica() => named.or(Some(ROOT)),
        None => named,
    };
    let mut response = match shard.filter(|_| scope.runs_on_replica()) {
        Some(shard) => {
            calls::relay((service, sharding), shard, route, request, is_stale).await.into_response()
        }
        None => {
            request.extensions_mut().insert(Named(named));
            forward::call(service, handler, request).await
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
    fn every_route_says_what_it_means_with_shards() {
        for (route, _) in crate::http::routes::routes() {
            assert!(Scope::of(route, &Method::GET).is_some(), "{route}");
        }
    }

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
