//! A request and its HTTP/1.1 encoding.

use std::io::{self, ErrorKind};

use http::Method;

use crate::endpoint::Endpoint;
use crate::wire::{CLIENT_ID_HEADER, SEQUENCE_HEADER};

/// Room for the head of a request, but for its target.
const HEAD_BYTES: usize = 192;

/// What is asked.
#[derive(Debug, Clone)]
pub(crate) struct Request {
    pub(crate) method: Method,
    /// Path and query, percent-encoded.
    pub(crate) target: String,
    pub(crate) body: Vec<u8>,
    pub(crate) content_type: Option<&'static str>,
    /// Session and number of a write.
    pub(crate) session: Option<(String, u64)>,
    /// The admin token.
    pub(crate) token: Option<String>,
    /// Whether it changes nothing.
    pub(crate) is_read: bool,
    /// Whether to try each node only once, because an unreachable node is itself the result.
    pub(crate) once_per_node: bool,
    /// Whether a node has to read much of the chain, and does so even if nobody waits any more: it has minutes.
    pub(crate) is_search: bool,
}

impl Request {
    pub(crate) fn read(target: String) -> Self {
        Self {
            method: Method::GET,
            target,
            body: Vec::new(),
            content_type: None,
            session: None,
            token: None,
            is_read: true,
            once_per_node: false,
            is_search: false,
        }
    }

    /// As it is sent to a node.
    pub(crate) fn to_bytes(&self, to: &Endpoint) -> io::Result<Vec<u8>> {
        let mut head = String::with_capacity(HEAD_BYTES + self.target.len() + self.body.len());
        head.extend([self.method.as_str(), " ", &self.target, " HTTP/1.1\r\n"]);
        let mut field = |name: &str, value: &str| head.extend([name, ": ", value, "\r\n"]);
        field("host", to.authority());
        if matches!(self.method, Method::PUT | Method::POST) {
            field("content-length", &self.body.len().to_string());
        }
        if let Some(content_type) = self.content_type {
            field("content-type", content_type);
        }
        if let Some((client, sequence)) = &self.session {
            field(CLIENT_ID_HEADER, one_line("the client id", client)?);
            field(SEQUENCE_HEADER, &sequence.to_string());
        }
        if let Some(token) = &self.token {
            field("authorization", &format!("Bearer {}", one_line("the admin token", token)?));
        }
        let mut bytes = (head + "\r\n").into_bytes();
        bytes.extend_from_slice(&self.body);
        Ok(bytes)
    }

    /// Whether doing it twice is doing it once.
    pub(crate) const fn is_repeatable(&self) -> bool {
        self.is_read || self.session.is_some()
    }
}

/// Somebody else's text, if it can be the value of a field.
fn one_line<'t>(what: &str, text: &'t str) -> io::Result<&'t str> {
    match text.bytes().any(|byte| byte.is_ascii_control()) {
        true => Err(io::Error::new(ErrorKind::InvalidInput, format!("{what} has a control character"))),
        false => Ok(text),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn neither_a_token_nor_a_session_can_begin_a_line_of_its_own() {
        let text = |token: &str, client: &str| {
            let (token, session) = (Some(token.to_owned()), Some((client.to_owned(), 7)));
            let request = Request { token, session, ..crate::client::put("a b", b"value".to_vec()) };
            request
                .to_bytes(&"http://h:1".parse().unwrap())
                .ok()
                .map(|bytes| String::from_utf8(bytes).unwrap())
        };
        let expected = "PUT /v1/kv/a%20b HTTP/1.1\r\nhost: h:1\r\ncontent-length: 5\r\n\
                        content-type: application/octet-stream\r\nx-client-id: 3\r\nx-sequence: 7\r\n\
                        authorization: Bearer t\r\n\r\nvalue";
        assert_eq!(text("t", "3").unwrap(), expected);
        assert_eq!([text("t\r\nx: y", "3"), text("t", "3\nx: y")], [None, None]);
    }
}
