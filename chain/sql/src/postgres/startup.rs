//! From a new socket to a session: TLS, cancel requests, the protocol version and the password.

use std::net::SocketAddr;
use std::sync::Arc;

use bytes::{Buf, BytesMut};
use pgwire::messages::startup::{
    Authentication, BackendKeyData, NegotiateProtocolVersion, SecretKey, Startup,
};
use pgwire::messages::{Message, PgWireFrontendMessage};
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::time::timeout;

use super::connection::Connection;
use super::settings::Settings;
use super::socket::{self, Failure, MAX_STARTUP_MESSAGE, Outcome, Socket, Stream, violation};
use super::{CancelKey, Event, Shared};
use crate::error::{Error, Result, SqlState};
use crate::session::Session;

const CANCEL_REQUEST: u32 = 80_877_102;
const SSL_REQUEST: u32 = 80_877_103;
const GSS_REQUEST: u32 = 80_877_104;
/// The first byte of a TLS handshake, from a client with `sslnegotiation=direct`.
const TLS_HANDSHAKE: u8 = 0x16;

/// A session's place among the server's connections, until it is dropped.
pub(super) struct Registration {
    pub(super) shared: Arc<Shared>,
    key: CancelKey,
}

impl Registration {
    fn new(shared: &Arc<Shared>, session: &Session) -> Result<Self> {
        let random =
            getrandom::u64().map_err(|error| Error::new(SqlState::INTERNAL_ERROR, error.to_string()))?;
        let key = ((random >> 33) as i32, random as i32);
        let (mut sessions, limit) = (shared.sessions(), shared.options.max_connections);
        if sessions.len() >= limit {
            let error = Error::new(
                SqlState::TOO_MANY_CONNECTIONS,
                format!("too many connections: the limit is {limit}"),
            );
            return Err(error.with_hint("Close idle connections, or connect to another node."));
        }
        sessions.insert(key, session.canceller());
        Ok(Self { shared: Arc::clone(shared), key })
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        self.shared.sessions().remove(&self.key);
    }
}

/// Returns `None` if the client was refused, has gone, or only came to cancel a statement.
pub(super) async fn connect(
    shared: Arc<Shared>,
    stream: TcpStream,
    peer: SocketAddr,
    stopped: watch::Receiver<bool>,
) -> Option<Connection> {
    let connect = async {
        let (mut socket, is_encrypted, packet) = negotiate(&shared, stream, stopped).await?;
        let login = async { log_in(&shared, &mut socket, packet?, peer, is_encrypted).await };
        match login.await {
            Ok((session, settings, registration)) => {
                Some(Connection::new(socket, session, settings, registration))
            }
            Err(failure) => {
                if let Failure::Error(error) | Failure::Fatal(error) = &failure {
                    shared.login.observe(Event::ConnectionRefused);
                    tracing::debug!(%peer, %error, "refused a PostgreSQL client");
                }
                socket.close(failure).await;
                None
            }
        }
    };
    timeout(shared.options.startup_timeout, connect).await.ok().flatten()
}

/// Answers requests for encryption. Returns whether the socket is encrypted, and the first other packet.
async fn negotiate(
    shared: &Shared,
    stream: TcpStream,
    mut stopped: watch::Receiver<bool>,
) -> Option<(Socket, bool, Outcome<BytesMut>)> {
    stream.set_nodelay(true).ok()?;
    let mut first = [0];
    tokio::select! {
        peeked = stream.peek(&mut first) => peeked.ok()?,
        _ = stopped.wait_for(|stopped| *stopped) => return None,
    };
    let wrap = |stream: Box<dyn Stream>| Socket::new(stream, &shared.options, stopped.clone());
    let mut socket = wrap(Box::new(stream));
    let (mut starts_tls, mut is_encrypted) = (first == [TLS_HANDSHAKE], false);
    loop {
        if starts_tls {
            socket = wrap(Box::new(shared.tls.as_ref()?.accept(socket.into_stream()).await.ok()?));
            is_encrypted = true;
        }
        let packet = socket.read_startup().await;
        starts_tls = match packet.as_ref().map(|packet| (&packet[4..]).get_u32()) {
            Ok(SSL_REQUEST) if !is_encrypted => shared.tls.is_some(),
            Ok(GSS_REQUEST) if !is_encrypted => false,
            _ => return Some((socket, is_encrypted, packet)),
        };
        // A client waits for the answer. Whatever came early was not encrypted, and may be from someone else.
        if socket.next_tag().is_some() {
            return Some((
                socket,
                false,
                Err(violation("received unencrypted data after SSL request").into()),
            ));
        }
        socket.send_byte(if starts_tls { b'S' } else { b'N' });
        socket.flush().await.ok()?;
    }
}

async fn log_in(
    shared: &Arc<Shared>,
    socket: &mut Socket,
    mut packet: BytesMut,
    peer: SocketAddr,
    is_encrypted: bool,
) -> Outcome<(Session, Settings, Registration)> {
    let mut body = &packet[4..];
    match body.get_u32() {
        CANCEL_REQUEST => {
            if body.len() == 8
                && let Some(canceller) = shared.sessions().get(&(body.get_i32(), body.get_i32()))
            {
                canceller.cancel();
            }
            return Err(Failure::Closed);
        }
        version if version >> 16 != 3 => {
            let what = format!("protocol version {}.{}", version >> 16, version & 0xffff);
            return Err(Error::unsupported(what, "The server speaks version 3.0.").into());
        }
        _ => check_encryption(peer, is_encrypted)?,
    }
    let startup = Startup::decode(&mut packet, &socket::context()).ok().flatten();
    let Startup { protocol_number_minor, mut parameters, .. } =
        startup.ok_or_else(|| violation("invalid startup packet"))?;
    let extensions: Vec<_> =
        parameters.extract_if(.., |name, _| name.starts_with("_pq_.")).map(|(name, _)| name).collect();
    if protocol_number_minor > 0 || !extensions.is_empty() {
        socket.send(&NegotiateProtocolVersion::new(Startup::PROTOCOL_VERSION_3_0, extensions))?;
    }
    let user = parameters.remove("user").ok_or_else(|| violation("no user name in the startup packet"))?;
    let password = match shared.login.needs_password(peer, &user) {
        true => Some(ask_for_password(socket).await?),
        false => None,
    };
    let mut session = shared.login.session(peer, &user, password.as_deref()).await?;
    let settings = Settings::at_startup(user, parameters, session.limits())?;
    settings.apply(session.limits_mut());
    let registration = Registration::new(shared, &session)?;
    socket.send(&Authentication::Ok)?;
    socket.send(&BackendKeyData::new(registration.key.0, SecretKey::I32(registration.key.1)))?;
    Ok((session, settings, registration))
}

/// Runs before a password is asked for, since the client sends it as it is.
fn check_encryption(peer: SocketAddr, is_encrypted: bool) -> Result<()> {
    if is_encrypted || peer.ip().to_canonical().is_loopback() {
        return Ok(());
    }
    let error = Error::new(SqlState("28000"), "a connection from another host needs TLS");
    Err(error.with_hint("Connect with sslmode=verify-full and the CA's certificate in sslrootcert."))
}

async fn ask_for_password(socket: &mut Socket) -> Outcome<String> {
    socket.send(&Authentication::CleartextPassword)?;
    socket.flush().await?;
    let password = match socket.read(MAX_STARTUP_MESSAGE).await?.1? {
        PgWireFrontendMessage::PasswordMessageFamily(message) => message.into_password().ok(),
        _ => None,
    };
    Ok(password.ok_or_else(|| violation("expected a password"))?.password)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_loopback_goes_without_tls() {
        let allows = |peer: &str, is_encrypted| check_encryption(peer.parse().unwrap(), is_encrypted).is_ok();
        assert!(["127.0.0.1:1", "[::1]:1", "[::ffff:127.0.0.1]:1"].iter().all(|peer| allows(peer, false)));
        assert!(
            ["192.0.2.1:1", "[2001:db8::1]:1"].iter().all(|peer| !allows(peer, false) && allows(peer, true))
        );
    }
}
