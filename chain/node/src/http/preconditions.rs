//! Entity tags and the conditional headers of RFC 9110, and the refusal of whatever a write would ignore.

use std::sync::Arc;

use axum::extract::FromRequestParts;
use axum::http::header::{IF_MATCH, IF_NONE_MATCH};
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderName, Method, Request};
use tensor_chain::Height;
use tensor_chain::hash::sha256;
use tensor_client::text::hex;
use tensor_client::wire::{CLIENT_ID_HEADER, SEQUENCE_HEADER};

use super::refusal::Refusal;
use super::request::invalid;
use super::service::Service;

/// Headers that restrict a request, and that no write evaluates.
const NEVER_ON_A_WRITE: [&str; 6] =
    ["content-range", "range", "if-range", "if-modified-since", "if-unmodified-since", "if"];

/// Refuses a write with a parameter or header that it would ignore: its sender relies on a restriction that would
/// not hold. Every route is covered unless it is excepted here.
pub(super) fn refuse_ignored<B>(request: &Request<B>, route: &str) -> Result<(), Refusal> {
    let is_write = matches!(*request.method(), Method::PUT | Method::POST | Method::DELETE);
    // A query is posted only for the size of its vectors.
    if !is_write || matches!(route, "/v1/similar" | "/v1/nearest" | "/v1/conflict" | "/v1/contract-check") {
        return Ok(());
    }
    if let Some(query) = request.uri().query().filter(|query| !query.is_empty()) {
        let name = query.split(['=', '&']).next().unwrap_or_default();
        return Err(invalid("query", format!("unknown parameter `{name}`: a write takes no parameters")));
    }
    for name in request.headers().keys() {
        if NEVER_ON_A_WRITE.contains(&name.as_str()) {
            return Err(invalid(name.as_str(), "not supported on a write"));
        }
        // These writes carry the next epoch, so a retry is not the same changeset.
        if (name == CLIENT_ID_HEADER || name == SEQUENCE_HEADER)
            && matches!(route, "/v1/codebook" | "/v1/codebook/train" | "/v1/contract/{name}")
        {
            return Err(invalid(name.as_str(), "changes of the codebook and the contract take no session"));
        }
        if (name == CLIENT_ID_HEADER || name == SEQUENCE_HEADER) && route.starts_with("/v1/crdt") {
            return Err(invalid(
                name.as_str(),
                "the CRDT store takes no session; a write can send idempotency-key",
            ));
        }
        if (name == IF_MATCH || name == IF_NONE_MATCH)
            && !matches!(route, "/v1/kv/{key}" | "/v1/vectors/{key}")
        {
            return Err(invalid(
                name.as_str(),
                "the only writes that support it are PUT and DELETE of a key",
            ));
        }
    }
    Ok(())
}

/// The part of an entity tag that depends on the value.
#[derive(Debug)]
pub(super) struct Fingerprint(String);

impl Fingerprint {
    pub(super) fn of(value: &[u8]) -> Self {
        Self(hex(&sha256(&[value])[..16]))
    }

    /// The entity tag of the value as the block at `written` wrote it. The height alone would not do: one block can
    /// write a key twice, and heights are used again after a restore.
    pub(super) fn tag(&self, written: Height) -> String {
        format!("\"{written}-{}\"", self.0)
    }
}

/// The value of `If-Match` or `If-None-Match`.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Tags {
    /// `*`: any value.
    Any,
    /// Tags with their quotes, each with whether it is weak.
    List(Vec<(String, bool)>),
}

impl Tags {
    fn of(headers: &HeaderMap, name: &HeaderName) -> Result<Option<Self>, Refusal> {
        if !headers.contains_key(name) {
            return Ok(None);
        }
        let lines: Result<Vec<&str>, _> = headers.get_all(name).iter().map(|line| line.to_str()).collect();
        let tags = lines.ok().and_then(|lines| Self::parse(&lines.join(",")));
        tags.map(Some).ok_or_else(|| invalid(name.as_str(), "expected * or entity tags in double quotes"))
    }

    fn parse(text: &str) -> Option<Self> {
        if text == "*" {
            return Some(Self::Any);
        }
        let (mut rest, mut tags) = (text, Vec::new());
        loop {
            rest = rest.trim_start_matches([' ', '\t', ',']);
            if rest.is_empty() {
                return (!tags.is_empty()).then_some(Self::List(tags));
            }
            let weak = rest.strip_prefix("W/");
            let (tag, after) = weak.unwrap_or(rest).strip_prefix('"')?.split_once('"')?;
            tags.push((format!("\"{tag}\""), weak.is_some()));
            rest = after;
        }
    }

    fn matches(&self, current: Option<&str>, weak_too: bool) -> bool {
        current.is_some_and(|current| match self {
            Self::Any => true,
            Self::List(tags) => tags.iter().any(|(tag, is_weak)| tag == current && (weak_too || !is_weak)),
        })
    }
}

/// The conditions of a request on a key. Their argument is the key's entity tag, or `None` if it has no value.
#[derive(Debug)]
pub(super) struct Preconditions {
    pub(super) if_match: Option<Tags>,
    pub(super) if_none_match: Option<Tags>,
}

impl Preconditions {
    pub(super) fn match_holds(&self, current: Option<&str>) -> bool {
        self.if_match.as_ref().is_none_or(|tags| tags.matches(current, false))
    }

    pub(super) fn none_match_holds(&self, current: Option<&str>) -> bool {
        self.if_none_match.as_ref().is_none_or(|tags| !tags.matches(current, true))
    }
}

impl FromRequestParts<Arc<Service>> for Preconditions {
    type Rejection = Refusal;

    async fn from_request_parts(parts: &mut Parts, _: &Arc<Service>) -> Result<Self, Refusal> {
        let if_match = Tags::of(&parts.headers, &IF_MATCH)?;
        Ok(Self { if_match, if_none_match: Tags::of(&parts.headers, &IF_NONE_MATCH)? })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_of_tags_are_parsed_and_anything_else_is_refused() {
        let list = Tags::List(vec![("\"a,b\"".to_owned(), false), ("\"\"".to_owned(), true)]);
        assert_eq!(Tags::parse("\"a,b\" ,, W/\"\""), Some(list));
        assert_eq!(Tags::parse("*"), Some(Tags::Any));
        for bad in ["", ",", "a", "\"a", "w/\"a\"", "*,\"a\"", "\"a\",*", "\"a\"b"] {
            assert_eq!(Tags::parse(bad), None, "{bad}");
        }
    }
}
