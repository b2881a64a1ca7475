//! HTTP response framing: finds the end of the header and of the body (RFC 9112, sections 6.3 and 7.1). Does
//! no I/O.

use std::io::{self, ErrorKind};
use std::mem::MaybeUninit;

use http::StatusCode;
use httparse::{EMPTY_HEADER, ParserConfig, Response, Status};

use crate::wire::HEIGHT_HEADER;

/// Most fields before or behind a body.
const MOST_FIELDS: usize = 100;

/// What a client needs of the head of an answer.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Head {
    pub(crate) status: StatusCode,
    /// Of the state that was read.
    pub(crate) height: Option<u64>,
    pub(crate) body: Rest,
    /// Whether the node takes another request after it.
    pub(crate) stays_open: bool,
}

impl Head {
    /// The head that the bytes begin with and its length, once all of it is there.
    pub(crate) fn parse(bytes: &[u8]) -> io::Result<Option<(Self, usize)>> {
        let mut fields = [const { MaybeUninit::uninit() }; MOST_FIELDS];
        let mut head = Response::new(&mut []);
        let parsed =
            ParserConfig::default().parse_response_with_uninit_headers(&mut head, bytes, &mut fields);
        let Status::Complete(len) = parsed.map_err(invalid)? else { return Ok(None) };
        let status = StatusCode::from_u16(head.code.unwrap_or_default()).map_err(invalid)?;
        let field = |name| {
            let named = head.headers.iter().filter(move |field| field.name.eq_ignore_ascii_case(name));
            named.flat_map(|field| field.value.split(|&byte| byte == b',')).map(<[u8]>::trim_ascii)
        };
        let lengths = field("content-length").map(|length| number(length).map(Rest::of_length));
        let codings = field("transfer-encoding")
            .map(|coding| coding.eq_ignore_ascii_case(b"chunked").then_some(Rest::ChunkSize));
        let mut said = lengths.chain(codings);
        let body = match (status.as_u16(), said.next(), said.next()) {
            (100..200 | 204 | 304, ..) => Rest::Nothing,
            (_, None, _) => Rest::UntilClosed,
            (_, Some(Some(body)), None) => body,
            _ => return Err(invalid("invalid or conflicting content-length and transfer-encoding headers")),
        };
        let closes = field("connection").any(|option| option.eq_ignore_ascii_case(b"close"));
        let stays_open = head.version == Some(1) && !closes && body != Rest::UntilClosed;
        let height = field(HEIGHT_HEADER).next().and_then(number);
        Ok(Some((Self { status, height, body, stays_open }, len)))
    }
}

/// What is still to come of a body.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Rest {
    Nothing,
    /// So many bytes.
    Bytes(u64),
    /// Whatever comes until the node hangs up.
    UntilClosed,
    /// The line before a chunk.
    ChunkSize,
    /// So many bytes of a chunk, and the end of their line.
    Chunk(u64),
    /// The fields behind the last chunk.
    Trailers,
}

impl Rest {
    const fn of_length(length: u64) -> Self {
        if length == 0 { Self::Nothing } else { Self::Bytes(length) }
    }

    /// Takes one step through bytes that have arrived, and appends those of them that are content. Says how many it has
    /// used: none where more have to arrive first.
    pub(crate) fn step(&mut self, arrived: &[u8], content: &mut Vec<u8>) -> io::Result<usize> {
        let mut take = |most: u64, then: fn(u64) -> Self| {
            let len = arrived.len().min(most.try_into().unwrap_or(usize::MAX));
            content.extend_from_slice(&arrived[..len]);
            (len, then(most - len as u64))
        };
        let (used, rest) = match *self {
            Self::Nothing => return Ok(0),
            Self::Bytes(left) => take(left, Self::of_length),
            Self::UntilClosed => take(u64::MAX, |_| Self::UntilClosed),
            // The library would take a line without a number for the last one.
            Self::ChunkSize if arrived.first().is_some_and(|first| !first.is_ascii_hexdigit()) => {
                return Err(invalid("a chunk has no size"));
            }
            Self::ChunkSize => match httparse::parse_chunk_size(arrived).map_err(invalid)? {
                Status::Complete((used, 0)) => (used, Self::Trailers),
                Status::Complete((used, size)) => (used, Self::Chunk(size)),
                Status::Partial => return Ok(0),
            },
            Self::Chunk(0) => match arrived.first_chunk() {
                Some(b"\r\n") => (2, Self::ChunkSize),
                Some(_) => return Err(invalid("a chunk is longer than its declared size")),
                None => return Ok(0),
            },
            Self::Chunk(left) => take(left, Self::Chunk),
            Self::Trailers => {
                match httparse::parse_headers(arrived, &mut [EMPTY_HEADER; MOST_FIELDS]).map_err(invalid)? {
                    Status::Complete((used, _)) => (used, Self::Nothing),
                    Status::Partial => return Ok(0),
                }
            }
        };
        *self = rest;
        Ok(used)
    }
}

fn number(digits: &[u8]) -> Option<u64> {
    str::from_utf8(digits).ok().filter(|digits| !digits.starts_with('+'))?.parse().ok()
}

fn invalid(reason: impl ToString) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, reason.to_string())
}
