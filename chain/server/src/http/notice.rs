//! Tells a client that its session or idempotency key was not used, so that it does not take a retry for safe.
//!
//! Such a request is not refused, because earlier releases served it.

use axum::http::{HeaderName, HeaderValue, Request};
use axum::response::Response;
use tensor_client::wire::{CLIENT_ID_HEADER, IDEMPOTENCY_KEY_HEADER, SEQUENCE_HEADER};

use super::route::{Deduplication, Route};

const NOTICE_HEADER: HeaderName = HeaderName::from_static("x-notice");

const UNUSED_SESSION: &str =
    "the session was not used: this route ignores x-client-id and x-sequence, so a retry runs again";
const UNUSED_KEY: &str = "the idempotency key was not used: this route ignores it, so a retry runs again";

/// A warning for the response. A handler finds it in the request's extensions.
#[derive(Debug, Clone, Copy)]
pub(super) struct Notice(pub(super) &'static str);

impl Notice {
    /// The notice for a request that asks to be applied once, but not in the way that its route supports.
    pub(super) fn of<B>(request: &Request<B>, route: &Route) -> Option<Self> {
        if request.method().is_safe() {
            return None;
        }

        let has = |name: &str| request.headers().keys().any(|header| header.as_str() == name);
        let has_session = has(CLIENT_ID_HEADER) || has(SEQUENCE_HEADER);
        let has_key = has(IDEMPOTENCY_KEY_HEADER);

        match route.deduplication {
            Some(Deduplication::Session) if has_session => None,
            Some(Deduplication::IdempotencyKey) if has_key => None,
            _ if has_session => Some(Self(UNUSED_SESSION)),
            _ if has_key => Some(Self(UNUSED_KEY)),
            _ => None,
        }
    }

    pub(super) fn add_to(self, response: &mut Response) {
        response.headers_mut().insert(NOTICE_HEADER, HeaderValue::from_static(self.0));
    }
}
