//! Serves a chain in memory to PostgreSQL clients on loopback, until Ctrl-C.
//!
//! ```sh
//! cargo run -p tensor-sql --example serve -- 5433 3    # the port, and the dimension of the vectors
//! psql -h 127.0.0.1 -p 5433 -c 'CHAIN HEIGHT'
//! ```
#![allow(clippy::print_stdout, reason = "an example")]

use std::net::SocketAddr;
use std::sync::Arc;

use tensor_chain::{ChainConfig, TensorChain, TensorStore};
use tensor_sql::postgres::{Login, Options, Server};
use tensor_sql::{Embedded, Limits, Session, async_trait};
use tokio::net::TcpListener;

struct Anyone(Arc<Embedded>);

#[async_trait]
impl Login for Anyone {
    fn needs_password(&self, _peer: SocketAddr, _user: &str) -> bool {
        false
    }

    async fn session(
        &self,
        _peer: SocketAddr,
        _user: &str,
        _password: Option<&str>,
    ) -> tensor_sql::Result<Session> {
        Ok(Session::new(self.0.clone(), Limits::default()))
    }
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let arguments: Vec<_> = std::env::args().skip(1).collect();
    let [port, dimension] = &arguments[..] else { return Err("usage: serve PORT DIMENSION".into()) };
    let config = ChainConfig { embedding_dim: dimension.parse()?, ..ChainConfig::default() };
    let chain = TensorChain::with_config(TensorStore::new(), config);
    chain.initialize()?;

    let listener = TcpListener::bind(("127.0.0.1", port.parse()?)).await?;
    println!("postgresql://{}", listener.local_addr()?);
    let server = Server::new(Arc::new(Anyone(Arc::new(Embedded::new(Arc::new(chain))))), Options::default());
    server.serve(listener, async { drop(tokio::signal::ctrl_c().await) }).await;
    Ok(())
}
