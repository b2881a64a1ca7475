//! Authentication and authorisation. Every request passes [`guard`].

use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, HttpBody};
use axum::http::header::{ALLOW, AUTHORIZATION, EXPECT};
use axum::http::{HeaderMap, Method, Request, StatusCode};
use axum::response::{IntoResponse, Response};
use http_body_util::BodyExt;
use tensor_chain::replicated::{AccessRole, TokenScope};
use tensor_client::wire::{Problem, Refused};
use tokio::time::timeout;

use super::request::{Segment, check_host};
use super::revocation;
use super::route::{Need, Route, Scope};
use crate::service::access::{as_writer, forbidden};
use crate::service::refusal::Refusal;
use crate::service::{Service, scope};

/// How long the body of a refused request is read and discarded.
const DISCARD_TIMEOUT: Duration = Duration::from_secs(1);
/// How much of it is read.
const DISCARD_BYTES: usize = 4 << 20;
/// The largest join request of a caller without a token, who must not use up the budget for request bodies.
const JOIN_BYTES: u64 = 16 << 10;

/// Marks a request on a connection that neither the node's own user nor root has opened.
#[derive(Clone, Copy)]
pub(super) struct OtherUser;

/// Calls `handle` if the request may use `route`, which is `None` for an unknown path.
pub(super) async fn guard<F: Future<Output = Response>>(
    service: &Arc<Service>,
    route: Option<&Route>,
    request: Request<Body>,
    handle: impl FnOnce(Request<Body>) -> F,
) -> Response {
    // The Host check stops web pages from using an open node. A page has no token, so with tokens any name will do.
    if !service.requires_token()
        && let Err(refusal) = check_host(&request, service.config.advertised.as_deref())
    {
        return refusal.into_response();
    }
    let need = route.map_or(Need::Role(AccessRole::Read), |route| route.need(request.method()));
    let secret = bearer(request.headers());
    let is_other_user = request.extensions().get::<OtherUser>().is_some();
    if is_other_user
        && matches!(need, Need::Role(_))
        && let Err(refusal) = service.admit_other_user(secret).await
    {
        return after_body(request, refusal.into_response()).await;
    }
    let role = if is_other_user { service.role_of_token(secret) } else { service.role(secret) };
    let (role, needed) = match need {
        Need::Ticket
            if role.is_none() && request.body().size_hint().upper().is_none_or(|len| len > JOIN_BYTES) =>
        {
            let too_large = Problem::TooLarge { what: "body".to_owned(), limit: JOIN_BYTES };
            return after_body(request, Refusal::from(too_large).into_response()).await;
        }
        Need::Ticket => return handle(request).await,
        Need::Probe if role.is_some() => return handle(request).await,
        Need::Probe => return status_only(handle(request).await),
        Need::Role(needed) if role >= Some(needed) => (role, needed),
        Need::Role(needed) => match service.current_role(secret).await {
            Ok(role) if role >= Some(needed) => (role, needed),
            Ok(role) => {
                let denial = denial(service, role, needed, route, request.method());
                return after_body(request, denial).await;
            }
            Err(refusal) => return after_body(request, refusal.into_response()).await,
        },
    };
    let limited = match service.scope(secret).and_then(|limited| admit(limited, route, &request)) {
        Ok(limited) => limited,
        Err(refusal) => return after_body(request, refusal.into_response()).await,
    };
    let handle = |request| scope::within(limited, handle(request));
    // A search is posted, but only reads.
    if needed > AccessRole::Read && !request.method().is_safe() {
        let caller = service.caller(secret);
        return as_writer(role.unwrap_or(needed), caller, handle(request)).await;
    }
    let grant = Grant { service: Arc::clone(service), secret: secret.map(str::to_owned), needed };
    let response = handle(request).await;
    // A linearizable read has caught up with the leader meanwhile, and must respect a revocation that came with it.
    if grant.holds() { revocation::until_revoked(response, grant) } else { unauthenticated() }
}

/// Refuses a limited token the routes that cannot be narrowed to its scope, and the keys outside it.
fn admit(
    limited: Option<TokenScope>,
    route: Option<&Route>,
    request: &Request<Body>,
) -> Result<Option<TokenScope>, Refusal> {
    let Some((own, route)) = limited.as_ref().zip(route) else { return Ok(limited) };
    if !route.is_narrowed(request.method()) {
        return Err(scope::outside(route.path));
    }
    let is_of_key = matches!(route.scope(request.method()), Scope::Key | Scope::OnKeyShard);
    let key = request.extensions().get::<Segment>().and_then(Segment::text).filter(|_| is_of_key);
    match key.filter(|key| !own.covers(key)) {
        Some(key) => Err(scope::outside(format_args!("the key {key:?}"))),
        None => Ok(limited),
    }
}

/// What allowed a read, so that it can be checked again.
pub(super) struct Grant {
    pub(super) service: Arc<Service>,
    secret: Option<String>,
    needed: AccessRole,
}

impl Grant {
    /// When its token expires, in milliseconds since 1970.
    pub(super) fn expires_ms(&self) -> Option<u64> {
        self.service.upstream.token_store()?.limits(self.secret.as_deref()?)?.1
    }

    pub(super) fn holds(&self) -> bool {
        self.service.role(self.secret.as_deref()) >= Some(self.needed)
    }
}

pub(super) fn bearer(headers: &HeaderMap) -> Option<&str> {
    let (scheme, secret) = headers.get(AUTHORIZATION)?.to_str().ok()?.split_once(' ')?;
    scheme.eq_ignore_ascii_case("bearer").then_some(secret)
}

/// The response to a request whose role is too low.
fn denial(
    service: &Service,
    role: Option<AccessRole>,
    needed: AccessRole,
    route: Option<&Route>,
    method: &Method,
) -> Response {
    if role.is_none() {
        return unauthenticated();
    }
    let allowed = route.and_then(|route| route.other_methods(method));
    if let Some(allowed) = allowed {
        return ([(ALLOW, allowed)], Refusal::from(Problem::MethodNotAllowed)).into_response();
    }
    match (service.requires_token(), &service.config.admin_token) {
        (true, _) => forbidden(needed).into_response(),
        (false, Some(_)) => unauthenticated(),
        (false, None) => Refusal::from(Problem::AdminDisabled).into_response(),
    }
}

fn unauthenticated() -> Response {
    Refusal::from(Refused::Unauthenticated).into_response()
}

/// A probe's response for a caller without a token.
fn status_only(response: Response) -> Response {
    match response.status() {
        // Whatever the cause: a constant body that clients can parse.
        StatusCode::SERVICE_UNAVAILABLE => Refusal::from(Problem::NoLeader).into_response(),
        _ => response,
    }
}

/// Discards the body first. A client that is still sending would see a reset instead of the response, and could not
/// know that its write was refused.
async fn after_body(request: Request<Body>, response: Response) -> Response {
    // Such a client has not started to send, and reading would invite it to.
    if request.headers().contains_key(EXPECT) {
        return response;
    }
    let mut body = request.into_body();
    let discard = async {
        let mut bytes = 0;
        while bytes <= DISCARD_BYTES {
            let Some(Ok(frame)) = body.frame().await else { break };
            bytes += frame.data_ref().map_or(0, |data| data.len());
        }
    };
    // A slow sender gets the response without the wait.
    let _ = timeout(DISCARD_TIMEOUT, discard).await;
    response
}
