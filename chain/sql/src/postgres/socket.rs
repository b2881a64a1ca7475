//! Messages on a byte stream, with limits on their size and on the time that they take.

use std::time::Duration;

use bytes::{Buf, BytesMut};
use pgwire::messages::response::{ErrorResponse, NoticeResponse};
use pgwire::messages::{DecodeContext, Message, PgWireFrontendMessage, ProtocolVersion};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::sync::watch;
use tokio::time::{Instant, timeout, timeout_at};

use super::Options;
use crate::budget::Reservation;
use crate::error::{Error, SqlState};
use crate::session::Notice;

/// Most bytes of a message from a client that has logged in.
pub(super) const MAX_MESSAGE: usize = 8 << 20;
/// Most bytes of a message before that, as in PostgreSQL.
pub(super) const MAX_STARTUP_MESSAGE: usize = 10_000;
/// Output is sent once there is this much of it. Input is read in steps of the same size.
const BUFFER: usize = 32 << 10;
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// Why the handling of a message ended early.
#[derive(Debug)]
pub(super) enum Failure {
    /// The statement failed, and the connection goes on.
    Error(Error),
    /// The client is told, and the connection is closed.
    Fatal(Error),
    /// The client has gone, or does not read.
    Closed,
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        Self::Error(error)
    }
}

pub(super) type Outcome<T = ()> = Result<T, Failure>;

pub(super) fn violation(message: impl Into<String>) -> Error {
    Error::new(SqlState::PROTOCOL_VIOLATION, message)
}

pub(super) fn utf8(bytes: &[u8]) -> crate::error::Result<&str> {
    str::from_utf8(bytes).map_err(|error| {
        let byte = bytes[error.valid_up_to()];
        let message = format!("invalid byte sequence for encoding \"UTF8\": 0x{byte:02x}");
        Error::new(SqlState::CHARACTER_NOT_IN_REPERTOIRE, message)
    })
}

pub(super) trait Stream: AsyncRead + AsyncWrite + Unpin + Send {}

impl<S: AsyncRead + AsyncWrite + Unpin + Send> Stream for S {}

pub(super) struct Socket {
    stream: Box<dyn Stream>,
    input: BytesMut,
    /// The bytes of a refused message that are still to be dropped.
    skipping: usize,
    output: BytesMut,
    idle_timeout: Duration,
    write_timeout: Duration,
    stopped: watch::Receiver<bool>,
    /// Covers the last message, if it was large.
    pub(super) memory: Reservation,
    /// The client's own limit on being idle, and its code.
    pub(super) idle_limit: Option<(Duration, SqlState)>,
}

impl Socket {
    pub(super) fn new(stream: Box<dyn Stream>, options: &Options, stopped: watch::Receiver<bool>) -> Self {
        let Options { idle_timeout, write_timeout, .. } = *options;
        Self {
            stream,
            input: BytesMut::new(),
            skipping: 0,
            output: BytesMut::new(),
            idle_timeout,
            write_timeout,
            stopped,
            memory: Reservation::default(),
            idle_limit: None,
        }
    }

    /// The type of the next message, if it has begun to arrive.
    pub(super) fn next_tag(&self) -> Option<u8> {
        self.input.first().copied()
    }

    /// Waits for the next message to begin, and returns its type.
    pub(super) async fn await_tag(&mut self) -> Outcome<u8> {
        self.fill(1, self.deadline()).await.map(|()| self.input[0])
    }

    /// The stream, for a TLS handshake.
    pub(super) fn into_stream(self) -> Box<dyn Stream> {
        self.stream
    }

    /// Reads one of the first messages, which have no type byte. It has at least eight bytes.
    pub(super) async fn read_startup(&mut self) -> Outcome<BytesMut> {
        let deadline = self.deadline();
        self.fill(4, deadline).await?;
        let length = (&self.input[..]).get_u32() as usize;
        if !(8..=MAX_STARTUP_MESSAGE).contains(&length) {
            let error = violation("invalid length of startup packet");
            return Err(Failure::Fatal(error.with_hint("This port speaks the PostgreSQL protocol.")));
        }
        self.fill(length, deadline).await?;
        Ok(self.input.split_to(length))
    }

    /// Reads a message and returns it with its type. One that is too long or malformed is consumed all the same, so
    /// that the connection can go on. It can also go on if this future is dropped.
    pub(super) async fn read(
        &mut self,
        limit: usize,
    ) -> Outcome<(u8, crate::error::Result<PgWireFrontendMessage>)> {
        let deadline = self.deadline();
        self.memory.clear();
        self.fill(5, deadline).await?;
        let (tag, length) = (self.input[0], (&self.input[1..]).get_i32());
        if !b"BCDEFHPQSXcdfp".contains(&tag) {
            return Err(Failure::Fatal(violation(format!("invalid frontend message type {tag}"))));
        }
        let Some(length) = usize::try_from(length).ok().filter(|&length| length >= 4) else {
            return Err(Failure::Fatal(violation("invalid message length")));
        };
        if length > limit {
            self.skip(length + 1, deadline).await?;
            let message = format!("the message has {length} bytes, and the limit is {limit}");
            return Ok((tag, Err(Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message))));
        }
        // The buffer, which doubles as it grows, and the decoded message.
        if let Err(error) = self.memory.resize(3 * length.saturating_sub(BUFFER)) {
            return self.skip(length + 1, deadline).await.map(|()| (tag, Err(error)));
        }
        self.fill(length + 1, deadline).await?;
        let frame = self.input.split_to(length + 1);
        if length > 2 * BUFFER {
            // The rest would keep the large buffer alive.
            self.input = self.input[..].into();
        }
        Ok((tag, decode(frame)))
    }

    fn idle(&self) -> (Duration, SqlState) {
        self.idle_limit
            .filter(|(limit, _)| *limit < self.idle_timeout)
            .unwrap_or((self.idle_timeout, SqlState("57P05")))
    }

    fn deadline(&self) -> Instant {
        Instant::now() + self.idle().0.min(Duration::from_secs(u32::MAX.into()))
    }

    async fn skip(&mut self, length: usize, deadline: Instant) -> Outcome {
        self.skipping = length;
        self.fill(0, deadline).await
    }

    /// Waits for this many bytes. The buffer grows with what arrives, not with what is announced.
    async fn fill(&mut self, length: usize, deadline: Instant) -> Outcome {
        loop {
            let skipped = self.skipping.min(self.input.len());
            self.input.advance(skipped);
            self.skipping -= skipped;
            if self.skipping == 0 && self.input.len() >= length {
                return Ok(());
            }
            if self.input.capacity() - self.input.len() < BUFFER / 8 {
                self.input.reserve(BUFFER);
            }
            let read = tokio::select! {
                biased;
                _ = self.stopped.wait_for(|stopped| *stopped) => {
                    return Err(Failure::Fatal(Error::new(SqlState::ADMIN_SHUTDOWN, "the server is shutting down")));
                }
                read = timeout_at(deadline, self.stream.read_buf(&mut self.input)) => read,
            };
            match read {
                Ok(Ok(1..)) => {}
                Ok(_) => return Err(Failure::Closed),
                Err(_) => {
                    let message = format!("the connection was idle for {:?}", self.idle().0);
                    return Err(Failure::Fatal(Error::new(self.idle().1, message)));
                }
            }
        }
    }

    /// Queues a message.
    pub(super) fn send(&mut self, message: &impl Message) -> Outcome {
        let start = self.output.len();
        message.encode(&mut self.output).map_err(|error| {
            self.output.truncate(start);
            Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, format!("cannot send the response: {error}")).into()
        })
    }

    /// Queues the answer to a request for encryption.
    pub(super) fn send_byte(&mut self, byte: u8) {
        self.output.extend_from_slice(&[byte]);
    }

    pub(super) fn send_error(&mut self, severity: &str, error: &Error) -> Outcome {
        let mut fields = fields(severity, error.state, &error.message);
        fields.extend(error.hint.as_deref().map(|hint| (b'H', c_string(hint))));
        fields.extend(error.position.map(|position| (b'P', position.to_string())));
        self.send(&ErrorResponse::new(fields))
    }

    pub(super) fn send_notice(&mut self, notice: &Notice) -> Outcome {
        let severity = if notice.is_warning { "WARNING" } else { "NOTICE" };
        self.send(&NoticeResponse::new(fields(severity, notice.state, &notice.message)))
    }

    pub(super) async fn flush_if_full(&mut self) -> Outcome {
        if self.output.len() < BUFFER { Ok(()) } else { self.flush().await }
    }

    pub(super) async fn flush(&mut self) -> Outcome {
        let is_large = self.output.len() > 4 * BUFFER;
        let write = async {
            self.stream.write_all_buf(&mut self.output).await?;
            self.stream.flush().await
        };
        timeout(self.write_timeout, write).await.ok().and_then(Result::ok).ok_or(Failure::Closed)?;
        if is_large {
            self.output = BytesMut::new();
        }
        Ok(())
    }

    /// Tells the client why the connection ends, if it still listens.
    pub(super) async fn close(mut self, failure: Failure) {
        if let Failure::Error(error) | Failure::Fatal(error) = failure {
            let _ = self.send_error("FATAL", &error);
        }
        // Without the end of the TLS session, libpq reports a cancel request as failed.
        let close = async {
            self.stream.write_all_buf(&mut self.output).await?;
            self.stream.shutdown().await
        };
        let _ = timeout(CLOSE_TIMEOUT, close).await;
    }
}

fn fields(severity: &str, state: SqlState, message: &str) -> Vec<(u8, String)> {
    vec![
        (b'S', severity.into()),
        (b'V', severity.into()),
        (b'C', state.to_string()),
        (b'M', c_string(message)),
    ]
}

/// A message may quote a key, and a zero byte in it would end the field. It may also quote a name of any length.
fn c_string(text: &str) -> String {
    text[..text.floor_char_boundary(BUFFER)].replace('\0', "\\0")
}

pub(super) fn context() -> DecodeContext {
    let mut context = DecodeContext::default();
    context.protocol_version = ProtocolVersion::PROTOCOL3_0;
    context.awaiting_frontend_ssl = false;
    context.awaiting_frontend_startup = false;
    context
}

/// Decodes one whole message.
fn decode(mut frame: BytesMut) -> crate::error::Result<PgWireFrontendMessage> {
    // pgwire would replace invalid UTF-8 in a statement, and so store other text than the client sent.
    let strings = match frame[0] {
        b'Q' => 1,
        b'P' => 2,
        b'F' => return Err(Error::unsupported("the function call message", "Send a statement.")),
        _ => 0,
    };
    let mut parts = frame[5..].split_inclusive(|&byte| byte == 0);
    for _ in 0..strings {
        let string = parts.next().filter(|part| part.ends_with(&[0]));
        utf8(string.ok_or_else(|| violation("invalid string in message"))?)?;
    }
    match PgWireFrontendMessage::decode(&mut frame, &context()) {
        Ok(message) => message.ok_or_else(|| violation("incomplete message")),
        Err(error) => Err(violation(format!("invalid message format: {error}"))),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn any_body_is_decoded_or_refused(
            tag in prop::sample::select(&b"BCDEFHPQSXcdfp"[..]),
            body in prop::collection::vec(prop_oneof![0..3_u8, any::<u8>()], 0..24),
        ) {
            let frame = [&[tag][..], &(body.len() as u32 + 4).to_be_bytes(), &body].concat();
            if let Err(error) = decode(frame[..].into()) {
                prop_assert!(["08P01", "22021", "0A000"].contains(&error.state.0), "{error}");
            }
        }
    }
}
