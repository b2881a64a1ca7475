//! One HTTP/1.1 connection of hyper's, one request at a time.
//!
//! The task that sends a request also polls the connection. That saves a task and its wake-ups for each
//! request, and dropping a request closes its connection at once.

use std::error::Error;
use std::fmt;
use std::future::poll_fn;
use std::io;
use std::pin::{Pin, pin};
use std::task::{Context, Poll, Waker};

use bytes::Bytes;
use http::StatusCode;
use http_body_util::Full;
use hyper::body::{Body as _, Incoming};
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use tokio::task::coop::unconstrained;

use crate::socket::Stream;
use crate::wire::{HEIGHT_HEADER, SHARD_HEADER};

/// Limit of a response's header, and of the read buffer.
const MAX_BUFFER_BYTES: usize = 128 << 10;

/// A connection to a node. A request takes it, and returns it only at the end of the response, so no caller can
/// receive another's response.
pub(crate) struct Connection {
    sender: http1::SendRequest<Full<Bytes>>,
    /// Does the I/O when it is polled. `None` once the connection has ended.
    driver: Option<Box<Driver>>,
}

type Driver = http1::Connection<TokioIo<Box<dyn Stream>>, Full<Bytes>>;

/// Why a request got no response.
#[derive(Debug)]
pub(crate) struct SendError {
    /// If false, no byte of the request was written.
    pub(crate) may_be_sent: bool,
    pub(crate) reason: String,
}

impl Connection {
    pub(crate) async fn over(stream: Box<dyn Stream>) -> io::Result<Self> {
        let handshake = http1::Builder::new().max_buf_size(MAX_BUFFER_BYTES).handshake(TokioIo::new(stream));
        let (sender, driver) = handshake.await.map_err(io::Error::other)?;
        Ok(Self { sender, driver: Some(Box::new(driver)) })
    }

    /// Whether it can take a request: as far as the runtime has seen, the node has neither closed it nor sent
    /// anything since the last response.
    pub(crate) fn is_idle(&mut self) -> bool {
        let Some(driver) = &mut self.driver else { return false };
        if pin!(unconstrained(&mut **driver)).poll(&mut Context::from_waker(Waker::noop())).is_ready() {
            self.driver = None;
        }
        self.driver.is_some() && self.sender.is_ready()
    }

    /// Sends a request, and returns when the header of its response has arrived.
    pub(crate) async fn send(mut self, request: http::Request<Full<Bytes>>) -> Result<Body, SendError> {
        let mut response = pin!(self.sender.try_send_request(request));
        let response =
            drive(&mut self.driver, |cx| response.as_mut().poll(cx)).await.map_err(|mut failed| {
                // hyper returns the request only if it has not begun to write it.
                SendError {
                    may_be_sent: failed.take_message().is_none(),
                    reason: describe(&failed.into_error()),
                }
            })?;
        let height =
            response.headers().get(HEIGHT_HEADER).and_then(|value| value.to_str().ok()?.parse().ok());
        let shard = response.headers().get(SHARD_HEADER).and_then(|value| value.to_str().ok()?.parse().ok());
        let tag = response.headers().get(http::header::ETAG);
        let written =
            tag.and_then(|tag| tag.to_str().ok()?.strip_prefix('"')?.split_once('-')?.0.parse().ok());
        let head = Head { status: response.status(), height, shard, written };
        Ok(Body { head, incoming: response.into_body(), connection: self })
    }
}

impl fmt::Debug for Connection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Connection").field("open", &self.driver.is_some()).finish()
    }
}

/// Does the connection's I/O until `poll` is ready. Cancel-safe.
async fn drive<T>(driver: &mut Option<Box<Driver>>, mut poll: impl FnMut(&mut Context<'_>) -> Poll<T>) -> T {
    poll_fn(|cx| {
        // Without our waker, so that the driver does not wake the task that is already running.
        if let Poll::Ready(value) = poll(&mut Context::from_waker(Waker::noop())) {
            return Poll::Ready(value);
        }
        // hyper passes the driver's error on to the response or the body that is waiting.
        if driver.as_mut().is_some_and(|driver| Pin::new(&mut **driver).poll(cx).is_ready()) {
            *driver = None;
        }
        poll(cx)
    })
    .await
}

/// hyper's own messages omit their cause.
fn describe(error: &hyper::Error) -> String {
    match error.source() {
        _ if error.is_parse() => format!("{error} (a node that uses TLS needs an https:// endpoint)"),
        Some(cause) => format!("{error}: {cause}"),
        None => error.to_string(),
    }
}

/// What the client uses of a response's header.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Head {
    pub(crate) status: StatusCode,
    /// Height of the state that was read.
    pub(crate) height: Option<u64>,
    /// The shard that the height refers to.
    pub(crate) shard: Option<u16>,
    /// Height of the block that wrote the value, with which its entity tag starts.
    pub(crate) written: Option<u64>,
}

/// A response whose body is still arriving.
#[derive(Debug)]
pub(crate) struct Body {
    pub(crate) head: Head,
    incoming: Incoming,
    connection: Connection,
}

impl Body {
    /// Appends the next part, or returns `false` at the end. Cancel-safe.
    pub(crate) async fn read(&mut self, bytes: &mut Vec<u8>) -> io::Result<bool> {
        let Self { incoming, connection, .. } = self;
        while let Some(frame) =
            drive(&mut connection.driver, |cx| Pin::new(&mut *incoming).poll_frame(cx)).await
        {
            let frame = frame.map_err(|error| io::Error::other(describe(&error)))?;
            if let Some(data) = frame.data_ref().filter(|data| !data.is_empty()) {
                bytes.extend_from_slice(data);
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns the connection, if it can take another request.
    pub(crate) fn into_connection(mut self) -> Option<Connection> {
        self.connection.is_idle().then_some(self.connection)
    }
}
