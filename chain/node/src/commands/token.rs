//! `token`: creates, lists and revokes a cluster's access tokens.

use chrono::{DateTime, SecondsFormat};
use clap::Subcommand;
use clap::builder::{PossibleValuesParser, TypedValueParser};
use tensor_chain::replicated::AccessRole;
use tensor_chain::{Clock, SystemClock};
use tensor_client::at::{At, rfc3339};
use tensor_client::{Admin, ClientConfig, LedgerErrorKind, wire};
use tensor_tools::output;

use super::source;
use crate::config::Config;
use crate::exit::{Exit, Failure};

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
        /// Limit it to this collection. Repeat it, or add --prefix, for more.
        #[arg(long, value_name = "NAME")]
        collection: Vec<String>,
        /// Limit it to the keys with this prefix. Repeat it, or add --collection, for more.
        #[arg(long, value_name = "TEXT")]
        prefix: Vec<String>,
        /// Let it expire after a period (90m, 12h, 30d), at an RFC 3339 time, or at the end of a date in UTC.
        #[arg(long, value_name = "WHEN", value_parser = expiry)]
        expires: Option<u64>,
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
    let ledger =
        source::admin(config, &source::connect(config, &config.endpoints, ClientConfig::default())?)?;
    match action {
        TokenAction::Create { name, role, collection, prefix, expires } => {
            let mut limits = wire::TokenLimits::default();
            (limits.collections, limits.prefixes, limits.expires_ms) = (collection, prefix, expires);
            let created = ledger
                .administer(|admin| admin.create_limited_token(&name, role, &limits))
                .inspect_err(|error| {
                    if error.kind() == LedgerErrorKind::Unknown {
                        tracing::warn!(
                            "if `token list` shows {name:?}, its secret is lost: revoke it and retry"
                        );
                    }
                })?;
            if created.first {
                tracing::warn!(
                    "this is the cluster's first token: from now on every node requires a token, also on loopback"
                );
            }
            // The secret alone, so that it can be redirected into a token file.
            Ok(output::answer_as(config.output, &created, &created.secret)?)
        }
        TokenAction::List => {
            let tokens = ledger.administer(Admin::list_tokens)?;
            Ok(output::field(config.output, "tokens", &tokens, table(&tokens))?)
        }
        TokenAction::Revoke { name } => {
            ledger.administer(|admin| admin.revoke_token(&name))?;
            Ok(output::field(config.output, "revoked", &name, format_args!("revoked {name}"))?)
        }
    }
}

fn expiry(text: &str) -> Result<u64, &'static str> {
    match (crate::config::period(text), text.parse()) {
        (Some(period), _) => Ok(SystemClock.now_ms().saturating_add(period.as_secs().saturating_mul(1_000))),
        (None, Ok(At::Time(unix_ms))) => Ok(unix_ms),
        _ => Err("expected a period such as 30d, a date or an RFC 3339 time"),
    }
}

fn table(tokens: &[wire::TokenInfo]) -> String {
    let width = tokens.iter().map(|token| token.name.len()).fold("name".len(), usize::max);
    let mut table = format!("{:width$}  {:5}  created\n", "name", "role");
    for token in tokens {
        let time = token.created_ms.try_into().ok().and_then(DateTime::from_timestamp_millis);
        let time = time.map_or("-".to_owned(), |time| time.to_rfc3339_opts(SecondsFormat::Secs, true));
        table += &format!("{:width$}  {:5}  {time}", token.name, token.role);
        let wire::TokenLimits { collections, prefixes, expires_ms, .. } = &token.limits;
        table.extend(collections.iter().map(|name| format!("  collection {name}")));
        table.extend(prefixes.iter().map(|prefix| format!("  prefix {prefix:?}")));
        table.extend(expires_ms.map(|end| format!("  expires {}", rfc3339(end))));
        table.push('\n');
    }
    table
}
