//! Answers on the API's port while the node opens its data, which can take minutes. A liveness probe that got no answer
//! would have the node killed, at every start.

use std::sync::Arc;
use std::time::Duration;

use axum::response::{IntoResponse, Response};
use hyper::Request;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;
use tokio::time::{sleep, timeout};
use tokio_rustls::TlsAcceptor;

use super::responses::cannot_follow;
use super::routes::health;
use super::server::{ACCEPT_PAUSE, handshake, linger};

/// Connections that are served at once. Others wait in the system's queue.
const CONNECTIONS: usize = 64;
/// How long each may take.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Runs until it is dropped. Connections that it has accepted still get their answer.
pub(super) async fn serve(listener: Arc<TcpListener>, acceptor: Option<TlsAcceptor>) {
    let slots = Arc::new(Semaphore::new(CONNECTIONS));
    while let Ok(slot) = Arc::clone(&slots).acquire_owned().await {
        let Ok((stream, _)) = listener.accept().await else {
            sleep(ACCEPT_PAUSE).await;
            continue;
        };
        let served = timeout(TIMEOUT, accept(stream, acceptor.clone()));
        tokio::spawn(async move { (served.await, slot) });
    }
}

async fn accept(stream: TcpStream, acceptor: Option<TlsAcceptor>) {
    let Some(acceptor) = acceptor else { return answer_once(stream).await };
    if let Ok(stream) = handshake(stream, &acceptor, TIMEOUT).await {
        answer_once(stream).await;
    }
}

async fn answer_once(mut stream: impl AsyncRead + AsyncWrite + Unpin) {
    let mut builder = http1::Builder::new();
    let served = builder.keep_alive(false).serve_connection(TokioIo::new(&mut stream), service_fn(answer));
    if served.await.is_ok() {
        linger(stream).await;
    }
}

async fn answer(request: Request<Incoming>) -> Result<Response, !> {
    Ok(match request.uri().path() {
        "/livez" if request.method().is_safe() => health::live().await.into_response(),
        _ => cannot_follow("this node is starting: it is still opening its data"),
    })
}
