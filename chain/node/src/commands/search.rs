//! `similar`: searches the delta vectors of blocks and transactions.

use clap::{ArgGroup, Args, ValueEnum};
use tensor_client::wire::DeltaQuery;

use super::{Freshness, source, vector_input};
use crate::config::Config;
use crate::exit::{Exit, Failure};

/// What `similar` compares with the query.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, ValueEnum)]
#[non_exhaustive]
pub enum SimilarBy {
    /// The sum of each block's deltas.
    #[default]
    Block,
    /// Each delta that was supplied with a transaction. Prints score, height, position and keys.
    Transaction,
}

/// Arguments of `similar`.
#[derive(Debug, Default, Args)]
#[command(group(ArgGroup::new("change").required(true)))]
#[non_exhaustive]
pub struct SimilarArgs {
    /// The query vector, as JSON, a JSON or .npy file with one vector, or - for JSON on standard input.
    #[arg(long, value_name = "VECTOR", group = "change")]
    pub vector: Option<String>,
    /// Use this block's delta as the query.
    #[arg(long, value_name = "HEIGHT", group = "change")]
    pub block: Option<u64>,
    /// Number of results.
    #[arg(short, default_value_t = 10)]
    pub k: usize,
    /// What to search.
    #[arg(long, value_enum, default_value_t)]
    pub by: SimilarBy,
    /// With --by transaction: only those that write a key with this prefix.
    #[arg(long)]
    pub prefix: Option<String>,
    /// With --by transaction: the first block [default: 0].
    #[arg(long, value_name = "HEIGHT")]
    pub from: Option<u64>,
    /// With --by transaction: the last block [default: the latest].
    #[arg(long, value_name = "HEIGHT")]
    pub to: Option<u64>,
    /// Read consistency.
    #[command(flatten)]
    pub freshness: Freshness,
}

pub(super) fn similar(config: &Config, args: SimilarArgs) -> Result<(), Failure> {
    if args.by == SimilarBy::Transaction {
        return similar_transactions(config, args);
    }
    if args.prefix.is_some() || args.from.is_some() || args.to.is_some() {
        return Err(Failure::new(Exit::Usage, "--prefix, --from and --to need --by transaction"));
    }
    let SimilarArgs { vector, block, k, freshness, .. } = args;
    let vector = vector.as_deref().map(vector_input::argument).transpose()?;
    match (vector, block) {
        (Some(vector), _) => source::show(config, freshness, |ledger| ledger.similar_blocks(&vector, k)),
        (None, Some(block)) => source::show(config, freshness, |ledger| ledger.similar_to_block(block, k)),
        (None, None) => Err(Failure::new(Exit::Usage, "either --vector or --block is required")),
    }
}

fn similar_transactions(config: &Config, args: SimilarArgs) -> Result<(), Failure> {
    let SimilarArgs { vector, k, prefix, from, to, freshness, .. } = args;
    let vector = vector.ok_or_else(|| Failure::new(Exit::Usage, "--by transaction needs --vector"))?;
    let vector = vector_input::argument(&vector)?;
    check_range(from, to)?;
    let query = DeltaQuery::new(&vector.to_dense(), k).prefix(prefix.unwrap_or_default()).heights(from, to);
    source::show(config, freshness, |ledger| ledger.similar_transactions(&query))
}

pub(super) fn check_range(from: Option<u64>, to: Option<u64>) -> Result<(), Failure> {
    match (from, to) {
        (Some(from), Some(to)) if from > to => {
            Err(Failure::new(Exit::Usage, format!("--from {from} is greater than --to {to}")))
        }
        _ => Ok(()),
    }
}
