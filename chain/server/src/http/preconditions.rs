//! The conditional headers of RFC 9110, and the refusal of whatever a write would ignore.

use axum::extract::FromRequestParts;
use axum::http::header::{IF_MATCH, IF_NONE_MATCH};
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderName, Method, Request};
use tensor_client::wire::{CLIENT_ID_HEADER, SEQUENCE_HEADER};

use super::api::Api;
use super::route::Route;
use crate::service::conditional::{Preconditions, Tags};
use crate::service::refusal::{Refusal, invalid};

/// Headers that restrict a request, and that no write evaluates.
const NEVER_ON_A_WRITE: [&str; 6] =
    ["content-range", "range", "if-range", "if-modified-since", "if-unmodified-since", "if"];

/// Refuses a write with a parameter or header that it would ignore: its sender relies on a restriction that would
/// not hold.
pub(super) fn refuse_ignored<B>(request: &Request<B>, route: &Route) -> Result<(), Refusal> {
    let is_write = matches!(*request.method(), Method::PUT | Method::POST | Method::DELETE);
    if !is_write || route.is_query {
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
        if let Some(why) = route.no_session.filter(|_| name == CLIENT_ID_HEADER || name == SEQUENCE_HEADER) {
            return Err(invalid(name.as_str(), why));
        }
        if (name == IF_MATCH || name == IF_NONE_MATCH) && !route.is_conditional {
            return Err(invalid(
                name.as_str(),
                "the only writes that support it are PUT and DELETE of a key",
            ));
        }
    }
    Ok(())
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
}

impl FromRequestParts<Api> for Preconditions {
    type Rejection = Refusal;

    async fn from_request_parts(parts: &mut Parts, _: &Api) -> Result<Self, Refusal> {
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
