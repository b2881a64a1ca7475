//! `codebook install`.

use std::path::PathBuf;

use clap::Args;
use tensor_chain::{ChainError, GlobalCodebook, codebooks};
use tensor_client::wire::{self, MetricName};
use tensor_tools::commands::files::flags::ColumnArgs;
use tensor_tools::commands::files::input::Input;
use tensor_tools::output;

use super::scope::CodebookMetric;
use crate::chain_dir;
use crate::commands::source::{self, Freshness};
use crate::config::Config;
use crate::exit::Failure;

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
    let input = Input::load(&config.local(), &args.file, &args.columns.options())?;
    // Before the rows are copied: a data file given by mistake may be huge.
    let (got, dim) = (input.rows(), input.dim());
    let limit = codebooks::max_entries(dim);
    if got > limit {
        let error = codebooks::Error::Entries { got, limit, dim };
        return Err(input
            .failure(format_args!("{error}; to train one on this file, use `codebook train`"))
            .into());
    }
    let centroids = input.with_dense(|rows| Ok((0..got).map(|row| rows.row(row).to_vec()).collect()))?;
    let codebook = GlobalCodebook::from_centroids(centroids)
        .and_then(|codebook| codebook.with_metric(MetricName::from(args.metric).into()))
        .map_err(ChainError::from)?;
    Ok(output::answer(config.output, &install(config, &(&codebook).into())?)?)
}

/// Does not create a chain, because its conflict thresholds could not be changed afterwards.
pub(super) fn install(config: &Config, codebook: &wire::CodebookFile) -> Result<wire::Installed, Failure> {
    let ledger = source::open_with(config, Freshness::default(), || chain_dir::open(config))?;
    let installed = source::admin(config, &ledger)?.install_codebook(codebook)?;
    Ok(ledger.close().map(|()| installed)?)
}
