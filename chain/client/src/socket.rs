//! Opens the byte stream to a node: name resolution, TCP and, for `https://`, TLS.

use std::io::{self, ErrorKind, IoSlice};
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpStream, lookup_host};
use tokio::time::timeout;

use crate::credentials::Credentials;
use crate::endpoint::Endpoint;
use crate::tls;

/// A stream with or without TLS.
pub(crate) trait Stream: AsyncRead + AsyncWrite + Unpin + Send + Sync {}

impl<T: AsyncRead + AsyncWrite + Unpin + Send + Sync> Stream for T {}

pub(crate) async fn open(
    endpoint: &Endpoint,
    credentials: &Credentials,
    within: Duration,
) -> io::Result<Box<dyn Stream>> {
    let (host, port) = endpoint.host_and_port();
    // A token may be sent to `localhost` in the clear, so that name must not lead anywhere else.
    let allowed = |address: &SocketAddr| !endpoint.is_loopback() || address.ip().to_canonical().is_loopback();
    let addresses: Vec<_> = lookup_host((host, port)).await?.filter(allowed).collect();
    let socket = Socket(connect_to_any(&addresses, within).await?);
    if endpoint.is_https() {
        tls::connect(credentials.trust(), host, socket).await
    } else {
        Ok(Box::new(socket))
    }
}

/// Tries each address for its share of the time, since one of them may drop packets.
pub(crate) async fn connect_to_any(addresses: &[SocketAddr], within: Duration) -> io::Result<TcpStream> {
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
    Ok(stream)
}

/// A TCP stream that discards what is written after the other side has closed it.
///
/// A node that refuses a long body responds and closes before all of it is sent. hyper would stop at the failed
/// write and lose that response. If there is none, the next read reports the end of the connection.
struct Socket(TcpStream);

fn discard_if_closed(written: io::Result<usize>, len: usize) -> io::Result<usize> {
    match written {
        Err(error) if matches!(error.kind(), ErrorKind::BrokenPipe | ErrorKind::ConnectionReset) => Ok(len),
        other => other,
    }
}

impl AsyncRead for Socket {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_read(cx, buf)
    }
}

impl AsyncWrite for Socket {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(cx, buf).map(|written| discard_if_closed(written, buf.len()))
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let len = bufs.iter().map(|buf| buf.len()).sum();
        Pin::new(&mut self.0).poll_write_vectored(cx, bufs).map(|written| discard_if_closed(written, len))
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(cx)
    }
}
