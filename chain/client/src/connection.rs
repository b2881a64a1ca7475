//! HTTP/1.1 on one connection, one request at a time.
//!
//! The calling task does the I/O itself. A task per connection, with its channels, would cost as much as the
//! system calls.

use std::future::poll_fn;
use std::io::{self, ErrorKind};
use std::mem::MaybeUninit;
use std::net::SocketAddr;
use std::pin::{Pin, pin};
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWriteExt, ReadBuf};
use tokio::net::{TcpStream, lookup_host};
use tokio::task::coop::unconstrained;
use tokio::time::timeout;

use crate::endpoint::Endpoint;
use crate::framing::{Head, Rest};

/// Bytes that are read at once.
const READ_BYTES: usize = 32 << 10;
/// Most bytes that may have arrived without making sense: of a head, or between two parts of a body.
const MOST_UNREAD_BYTES: usize = 64 << 10;

/// A connection to a node. Whoever asks takes it, and gets it back only at the end of the answer: nobody can be given
/// the answer to another's question.
#[derive(Debug)]
pub(crate) struct Connection {
    stream: TcpStream,
    unread: Vec<u8>,
}

impl Connection {
    pub(crate) async fn open(endpoint: &Endpoint, within: Duration) -> io::Result<Self> {
        let addresses: Vec<_> = lookup_host(endpoint.host_and_port()).await?.collect();
        Self::to_any(&addresses, within).await
    }

    /// Tries the addresses of a host in turn, each for its share of the time: one of them may swallow what is sent to it.
    pub(crate) async fn to_any(addresses: &[SocketAddr], within: Duration) -> io::Result<Self> {
        let mut stream = Err(ErrorKind::AddrNotAvailable.into());
        for address in addresses {
            let connected = timeout(within / addresses.len() as u32, TcpStream::connect(address)).await;
            stream = connected.unwrap_or_else(|late| Err(late.into()));
            if stream.is_ok() {
                break;
            }
        }
        let stream = stream?;
        stream.set_nodelay(true)?;
        Ok(Self { stream, unread: Vec::new() })
    }

    /// Whether the node has neither hung up nor said anything unasked, as far as the runtime has seen.
    pub(crate) fn is_quiet(&mut self) -> bool {
        let mut nobody = Context::from_waker(Waker::noop());
        self.unread.is_empty() && pin!(unconstrained(self.receive())).poll(&mut nobody).is_pending()
    }

    /// Sends a request, and returns when its answer begins.
    pub(crate) async fn ask(mut self, request: Vec<u8>) -> io::Result<Body> {
        // A node that refuses a long body says why, and hangs up before all of it is sent.
        let sent = self.stream.write_all(&request).await;
        drop(request);
        match self.head().await {
            Ok(head) => Ok(Body { head, rest: head.body, connection: self }),
            Err(error) => Err(sent.err().unwrap_or(error)),
        }
    }

    async fn head(&mut self) -> io::Result<Head> {
        while self.receive().await? {
            while let Some((head, len)) = Head::parse(&self.unread)? {
                self.unread.drain(..len);
                if !head.status.is_informational() {
                    return Ok(head);
                }
            }
        }
        Err(closed())
    }

    /// Waits for more bytes; `false` where the node has hung up.
    async fn receive(&mut self) -> io::Result<bool> {
        if self.unread.len() > MOST_UNREAD_BYTES {
            return Err(io::Error::new(ErrorKind::InvalidData, "the response header is too large"));
        }
        poll_fn(|cx| {
            // On the stack, which is in the caches as the buffers of a thousand connections would not be.
            let mut room = [const { MaybeUninit::uninit() }; READ_BYTES];
            let mut read = ReadBuf::uninit(&mut room);
            ready!(Pin::new(&mut self.stream).poll_read(cx, &mut read))?;
            self.unread.extend_from_slice(read.filled());
            Poll::Ready(Ok(!read.filled().is_empty()))
        })
        .await
    }
}

/// The body of an answer, as it comes.
#[derive(Debug)]
pub(crate) struct Body {
    pub(crate) head: Head,
    rest: Rest,
    connection: Connection,
}

impl Body {
    /// Appends the next part; `false` at the end. Nothing is lost when this is dropped and called again.
    pub(crate) async fn read(&mut self, bytes: &mut Vec<u8>) -> io::Result<bool> {
        let start = bytes.len();
        while bytes.len() == start && self.rest != Rest::Nothing {
            let used = self.rest.step(&self.connection.unread, bytes)?;
            self.connection.unread.drain(..used);
            if used == 0 && !self.connection.receive().await? {
                return if self.rest == Rest::UntilClosed { Ok(false) } else { Err(closed()) };
            }
        }
        Ok(bytes.len() > start)
    }

    /// The connection, if it is fit for another request.
    pub(crate) fn into_connection(mut self) -> Option<Connection> {
        self.connection.unread.shrink_to_fit();
        (self.head.stays_open && self.rest == Rest::Nothing).then_some(self.connection)
    }
}

fn closed() -> io::Error {
    io::Error::new(ErrorKind::UnexpectedEof, "the connection closed before the response was complete")
}
