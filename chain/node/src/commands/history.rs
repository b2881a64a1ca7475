//! `history`: the changes of a key.

use clap::Args;
use tensor_chain::Height;
use tensor_client::wire;

use super::source::{Source, reader};
use crate::answers;
use crate::cli::Freshness;
use crate::config::Config;
use crate::exit::Failure;
use crate::output;

/// Arguments of `history`.
#[derive(Debug, Default, Args)]
#[non_exhaustive]
pub struct HistoryArgs {
    /// The key.
    pub key: String,
    /// Read consistency.
    #[command(flatten)]
    pub freshness: Freshness,
}

pub(super) fn run(config: &Config, args: HistoryArgs) -> Result<(), Failure> {
    let HistoryArgs { key, freshness } = args;
    let source = Source::open(config)?;
    let page = |from| -> Result<wire::History, Failure> {
        match &source {
            Source::Dir(chain) => Ok(answers::history(chain, &key, Height(from))?),
            Source::Cluster(node) => Ok(node.wait(reader(node, freshness).history(&key, from))?),
        }
    };
    let mut all = page(0)?;
    while let Some(from) = all.next {
        let next = page(from)?;
        all.changes.extend(next.changes);
        all.next = next.next;
    }
    source.close()?;
    Ok(output::answer(config.output, &all)?)
}
