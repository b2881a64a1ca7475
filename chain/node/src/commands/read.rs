//! `list`: the keys that have a value.

use clap::Args;
use tensor_chain::Transaction;
use tensor_client::text::Data;
use tensor_client::wire::{self, OperationName};
use tensor_client::{Client, ClientError};

use super::source::{Source, reader};
use crate::answers;
use crate::cli::Freshness;
use crate::config::Config;
use crate::exit::Failure;
use crate::output;

/// Arguments of `list`.
#[derive(Debug, Default, Args)]
#[non_exhaustive]
pub struct ListArgs {
    /// List only keys with this prefix.
    #[arg(default_value = "")]
    pub prefix: String,
    /// Read consistency.
    #[command(flatten)]
    pub freshness: Freshness,
}

pub(super) fn list(config: &Config, args: ListArgs) -> Result<(), Failure> {
    let ListArgs { prefix, freshness } = args;
    let source = Source::open(config)?;
    let keys = match &source {
        Source::Dir(chain) => answers::keys(chain, &prefix, None, usize::MAX)?,
        Source::Cluster(node) => node.wait(all_keys(&reader(node, freshness), &prefix))?,
    };
    source.close()?;
    Ok(output::answer(config.output, &keys)?)
}

/// All pages of a list. Keys written meanwhile may be among them or not.
async fn all_keys(client: &Client, prefix: &str) -> Result<wire::Keys, ClientError> {
    let mut all = client.list(prefix, None).await?;
    while all.more {
        let page = client.list(prefix, all.keys.last().map(String::as_str)).await?;
        all.keys.extend(page.keys);
        (all.height, all.more) = (page.height, page.more);
    }
    Ok(all)
}

/// An operation in a line.
pub(super) fn describe(transaction: &Transaction) -> String {
    let (operation, value) = OperationName::of(transaction);
    let key = Data::of(transaction.key().as_bytes());
    value.map_or(format!("{operation} {key}"), |value| format!("{operation} {key} = {}", Data::of(value)))
}
