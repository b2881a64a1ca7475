//! The responses to refused requests.

use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use tensor_client::wire::{Problem, ProblemBody};

use crate::monitor::advice::{self, REMOVED};
use crate::service::Service;
use crate::service::refusal::Refusal;

/// The leader's address. It is attached to a response until the request's URI is available for the redirect.
#[derive(Debug, Clone)]
struct LeaderAddress(String);

/// Marks a response that says that nothing was done, because only a leader can do it.
#[derive(Debug, Clone)]
pub(super) struct NeedsLeader;

impl IntoResponse for Refusal {
    fn into_response(self) -> Response {
        if let Some(refused) = self.cause {
            let status = StatusCode::from_u16(refused.status()).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
            let challenge = (status == StatusCode::UNAUTHORIZED)
                .then(|| [(header::WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"))]);
            return (status, challenge, axum::Json(ProblemBody::from(*refused))).into_response();
        }
        let status = StatusCode::from_u16(self.problem.status()).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        let leader = match &self.problem {
            Problem::NotLeader { leader } => Some(LeaderAddress(leader.http_address.clone())),
            _ => None,
        };
        let later = matches!(
            self.problem,
            Problem::Busy | Problem::DiskFull { .. } | Problem::NoLeader | Problem::NoQuorum
        );
        let needs_leader = matches!(self.problem, Problem::NotLeader { .. } | Problem::NoLeader);
        let mut response = (status, axum::Json(ProblemBody::from(self.problem))).into_response();
        if needs_leader {
            response.extensions_mut().insert(NeedsLeader);
        }
        if let Some(leader) = leader {
            response.extensions_mut().insert(leader);
        }
        if later {
            response.headers_mut().insert(header::RETRY_AFTER, HeaderValue::from_static("1"));
        }
        response
    }
}

/// Redirects a request that needs the leader and is not forwarded, such as the list of tickets. 307 keeps method and
/// body, so that `curl --location` works. Without an address that a header can hold, the status stays 421.
pub(super) fn redirect(mut response: Response, scheme: &str, target: &str) -> Response {
    let Some(LeaderAddress(address)) = response.extensions_mut().remove() else { return response };
    if let Ok(location) = HeaderValue::try_from(format!("{scheme}://{address}{target}")) {
        *response.status_mut() = StatusCode::TEMPORARY_REDIRECT;
        response.headers_mut().insert(header::LOCATION, location);
    }
    response
}

/// Replaces the message of a `no_leader` if this node's own state explains the refusal.
pub(super) fn with_local_cause(mut response: Response, service: &Service) -> Response {
    let lacks_leader = response.status() == StatusCode::SERVICE_UNAVAILABLE
        && response.extensions().get::<NeedsLeader>().is_some();
    if !lacks_leader {
        return response;
    }

    let diagnosis = service.diagnosis();
    if let Some(why) = advice::out_of_service(&diagnosis).or_else(|| advice::lost_entries(&diagnosis)) {
        response.headers_mut().remove(header::CONTENT_LENGTH);
        *response.body_mut() = cannot_follow(&why).into_body();
    }
    response
}

/// The response of a removed node to what needs the cluster.
pub(super) fn removed() -> Response {
    cannot_follow(REMOVED)
}

/// The node cannot follow a leader, and this code makes clients try another one.
pub(super) fn cannot_follow(why: &str) -> Response {
    let mut body = ProblemBody::from(Problem::NoLeader);
    why.clone_into(&mut body.error.message);
    (StatusCode::SERVICE_UNAVAILABLE, axum::Json(body)).into_response()
}
