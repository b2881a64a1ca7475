//! `codebook train`: k-means on the history or on a file.

use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};

use clap::Args;
use tensor_chain::codebooks;
use tensor_client::wire::{self, TrainQuery, VectorKind};
use tensor_datasets::files::write::{FileFormat, write_matrix};
use tensor_kernels::DenseView;
use tensor_tools::commands::files::Destination;
use tensor_tools::commands::files::flags::ColumnArgs;
use tensor_tools::commands::files::input::Input;
use tensor_tools::progress::Progress;
use tensor_tools::{notice, output};

use super::install::install;
use super::scope::{CodebookMetric, KIND_HELP, RangeArgs, kind_parser};
use crate::commands::source::{self, Freshness};
use crate::config::Config;
use crate::device;
use crate::exit::Failure;

/// Arguments of `codebook train`.
#[derive(Debug, Args)]
#[command(mut_group("ColumnArgs", |group| {
    group.args(["column", "columns", "id_column", "encoding", "no_quotes", "sheet"]).requires("file")
}))]
pub struct TrainArgs {
    /// Train on the rows of this data file instead of the history.
    #[arg(conflicts_with_all = ["from", "to", "prefix", "kind"])]
    pub(super) file: Option<PathBuf>,
    /// Number of entries.
    #[arg(short, value_parser = tensor_tools::format::positive)]
    k: NonZeroUsize,
    /// Install the codebook in the chain.
    #[arg(long)]
    pub(super) install: bool,
    /// Write the entries to this .npy, .npz, .csv, .tsv, .xlsx, .parquet or .jsonl file.
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    #[command(flatten)]
    range: RangeArgs,
    #[arg(long, help = KIND_HELP, value_parser = kind_parser())]
    kind: Option<VectorKind>,
    /// How the nearest entry is found.
    #[arg(long, value_enum, default_value_t)]
    metric: CodebookMetric,
    /// Seed of the sample and of the k-means++ initialisation [default: 42].
    #[arg(long, value_name = "N")]
    seed: Option<u64>,
    /// Stop after this many rounds, at most 1,000 [default: 100].
    #[arg(long, value_name = "N")]
    max_rounds: Option<usize>,
    #[command(flatten)]
    columns: ColumnArgs,
}

pub(super) fn run(config: &Config, args: &TrainArgs) -> Result<(), Failure> {
    let mut query = TrainQuery::new(args.k.get(), args.range.scope(args.kind)?);
    (query.metric, query.seed, query.max_rounds) = (args.metric.into(), args.seed, args.max_rounds);
    let open = |path| Destination::open("--out", path, FileFormat::MATRICES, args.file.as_deref().as_slice());
    let out = args.out.as_deref().map(open).transpose()?;
    let mut trained = match &args.file {
        Some(file) => on_file(config, file, &args.columns, &query)?,
        None => source::read(config, Freshness::default(), |ledger| {
            let _progress = Progress::spinner(&config.local(), "training");
            Ok(source::admin(config, ledger)?.train_codebook(&query)?)
        })?,
    };
    let entries = trained.codebook.centroids.len();
    if entries < query.k {
        notice::warning(
            &config.local(),
            format_args!("too few distinct vectors for -k {}; found {entries}", query.k),
        );
    }
    // The file comes first, so that a failed install does not lose the training.
    if let Some(out) = out {
        let components = trained.codebook.centroids.concat();
        let rows = DenseView::new(&components, entries, components.len() / entries.max(1))?;
        out.write(|file| write_matrix(file, out.format(), rows, None))?;
        let path = out.commit()?;
        let metric = if args.metric == CodebookMetric::L2 { "; install it with --metric l2" } else { "" };
        notice::info(&config.local(), format_args!("wrote {path}{metric}"));
    } else if !args.install {
        notice::info(&config.local(), "the codebook is not kept: add --install or --out FILE");
    }
    if args.install {
        trained.installed = Some(install(config, &trained.codebook)?);
    }
    Ok(output::answer(config.output, &trained)?)
}

fn on_file(
    config: &Config,
    file: &Path,
    columns: &ColumnArgs,
    query: &TrainQuery,
) -> Result<wire::Trained, Failure> {
    let kernels = device::open(config)?;
    let input = Input::load(&config.local(), file, &columns.options())?;
    let _progress = Progress::spinner(&config.local(), "training");
    Ok(input.with_dense(|rows| match codebooks::train(rows, &query.options(), &kernels) {
        Ok(trained) => Ok((&trained).into()),
        Err(error) => Err(input.failure(error)),
    })?)
}
