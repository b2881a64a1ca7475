//! `get`: the value of a key.

use std::fmt;

use clap::Args;
use serde::Serialize;
use tensor_chain::Height;
use tensor_client::Found;
use tensor_client::text::Data;

use super::source::Source;
use crate::at::At;
use crate::cli::Freshness;
use crate::config::{Config, Format};
use crate::exit::{Exit, Failure};
use crate::output;

#[derive(Serialize)]
struct Value {
    key: String,
    height: u64,
    value: Data,
}

impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.value.fmt(f)
    }
}

/// Arguments of `get`.
#[derive(Debug, Default, Args)]
#[non_exhaustive]
pub struct GetArgs {
    /// The key.
    pub key: String,
    /// Read the value as of a block height, an RFC 3339 time, or the end of a date (YYYY-MM-DD) in UTC [default:
    /// the latest].
    #[arg(long, value_name = "WHEN")]
    pub at: Option<At>,
    /// Read consistency.
    #[command(flatten)]
    pub freshness: Freshness,
}

pub(super) fn run(config: &Config, args: GetArgs) -> Result<(), Failure> {
    let GetArgs { key, at, freshness } = args;
    let source = Source::open(config)?;
    let at = at.map(|at| source.height(at, freshness)).transpose()?;
    let Found { value, height } = match &source {
        Source::Dir(chain) => {
            let height = at.map_or(chain.height(), Height);
            Found { value: chain.get_at(&key, height)?, height: height.0 }
        }
        Source::Cluster(node) => node.wait(node.client().get_with(&key, at, freshness.consistency()))?,
    };
    source.close()?;
    let Some(bytes) = value else {
        return Err(Failure::new(Exit::Unexpected, format!("{key:?} has no value at height {height}")));
    };
    match config.output {
        Format::Table => Ok(output::value(&bytes)?),
        Format::Json => {
            let value = Data::of(&bytes);
            Ok(output::answer(config.output, &Value { key, height, value })?)
        }
    }
}
