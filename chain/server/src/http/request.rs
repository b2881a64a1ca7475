//! Extracts and validates a request's key, query string and session before its handler runs.

use std::borrow::Cow;
use std::net::{IpAddr, SocketAddr};

use axum::extract::rejection::QueryRejection;
use axum::extract::{FromRequestParts, Query, Request};
use axum::http::HeaderMap;
use axum::http::header::{HOST, ORIGIN};
use axum::http::request::Parts;
use axum::http::uri::Authority;
use percent_encoding::percent_decode_str;
use serde::de::DeserializeOwned;
use tensor_chain::{MAX_KEY_BYTES, TransactionError};
use tensor_client::wire::{CLIENT_ID_HEADER, SEQUENCE_HEADER};
use tensor_cluster::api::SessionRequest;

use super::api::Api;
use crate::service::refusal::{Refusal, invalid};

/// Refuses a request that names another host, and one of another host's web page. Such a page can have its own name
/// point to loopback; its browser then takes this node for the page's server, and lets the page ask anything. Simple
/// requests a browser sends to any server, and only keeps the answer from the page.
pub(super) fn check_host<B>(request: &Request<B>, advertised: Option<&str>) -> Result<(), Refusal> {
    let Some(host) = request.headers().get(HOST) else { return Ok(()) }; // no browser leaves it out
    let name_of = |authority: &str| Some(authority.parse::<Authority>().ok()?.host().to_ascii_lowercase());
    let is_own = |name: String| {
        let address = name.trim_matches(['[', ']']).parse::<IpAddr>();
        address.is_ok_and(|address| address.is_loopback())
            || name == "localhost"
            || advertised.and_then(name_of).is_some_and(|own| own == name)
    };
    let expected = "expected a loopback address, localhost or the node's advertised address";
    // Most requests name an address and a port, which is quickly seen.
    let is_loopback = |host: &str| host.parse().is_ok_and(|address: SocketAddr| address.ip().is_loopback());
    if !host.to_str().is_ok_and(|host| is_loopback(host) || name_of(host).is_some_and(&is_own)) {
        return Err(invalid("host", expected));
    }
    let Some(origin) = request.headers().get(ORIGIN) else { return Ok(()) };
    let origin = origin.to_str().ok().and_then(|origin| name_of(origin.split_once("://")?.1));
    if origin.is_some_and(is_own) { Ok(()) } else { Err(invalid("origin", expected)) }
}

/// The part of the address that its route leaves open, percent-decoded once.
#[derive(Debug, Clone, Default)]
pub(super) struct Segment(pub(super) Vec<u8>);

impl Segment {
    pub(super) fn decoded(text: &str) -> Self {
        Self(Cow::from(percent_decode_str(text)).into_owned())
    }

    pub(super) fn text(&self) -> Option<&str> {
        str::from_utf8(&self.0).ok()
    }

    fn take(parts: &mut Parts, what: &str) -> Result<String, Refusal> {
        let Self(bytes) = parts.extensions.remove().unwrap_or_default();
        String::from_utf8(bytes).map_err(|error| invalid(what, error))
    }
}

/// A key in the address, of 1 to 4,096 bytes.
#[derive(Debug)]
pub(super) struct Key(pub(super) String);

impl FromRequestParts<Api> for Key {
    type Rejection = Refusal;

    async fn from_request_parts(parts: &mut Parts, _: &Api) -> Result<Self, Refusal> {
        let key = Segment::take(parts, "key")?;
        match key.len() {
            1..=MAX_KEY_BYTES => Ok(Self(key)),
            got => Err(invalid("key", TransactionError::KeyLength { got })),
        }
    }
}

/// The name of a rule or a collection in the address.
#[derive(Debug)]
pub(super) struct Name(pub(super) String);

impl FromRequestParts<Api> for Name {
    type Rejection = Refusal;

    async fn from_request_parts(parts: &mut Parts, _: &Api) -> Result<Self, Refusal> {
        Segment::take(parts, "name").map(Self)
    }
}

/// A height in the address.
#[derive(Debug)]
pub(super) struct HeightPath(pub(super) u64);

impl FromRequestParts<Api> for HeightPath {
    type Rejection = Refusal;

    async fn from_request_parts(parts: &mut Parts, _: &Api) -> Result<Self, Refusal> {
        Segment::take(parts, "height")?.parse().map(Self).map_err(|error| invalid("height", error))
    }
}

/// The query. Unknown and repeated parameters are refused: a misspelt `consistency` must not be passed over.
#[derive(Debug)]
pub(super) struct Params<T>(pub(super) T);

impl<T: DeserializeOwned> FromRequestParts<Api> for Params<T> {
    type Rejection = Refusal;

    async fn from_request_parts(parts: &mut Parts, api: &Api) -> Result<Self, Refusal> {
        let Query(params) = Query::<T>::from_request_parts(parts, api)
            .await
            .map_err(|error: QueryRejection| invalid("query", error.body_text()))?;
        Ok(Self(params))
    }
}

/// Session and number of a write, where the client wants to be able to repeat it.
#[derive(Debug, Clone, Copy)]
pub(super) struct Session(pub(super) Option<SessionRequest>);

impl FromRequestParts<Api> for Session {
    type Rejection = Refusal;

    async fn from_request_parts(parts: &mut Parts, _: &Api) -> Result<Self, Refusal> {
        let client = number(&parts.headers, CLIENT_ID_HEADER)?;
        let sequence = number(&parts.headers, SEQUENCE_HEADER)?;
        match (client, sequence) {
            (None, None) => Ok(Self(None)),
            (Some(client), Some(sequence)) => Ok(Self(Some(SessionRequest { client, sequence }))),
            (Some(_), None) => Err(invalid(SEQUENCE_HEADER, "required together with x-client-id")),
            (None, Some(_)) => Err(invalid(CLIENT_ID_HEADER, "required together with x-sequence")),
        }
    }
}

/// A header that is a number and occurs at most once.
fn number(headers: &HeaderMap, name: &str) -> Result<Option<u64>, Refusal> {
    let mut values = headers.get_all(name).iter();
    let Some(value) = values.next() else { return Ok(None) };
    if values.next().is_some() {
        return Err(invalid(name, "given more than once"));
    }
    let digits = value.to_str().ok().filter(|text| text.bytes().all(|byte| byte.is_ascii_digit()));
    let number = digits.and_then(|digits| digits.parse().ok());
    number.map(Some).ok_or_else(|| invalid(name, "expected an unsigned 64-bit decimal number"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::http::HeaderValue;

    #[test]
    fn only_this_nodes_own_names_are_answered() {
        let asks = |host: &'static str, advertised| {
            let request = Request::builder().header(HOST, host).body(axum::body::Body::empty()).unwrap();
            check_host(&request, advertised).is_ok()
        };
        for own in ["127.0.0.1:8080", "127.1.2.3", "[::1]:8080", "localhost:1", "LocalHost"] {
            assert!(asks(own, None), "{own}");
        }
        for other in
            ["evil.example", "evil.example:8080", "10.0.0.1:8080", "localhost.evil.example", "", "a b"]
        {
            assert!(!asks(other, None) && !asks(other, Some("chain.example:443")), "{other}");
        }
        assert!(asks("Chain.example", Some("chain.example:443")));
        assert!(check_host(&Request::new(axum::body::Body::empty()), None).is_ok());
        let of_page = |origin: &'static str| {
            let request = Request::builder().header(HOST, "localhost").header(ORIGIN, origin);
            check_host(&request.body(axum::body::Body::empty()).unwrap(), None).is_ok()
        };
        assert!(of_page("http://localhost:3000") && of_page("http://127.0.0.1"));
        assert!(!of_page("https://evil.example") && !of_page("null") && !of_page("file://"));
    }

    #[test]
    fn numbers_in_headers_are_digits_and_given_once() {
        let parsed = |values: &[&'static str]| {
            let mut headers = HeaderMap::new();
            for value in values {
                headers.append("x", HeaderValue::from_static(value));
            }
            number(&headers, "x").ok()
        };
        assert_eq!(parsed(&[]), Some(None));
        assert_eq!(parsed(&["18446744073709551615"]), Some(Some(u64::MAX)));
        for bad in [&["1", "1"][..], &["+1"], &["-1"], &[""], &["1 "], &["0x1"], &["18446744073709551616"]] {
            assert_eq!(parsed(bad), None, "{bad:?}");
        }
    }
}
