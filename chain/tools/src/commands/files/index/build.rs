//! `index build`: trains lists or a graph on a data file, and writes the index with its codes or its nodes.

use std::fs;
use std::io;
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};

use clap::{ArgAction, Args, ValueEnum};
use tensor_datasets::files::{OutputKind, ReadOptions};
use tensor_datasets::tasks::with_memory_budget;
use tensor_kernels::internal::files::{DerivedFile, claim_folder, remove_abandoned, replace};
use tensor_kernels::{Control, IndexError, KernelError, MappedIndex, Metric, TrainMethod, TrainOptions};

use super::super::comparison::MetricArg;
use super::super::declared_metric;
use super::super::destination::checked_target;
use super::super::flags::ColumnArgs;
use super::super::input::{Input, read};
use super::super::loading::{check_dim, read_same_columns};
use super::info::Info;
use super::is_index;
use super::rows::{Dtype, Scratch, index_of};
use crate::config::Config;
use crate::exit::{Exit, Failure};
use crate::interrupt::Temporary;
use crate::notice;
use crate::progress::Progress;
use crate::staged::sync_result_dir;
use crate::{device, output};

/// The metrics of an index.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum IndexMetric {
    /// Cosine similarity. For vectors of one length it ranks as the inner product does.
    Cosine,
    /// Euclidean distance.
    #[value(alias = "euclidean")]
    L2,
    /// Inner product, for vectors of uneven length. It needs --method graph.
    Dot,
}

/// What an index has for a search with a recall.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum IndexMethod {
    /// Quick to build, and may be larger than memory. They also speed up exact search.
    Lists,
    /// Searches many times faster. It takes longer to build, and needs about two bytes of memory a component.
    Graph,
}

/// Arguments of `index build`.
#[derive(Debug, Args)]
pub struct BuildArgs {
    /// A .parquet, .npy, .arrow, .csv, .jsonl or other data file; a folder or a pattern of them; or - for stdin.
    file: PathBuf,
    /// The .index file to write.
    #[arg(long, value_name = "FILE")]
    out: PathBuf,
    /// How searches will compare rows [default: the one that an HDF5 file names, or else cosine].
    #[arg(long)]
    metric: Option<IndexMetric>,
    /// How a search with --recall finds its rows.
    #[arg(long, default_value = "lists")]
    method: IndexMethod,
    /// With `--fast-build=false`, a graph is built in less memory, and takes two to four times as long.
    #[arg(long, value_name = "BOOL", default_value = "true", default_missing_value = "true")]
    #[arg(action = ArgAction::Set, num_args = 0..=1, require_equals = true)]
    fast_build: bool,
    /// How the index keeps the rows. Scores are exact for the stored values.
    #[arg(long, default_value = "float32")]
    dtype: Dtype,
    /// The number of k-means lists [default: twice the square root of the rows].
    #[arg(long, value_name = "N", value_parser = crate::format::positive)]
    lists: Option<NonZeroUsize>,
    /// Measure recall on these vectors, which should be like the queries to come [default: 1,000 rows of FILE].
    #[arg(long, value_name = "FILE")]
    queries: Option<PathBuf>,
    /// The greatest k for which recall is measured. A search for more neighbours is exact.
    #[arg(long, value_name = "K", default_value = "100", value_parser = crate::format::positive)]
    max_k: NonZeroUsize,
    /// The seed of the sample, of k-means and of the graph.
    #[arg(long, default_value_t = 42)]
    seed: u64,
    #[command(flatten)]
    columns: ColumnArgs,
    /// Leave out rows with a missing value. The others keep their numbers. All rows are then held in memory.
    #[arg(long, help_heading = "Input options")]
    skip_missing: bool,
}

pub(super) fn run(config: &Config, args: &BuildArgs) -> Result<(), Failure> {
    if !is_index(&args.out) {
        return Err(Failure::new(Exit::Usage, format!("--out {}: name a .index file", args.out.display())));
    }
    if args.method == IndexMethod::Graph && args.lists.is_some() {
        return Err(Failure::new(Exit::Usage, "--lists needs --method lists; a graph has none"));
    }
    let metric = choose_metric(config, args)?;
    if args.method == IndexMethod::Lists && metric == Metric::Dot {
        return Err(Failure::new(Exit::Usage, "--metric dot needs --method graph; lists need cosine or l2"));
    }

    let inputs: Vec<&Path> = std::iter::once(&*args.file).chain(args.queries.as_deref()).collect();
    let target = checked_target("--out", &args.out, &inputs)?;

    // Errors name the user's file, and not a temporary one.
    let not_saved = |error| Failure::from(IndexError::Io { action: "save", path: args.out.clone(), error });
    let failed = |error: io::Error| Failure::of_file(&args.out, &error.into());
    OutputKind::Index.check_replaces(&target).map_err(failed)?;

    let kernels = with_memory_budget(&device::open(config)?);
    // On the disk of the result, which has room for the rows.
    let parent = target.parent().unwrap_or(&target);
    remove_abandoned(parent);
    let ((), folder) =
        Temporary::beside(&parent.join("index"), |path| fs::create_dir(path)).map_err(failed)?;
    let _claim = claim_folder(folder.path());

    let mut options = args.columns.options();
    options.spill = Some(folder.path().to_owned());
    options.skip_missing = args.skip_missing;
    options.narrow = args.dtype != Dtype::Float32;
    let loaded = read(config, &args.file, &options).map_err(|error| match error.into_spill_error() {
        Ok(error) => not_saved(error),
        Err(error) => error.into(),
    })?;
    let input = Input::from_vectors(config, &args.file, loaded);
    let queries =
        args.queries.as_deref().map(|path| read_queries(config, &input, &options, path)).transpose()?;

    let options = train_options(config, args, metric, &input);
    let is_built_fast = options.is_built_fast(input.rows(), input.dim());
    let description = input.describe();
    let scratch = Scratch { folder: folder.path(), failed: &not_saved };
    let mut index = index_of(input, args.dtype.into(), metric, &scratch)?;
    let control = Control::new();
    let progress = Progress::of_control(config, "training", &control);
    let mut train = |options: &TrainOptions<'_>| {
        index
            .train(&kernels.with_control(&control), options)
            .map_err(|error| untrained(args, is_built_fast, error))
    };
    match &queries {
        None => train(&options)?,
        Some(queries) => queries.with_dense(|queries| {
            let mut options = options;
            options.queries = Some(queries);
            train(&options)
        })?,
    }
    drop(progress);
    if let Some(warning) = index.training_warning() {
        notice::warning(config, warning);
    }

    let control = Control::new();
    let progress = Progress::of_control(config, "coding", &control);
    let built = folder.path().join("built.index");
    let saved = index.save_with(&kernels.with_control(&control), &built, DerivedFile::IfPossible);
    let not_derived = saved.map_err(|error| match error {
        IndexError::Io { error, .. } => not_saved(error),
        error => error.into(),
    })?;
    drop(progress);
    drop(index);

    let not_installed = install(&built, &target).map_err(failed)?;
    let not_derived = not_derived
        .and_then(|error| if let IndexError::Io { error, .. } = error { Some(error) } else { None });
    if let Some(error) = not_derived.or(not_installed) {
        let file = args.out.display();
        let warning = format_args!(
            "{file} is saved without its second file, so searches are slower: {error}; `index prepare {file}` writes it"
        );
        notice::warning(config, warning);
    }
    sync_result_dir(parent).map_err(|error| Failure::of_file(&args.out, &error))?;

    let mut info = Info::of((&args.out, &target), &MappedIndex::open(&target)?, args.max_k.get().min(10))?;
    info.inputs.push(description);
    Ok(output::answer(config.output, &info)?)
}

fn choose_metric(config: &Config, args: &BuildArgs) -> Result<Metric, Failure> {
    let given = args.metric.map(|metric| match metric {
        IndexMetric::Cosine => MetricArg::Cosine,
        IndexMetric::L2 => MetricArg::L2,
        IndexMetric::Dot => MetricArg::Dot,
    });
    match declared_metric::adopt(config, given, &args.file) {
        None | Some(MetricArg::Cosine) => Ok(Metric::Cosine),
        Some(MetricArg::L2) => Ok(Metric::L2),
        Some(MetricArg::Dot) => Ok(Metric::Dot),
        Some(other) => {
            let file = args.file.display();
            let message =
                format!("{file} is meant for {other}, which no index has; use `search`, or name a --metric");
            Err(Failure::new(Exit::Usage, message))
        }
    }
}

fn train_options(config: &Config, args: &BuildArgs, metric: Metric, input: &Input) -> TrainOptions<'static> {
    input.warn_of_other_metric(config, metric);

    let mut options = TrainOptions::new(metric);
    options.lists = args.lists.map(NonZeroUsize::get);
    options.seed = args.seed;
    options.max_k = args.max_k.get();

    if args.method == IndexMethod::Graph {
        options.method = TrainMethod::Graph;
        options.fast_build = args.fast_build;
    }
    options
}

/// Names the remedy for a graph that does not fit in memory.
fn untrained(args: &BuildArgs, is_built_fast: bool, error: IndexError) -> Failure {
    match error {
        IndexError::Input(KernelError::OverBudget { .. }) if args.method == IndexMethod::Graph => {
            let remedy = if is_built_fast { "--fast-build=false" } else { "--method lists" };
            Failure::new(Exit::Failed, format!("{}: {error}; {remedy} needs less", args.file.display()))
        }
        error => error.into(),
    }
}

/// Renames a built index and its codes or nodes into place, with the permissions of the index that they replace. The index
/// can do without those, so their error is only returned beside a success.
fn install(built: &Path, target: &Path) -> io::Result<Option<io::Error>> {
    let old = fs::metadata(target).ok();
    let rename = |from: &Path, to: &Path| {
        if let Some(old) = &old {
            fs::set_permissions(from, old.permissions())?;
        }
        replace(from, to)
    };

    // Either is ignored beside another index, so a crash between the steps leaves the old one whole.
    let mut not_installed = None;
    let derived = |index: &Path| [MappedIndex::codes_path(index), MappedIndex::nodes_path(index)];
    for (from, to) in derived(built).into_iter().zip(derived(target)) {
        if to.is_file() {
            // It reveals the rows of the index that is replaced.
            fs::remove_file(&to)?;
        }
        if from.exists() {
            not_installed = rename(&from, &to).err();
        }
    }
    rename(built, target)?;
    Ok(not_installed)
}

/// The queries are in the column of the rows, if their file has one of that name.
fn read_queries(
    config: &Config,
    input: &Input,
    of_rows: &ReadOptions,
    path: &Path,
) -> Result<Input, Failure> {
    let with = |options: ReadOptions| {
        read_same_columns((&input.path, &input.columns), options, (path, "rename them"), |options| {
            read(config, path, &options)
        })
    };
    let mut plain = ReadOptions::default();
    plain.skip_missing = of_rows.skip_missing;
    // Only numbers are read from the queries, so the wrong encoding cannot garble them.
    plain.dialect.encoding.clone_from(&of_rows.dialect.encoding);
    let mut named = plain.clone();
    named.column.clone_from(&of_rows.column);
    let loaded = match with(named) {
        Err(error) if error.exit() == Exit::Usage && of_rows.column.is_some() => {
            with(plain).map_err(|_| error)
        }
        loaded => loaded,
    }?;
    let queries = Input::from_vectors(config, path, loaded);
    check_dim((&input.path, input.dim()), &queries)?;
    Ok(queries)
}
