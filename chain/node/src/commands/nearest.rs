//! `nearest`: the keys whose vectors are nearest to a query.

use clap::builder::{PossibleValuesParser, TypedValueParser};
use clap::{ArgGroup, Args};
use tensor_chain::Height;
use tensor_client::wire::NearestQuery;
use tensor_kernels::{Metric, SparseVec};

use super::checkpoint::check_owner;
use super::get::stored_vector;
use super::source::{Source, reader};
use super::vector_input;
use crate::answers;
use crate::at::At;
use crate::cli::Freshness;
use crate::config::Config;
use crate::exit::{Exit, Failure};
use crate::{notice, output};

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
        value_parser = PossibleValuesParser::new(["cosine", "dot", "l2"]).try_map(|name| name.parse::<Metric>()))]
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
    let source = Source::open(config)?;
    let at = at.map(|at| source.height(at, freshness)).transpose()?;
    let vector = match (vector, key) {
        (Some(vector), _) => vector,
        (None, Some(key)) => match stored_vector(&source, &key, None, at, freshness)? {
            Some(values) => SparseVec::from_dense(&values)?,
            None => return Err(Failure::new(Exit::Unexpected, format!("{key:?} holds no vector"))),
        },
        (None, None) => return Err(Failure::new(Exit::Usage, "either --vector or --key is required")),
    };
    let say_if_empty = |found: usize, height: Option<u64>| {
        if found == 0 && k > 0 {
            let keys = if prefix.is_empty() { "key" } else { "key with this prefix" };
            let when = height.map(|height| format!(" at height {height}")).unwrap_or_default();
            notice::info(
                config,
                format_args!("no {keys} holds a vector{when}; write one with `put --vector` or `import`"),
            );
        }
    };
    match &source {
        Source::Dir(chain) => {
            let nearest = answers::nearest(chain, &vector, k, metric, &prefix, at.map(Height))?;
            source.close()?;
            say_if_empty(nearest.results.len(), Some(nearest.height));
            Ok(output::answer(config.output, &nearest)?)
        }
        Source::Cluster(node) => {
            let mut query = NearestQuery::new(&vector.to_dense(), k).metric(metric).prefix(&*prefix);
            if let Some(height) = at {
                query = query.at(height);
            }
            let nearest = node.wait(reader(node, freshness).located().nearest(&query))?;
            say_if_empty(nearest.results.len(), nearest.token.is_none().then_some(nearest.height));
            Ok(output::answer(config.output, &nearest)?)
        }
    }
}
