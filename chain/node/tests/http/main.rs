//! The HTTP API over real sockets, with a cluster of one in memory behind it.
#![expect(clippy::unwrap_used, clippy::panic, reason = "a test that cannot go on has failed")]

mod access;
mod additions;
mod client;
mod codebook_commands;
mod codebooks;
mod command_line;
mod conditions;
mod contracts;
mod crdt;
mod documents;
mod import;
mod limits;
mod moody;
mod parameters;
mod past;
mod raw;
mod retries;
mod routes;
mod rule_commands;
mod sharded;
mod shards;
mod solo;
mod sql;
mod tls;
mod token_store;
mod vectors;
mod watch;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Instant;

use tensor_server::http::server::Server;
use tensor_server::http::{HttpConfig, Security, SqlConfig, Token};
use tensor_tests::ports::reserve_address;
use tokio::runtime::Runtime;
use tokio::sync::watch::Sender;
use tokio::task::JoinHandle;

use solo::Solo;

const TOKEN: &str = "a token of some length";

/// A node on a port of its own, with a runtime that ends with it.
struct Node {
    address: SocketAddr,
    postgres: Option<SocketAddr>,
    solo: Arc<Solo>,
    stop: Sender<bool>,
    served: Option<JoinHandle<()>>,
    runtime: Runtime,
}

impl Node {
    fn start() -> Self {
        Self::with_config(HttpConfig::default())
    }

    fn with_config(config: HttpConfig) -> Self {
        Self::secured(config, Security::default())
    }

    fn secured(config: HttpConfig, security: Security) -> Self {
        let listen = reserve_address().parse().unwrap();
        Self::serve(Solo::new(), HttpConfig { listen, admin_token: Token::new(TOKEN), ..config }, security)
    }

    fn over(solo: Arc<Solo>, config: HttpConfig) -> Self {
        Self::serve(solo, config, Security::default())
    }

    fn serve(solo: Arc<Solo>, config: HttpConfig, security: Security) -> Self {
        Self::serve_sql(solo, config, security, SqlConfig::default())
    }

    fn serve_sql(solo: Arc<Solo>, config: HttpConfig, security: Security, sql: SqlConfig) -> Self {
        let runtime =
            tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap();
        let server = runtime.block_on(Server::bind_with_sql(config, security, sql)).unwrap();
        let (stop, stopped) = tokio::sync::watch::channel(false);
        let (address, postgres) = (server.address(), server.postgres_address());
        let served = Some(runtime.spawn(server.serve(Arc::clone(&solo) as _, stopped)));
        Self { address, postgres, solo, stop, served, runtime }
    }

    fn url(&self) -> String {
        format!("http://{}", self.address)
    }

    /// Tells the server to stop and waits until it has.
    fn stop(&mut self) {
        self.stop.send_replace(true);
        self.runtime.block_on(self.served.take().unwrap()).unwrap();
    }
}

/// Asks until it is so.
fn until(mut is_so: impl FnMut() -> bool) {
    let began = Instant::now();
    while !is_so() {
        assert!(began.elapsed() < raw::PATIENCE, "it does not come about");
        std::thread::yield_now();
    }
}
