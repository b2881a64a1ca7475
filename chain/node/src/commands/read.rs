//! `list`: the keys that have a value.

use clap::Args;
use tensor_chain::Operation;
use tensor_chain::addition::Addition;
use tensor_client::text::Data;
use tensor_client::wire::OperationName;

use super::source::{self, Freshness};
use crate::config::Config;
use crate::exit::Failure;
use tensor_client::at::At;

/// Arguments of `list`.
#[derive(Debug, Default, Args)]
#[non_exhaustive]
pub struct ListArgs {
    /// List only keys with this prefix.
    #[arg(default_value = "")]
    pub prefix: String,
    /// List the keys as of a block height, an RFC 3339 time, or the end of a date (YYYY-MM-DD) in UTC [default:
    /// the latest].
    #[arg(long, value_name = "WHEN")]
    pub at: Option<At>,
    /// Read consistency.
    #[command(flatten)]
    pub freshness: Freshness,
}

pub(super) fn list(config: &Config, args: ListArgs) -> Result<(), Failure> {
    let ListArgs { prefix, at, freshness } = args;
    source::show(config, freshness, |ledger| ledger.keys(&prefix, ledger.height_at(at)?))
}

/// An operation in a line.
pub(super) fn describe((transaction, addition): (&Operation, Option<&Addition>)) -> String {
    let (operation, value) = OperationName::of(transaction);
    let key = Data::of(transaction.key().as_bytes());
    if let Some(addition) = addition {
        return format!("add {key}{}", if addition.is_left_out() { " (left out)" } else { "" });
    }
    value.map_or(format!("{operation} {key}"), |value| format!("{operation} {key} = {}", Data::of(value)))
}
