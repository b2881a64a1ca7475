//! `token`: creates, lists and revokes a cluster's access tokens.

use std::fmt;

use chrono::{DateTime, SecondsFormat};
use clap::Subcommand;
use clap::builder::{PossibleValuesParser, TypedValueParser};
use serde::Serialize;
use tensor_chain::replicated::AccessRole;
use tensor_client::{ClientConfig, LedgerErrorKind, wire};

use super::cluster;
use crate::config::Config;
use crate::exit::{Exit, Failure};
use crate::output;

/// Subcommands of `token`. They need --endpoint and a token with the admin role.
#[derive(Debug, Subcommand)]
#[non_exhaustive]
pub enum TokenAction {
    /// Create a token and print its secret, once. From the first token on, every node requires one.
    #[non_exhaustive]
    Create {
        /// A name for it, such as that of the application that will use it.
        name: String,
        /// What it allows. Each role includes those before it.
        #[arg(long, value_parser = PossibleValuesParser::new(["read", "write", "admin"])
            .try_map(|role| role.parse::<AccessRole>().map_err(|error| error.to_string())))]
        role: AccessRole,
    },
    /// List the tokens, without their secrets.
    List,
    /// Revoke a token on all nodes and end its open watches.
    #[non_exhaustive]
    Revoke {
        /// The token's name.
        name: String,
    },
}

pub(super) fn run(config: &Config, action: TokenAction) -> Result<(), Failure> {
    // No default address: the first token locks a cluster, so it must be the one that the user means.
    if config.endpoints.is_empty() {
        return Err(Failure::new(Exit::Usage, "tokens belong to a cluster: name a node with --endpoint"));
    }
    let node = config.connect_blocking(&config.endpoints, ClientConfig::default())?;
    let admin = cluster::admin(config, &node)?;
    match action {
        TokenAction::Create { name, role } => {
            let created = node.ask(admin.create_token(&name, role)).inspect_err(|error| {
                if error.kind() == LedgerErrorKind::Unknown {
                    tracing::warn!("if `token list` shows {name:?}, its secret is lost: revoke it and retry");
                }
            })?;
            if created.first {
                tracing::warn!(
                    "this is the cluster's first token: from now on every node requires a token, also on loopback"
                );
            }
            Ok(output::answer(config.output, &Created(created))?)
        }
        TokenAction::List => {
            Ok(output::answer(config.output, &Listed { tokens: node.ask(admin.list_tokens())? })?)
        }
        TokenAction::Revoke { name } => {
            node.ask(admin.revoke_token(&name))?;
            Ok(output::answer(config.output, &Revoked { revoked: name })?)
        }
    }
}

/// Prints the secret alone, so that it can be redirected into a token file.
#[derive(Serialize)]
struct Created(wire::CreatedToken);

impl fmt::Display for Created {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.secret)
    }
}

#[derive(Serialize)]
struct Listed {
    tokens: Vec<wire::TokenInfo>,
}

impl fmt::Display for Listed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let width = self.tokens.iter().map(|token| token.name.len()).fold("name".len(), usize::max);
        writeln!(f, "{:width$}  {:5}  created", "name", "role")?;
        for token in &self.tokens {
            let time = token.created_ms.try_into().ok().and_then(DateTime::from_timestamp_millis);
            let time = time.map_or("-".to_owned(), |time| time.to_rfc3339_opts(SecondsFormat::Secs, true));
            writeln!(f, "{:width$}  {:5}  {time}", token.name, token.role)?;
        }
        Ok(())
    }
}

#[derive(Serialize)]
pub(super) struct Revoked {
    pub(super) revoked: String,
}

impl fmt::Display for Revoked {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "revoked {}", self.revoked)
    }
}
