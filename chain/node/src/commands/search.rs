//! `similar` and `drift`: queries on the blocks' delta vectors.

use std::num::NonZeroUsize;
use std::ops::RangeInclusive;

use clap::{ArgGroup, Args};
use tensor_chain::{ChainError, GlobalCodebook, Height, TensorChain};
use tensor_kernels::Metric;

use super::json_input::parse_vector;
use super::source::{Source, reader};
use crate::answers;
use crate::cli::Freshness;
use crate::config::Config;
use crate::exit::{Exit, Failure};
use crate::output;

/// Maximum k-means rounds for `drift --train`.
const TRAINING_ROUNDS: usize = 100;

/// Arguments of `similar`.
#[derive(Debug, Default, Args)]
#[command(group(ArgGroup::new("change").required(true)))]
#[non_exhaustive]
pub struct SimilarArgs {
    /// The query vector, as a JSON array or an object with dim, indices and values.
    #[arg(long, value_name = "JSON", group = "change")]
    pub vector: Option<String>,
    /// Use this block's delta as the query.
    #[arg(long, value_name = "HEIGHT", group = "change")]
    pub block: Option<u64>,
    /// Number of results.
    #[arg(short, default_value_t = 10)]
    pub k: usize,
    /// Read consistency.
    #[command(flatten)]
    pub freshness: Freshness,
}

pub(super) fn similar(config: &Config, args: SimilarArgs) -> Result<(), Failure> {
    let SimilarArgs { vector, block, k, freshness } = args;
    let bad_vector = |error| Failure::new(Exit::Usage, format!("--vector: {error}"));
    let vector = vector.map(|text| parse_vector(&text)).transpose().map_err(bad_vector)?;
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
    if let (Some(from), Some(to)) = (from, to)
        && from > to
    {
        return Err(Failure::new(Exit::Usage, format!("--from {from} is greater than --to {to}")));
    }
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
