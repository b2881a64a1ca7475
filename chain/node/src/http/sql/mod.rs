//! SQL on a node. `database` gives the statements the functions that the routes use, so that roles, reserved keys,
//! forwarding and shards behave alike.

mod database;
mod errors;
pub(super) mod route;
mod sessions;
mod shard_calls;

use tensor_sql::Limits;

pub(super) use self::sessions::Sessions;
pub(super) use self::shard_calls::ShardCall;

/// Settings of SQL on a node.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct SqlConfig {
    /// Maximum Postgres connections. As many requests to `/v1/sql` may run or keep a transaction open. Default 100.
    pub max_connections: usize,
    /// The limits of each session.
    pub limits: Limits,
}

impl Default for SqlConfig {
    fn default() -> Self {
        Self { max_connections: 100, limits: Limits::default() }
    }
}
