//! HTTP/1.1 on one connection: a request, then its answer.
//!
//! `ureq-proto` knows the protocol and no socket. So the task that asks writes and reads by itself: a task for each
//! connection, and the channels to and from it, would cost as much as the system calls.

use std::future::poll_fn;
use std::io::{self, ErrorKind};
use std::mem::MaybeUninit;
use std::pin::{Pin, pin};
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;

use http::{Request, Response};
use tokio::io::{AsyncRead, AsyncWriteExt, ReadBuf};
use tokio::net::{TcpStream, lookup_host};
use tokio::task::coop::unconstrained;
use tokio::time::timeout;
use ureq_proto::client::state::{RecvBody, RecvResponse};
use ureq_proto::client::{Call, RecvBodyResult, RecvResponseResult, SendRequestResult};

use crate::endpoint::Endpoint;

/// Bytes that are read at once.
const READ_BYTES: usize = 32 << 10;
/// Most bytes that may have arrived without making sense: of a head, or between two parts of a body.
const MOST_UNREAD_BYTES: usize = 64 << 10;

/// A request as it is sent, and what reads its answer.
#[derive(Debug)]
pub(crate) struct Question {
    bytes: Vec<u8>,
    call: Call<RecvResponse>,
}

impl Question {
    /// `head` names the host, and the length of the body where the method has one.
    pub(crate) fn new(head: Request<()>, body: &[u8]) -> io::Result<Self> {
        let target = head.uri().path_and_query().map_or(0, |target| target.as_str().len());
        let fields = head.headers().iter().map(|(name, value)| name.as_str().len() + value.len() + 4);
        let room = "OPTIONS / HTTP/1.1\r\n\r\n".len() + target + fields.sum::<usize>();
        let mut bytes = Vec::with_capacity(room + body.len());
        bytes.resize(room, 0);
        let mut call = Call::new(head).map_err(io::Error::other)?.proceed();
        let written = call.write(&mut bytes).map_err(io::Error::other)?;
        bytes.truncate(written);
        let call = match call.proceed().map_err(io::Error::other)? {
            Some(SendRequestResult::RecvResponse(call)) => Some(call),
            Some(SendRequestResult::SendBody(mut call)) => {
                bytes.extend_from_slice(body);
                call.consume_direct_write(body.len()).map_err(io::Error::other)?;
                call.proceed()
            }
            _ => None,
        };
        Ok(Self { bytes, call: call.ok_or(ErrorKind::InvalidInput)? })
    }
}

/// A connection to a node. Whoever asks takes it, and gets it back only at the end of the answer: nobody can be given
/// the answer to another's question.
#[derive(Debug)]
pub(crate) struct Connection {
    stream: TcpStream,
    unread: Vec<u8>,
}

impl Connection {
    /// Tries the addresses of a host in turn, each for its share of the time: one of them may swallow what is sent to it.
    pub(crate) async fn open(endpoint: &Endpoint, within: Duration) -> io::Result<Self> {
        let addresses: Vec<_> = lookup_host(endpoint.host_and_port()).await?.collect();
        let mut stream = Err(ErrorKind::AddrNotAvailable.into());
        for address in &addresses {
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
    pub(crate) async fn ask(mut self, Question { bytes, mut call }: Question) -> io::Result<Response<Body>> {
        // A node that refuses a long body says why, and hangs up before all of it is sent.
        let sent = self.stream.write_all(&bytes).await;
        drop(bytes);
        let head = match self.head(&mut call).await {
            Ok(head) => head,
            Err(error) => return Err(sent.err().unwrap_or(error)),
        };
        let (rest, stays_open) = match call.proceed() {
            Some(RecvResponseResult::RecvBody(call)) => (Some(call), false),
            Some(RecvResponseResult::Cleanup(call)) => (None, !call.must_close_connection()),
            Some(RecvResponseResult::Redirect(_)) | None => (None, false),
        };
        Ok(head.map(|()| Body { connection: self, rest, stays_open }))
    }

    async fn head(&mut self, call: &mut Call<RecvResponse>) -> io::Result<Response<()>> {
        let mut used = 0;
        loop {
            if used == 0 && !self.receive().await? {
                return Err(closed());
            }
            let head;
            (used, head) = call.try_response(&self.unread, false).map_err(io::Error::other)?;
            self.unread.drain(..used);
            if let Some(head) = head {
                return Ok(head);
            }
        }
    }

    /// Waits for more bytes; `false` where the node has hung up.
    async fn receive(&mut self) -> io::Result<bool> {
        if self.unread.len() > MOST_UNREAD_BYTES {
            return Err(io::Error::new(ErrorKind::InvalidData, "a head that does not end"));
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
    connection: Connection,
    /// What reads it, until it has ended.
    rest: Option<Call<RecvBody>>,
    /// Whether it has ended, and the node takes another request.
    stays_open: bool,
}

impl Body {
    /// Appends the next part; `false` at the end. Nothing is lost when this is dropped and called again.
    pub(crate) async fn read(&mut self, bytes: &mut Vec<u8>) -> io::Result<bool> {
        let start = bytes.len();
        while bytes.len() == start
            && let Some(call) = &mut self.rest
        {
            let unread = &mut self.connection.unread;
            bytes.resize(start + unread.len(), 0);
            let read = call.read(unread, &mut bytes[start..]);
            bytes.truncate(start + read.as_ref().map_or(0, |&(_, made)| made));
            let (used, _) = read.map_err(io::Error::other)?;
            unread.drain(..used);
            let ends_with_connection = matches!(call.body_mode(), ureq_proto::BodyMode::CloseDelimited);
            if call.can_proceed() && !ends_with_connection {
                self.end();
            } else if used == 0 && !self.connection.receive().await? {
                if !ends_with_connection {
                    return Err(closed());
                }
                self.end();
            }
        }
        Ok(bytes.len() > start)
    }

    fn end(&mut self) {
        self.stays_open = match self.rest.take().and_then(|call| call.proceed()) {
            Some(RecvBodyResult::Cleanup(call)) => !call.must_close_connection(),
            Some(RecvBodyResult::Redirect(call)) => !call.must_close_connection(),
            None => false,
        };
    }

    /// The connection, if it is fit for another request.
    pub(crate) fn into_connection(mut self) -> Option<Connection> {
        self.connection.unread.shrink_to_fit();
        self.stays_open.then_some(self.connection)
    }
}

fn closed() -> io::Error {
    io::Error::new(ErrorKind::UnexpectedEof, "the connection was closed before the answer was complete")
}
