//! `nearest`: the keys whose vectors are nearest to a query.

use clap::{ArgGroup, Args};
use tensor_client::wire::{NearestQuery, When};
use tensor_kernels::Metric;
use tensor_tools::{notice, output};

use super::checkpoint::check_owner;
use super::get::stored_vector;
use super::{Freshness, source, vector_input};
use crate::config::Config;
use crate::exit::{Exit, Failure};
use tensor_client::at::At;

/// Arguments of `nearest`.
#[derive(Debug, Default, Args)]
#[command(group(ArgGroup::new("query").required(true)))]
#[non_exhaustive]
pub struct NearestArgs {
    /// The query vector: JSON, a JSON or .npy file with one vector, or - for JSON on standard input.
    #[arg(long, value_name = "VECTOR", group = "query")]
    pub vector: Option<String>,
    /// Use the vector of this key as the query. The key itself can be among the results.
    #[arg(long, value_name = "KEY", group = "query")]
    pub key: Option<String>,
    /// Number of results, at most 10,000.
    #[arg(short, default_value_t = 10)]
    pub k: usize,
    /// The metric. Higher is nearer, except for l2, the Euclidean distance.
    #[arg(long, default_value = "cosine",
        value_parser = super::documents::metric())]
    pub metric: Metric,
    /// Search only keys with this prefix.
    #[arg(long)]
    pub prefix: Option<String>,
    /// Search the vectors as of a block height, an RFC 3339 time, or the end of a date (YYYY-MM-DD) in UTC
    /// [default: the latest].
    #[arg(long, value_name = "WHEN")]
    pub at: Option<At>,
    /// Read consistency.
    #[command(flatten)]
    pub freshness: Freshness,
}

pub(super) fn run(config: &Config, args: NearestArgs) -> Result<(), Failure> {
    let NearestArgs { vector, key, k, metric, prefix, at, freshness } = args;
    let (vector, prefix) =
        (vector.as_deref().map(vector_input::argument).transpose()?, prefix.unwrap_or_default());
    key.iter().try_for_each(|key| check_owner(config, key))?;
    let nearest = source::read(config, freshness, |ledger| {
        let at = ledger.height_at(at)?;
        let vector = match (vector, key) {
            (Some(vector), _) => vector.to_dense(),
            (None, Some(key)) => stored_vector(ledger, &key, at)?
                .ok_or_else(|| Failure::new(Exit::Unexpected, format!("{key:?} holds no vector")))?,
            (None, None) => return Err(Failure::new(Exit::Usage, "either --vector or --key is required")),
        };
        let mut query = NearestQuery::new(&vector, k).metric(metric).prefix(&*prefix);
        query.at = at.map(When::Height);
        Ok(ledger.nearest(&query)?)
    })?;
    if nearest.results.is_empty() && k > 0 {
        let keys = if prefix.is_empty() { "key" } else { "key with this prefix" };
        let when =
            if nearest.token.is_none() { format!(" at height {}", nearest.height) } else { String::new() };
        notice::info(
            &config.local(),
            format_args!("no {keys} holds a vector{when}; write one with `put --vector` or `import`"),
        );
    }
    Ok(output::answer(config.output, &nearest)?)
}
