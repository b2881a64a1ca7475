//! The route table, and the steps around every handler: access control, metrics, timing and redirects to the leader.

use std::sync::Arc;
use std::time::Instant;

use axum::body::Body;
use axum::http::{Method, Request};
use axum::response::{IntoResponse, Response};
use axum::routing::{MethodRouter, get, post, put};
use hyper::body::Incoming;
use matchit::Match;
use tensor_client::wire::Problem;
use tracing::Instrument;

use super::auth::guard;
use super::refusal::{self, Refusal};
use super::request::Segment;
use super::service::Service;
use super::shards::dispatch::{self, Scope};
use super::{
    admin, admission, audit, batch, cluster, codebook, contract, crdt, export, health, kv, openapi, outgoing,
    preconditions, search, vectors, watch,
};
use super::{shards, tokens, transactions};

/// Paths and their handlers. `auth::roles` states the role that each needs.
pub(super) fn routes() -> Vec<(&'static str, MethodRouter<Arc<Service>>)> {
    vec![
        ("/livez", get(health::live)),
        ("/readyz", get(health::ready)),
        ("/health", get(health::health)),
        ("/metrics", get(health::metrics)),
        ("/status", get(super::parameters::status)),
        ("/version", get(super::version::version)),
        ("/leader", get(health::leader)),
        ("/openapi.json", get(openapi::serve)),
        ("/v1/cluster", get(cluster::view)),
        ("/v1/parameters", get(super::parameters::parameters)),
        ("/v1/conflict", post(super::conflict::explain)),
        ("/v1/kv", get(kv::list)),
        ("/v1/kv/{key}", get(kv::get).put(kv::put).delete(kv::delete)),
        ("/v1/kv/{key}/cas", post(kv::cas)),
        ("/v1/vectors/{key}", get(vectors::get).put(vectors::put)),
        ("/v1/add/{key}", post(vectors::add)),
        ("/v1/nearest", post(vectors::nearest)),
        ("/v1/session", post(batch::session)),
        ("/v1/begin", get(batch::begin)),
        ("/v1/batch", post(batch::batch)),
        ("/v1/batches", post(batch::batches)),
        ("/v1/tx", get(transactions::list).post(transactions::commit)),
        ("/v1/sql", post(super::sql::route::run)),
        ("/v1/route", post(shards::status::route)),
        ("/v1/shards", get(shards::status::list)),
        ("/v1/watch", get(watch::watch)),
        ("/v1/proof/{key}", get(search::proof)),
        ("/v1/history/{key}", get(search::history)),
        ("/v1/height", get(search::height_at_time)),
        ("/v1/similar", get(search::similar_to_block).post(search::similar_to_vector)),
        ("/v1/drift", get(search::drift)),
        ("/v1/drift/series", get(codebook::drift_series)),
        ("/v1/codebook", get(codebook::show).put(codebook::install)),
        ("/v1/codebook/train", post(codebook::train)),
        ("/v1/codebook/analysis", get(codebook::analysis)),
        ("/v1/contract", get(contract::list)),
        ("/v1/contract/{name}", put(contract::put).delete(contract::delete)),
        ("/v1/contract-check", post(contract::check)),
        ("/v1/members", get(super::members::list)),
        ("/v1/crdt", get(crdt::reads::list)),
        ("/v1/crdt/{key}", get(crdt::reads::get).post(crdt::writes::write).delete(crdt::writes::delete)),
        ("/v1/crdt-search", post(crdt::search::nearest)),
        ("/v1/crdt-duplicates", get(crdt::search::duplicates)),
        ("/v1/crdt-conflicts", get(crdt::reads::conflicts)),
        ("/v1/crdt-conflicts/{key}", post(crdt::writes::resolve)),
        ("/v1/crdt-status", get(crdt::status::status)),
        ("/v1/crdt-checkpoint", post(crdt::status::checkpoint)),
        ("/v1/blocks/{height}", get(search::block)),
        ("/v1/audit/keys", get(audit::keys)),
        ("/v1/audit/checkpoint", get(audit::checkpoint)),
        ("/v1/audit/proof/{key}", get(audit::proof)),
        ("/v1/audit/consistency", get(audit::consistency)),
        ("/v1/admin/initialize", post(admin::initialize)),
        ("/v1/admin/genesis", post(super::parameters::genesis)),
        ("/v1/admin/shards", post(super::parameters::genesis_sharded)),
        ("/v1/admin/rebalance", post(shards::status::rebalance)),
        ("/v1/admin/repair-keys", post(shards::repair::repair_keys)),
        ("/v1/join", post(admin::join)),
        ("/v1/admin/tickets", get(admin::list_tickets).post(admin::issue_ticket)),
        ("/v1/admin/tickets/revoke", post(admin::revoke_ticket)),
        ("/v1/admin/learners", post(admin::add_learner)),
        ("/v1/admin/promote", post(admin::promote)),
        ("/v1/admin/remove", post(admin::remove)),
        ("/v1/admin/transfer", post(admin::transfer)),
        ("/v1/admin/snapshot", get(export::export).post(admin::snapshot)),
        ("/v1/admin/tokens", get(tokens::list).post(tokens::create)),
        ("/v1/admin/tokens/revoke", post(tokens::revoke)),
    ]
}

/// Finds the handler of a request. Not axum's own: that says which route it was only to a layer around each handler, which
/// is cloned and boxed several times for each request.
#[derive(Debug)]
pub(super) struct Router {
    service: Arc<Service>,
    routes: matchit::Router<(&'static str, MethodRouter)>,
}

impl Router {
    pub(super) fn new(service: Arc<Service>) -> Self {
        let mut routes = matchit::Router::new();
        for (path, handler) in self::routes() {
            let handler = handler.fallback(no_such_method).with_state(Arc::clone(&service));
            let inserted = routes.insert(pattern(path), (path, handler));
            debug_assert_eq!(inserted, Ok(()));
        }
        Self { service, routes }
    }

    pub(super) const fn service(&self) -> &Arc<Service> {
        &self.service
    }

    pub(super) fn answer(&self, request: Request<Incoming>) -> impl Future<Output = Response> {
        self.route(request.map(Body::new))
    }

    /// Serves a request of a client, or one that another node has forwarded.
    pub(super) async fn route(&self, mut request: Request<Body>) -> Response {
        let Self { service, routes } = self;
        let (method, began) = (request.method().clone(), Instant::now());
        // A copy: the address itself would keep the connection's buffer from being used again.
        let asked = request.uri().path_and_query().map_or("/", |target| target.as_str()).to_owned();
        let swap = swap_address(&method, request.uri().path());
        let Ok(Match { value: (path, handler), params }) =
            routes.at(swap.as_deref().unwrap_or(request.uri().path()))
        else {
            return guard(service, None, request, |_| async {
                Refusal::from(Problem::NoSuchRoute).into_response()
            })
            .await;
        };
        let segment = params.iter().next().map(|(_, text)| Segment::decoded(text));
        request.extensions_mut().insert(segment.unwrap_or_default());
        let span = tracing::debug_span!("http", %method, path);
        let scope = Scope::of(path, &method).unwrap_or(Scope::OnShard);
        let checked = dispatch::take_shard(&mut request, scope)
            .and_then(|shard| preconditions::refuse_ignored(&request, path).map(|()| shard));
        let handle = |request| async move {
            match checked {
                Ok(shard) => {
                    let call = |request| dispatch::call(service, (path, scope, shard), handler, request);
                    admission::admit(service, path, request, call).instrument(span).await
                }
                Err(refusal) => refusal.into_response(),
            }
        };
        let response = guard(service, Some(*path), request, handle).await;
        let response = match method {
            // What has been done is said in any case.
            Method::GET => outgoing::hold(&service.outgoing_bytes, response),
            _ => response,
        };
        let response = refusal::redirect(response, service.scheme, &asked);
        service.metrics.answered(path, &method, response.status(), began.elapsed());
        response
    }
}

/// The pattern of a route. A key may contain slashes, which a pattern allows only at its end. So the route that
/// continues after its key is stored under an address of its own, which no request can name: it has a space.
fn pattern(route: &str) -> String {
    route.replace("/v1/kv/{key}/cas", "/v1/ cas/{key}").replace("{key}", "{*key}")
}

/// The address under which a compare-and-swap is found. With any other method, `/cas` is part of the key.
fn swap_address(method: &Method, path: &str) -> Option<String> {
    let key = path.strip_prefix("/v1/kv/").filter(|_| method == Method::POST)?.strip_suffix("/cas")?;
    Some(format!("/v1/ cas/{key}"))
}

pub(super) async fn no_such_method() -> Refusal {
    Refusal::from(Problem::MethodNotAllowed)
}
