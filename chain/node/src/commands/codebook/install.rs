//! `codebook install`, and the chain that a codebook is installed in.

use std::path::PathBuf;

use clap::Args;
use tensor_chain::{ChainError, GlobalCodebook, codebooks};
use tensor_client::wire::{self, MetricName};

use super::scope::CodebookMetric;
use crate::commands::cluster;
use crate::commands::files::input::{ColumnArgs, Input};
use crate::commands::source::{self, Source};
use crate::config::Config;
use crate::exit::Failure;
use crate::{answers, chain_dir, output};

/// Arguments of `codebook install`.
#[derive(Debug, Args)]
pub struct InstallArgs {
    /// The entries, one per row, as `codebook train --out` and `kmeans --centroids` write them.
    file: PathBuf,
    /// How the nearest entry is found. Use the metric that the entries were trained with.
    #[arg(long, value_enum, default_value_t)]
    metric: CodebookMetric,
    #[command(flatten)]
    columns: ColumnArgs,
}

pub(super) fn run(config: &Config, args: &InstallArgs) -> Result<(), Failure> {
    let input = Input::load(config, &args.file, &args.columns)?;
    // Before the rows are copied: a data file given by mistake may be huge.
    let (got, dim) = (input.rows(), input.dim());
    let limit = codebooks::max_entries(dim);
    if got > limit {
        let error = codebooks::Error::Entries { got, limit, dim };
        return Err(input.failure(format_args!("{error}; to train one on this file, use `codebook train`")));
    }
    let centroids = input.with_dense(|rows| Ok((0..got).map(|row| rows.row(row).to_vec()).collect()))?;
    let codebook = GlobalCodebook::from_centroids(centroids)
        .and_then(|codebook| codebook.with_metric(MetricName::from(args.metric).into()))
        .map_err(ChainError::from)?;
    let target = open_for_writing(config)?;
    let installed = install(config, &target, &codebook)?;
    target.close()?;
    Ok(output::answer(config.output, &installed)?)
}

/// Does not create a chain, because its conflict thresholds could not be changed afterwards.
pub(super) fn open_for_writing(config: &Config) -> Result<Source, Failure> {
    match source::cluster(config)? {
        Some(node) => Ok(Source::Cluster(node)),
        None => chain_dir::open(config).map(Source::Dir),
    }
}

pub(super) fn install(
    config: &Config,
    target: &Source,
    codebook: &GlobalCodebook,
) -> Result<wire::Installed, Failure> {
    match target {
        Source::Dir(chain) => {
            let (receipt, installed) = chain.install_codebook(codebook)?;
            Ok(wire::Installed::new(answers::receipt(receipt), installed.epoch()))
        }
        Source::Cluster(node) => {
            Ok(node.wait(cluster::admin(config, node)?.install_codebook(&codebook.into()))?)
        }
    }
}
