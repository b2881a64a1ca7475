//! Finds the route of a request, and takes the steps around every handler: access control, admission, metrics and
//! redirects to the leader.

use std::sync::Arc;
use std::time::Instant;

use axum::body::Body;
use axum::http::{Method, Request};
use axum::response::{IntoResponse, Response};
use axum::routing::MethodRouter;
use futures_util::FutureExt;
use hyper::body::Incoming;
use matchit::Match;
use tensor_client::wire::Problem;
use tracing::Instrument;

use super::api::Api;
use super::guard::guard;
use super::notice::Notice;
use super::request::Segment;
use super::route::Route;
use super::{admission, console, dispatch, outgoing, preconditions, relay, responses, routes};
use crate::service::Service;
use crate::service::refusal::Refusal;
use crate::service::replicas::replies::ServeRelayed;
use crate::sql::SqlConfig;

/// Finds the handler of a request. Not axum's own: that says which route it was only to a layer around each handler,
/// which is cloned and boxed several times for each request.
pub(super) struct Router {
    api: Api,
    /// The scheme of the URLs that clients use.
    scheme: &'static str,
    routes: Vec<Route>,
    /// For each pattern the position of its route, and the handler.
    patterns: matchit::Router<(usize, MethodRouter)>,
}

impl Router {
    pub(super) fn new(api: Api, scheme: &'static str) -> Self {
        let routes = routes::all();
        let mut patterns = matchit::Router::new();
        for (position, route) in routes.iter().enumerate() {
            let inserted = patterns.insert(pattern(route.path), (position, route.handler(api.clone())));
            debug_assert_eq!(inserted, Ok(()));
        }
        Self { api, scheme, routes, patterns }
    }

    pub(super) const fn service(&self) -> &Arc<Service> {
        &self.api.service
    }

    /// Serves the requests that nodes relay to the replicas on this one.
    pub(super) fn serve_relayed(self: &Arc<Self>) -> Box<ServeRelayed> {
        // Budgets of their own: a request that is relayed within this node already holds room in the others.
        let budgets = Api::new(Arc::clone(self.service()), &SqlConfig::default());
        let router = Arc::clone(self);
        Box::new(move |service, relayed, body| {
            let router = Arc::clone(&router);
            let api = Api { service, ..budgets.clone() };
            async move {
                let route = router.routes.iter().find(|route| route.path == relayed.route);
                relay::serve(api, route, relayed, body).await
            }
            .boxed()
        })
    }

    pub(super) fn answer(&self, request: Request<Incoming>) -> impl Future<Output = Response> {
        self.route(request.map(Body::new))
    }

    /// Serves a request of a client, or one that another node has forwarded.
    pub(super) async fn route(&self, mut request: Request<Body>) -> Response {
        let Self { api: api @ Api { service, .. }, scheme, routes, patterns } = self;
        let method = request.method().clone();
        let began = Instant::now();
        // A copy: the address itself would keep the connection's buffer from being used again.
        let asked = request.uri().path_and_query().map_or("/", |target| target.as_str()).to_owned();
        let swap = swap_address(&method, request.uri().path());
        let Ok(Match { value: (position, handler), params }) =
            patterns.at(swap.as_deref().unwrap_or(request.uri().path()))
        else {
            if let Some(file) = console::file(&method, request.uri().path()) {
                return file;
            }
            return guard(service, None, request, |_| async {
                Refusal::from(Problem::NoSuchRoute).into_response()
            })
            .await;
        };

        let segment = params.iter().next().map(|(_, text)| Segment::decoded(text));
        request.extensions_mut().insert(segment.unwrap_or_default());
        let route = &routes[*position];
        let span = tracing::debug_span!("http", %method, path = route.path);
        let checked = dispatch::take_shard(&mut request, route.scope(&method))
            .and_then(|shard| preconditions::refuse_ignored(&request, route).map(|()| shard));
        let notice = Notice::of(&request, route).filter(|_| checked.is_ok());
        if let Some(notice) = notice {
            request.extensions_mut().insert(notice);
        }

        let handle = |request| async move {
            match checked {
                Ok(shard) => {
                    let call = |request| dispatch::call(api, (route, shard), handler, request);
                    admission::admit(api, route, request, call).instrument(span).await
                }
                Err(refusal) => refusal.into_response(),
            }
        };
        let response = guard(service, Some(route), request, handle).await;

        let response = match method {
            // What has been done is said in any case.
            Method::GET => outgoing::hold(&api.shared.outgoing_bytes, response),
            _ => response,
        };
        let mut response = responses::redirect(response, scheme, &asked);
        if let Some(notice) = notice {
            notice.add_to(&mut response);
        }
        service.metrics.answered(route.path, method.as_str(), response.status().as_u16(), began.elapsed());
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
