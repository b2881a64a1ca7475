//! Node endpoints and request URLs.

use std::fmt::{self, Write};
use std::net::{IpAddr, Ipv6Addr};
use std::str::FromStr;

use http::uri::{Authority, Scheme, Uri};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

use crate::error::ClientError;

/// A node's address, `http://host:port` or `https://host:port`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Endpoint {
    authority: Authority,
    port: u16,
    https: bool,
    loopback: bool,
}

impl Endpoint {
    /// Refuses whatever would be ignored or replaced by a default: a user name, or a port that is not from 1 to
    /// 65535.
    fn new(authority: Authority, https: bool) -> Option<Self> {
        let host = authority.host();
        let port = match authority.as_str().strip_prefix(host)? {
            "" if https => 443,
            "" => 80,
            rest => {
                let digits =
                    rest.strip_prefix(':').filter(|digits| digits.bytes().all(|b| b.is_ascii_digit()))?;
                digits.parse::<u16>().ok().filter(|&port| port != 0)?
            }
        };
        let ip: Option<IpAddr> = match host.strip_prefix('[') {
            // What follows `%` is the zone of a link-local address.
            Some(rest) => Some(rest.strip_suffix(']')?.split('%').next()?.parse::<Ipv6Addr>().ok()?.into()),
            None if host.is_empty() => return None,
            None => host.parse().ok(),
        };
        let loopback =
            ip.map_or(host.eq_ignore_ascii_case("localhost"), |ip| ip.to_canonical().is_loopback());
        Some(Self { authority, port, https, loopback })
    }

    /// The endpoint of the leader that this node named, as `host:port` or as a URL. It never downgrades
    /// `https://`.
    pub(crate) fn redirected_to(&self, address: &str) -> Option<Self> {
        match address.contains("://") {
            true => address.parse::<Self>().ok().filter(|leader| leader.https || !self.https),
            false => Self::new(address.parse().ok()?, self.https),
        }
    }

    /// The value of the `host` header.
    pub(crate) fn authority(&self) -> &str {
        self.authority.as_str()
    }

    /// What to connect to.
    pub(crate) fn host_and_port(&self) -> (&str, u16) {
        (self.authority.host().trim_matches(['[', ']']), self.port)
    }

    pub(crate) const fn is_https(&self) -> bool {
        self.https
    }

    pub(crate) const fn is_loopback(&self) -> bool {
        self.loopback
    }

    /// Whether a token may be sent to it.
    pub(crate) const fn is_confidential(&self) -> bool {
        self.https || self.loopback
    }
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}://{}", if self.https { "https" } else { "http" }, self.authority)
    }
}

impl FromStr for Endpoint {
    type Err = ClientError;

    fn from_str(text: &str) -> Result<Self, ClientError> {
        let parse = || {
            let parts = text.parse::<Uri>().ok()?.into_parts();
            let (scheme, authority) = (parts.scheme?, parts.authority?);
            // `Uri` drops a fragment.
            let bare = parts.path_and_query.is_none_or(|target| target == "/") && !text.contains('#');
            let https = scheme == Scheme::HTTPS;
            Self::new(authority, https).filter(|_| bare && (https || scheme == Scheme::HTTP))
        };
        parse().ok_or_else(|| ClientError::BadEndpoint { endpoint: text.to_owned() })
    }
}

/// Selects the characters to percent-encode in a URL component.
const PLAIN: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// A part of an address: a key as it has to be written there. A key of dots only is encoded whole, because proxies
/// and libraries take `.` and `..` for directions.
pub(crate) fn encoded(part: &str) -> String {
    match part.bytes().all(|byte| byte == b'.') {
        true => "%2E".repeat(part.len()),
        false => utf8_percent_encode(part, PLAIN).to_string(),
    }
}

/// An address with a query of those parameters that are given.
pub(crate) fn with_query(path: &str, params: &[(&str, Option<String>)]) -> String {
    let mut target = path.to_owned();
    let given = params.iter().filter_map(|(name, value)| Some((name, value.as_ref()?)));
    for (mark, (name, value)) in std::iter::once('?').chain(std::iter::repeat('&')).zip(given) {
        let _ = write!(target, "{mark}{name}={}", encoded(value));
    }
    target
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn any_key_makes_an_address_of_one_part(key in ".{1,40}") {
            let uri: Uri = format!("/v1/kv/{}", encoded(&key)).parse().unwrap();
            prop_assert_eq!(uri.path().split('/').count(), 4);
            let part = uri.path().rsplit('/').next().unwrap();
            prop_assert!(part != "." && part != "..");
            prop_assert_eq!(percent_encoding::percent_decode_str(part).decode_utf8().unwrap(), key);
        }
    }

    #[test]
    fn an_endpoint_is_a_scheme_a_host_and_a_valid_port() {
        for (good, host, port, confidential) in [
            ("http://127.0.0.1:8080", "127.0.0.1", 8080, true),
            ("http://LocalHost:65535", "LocalHost", 65535, true),
            ("http://[::1]:1", "::1", 1, true),
            ("http://node.example/", "node.example", 80, false),
            ("http://127.0.0.1.example", "127.0.0.1.example", 80, false),
            ("http://192.0.2.1:1", "192.0.2.1", 1, false),
            ("https://node.example", "node.example", 443, true),
        ] {
            let endpoint: Endpoint = good.parse().unwrap();
            assert_eq!((endpoint.host_and_port(), endpoint.is_confidential()), ((host, port), confidential));
        }
        let urls =
            ["", "127.0.0.1:8080", "ftp://a:1", "http://a:1/v1", "http://a:1/?x", "http://a:1#x", "http://"];
        let authorities =
            ["a:99999", "a:65536", "a:0", "a:", "a:80x", "a:+80", "a:-1", ":80", "u:p@a:1", "a@a:1", "[a]:1"];
        let authorities =
            authorities.iter().flat_map(|bad| [format!("http://{bad}"), format!("https://{bad}")]);
        for bad in urls.map(String::from).into_iter().chain(authorities) {
            assert!(bad.parse::<Endpoint>().is_err(), "{bad}");
        }
    }

    #[test]
    fn a_redirect_never_downgrades_https() {
        for (from, leader, expected) in [
            ("https://a:1", "b:2", Some("https://b:2")),
            ("https://a:1", "http://b:2", None),
            ("http://a:1", "b:2", Some("http://b:2")),
            ("http://a:1", "https://b:2", Some("https://b:2")),
            ("http://a:1", "b:99999", None),
        ] {
            let found = from.parse::<Endpoint>().unwrap().redirected_to(leader);
            assert_eq!(found.map(|found| found.to_string()).as_deref(), expected, "{from} to {leader}");
        }
    }

    #[test]
    fn queries_hold_what_is_given() {
        let target = with_query(
            "/v1/kv",
            &[("prefix", Some("a&b".into())), ("after", None), ("limit", Some("2".into()))],
        );
        assert_eq!(target, "/v1/kv?prefix=a%26b&limit=2");
    }
}
