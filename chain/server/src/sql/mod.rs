//! SQL on a node. `database` gives the statements the functions that the routes use, so that roles, reserved keys,
//! forwarding and shards behave alike. `postgres` is one way in, and `/v1/sql` the other.

pub(crate) mod database;
pub(crate) mod postgres;
pub mod script;

mod errors;
mod sessions;

use std::net::SocketAddr;

use tensor_sql::Limits;

pub(crate) use self::sessions::Sessions;

/// Settings of SQL on a node.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct SqlConfig {
    /// Listen address for the Postgres protocol. Any but a loopback address needs a certificate. Default: none.
    pub listen: Option<SocketAddr>,
    /// Maximum Postgres connections. As many requests to `/v1/sql` may run or keep a transaction open. Default 100.
    pub max_connections: usize,
    /// The limits of each session.
    pub limits: Limits,
}

impl Default for SqlConfig {
    fn default() -> Self {
        Self { listen: None, max_connections: 100, limits: Limits::default() }
    }
}

impl SqlConfig {
    /// The listen address, if other machines can reach it.
    pub fn exposed_address(&self) -> Option<SocketAddr> {
        self.listen.filter(|address| !address.ip().is_loopback())
    }
}
