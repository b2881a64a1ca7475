//! A request to the API, and its form in HTTP.

use std::fmt::Display;

use bytes::Bytes;
use http::header::{AUTHORIZATION, CONTENT_LENGTH, CONTENT_TYPE, HOST};
use http::{HeaderValue, Method};
use http_body_util::Full;

use crate::endpoint::Endpoint;
use crate::wire::{CLIENT_ID_HEADER, IDEMPOTENCY_KEY_HEADER, Problem, SEQUENCE_HEADER};

/// The routes that can act on one shard, by their first segment after `/v1/`.
const SHARD_ROUTES: &str = "add audit batch batches begin blocks codebook collections conflict contract-check drift height history kv nearest proof similar usage vectors";

/// A request to the API.
#[derive(Debug, Clone)]
pub(crate) struct Request {
    pub(crate) method: Method,
    /// Path and query, percent-encoded.
    pub(crate) target: String,
    pub(crate) body: Vec<u8>,
    pub(crate) content_type: Option<&'static str>,
    /// Session and number of a write.
    pub(crate) session: Option<(String, u64)>,
    /// Makes a write to the CRDT store count once, at the node that received it.
    pub(crate) idempotency_key: Option<String>,
    /// The admin token. It replaces the client's own token.
    pub(crate) token: Option<String>,
    /// Whether it changes nothing.
    pub(crate) is_read: bool,
    /// Whether to try each node only once, because an unreachable node is itself the result.
    pub(crate) once_per_node: bool,
    /// Whether the request may scan much of the chain, and so gets a timeout of minutes.
    pub(crate) is_search: bool,
    /// Whether it names a state to reach, and succeeds if that is already reached.
    pub(crate) is_goal: bool,
    /// How long a node that has taken it may work on it, whatever the client's timeouts are.
    pub(crate) work_timeout: Option<std::time::Duration>,
}

impl Request {
    pub(crate) fn read(target: String) -> Self {
        Self {
            method: Method::GET,
            target,
            body: Vec::new(),
            content_type: None,
            session: None,
            idempotency_key: None,
            token: None,
            is_read: true,
            once_per_node: false,
            is_search: false,
            is_goal: false,
            work_timeout: None,
        }
    }

    /// The same request for one shard. `None` if it concerns the whole cluster.
    pub(crate) fn in_shard(&self, shard: u16) -> Option<Self> {
        let route = self.target.strip_prefix("/v1/")?.split(['/', '?']).next()?;
        let is_for_all =
            route == "codebook" && self.method == Method::PUT || route == "collections" && !self.is_read;
        let mark = if self.target.contains('?') { '&' } else { '?' };
        (SHARD_ROUTES.split(' ').any(|name| name == route) && !is_for_all)
            .then(|| Self { target: format!("{}{mark}shard={shard}", self.target), ..self.clone() })
    }

    /// Builds the HTTP request for one node. Fails if a caller's text cannot be part of one.
    pub(crate) fn to_http(
        &self,
        to: &Endpoint,
        token: Option<&str>,
    ) -> Result<http::Request<Full<Bytes>>, Problem> {
        let mut request = http::Request::new(Full::new(Bytes::copy_from_slice(&self.body)));
        *request.method_mut() = self.method.clone();
        *request.uri_mut() = self.target.parse::<http::Uri>().map_err(|error| invalid("the URL", error))?;
        let headers = request.headers_mut();
        headers.insert(HOST, header_value("the endpoint", to.authority())?);
        // hyper omits it for an empty body, and some proxies then respond with 411.
        if matches!(self.method, Method::PUT | Method::POST) {
            headers.insert(CONTENT_LENGTH, self.body.len().into());
        }
        if let Some(content_type) = self.content_type {
            headers.insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
        }
        if let Some((client, sequence)) = &self.session {
            headers.insert(CLIENT_ID_HEADER, header_value("the client id", client)?);
            headers.insert(SEQUENCE_HEADER, (*sequence).into());
        }
        if let Some(key) = &self.idempotency_key {
            headers.insert(IDEMPOTENCY_KEY_HEADER, header_value("the idempotency key", key)?);
        }
        if let Some(token) = token {
            let mut value = header_value("the token", &format!("Bearer {token}"))?;
            value.set_sensitive(true);
            headers.insert(AUTHORIZATION, value);
        }
        Ok(request)
    }

    /// Whether doing it twice is doing it once.
    pub(crate) const fn is_repeatable(&self) -> bool {
        self.is_read || self.is_goal || self.session.is_some() || self.idempotency_key.is_some()
    }
}

fn header_value(what: &str, text: &str) -> Result<HeaderValue, Problem> {
    HeaderValue::from_bytes(text.as_bytes()).map_err(|_| invalid(what, "it has a control character"))
}

fn invalid(what: &str, reason: impl Display) -> Problem {
    Problem::InvalidRequest { what: what.to_owned(), reason: reason.to_string() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_routes_of_one_chain_name_the_shard() {
        let target = |target: &str| Some(Request::read(target.to_owned()).in_shard(2)?.target);
        assert_eq!(target("/v1/kv/a%3F").unwrap(), "/v1/kv/a%3F?shard=2");
        assert_eq!(target("/v1/kv?prefix=a").unwrap(), "/v1/kv?prefix=a&shard=2");
        for whole in ["/status", "/v1/session", "/v1/contract", "/v1/tx", "/v1/admin/remove", "/v1/crdt/kv"] {
            assert_eq!(target(whole), None, "{whole}");
        }
    }

    #[test]
    fn neither_a_token_nor_a_session_can_begin_a_line_of_its_own() {
        let build = |token: &str, client: &str| {
            let session = Some((client.to_owned(), 7));
            let request = Request { session, ..crate::client::put("a b", Vec::new()) };
            request.to_http(&"http://h:1".parse().unwrap(), Some(token))
        };
        let request = build("t", "3").unwrap();
        assert_eq!(request.uri().path(), "/v1/kv/a%20b");
        for (name, value) in [
            ("host", "h:1"),
            ("content-length", "0"),
            ("x-client-id", "3"),
            ("x-sequence", "7"),
            ("authorization", "Bearer t"),
        ] {
            assert_eq!(request.headers()[name], value);
        }
        assert!(build("t\r\nx: y", "3").is_err() && build("t", "3\nx: y").is_err());
    }
}
