//! A write timeout for connections. The header and body timeouts cover only input, so without it a client
//! that never reads its response would hold its connection forever.

use std::future::Future;
use std::io::{self, ErrorKind, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Instant, Sleep, sleep};

/// Head and body of an answer that is no longer are sooner copied together than written as two slices.
const MOST_JOINED_BYTES: usize = 2 << 10;

/// A stream whose writes fail after making no progress for the length of the timeout.
#[derive(Debug)]
pub(super) struct WriteTimeout<S> {
    stream: S,
    deadline: Duration,
    timer: Pin<Box<Sleep>>,
    waiting: bool,
}

impl<S> WriteTimeout<S> {
    pub(super) fn new(stream: S, deadline: Duration) -> Self {
        Self { stream, deadline, timer: Box::pin(sleep(deadline)), waiting: false }
    }

    /// Returns the result of a write, and starts the timeout when a write first blocks.
    fn watch<T>(&mut self, cx: &mut Context<'_>, written: Poll<io::Result<T>>) -> Poll<io::Result<T>> {
        if written.is_ready() {
            self.waiting = false;
            return written;
        }
        if !self.waiting {
            self.waiting = true;
            self.timer.as_mut().reset(Instant::now() + self.deadline);
        }
        ready!(self.timer.as_mut().poll(cx));
        Poll::Ready(Err(ErrorKind::TimedOut.into()))
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for WriteTimeout<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(cx, buffer)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for WriteTimeout<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.stream).poll_write(cx, bytes);
        self.watch(cx, written)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        if slices.iter().map(|slice| slice.len()).sum::<usize>() <= MOST_JOINED_BYTES {
            let mut joined = [0; MOST_JOINED_BYTES];
            let len = io::Write::write_vectored(&mut joined.as_mut_slice(), slices)?;
            return self.poll_write(cx, &joined[..len]);
        }
        let written = Pin::new(&mut self.stream).poll_write_vectored(cx, slices);
        self.watch(cx, written)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let flushed = Pin::new(&mut self.stream).poll_flush(cx);
        self.watch(cx, flushed)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let shut = Pin::new(&mut self.stream).poll_shutdown(cx);
        self.watch(cx, shut)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    #[test]
    fn a_write_fails_when_nobody_takes_it_and_only_then() {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
        runtime.block_on(async {
            let (near, mut far) = tokio::io::duplex(8);
            let mut near = WriteTimeout::new(near, Duration::from_millis(50));
            near.write_all(&[1; 8]).await.unwrap();
            // The pipe is full; a reader makes room in time.
            let mut taken = [0; 12];
            let (written, read) = tokio::join!(near.write_all(&[2; 4]), far.read_exact(&mut taken));
            assert!(written.is_ok() && read.is_ok());
            near.write_all(&[3; 8]).await.unwrap();
            assert_eq!(near.write_all(&[4]).await.unwrap_err().kind(), ErrorKind::TimedOut);
        });
    }
}
