//! `get`: the value of a key.

use std::fmt;

use clap::Args;
use serde::Serialize;
use tensor_chain::Height;
use tensor_chain::encoding::Decode;
use tensor_client::text::Data;
use tensor_client::wire::{InShard, Problem, Refused};
use tensor_client::{ClientError, Found};
use tensor_kernels::DeltaVector;

use super::checkpoint::check_owner;
use super::source::{Source, reader, shard_reader};
use crate::at::At;
use crate::cli::Freshness;
use crate::config::{Config, Format};
use crate::exit::{Exit, Failure};
use crate::output;

#[derive(Serialize)]
struct Value {
    key: String,
    /// The shard that the height refers to, on a sharded cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    shard: Option<u16>,
    height: u64,
    value: Data,
    /// The components, if the value was written as a vector.
    #[serde(skip_serializing_if = "Option::is_none")]
    vector: Option<Vec<f32>>,
}

impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.vector {
            Some(vector) => f.write_str(&serde_json::to_string(vector).map_err(|_| fmt::Error)?),
            None => self.value.fmt(f),
        }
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
    /// Print a vector as its stored bytes instead of its numbers.
    #[arg(long)]
    pub raw: bool,
    /// Read consistency.
    #[command(flatten)]
    pub freshness: Freshness,
}

pub(super) fn run(config: &Config, args: GetArgs) -> Result<(), Failure> {
    let GetArgs { key, at, raw, freshness } = args;
    check_owner(config, &key)?;
    let source = Source::open(config)?;
    let at = at.map(|at| source.height(at, freshness)).transpose()?;
    let InShard { item: Found { value, height }, shard, .. } = match &source {
        Source::Dir(chain) => {
            let height = at.map_or(chain.height(), Height);
            InShard::new(Found { value: chain.get_at(&key, height)?, height: height.0 }, config.client.shard)
        }
        Source::Cluster(node) => node.wait(reader(node, freshness).located().get(&key, at))?,
    };
    // Most values do not decode as a vector, and need no second request.
    let vector = match !raw && value.as_deref().is_some_and(|bytes| DeltaVector::from_bytes(bytes).is_ok()) {
        true => stored_vector(&source, &key, shard, Some(height), freshness)?,
        false => None,
    };
    source.close()?;
    let Some(bytes) = value else {
        return Err(Failure::new(Exit::Unexpected, format!("{key:?} has no value at height {height}")));
    };
    match (config.output, vector) {
        (Format::Table, None) => Ok(output::value(&bytes)?),
        (format, vector) => {
            Ok(output::answer(format, &Value { key, shard, height, value: Data::of(&bytes), vector })?)
        }
    }
}

/// The vector that a key holds. `None` if it has no value, or one that was not written as a vector.
pub(super) fn stored_vector(
    source: &Source,
    key: &str,
    shard: Option<u16>,
    at: Option<u64>,
    freshness: Freshness,
) -> Result<Option<Vec<f32>>, Failure> {
    match source {
        Source::Dir(chain) => Ok(chain.get_vector(key, at.map(Height))?.map(|stored| stored.values)),
        Source::Cluster(node) => match node.wait(shard_reader(node, freshness, shard).get_vector(key, at)) {
            Err(error) if error.refused() == Some(Refused::NotAVector) => Ok(None),
            // A node of release 0.1.0 serves every value as bytes.
            Err(ClientError::Refused(Problem::NoSuchRoute)) => Ok(None),
            found => Ok(found?),
        },
    }
}
