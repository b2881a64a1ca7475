//! `similar` and `drift`: queries on the delta vectors of blocks and transactions.

use std::num::NonZeroUsize;
use std::ops::RangeInclusive;

use clap::{ArgGroup, Args, ValueEnum};
use tensor_chain::{ChainError, GlobalCodebook, Height, TensorChain};
use tensor_client::wire::DeltaQuery;
use tensor_kernels::Metric;

use super::source::{Source, reader};
use super::vector_input;
use crate::answers;
use crate::cli::Freshness;
use crate::config::Config;
use crate::exit::{Exit, Failure};
use crate::output;

/// Maximum k-means rounds for `drift --train`.
const TRAINING_ROUNDS: usize = 100;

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
    let source = Source::open(config)?;
    let similar = match (&source, vector, block) {
        (Source::Dir(chain), Some(vector), _) => answers::similar_to_vector(chain, &vector, k)?,
        (Source::Dir(chain), None, Some(block)) => answers::similar_to_block(chain, Height(block), k)?,
        (Source::Cluster(node), Some(vector), _) => {
            node.wait(reader(node, freshness).similar_to_vector(vector.to_dense(), k))?
        }
        (Source::Cluster(node), None, Some(block)) => {
            node.wait(reader(node, freshness).similar_to_block(block, k))?
        }
        (_, None, None) => return Err(Failure::new(Exit::Usage, "either --vector or --block is required")),
    };
    source.close()?;
    Ok(output::answer(config.output, &similar)?)
}

fn similar_transactions(config: &Config, args: SimilarArgs) -> Result<(), Failure> {
    let SimilarArgs { vector, k, prefix, from, to, freshness, .. } = args;
    let vector = vector.ok_or_else(|| Failure::new(Exit::Usage, "--by transaction needs --vector"))?;
    let vector = vector_input::argument(&vector)?;
    check_range(from, to)?;
    let source = Source::open(config)?;
    let similar = match &source {
        Source::Dir(chain) => answers::similar_transactions(chain, &vector, k, prefix.as_deref(), from, to)?,
        Source::Cluster(node) => {
            let query = DeltaQuery::new(&vector.to_dense(), k).prefix(prefix.unwrap_or_default());
            node.wait(reader(node, freshness).similar_transactions(&query.heights(from, to)))?
        }
    };
    source.close()?;
    Ok(output::answer(config.output, &similar)?)
}

fn check_range(from: Option<u64>, to: Option<u64>) -> Result<(), Failure> {
    match (from, to) {
        (Some(from), Some(to)) if from > to => {
            Err(Failure::new(Exit::Usage, format!("--from {from} is greater than --to {to}")))
        }
        _ => Ok(()),
    }
}

/// Arguments of `drift`.
#[derive(Debug, Default, Args)]
#[non_exhaustive]
pub struct DriftArgs {
    /// First block [default: 0].
    #[arg(long, value_name = "HEIGHT")]
    pub from: Option<u64>,
    /// Last block [default: the latest].
    #[arg(long, value_name = "HEIGHT")]
    pub to: Option<u64>,
    /// Train a codebook of this many entries on the range, instead of using the one in the chain.
    #[arg(long, value_name = "K")]
    pub train: Option<NonZeroUsize>,
    /// Read consistency.
    #[command(flatten)]
    pub freshness: Freshness,
}

pub(super) fn drift(config: &Config, args: DriftArgs) -> Result<(), Failure> {
    let DriftArgs { from, to, train, freshness } = args;
    check_range(from, to)?;
    let source = Source::open(config)?;
    let drift = match &source {
        Source::Dir(chain) => {
            let tip = chain.height().0;
            // Check the range before training on it.
            refuse_above(tip, from.max(to))?;
            let trained = train.map(|k| trained(chain, from.unwrap_or(0)..=to.unwrap_or(tip), k));
            answers::drift(chain, from, to, trained.transpose()?.as_ref())?
        }
        Source::Cluster(node) => node.wait(reader(node, freshness).drift(from, to))?,
    };
    source.close()?;
    Ok(output::answer(config.output, &drift)?)
}

fn refuse_above(tip: u64, height: Option<u64>) -> Result<(), Failure> {
    match height {
        Some(height) if height > tip => {
            let message = format!("there is no block at height {height}: the last one is at {tip}");
            Err(Failure::new(Exit::Failed, message))
        }
        _ => Ok(()),
    }
}

/// A codebook of `k` entries, or of as many as there are directions, for the changes of a range of blocks.
fn trained(
    chain: &TensorChain,
    range: RangeInclusive<u64>,
    k: NonZeroUsize,
) -> Result<GlobalCodebook, Failure> {
    let changes = changes(chain, range.clone())?;
    if changes.is_empty() {
        let (from, to) = range.into_inner();
        let message = format!("--train: blocks {from} to {to} have no change to train a codebook on");
        return Err(Failure::new(Exit::Failed, message));
    }
    let kernels = chain.kernels()?.clone();
    let trained = GlobalCodebook::train(&changes, k.get(), TRAINING_ROUNDS, Metric::Cosine, kernels);
    Ok(trained.map_err(ChainError::from)?)
}

/// The changes of a range of blocks that are not zero.
fn changes(chain: &TensorChain, range: RangeInclusive<u64>) -> Result<Vec<Vec<f32>>, Failure> {
    let mut vectors = Vec::new();
    for height in range.map(Height) {
        let block = chain.get_block(height)?.ok_or(ChainError::BlockNotFound(height))?;
        let delta = block.header.delta.to_sparse()?;
        if !delta.is_zero() {
            vectors.push(delta.to_dense());
        }
    }
    Ok(vectors)
}
