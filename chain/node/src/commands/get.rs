//! `get`: the value of a key.

use std::fmt;

use clap::Args;
use serde::Serialize;
use tensor_chain::encoding::Decode;
use tensor_client::text::Data;
use tensor_client::wire::Refused;
use tensor_client::{Found, Ledger};
use tensor_kernels::DeltaVector;
use tensor_tools::output;

use super::checkpoint::check_owner;
use super::source::{self, Freshness};
use crate::config::{Config, Format};
use crate::exit::{Exit, Failure};
use tensor_client::at::At;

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
    let (value, height, shard, vector) = source::read(config, freshness, |ledger| {
        let Found { value, height, shard } = ledger.find(&key, ledger.height_at(at)?)?;
        let shard = if ledger.chain().is_some() { config.client.shard } else { shard };
        // Most values do not decode as a vector, and need no second request.
        let vector =
            match !raw && value.as_deref().is_some_and(|bytes| DeltaVector::from_bytes(bytes).is_ok()) {
                true => stored_vector(&ledger.on_shard(shard.or(config.client.shard)), &key, Some(height))?,
                false => None,
            };
        Ok((value, height, shard, vector))
    })?;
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
    ledger: &Ledger,
    key: &str,
    at: Option<u64>,
) -> Result<Option<Vec<f32>>, Failure> {
    match ledger.get_vector(key, at) {
        Err(error) if error.refused() == Some(Refused::NotAVector) => Ok(None),
        found => Ok(found?),
    }
}
