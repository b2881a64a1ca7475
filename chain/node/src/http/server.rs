//! The HTTP server: connection limit, timeouts and graceful shutdown.
//!
//! axum's `serve` sets no timeouts, so a few idle sockets could occupy a node forever. Here hyper serves each
//! connection with timeouts on the header (which covers idling), on the body, and on unread responses.

use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use tensor_client::wire::{Problem, ProblemBody};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};
use tokio::task::JoinSet;
use tokio::time::{interval, sleep, timeout};

use super::config::HttpConfig;
use super::routes::Router;
use super::service::Service;
use super::write_timeout::WriteTimeout;
use crate::upstream::Upstream;

/// Most header fields of one request.
const MAX_HEADERS: usize = 100;
/// Connections too many that are told so at a time; the others are closed without a word.
const REFUSALS: usize = 64;
/// How long a connection too many may take for its request and to hear that it is refused.
const REFUSAL_DEADLINE: Duration = Duration::from_secs(1);
/// How often the sliding windows advance.
const SAMPLE_INTERVAL: Duration = Duration::from_secs(15);
/// How long to wait when the system has no socket to give: trying again at once would only burn a core.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

/// Why the server could not listen.
#[derive(Debug, thiserror::Error)]
pub enum BindError {
    /// The address is not a loopback address. The API has neither TLS nor client authentication.
    #[error("{address} is not a loopback address: HTTP without TLS is served on loopback only")]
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

/// An HTTP server that is bound but not yet serving.
#[derive(Debug)]
pub struct Server {
    listener: TcpListener,
    address: SocketAddr,
    config: HttpConfig,
}

impl Server {
    /// Binds the listen address.
    ///
    /// # Errors
    /// The address is not a loopback address, or cannot be bound.
    pub async fn bind(config: HttpConfig) -> Result<Self, BindError> {
        let address = config.listen;
        if !address.ip().is_loopback() {
            return Err(BindError::NotLoopback { address });
        }
        let failed = |error| BindError::Io { address, error };
        let listener = TcpListener::bind(address).await.map_err(failed)?;
        let address = listener.local_addr().map_err(failed)?;
        Ok(Self { listener, address, config })
    }

    /// Returns the bound address, with the actual port if port 0 was requested.
    #[must_use]
    pub const fn address(&self) -> SocketAddr {
        self.address
    }

    /// Serves until `stop` is set or its sender is dropped. Then stops accepting, lets requests in flight
    /// finish, and aborts those that remain at the shutdown deadline.
    pub async fn serve(self, upstream: Arc<dyn Upstream>, mut stop: watch::Receiver<bool>) {
        let Self { listener, config, .. } = self;
        let shutdown_deadline = config.shutdown_deadline;
        let slots = Arc::new(Semaphore::new(config.max_connections));
        let refusals = Arc::new(Semaphore::new(REFUSALS));
        let service = Arc::new(Service::new(upstream, config, stop.clone()));
        let router = Arc::new(Router::new(Arc::clone(&service)));
        let mut connections = JoinSet::new();
        super::peers::serve(&router);
        let mut samples = interval(SAMPLE_INTERVAL);
        loop {
            tokio::select! {
                _ = samples.tick() => service.sample(),
                accepted = listener.accept() => match accepted {
                    Ok((stream, _)) => match Arc::clone(&slots).try_acquire_owned() {
                        Ok(permit) => {
                            let slot = ConnectionSlot::take(&service, permit);
                            connections.spawn(serve_connection(stream, slot, Arc::clone(&router), stop.clone()));
                        }
                        Err(_) => {
                            service.metrics.connections_refused.inc();
                            if let Ok(permit) = Arc::clone(&refusals).try_acquire_owned() {
                                connections.spawn(refuse(stream, permit));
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
        drop(listener);
        let drained = async { while connections.join_next().await.is_some() {} };
        if timeout(shutdown_deadline, drained).await.is_err() {
            tracing::warn!(
                connections = connections.len(),
                "aborted requests in flight at the shutdown deadline"
            );
        }
    }
}

/// Waits until the server is to stop.
pub(super) async fn stopped(stop: &mut watch::Receiver<bool>) {
    // An error means that the sender is gone, and with it whoever could say so.
    let _ = stop.wait_for(|stop| *stop).await;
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

async fn serve_connection(
    stream: TcpStream,
    slot: ConnectionSlot,
    router: Arc<Router>,
    mut stop: watch::Receiver<bool>,
) {
    // Answers are small and waited for. Failing to set it only makes them later.
    let _ = stream.set_nodelay(true);
    let config = &slot.service.config;
    let mut builder = http1::Builder::new();
    builder
        .timer(TokioTimer::new())
        .header_read_timeout(config.header_deadline)
        .max_headers(MAX_HEADERS)
        .max_header_size(config.max_header_bytes);
    let io = TokioIo::new(WriteTimeout::new(stream, config.write_deadline));
    let answers = service_fn(|request| router.answer(request).map(Ok::<_, Infallible>));
    let mut connection = std::pin::pin!(builder.serve_connection(io, answers));
    let served = tokio::select! {
        served = connection.as_mut() => served,
        () = stopped(&mut stop) => {
            connection.as_mut().graceful_shutdown();
            connection.await
        }
    };
    if let Err(error) = served {
        tracing::debug!(%error, "a connection ended early");
    }
}

/// Says that this is a connection too many, and hangs up. The request is read before: a client that has not asked yet does
/// not understand an answer, and one that is still sending does not hear it.
async fn refuse(mut stream: TcpStream, _permit: OwnedSemaphorePermit) {
    let body = serde_json::to_string(&ProblemBody::from(Problem::TooManyConnections)).unwrap_or_default();
    let answer = format!(
        "HTTP/1.1 503 Service Unavailable\r\nconnection: close\r\nretry-after: 1\r\n\
         content-type: application/json\r\ncontent-length: {}\r\n\r\n{body}",
        body.len()
    );
    // Whoever is gone or slow does not hear it.
    let mut rest = [0; 4_096];
    let _ = timeout(REFUSAL_DEADLINE, stream.read(&mut rest)).await;
    if stream.write_all(answer.as_bytes()).await.is_ok() && stream.shutdown().await.is_ok() {
        let drained = async { while stream.read(&mut rest).await.is_ok_and(|read| read > 0) {} };
        let _ = timeout(REFUSAL_DEADLINE, drained).await;
    }
}
