//! A server for the PostgreSQL protocol, version 3.0.
//!
//! pgwire encodes and decodes the messages. The connection's loop is ours, because pgwire's own buffers messages of up
//! to 1 GB, replaces invalid UTF-8 silently, and has no timeouts after startup.

mod binary;
mod catalog;
mod command;
mod connection;
mod copy;
mod cursor;
mod extended;
mod portal;
mod settings;
mod socket;
mod startup;
mod statement;
mod types;

use std::collections::HashMap;
use std::fmt;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::net::TcpListener;
use tokio::sync::{Semaphore, watch};
use tokio::task::JoinSet;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::ServerConfig;

use crate::budget::Canceller;
use crate::error::Result;
use crate::session::Session;
use async_trait::async_trait;

/// Most connections that have not logged in yet. More wait in the listener's backlog. They are counted apart from the
/// sessions, so that a cancel request reaches a full server.
const MAX_STARTING: usize = 128;
/// The pause after a failed `accept`, which usually means that no file descriptor is free.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
const ALPN: &[u8] = b"postgresql";

/// Decides who may connect, and to what.
#[async_trait]
pub trait Login: Send + Sync {
    /// Whether to ask this client for a password. A client sends none unless it is asked.
    fn needs_password(&self, peer: SocketAddr, user: &str) -> bool;

    /// Opens a session with the rights that the password gives.
    ///
    /// # Errors
    /// The client is refused. It sees the error.
    async fn session(&self, peer: SocketAddr, user: &str, password: Option<&str>) -> Result<Session>;

    /// Hears what happens, for metrics.
    fn observe(&self, _event: Event) {}
}

/// Something that a server's owner may count.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Event {
    /// A client was refused at startup.
    ConnectionRefused,
    /// A statement ran to its end.
    StatementSucceeded,
    /// A statement ended with an error.
    StatementFailed,
}

/// The settings of a [`Server`]. The limits on statements belong to each [`Session`].
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Options {
    /// The certificate. Without one, only loopback clients can connect.
    pub tls: Option<Arc<ServerConfig>>,
    /// Most sessions at a time. Default: 100.
    pub max_connections: usize,
    /// The time for the TLS handshake and the login. Default: 10 s.
    pub startup_timeout: Duration,
    /// The time that a client may take to send its next message. Default: one hour.
    pub idle_timeout: Duration,
    /// The time that a client may leave its results unread. Default: 60 s.
    pub write_timeout: Duration,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            tls: None,
            max_connections: 100,
            startup_timeout: Duration::from_secs(10),
            idle_timeout: Duration::from_secs(3_600),
            write_timeout: Duration::from_secs(60),
        }
    }
}

/// Serves sessions to PostgreSQL clients. Clones share the limit on connections.
#[derive(Clone)]
pub struct Server(Arc<Shared>);

/// The process ID and the secret with which a client cancels its statement.
type CancelKey = (i32, i32);

struct Shared {
    login: Arc<dyn Login>,
    options: Options,
    tls: Option<TlsAcceptor>,
    sessions: Mutex<HashMap<CancelKey, Canceller>>,
}

impl Shared {
    fn sessions(&self) -> MutexGuard<'_, HashMap<CancelKey, Canceller>> {
        self.sessions.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Server {
    /// Creates a server that does not listen yet.
    #[must_use]
    pub fn new(login: Arc<dyn Login>, options: Options) -> Self {
        let tls = options.tls.as_deref().map(|config| {
            let mut config = config.clone();
            config.alpn_protocols = vec![ALPN.to_vec()];
            TlsAcceptor::from(Arc::new(config))
        });
        Self(Arc::new(Shared { login, options, tls, sessions: Mutex::default() }))
    }

    /// Accepts clients until `shutdown` completes. Then it cancels the running statements, lets commits finish, and
    /// returns when every connection is closed.
    pub async fn serve(&self, listener: TcpListener, shutdown: impl Future<Output = ()>) {
        let (stop, stopped) = watch::channel(false);
        let starting = Arc::new(Semaphore::new(MAX_STARTING));
        let mut connections = JoinSet::new();
        let mut shutdown = std::pin::pin!(shutdown);
        loop {
            let accept = async { (Arc::clone(&starting).acquire_owned().await, listener.accept().await) };
            let (permit, accepted) = tokio::select! {
                next = accept => next,
                Some(_) = connections.join_next() => continue,
                () = &mut shutdown => break,
            };
            match accepted {
                Ok((stream, peer)) => {
                    let (shared, stopped) = (Arc::clone(&self.0), stopped.clone());
                    connections.spawn(async move {
                        let connection = startup::connect(shared, stream, peer, stopped).await;
                        drop(permit);
                        if let Some(connection) = connection {
                            connection.serve().await;
                        }
                    });
                }
                Err(error) => {
                    tracing::warn!(%error, "cannot accept a PostgreSQL connection");
                    tokio::time::sleep(ACCEPT_PAUSE).await;
                }
            }
        }
        drop(listener);
        stop.send_replace(true);
        self.0.sessions().values().for_each(Canceller::shut_down);
        while connections.join_next().await.is_some() {}
    }
}

impl fmt::Debug for Server {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Server").field("connections", &self.0.sessions().len()).finish_non_exhaustive()
    }
}
