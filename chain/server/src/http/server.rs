//! The HTTP server: TLS handshakes, connection limit, timeouts and graceful shutdown.
//!
//! axum's `serve` sets no timeouts, so a few idle sockets could occupy a node forever. Here hyper serves each
//! connection with timeouts on the header (which covers idling), on the body, and on unread responses.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::{BoxFuture, OptionFuture};
use hyper::Request;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use tensor_client::wire::{Problem, ProblemBody};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};
use tokio::task::JoinSet;
use tokio::time::{interval, sleep, timeout};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;

use super::api::Api;
use super::guard::OtherUser;
use super::peer_service;
use super::router::Router;
use super::security::Security;
use super::write_timeout::WriteTimeout;
use crate::service::config::HttpConfig;
use crate::service::{Listeners, Service, indexing, local_codebooks, replicas, stopped};
use crate::sql::{SqlConfig, postgres};
use crate::tls::Tls;
use crate::upstream::Upstream;

/// Most header fields of one request.
const MAX_HEADERS: usize = 100;
/// How many excess connections get an error response concurrently. Further ones are simply closed.
const REFUSALS: usize = 64;
/// How long a connection too many may take for its request and to hear that it is refused.
const REFUSAL_DEADLINE: Duration = Duration::from_secs(1);
/// Timeout of a TLS handshake, unless the header timeout is shorter.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// The first byte of every TLS connection: the record type of a handshake.
const TLS_HANDSHAKE: u8 = 0x16;
/// How often the sliding windows advance.
const SAMPLE_INTERVAL: Duration = Duration::from_secs(15);
/// How long to wait when the system has no socket to give: trying again at once would only burn a core.
pub(super) const ACCEPT_PAUSE: Duration = Duration::from_millis(50);
/// Connections that are accepted before the other tasks get their turn. Raft's would wait behind a whole burst.
const ACCEPTS_AT_ONCE: usize = 4;
/// The size of a connection's buffers, unless its headers may be larger. hyper's default is six times as much.
const BUFFER_BYTES: usize = 64 << 10;
/// How long a closed connection waits for more of a request that was answered early.
const LINGER_IDLE: Duration = Duration::from_secs(1);
/// How long it does so in all.
const LINGER_TOTAL: Duration = Duration::from_secs(10);

/// Why the server could not listen.
#[derive(Debug, thiserror::Error)]
pub enum BindError {
    /// The address is not a loopback address. Any other needs TLS.
    #[error(
        "{address} is not a loopback address, so the API needs TLS: set --tls-cert and --tls-key \
         (`tensorchain cert` creates them), or --behind-proxy if a proxy terminates TLS"
    )]
    NotLoopback {
        /// The address.
        address: SocketAddr,
    },
    /// The socket could not be bound.
    #[error("cannot listen on {address}: {error}")]
    Io {
        /// The address.
        address: SocketAddr,
        /// The operating system's error.
        error: io::Error,
    },
}

impl SqlConfig {
    /// Refuses a listener that other machines could reach without TLS. A proxy for HTTP does not protect it.
    pub fn check(&self, security: &Security) -> Result<(), BindError> {
        let Some(address) = self.exposed_address().filter(|_| security.tls.is_none()) else { return Ok(()) };
        let reason = "beyond loopback the Postgres protocol needs TLS: set --tls-cert and --tls-key \
                      (`tensorchain cert` creates them)";
        Err(BindError::Io { address, error: io::Error::new(io::ErrorKind::InvalidInput, reason) })
    }
}

/// An HTTP server that is bound but not yet serving.
#[derive(Debug)]
pub struct Server {
    listener: Arc<TcpListener>,
    address: SocketAddr,
    config: HttpConfig,
    security: Security,
    sql: SqlConfig,
    postgres: Option<TcpListener>,
}

impl Server {
    /// Binds the listen address, for plain HTTP.
    ///
    /// # Errors
    /// The address is not a loopback address, or cannot be bound.
    pub async fn bind(config: HttpConfig) -> Result<Self, BindError> {
        Self::bind_with(config, Security::default()).await
    }

    /// Binds the listen address. Beyond loopback, every request needs a token.
    ///
    /// # Errors
    /// The address needs TLS and `security` has none, or it cannot be bound.
    pub async fn bind_with(config: HttpConfig, security: Security) -> Result<Self, BindError> {
        Self::bind_with_sql(config, security, SqlConfig::default()).await
    }

    /// Also binds the address for the Postgres protocol, if `sql` has one. If other machines can reach either address,
    /// both need a token.
    ///
    /// # Errors
    /// As [`bind_with`](Self::bind_with), for either address.
    pub async fn bind_with_sql(
        config: HttpConfig,
        security: Security,
        mut sql: SqlConfig,
    ) -> Result<Self, BindError> {
        let address = config.listen;
        if !security.allows(address) {
            return Err(BindError::NotLoopback { address });
        }
        sql.check(&security)?;
        let (listener, address) = listen(address).await?;
        let postgres;
        (postgres, sql.listen) = OptionFuture::from(sql.listen.map(listen)).await.transpose()?.unzip();
        Ok(Self { listener: Arc::new(listener), address, config, security, sql, postgres })
    }

    /// Returns the bound address for the Postgres protocol, if there is one.
    #[must_use]
    pub const fn postgres_address(&self) -> Option<SocketAddr> {
        self.sql.listen
    }

    /// Returns the bound address, with the actual port if port 0 was requested.
    #[must_use]
    pub const fn address(&self) -> SocketAddr {
        self.address
    }

    /// Answers `/livez`, and everything else with a 503, until the result is dropped.
    pub fn answer_while_starting(&self) -> JoinSet<()> {
        let acceptor = self.security.tls.as_ref().map(Tls::acceptor);
        JoinSet::from_iter([super::starting::serve(Arc::clone(&self.listener), acceptor)])
    }

    /// Serves until `stop` is set or its sender is dropped. Then stops accepting, lets requests in flight
    /// finish, and aborts those that remain at the shutdown deadline.
    pub async fn serve(self, upstream: Arc<dyn Upstream>, stop: watch::Receiver<bool>) {
        self.boxed(upstream, stop).await;
    }

    /// A future is compiled in the crate that polls it. The box keeps all of the server's code in this one.
    #[inline(never)]
    fn boxed(self, upstream: Arc<dyn Upstream>, stop: watch::Receiver<bool>) -> BoxFuture<'static, ()> {
        Box::pin(self.run(upstream, stop))
    }

    async fn run(self, upstream: Arc<dyn Upstream>, mut stop: watch::Receiver<bool>) {
        let Self { listener, config, security, sql, postgres, .. } = self;
        let acceptor = security.tls.as_ref().map(Tls::acceptor);
        // Dropping the set ends the task.
        let _reloading: JoinSet<()> = security.tls.clone().map(Tls::keep_current).into_iter().collect();
        let shutdown_deadline = config.shutdown_deadline;
        let slots = Arc::new(Semaphore::new(config.max_connections));
        let refusals = Arc::new(Semaphore::new(REFUSALS));
        let listeners = Listeners {
            tls: security.tls.clone(),
            is_exposed: security.is_exposed(config.listen) || sql.exposed_address().is_some(),
            has_postgres: sql.listen.is_some(),
        };
        let service = Arc::new(Service::new(upstream, config, listeners, stop.clone()));
        let api = Api::new(Arc::clone(&service), &sql);
        let sessions = Arc::clone(&api.shared.sql);
        let router = Arc::new(Router::new(api, security.scheme()));
        let mut connections = JoinSet::new();
        if let Some(listener) = postgres {
            // Among the connections, so that it drains with them.
            connections.spawn(postgres::serve(
                Arc::clone(&service),
                Arc::clone(&sessions),
                listener,
                sql,
                security.tls.clone(),
            ));
        }
        peer_service::serve(&router);
        let mut background = JoinSet::new();
        background.spawn(indexing::keep_current(Arc::clone(&service)));
        background.spawn(local_codebooks::keep_current(Arc::clone(&service.upstream)));
        background.spawn(replicas::serve(Arc::clone(&service), router.serve_relayed()));
        let mut samples = interval(SAMPLE_INTERVAL);
        for turn in (0..ACCEPTS_AT_ONCE).cycle() {
            if turn == 0 {
                tokio::task::yield_now().await;
            }
            tokio::select! {
                _ = samples.tick() => service.sample(),
                accepted = listener.accept() => match accepted {
                    Ok((stream, _)) => match Arc::clone(&slots).try_acquire_owned() {
                        Ok(permit) => {
                            let slot = ConnectionSlot::take(&service, permit);
                            connections.spawn(accept(stream, acceptor.clone(), slot, Arc::clone(&router), stop.clone()));
                        }
                        Err(_) => {
                            service.metrics.connections_refused.inc();
                            if let Ok(permit) = Arc::clone(&refusals).try_acquire_owned() {
                                connections.spawn(refuse(stream, acceptor.clone(), permit));
                            }
                        }
                    },
                    Err(error) => {
                        tracing::warn!(%error, "cannot accept a connection");
                        sleep(ACCEPT_PAUSE).await;
                    }
                },
                Some(ended) = connections.join_next() => if let Err(error) = ended {
                    tracing::error!(%error, "a connection task panicked");
                },
                () = stopped(&mut stop) => break,
            }
        }
        drop((listener, background));
        sessions.close();
        let drained = async { while connections.join_next().await.is_some() {} };
        if timeout(shutdown_deadline, drained).await.is_err() {
            tracing::warn!(
                connections = connections.len(),
                "aborted requests in flight at the shutdown deadline"
            );
        }
    }
}

/// Binds an address. Also returns the actual one, which differs if port 0 was requested.
async fn listen(address: SocketAddr) -> Result<(TcpListener, SocketAddr), BindError> {
    let failed = |error| BindError::Io { address, error };
    let listener = TcpListener::bind(address).await.map_err(failed)?;
    let address = listener.local_addr().map_err(failed)?;
    Ok((listener, address))
}

/// A slot under the connection limit. Dropping it frees the slot, however the connection ends.
struct ConnectionSlot {
    service: Arc<Service>,
    _permit: OwnedSemaphorePermit,
}

impl ConnectionSlot {
    fn take(service: &Arc<Service>, permit: OwnedSemaphorePermit) -> Self {
        service.metrics.connections.inc();
        Self { service: Arc::clone(service), _permit: permit }
    }
}

impl Drop for ConnectionSlot {
    fn drop(&mut self) {
        self.service.metrics.connections.dec();
    }
}

/// Serves a connection. It holds its slot from before the handshake.
async fn accept(
    stream: TcpStream,
    acceptor: Option<TlsAcceptor>,
    slot: ConnectionSlot,
    router: Arc<Router>,
    mut stop: watch::Receiver<bool>,
) {
    // Answers are small and waited for. Failing to set it only makes them later.
    let _ = stream.set_nodelay(true);
    let config = &slot.service.config;
    let other_user = match (stream.peer_addr(), stream.local_addr()) {
        (Ok(client), Ok(server)) => slot.service.is_other_user(client, server).then_some(OtherUser),
        _ => Some(OtherUser),
    };
    let Some(acceptor) = acceptor else {
        let stream = WriteTimeout::new(stream, config.write_deadline);
        return serve_connection(stream, other_user, config, &router, stop).await;
    };
    let limit = HANDSHAKE_TIMEOUT.min(config.header_deadline);
    let secured = tokio::select! {
        secured = timeout(limit, handshake(stream, &acceptor, config.write_deadline)) => secured,
        () = stopped(&mut stop) => return,
    };
    match secured {
        Ok(Ok(stream)) => serve_connection(stream, other_user, config, &router, stop).await,
        Ok(Err(error)) => tracing::debug!(%error, "a TLS handshake failed"),
        Err(_) => tracing::debug!("a TLS handshake timed out"),
    }
}

/// Completes the TLS handshake. A client that sends plain HTTP is told so in plain HTTP.
pub(super) async fn handshake(
    stream: TcpStream,
    acceptor: &TlsAcceptor,
    write_timeout: Duration,
) -> io::Result<TlsStream<WriteTimeout<TcpStream>>> {
    let mut first = [0];
    if stream.peek(&mut first).await? == 1 && first != [TLS_HANDSHAKE] {
        let reason = "this port serves HTTPS: use https:// instead of http://".to_owned();
        let problem = Problem::InvalidRequest { what: "scheme".to_owned(), reason };
        respond_and_close(stream, "400 Bad Request", problem).await;
        return Err(io::Error::other("the client does not speak TLS"));
    }
    acceptor.accept(WriteTimeout::new(stream, write_timeout)).await
}

async fn serve_connection(
    mut stream: impl AsyncRead + AsyncWrite + Unpin,
    other_user: Option<OtherUser>,
    config: &HttpConfig,
    router: &Router,
    mut stop: watch::Receiver<bool>,
) {
    let mut builder = http1::Builder::new();
    builder
        .timer(TokioTimer::new())
        .header_read_timeout(config.header_deadline)
        .max_buf_size(BUFFER_BYTES.max(config.max_header_bytes))
        .max_headers(MAX_HEADERS)
        .max_header_size(config.max_header_bytes);
    let answers = service_fn(|mut request: Request<Incoming>| {
        if let Some(mark) = other_user {
            request.extensions_mut().insert(mark);
        }
        router.answer(request).map(Ok::<_, !>)
    });
    let served = {
        let mut connection = std::pin::pin!(builder.serve_connection(TokioIo::new(&mut stream), answers));
        tokio::select! {
            served = connection.as_mut() => served,
            () = stopped(&mut stop) => {
                connection.as_mut().graceful_shutdown();
                connection.await
            }
        }
    };
    match served {
        Ok(()) => tokio::select! {
            () = linger(stream) => {}
            () = stopped(&mut stop) => {}
        },
        Err(error) => tracing::debug!(%error, "a connection ended early"),
    }
}

/// Discards what the client still sends. Closing a socket with unread bytes resets the connection, and a client that
/// sends its whole request first would then miss the response that refused it.
pub(super) async fn linger(mut stream: impl AsyncRead + Unpin) {
    let mut rest = vec![0; 16 << 10];
    let discard = async { while let Ok(Ok(1..)) = timeout(LINGER_IDLE, stream.read(&mut rest)).await {} };
    let _ = timeout(LINGER_TOTAL, discard).await;
}

/// Tells a connection over the limit to retry later.
async fn refuse(stream: TcpStream, acceptor: Option<TlsAcceptor>, _permit: OwnedSemaphorePermit) {
    let (head, problem) = ("503 Service Unavailable\r\nretry-after: 1", Problem::TooManyConnections);
    let Some(acceptor) = acceptor else { return respond_and_close(stream, head, problem).await };
    if let Ok(Ok(stream)) = timeout(REFUSAL_DEADLINE, handshake(stream, &acceptor, REFUSAL_DEADLINE)).await {
        respond_and_close(stream, head, problem).await;
    }
}

/// Sends an error and closes the connection. `head` is the status and any further headers. The request is read first:
/// a client that has not sent one does not expect a response, and one that is still sending misses it.
async fn respond_and_close(mut stream: impl AsyncRead + AsyncWrite + Unpin, head: &str, problem: Problem) {
    let body = serde_json::to_string(&ProblemBody::from(problem)).unwrap_or_default();
    let answer = format!(
        "HTTP/1.1 {head}\r\nconnection: close\r\n\
         content-type: application/json\r\ncontent-length: {}\r\n\r\n{body}",
        body.len()
    );
    // A slow or disconnected client may miss the response.
    let mut rest = [0; 4_096];
    let _ = timeout(REFUSAL_DEADLINE, stream.read(&mut rest)).await;
    if stream.write_all(answer.as_bytes()).await.is_ok() && stream.shutdown().await.is_ok() {
        let drained = async { while stream.read(&mut rest).await.is_ok_and(|read| read > 0) {} };
        let _ = timeout(REFUSAL_DEADLINE, drained).await;
    }
}
