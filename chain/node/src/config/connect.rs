//! Creates the clients that commands use.

use std::fmt;
use std::path::PathBuf;

use tensor_client::blocking::Node;
use tensor_client::{Client, ClientConfig, Credentials};

use super::{Config, HIDDEN};
use crate::exit::{Exit, Failure};

/// How a command authenticates a cluster, and itself.
#[derive(Clone, Default)]
#[non_exhaustive]
pub struct ClientSettings {
    /// The CA certificates to trust instead of the system's.
    pub ca_file: Option<PathBuf>,
    /// The bearer token.
    pub token: Option<String>,
    /// The shard that `--shard` names.
    pub shard: Option<u16>,
}

impl fmt::Debug for ClientSettings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let token = self.token.as_ref().map(|_| HIDDEN);
        f.debug_struct("ClientSettings")
            .field("ca_file", &self.ca_file)
            .field("token", &token)
            .field("shard", &self.shard)
            .finish()
    }
}

impl Config {
    /// A client for these endpoints, with the default timeouts.
    pub fn connect(&self, endpoints: &[String]) -> Result<Client, Failure> {
        self.connect_with(endpoints, ClientConfig::default())
    }

    /// A client for these endpoints.
    pub fn connect_with(&self, endpoints: &[String], timeouts: ClientConfig) -> Result<Client, Failure> {
        let mut credentials = Credentials::default();
        if let Some(file) = &self.client.ca_file {
            credentials =
                credentials.with_ca_file(file).map_err(|error| Failure::new(Exit::BadConfig, error))?;
        }
        let credentials = match (&self.client.token, &self.node.admin_token) {
            (Some(token), _) => credentials.with_token(token.clone()),
            // The admin token has every role, so an operator needs no second one. It may be set for other commands.
            (None, Some(admin)) => credentials.with_optional_token(admin.reveal().to_owned()),
            (None, None) => credentials,
        };
        let client = Client::with_credentials(endpoints, timeouts, credentials)?;
        Ok(self.client.shard.map(|shard| client.on_shard(shard)).unwrap_or(client))
    }

    /// The token for admin requests.
    pub(crate) fn admin_token(&self) -> Result<&str, Failure> {
        let missing = "this needs the admin token: set TENSORCHAIN_ADMIN_TOKEN, or pass one with the admin role in --token-file";
        let token =
            self.node.admin_token.as_ref().map(|token| token.reveal()).or(self.client.token.as_deref());
        token.ok_or_else(|| Failure::new(Exit::Usage, missing))
    }

    /// A blocking client for these endpoints.
    pub fn connect_blocking(&self, endpoints: &[String], timeouts: ClientConfig) -> Result<Node, Failure> {
        Ok(Node::from_client(self.connect_with(endpoints, timeouts)?)?)
    }
}
