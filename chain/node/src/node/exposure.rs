//! Refuses to start a node whose API would be open to the network, or closed to everybody.

use std::net::SocketAddr;

use tensor_chain::dir::holds_chain;
use tensor_cluster::Replica;

use super::NodeOptions;
use crate::exit::{Exit, Failure};
use tensor_server::http::server::BindError;
use tensor_server::http::{Security, SqlConfig};
use tensor_server::upstream::TokenStore;

/// What is left to check once the replica has started.
pub(super) struct Exposure {
    listen: SocketAddr,
    needs_replicated_token: bool,
}

impl Exposure {
    /// Runs before the data directory is touched, so that a refused start leaves no cluster id behind.
    pub(super) fn check(
        options: &NodeOptions,
        security: &Security,
        sql: &SqlConfig,
    ) -> Result<Self, Failure> {
        let listen = options.listen_http;
        if !security.allows(listen) {
            return Err(Failure::new(Exit::BadConfig, BindError::NotLoopback { address: listen }));
        }
        sql.check(security).map_err(|error| Failure::new(Exit::BadConfig, error))?;
        let listen = sql.exposed_address().unwrap_or(listen);
        let needs_replicated_token = security.is_exposed(listen) && options.admin_token.is_none();
        if needs_replicated_token && !holds_chain(&options.data_dir) {
            return Err(no_token(listen));
        }
        Ok(Self { listen, needs_replicated_token })
    }

    pub(super) fn check_tokens(&self, replica: &Replica) -> Result<(), Failure> {
        if self.needs_replicated_token && TokenStore::list(replica).is_empty() {
            return Err(no_token(self.listen));
        }
        Ok(())
    }
}

fn no_token(listen: SocketAddr) -> Failure {
    let message = format!(
        "other machines can reach the API on {listen}, so it needs a token, and this node has none: \
         set --admin-token-file or TENSORCHAIN_ADMIN_TOKEN"
    );
    Failure::new(Exit::BadConfig, message)
}
