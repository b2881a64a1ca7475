//! `drift`: the quantisation error against the codebook over heights, and its change points.

use std::fmt;
use std::num::NonZeroUsize;
use std::ops::RangeInclusive;

use clap::Args;
use serde::Serialize;
use tensor_chain::codebooks::{self, MAX_DRIFT_POINTS, TrainOptions};
use tensor_chain::{ChainError, GlobalCodebook, Height, TensorChain};
use tensor_client::Ledger;
use tensor_client::wire::{self, Refused, Scope, VectorKind};
use tensor_kernels::Metric;
use tensor_tools::output;
use tensor_tools::progress::Progress;

use super::codebook::scope::{KIND_HELP, kind_parser};
use super::search::check_range;
use super::source::{self, Freshness};
use crate::config::Config;
use crate::exit::{Exit, Failure};
use tensor_client::answers;

/// Maximum k-means rounds for `drift --train`.
const TRAINING_ROUNDS: usize = 100;
const NO_CODEBOOK: &str = "the chain has no codebook, so there is nothing to measure; install one with \
                           `tensorchain codebook train -k K --install`, or on a directory use --train K";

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
    /// Only keys with this prefix, or the transactions or blocks that write one.
    #[arg(long)]
    pub prefix: Option<String>,
    /// Which vectors the series covers.
    #[arg(long, help = KIND_HELP, value_parser = kind_parser())]
    pub kind: Option<VectorKind>,
    /// Maximum rows of the series, up to 10,000 [default: 20].
    #[arg(long, value_name = "N", value_parser = tensor_tools::format::positive)]
    pub points: Option<NonZeroUsize>,
    /// Train a codebook of this many entries on the range, instead of using the one in the chain.
    ///
    /// Without --kind or --prefix, it is trained on and compared with the deltas of blocks.
    #[arg(long, value_name = "K")]
    pub train: Option<NonZeroUsize>,
    /// Read consistency.
    #[command(flatten)]
    pub freshness: Freshness,
}

#[derive(Serialize)]
struct Report {
    /// The blocks' deltas against the codes in their headers. The prefix and kind do not apply to it.
    #[serde(flatten)]
    blocks: wire::Drift,
    series: Option<wire::DriftSeries>,
    /// Why there is no series.
    #[serde(skip_serializing_if = "Option::is_none")]
    note: Option<&'static str>,
}

impl Report {
    fn new(blocks: wire::Drift, series: Result<wire::DriftSeries, &'static str>) -> Self {
        Self { blocks, note: series.as_ref().err().copied(), series: series.ok() }
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // The delta of a block that stores vectors is a hash of their keys and bytes, which no codebook of vectors
        // fits.
        let is_of_keys = self.series.as_ref().is_some_and(|series| series.scanned.kind == "keys");
        if self.blocks.blocks > 0 && !is_of_keys {
            writeln!(f, "{}\n", self.blocks)?;
        }
        match &self.series {
            Some(series) => series.fmt(f),
            None => f.write_str(self.note.unwrap_or_default()),
        }
    }
}

pub(super) fn run(config: &Config, args: DriftArgs) -> Result<(), Failure> {
    let DriftArgs { from, to, prefix, kind, points, train, freshness } = args;
    check_range(from, to)?;
    let points = points.map_or(wire::DriftSeries::DEFAULT_POINTS, NonZeroUsize::get);
    if points > MAX_DRIFT_POINTS {
        return Err(Failure::new(
            Exit::Usage,
            format!("--points {points}: at most {MAX_DRIFT_POINTS} are allowed"),
        ));
    }
    let scope = Scope::new(from, to, prefix.unwrap_or_default(), kind);
    let report = source::read(config, freshness, |ledger| {
        let _progress = Progress::spinner(&config.local(), "reading the history");
        match ledger.chain() {
            Some(chain) => on_directory(chain, (&scope).into(), points, train),
            None => on_cluster(ledger, &scope, points),
        }
    })?;
    Ok(output::answer(config.output, &report)?)
}

fn on_directory(
    chain: &TensorChain,
    mut scope: codebooks::Scope,
    points: usize,
    train: Option<NonZeroUsize>,
) -> Result<Report, Failure> {
    let (from, to, tip) = (scope.from.map(|from| from.0), scope.to.map(|to| to.0), chain.height());
    // Check the range before training on it.
    if let Some(at) = scope.from.max(scope.to).filter(|&at| at > tip) {
        return Err(codebooks::Error::AboveTip { at, tip }.into());
    }
    let trained = match train {
        None => None,
        Some(k) if scope.kind.is_none() && scope.prefix.is_empty() => {
            scope.kind = Some(codebooks::VectorKind::Blocks);
            Some(trained_on_blocks(chain, answers::first_height(chain, from)..=to.unwrap_or(tip.0), k)?)
        }
        Some(k) => Some(chain.train_codebook(&scope, &TrainOptions::new(k.get()))?.codebook),
    };
    let series = match &trained {
        Some(codebook) => chain.drift_series_from(codebook, &scope, points),
        None => chain.drift_series(&scope, points),
    };
    let series = match series {
        Err(codebooks::Error::NoCodebook) => Err(NO_CODEBOOK),
        series => Ok(series?.into()),
    };
    Ok(Report::new(answers::drift(chain, from, to, trained.as_ref())?, series))
}

fn on_cluster(ledger: &Ledger, scope: &Scope, points: usize) -> Result<Report, Failure> {
    let blocks = ledger.ask(|client| client.drift(scope.from, scope.to))?;
    let series = match ledger.ask(|client| client.drift_series(scope, points)) {
        Err(error) if error.refused() == Some(Refused::NoCodebook) => Err(NO_CODEBOOK),
        series => Ok(series?),
    };
    Ok(Report::new(blocks, series))
}

/// A codebook of `k` entries, or of as many as there are directions, for the changes of a range of blocks.
/// It is never installed, so it takes no sample and need not fit in a block.
fn trained_on_blocks(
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
