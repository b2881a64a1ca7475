//! `search`: the nearest neighbours of each query.

use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};

use clap::Args;
use tensor_datasets::files::files_of;
use tensor_datasets::files::write::{Column, ColumnType, FileFormat};
use tensor_datasets::tasks::{self, SearchOptions, Tables};
use tensor_kernels::{Neighbor, RecallTarget, Threshold};

use super::blocks::BlockArgs;
use super::comparison::{Comparison, Criteria, MetricArg};
use super::declared_metric;
use super::destination::Destination;
use super::flags::{InputArgs, SecondArgs, SetArgs};
use super::input::Input;
use super::loading::Loading;
use super::recall::RecallArgs;
use super::results::{Results, ScoredRow, Side};
use crate::config::Config;
use crate::device;
use crate::exit::{Exit, Failure};

pub(super) const DEFAULT_K: usize = 10;
pub(super) const COLUMNS: [Column; 4] = [
    Column::new("query", ColumnType::Integer),
    Column::new("rank", ColumnType::Integer),
    Column::new("row", ColumnType::Integer),
    Column::new("score", ColumnType::Float),
];
/// The position of `row` among them.
const ROW_COLUMN: usize = 2;

/// Arguments of `search`.
#[derive(Debug, Args)]
pub struct SearchArgs {
    /// A .csv, .xlsx, .parquet, .arrow, .jsonl, .npy or other data file; a folder or a pattern of them; or - for stdin.
    /// Or a .index file of `index build`.
    pub(super) corpus: PathBuf,
    /// The query vectors [default: every row of CORPUS].
    #[arg(id = "second", value_name = "QUERIES")]
    pub(super) queries: Option<PathBuf>,
    /// Neighbours per query [default: 10, or no limit with --threshold].
    #[arg(short, value_parser = crate::format::positive)]
    pub(super) k: Option<NonZeroUsize>,
    /// Return only rows with a score of at least T, or for l2 and hamming a distance of at most T.
    #[arg(long, value_name = "T", allow_hyphen_values = true)]
    pub(super) threshold: Option<Threshold>,
    /// Find only about this share of the true neighbours, such as 0.95, which is faster in an index, or for many dense
    /// rows and queries.
    #[arg(long, value_name = "SHARE", allow_hyphen_values = true)]
    pub(super) recall: Option<f64>,
    /// Seed of the random choices of --recall in a data file [default: 0].
    #[arg(long, value_name = "N", requires = "recall")]
    pub(super) seed: Option<u64>,
    /// How to compare rows [default: cosine, jaccard with --sets or --shingles, or that of an index or HDF5 file].
    #[arg(long)]
    pub(super) metric: Option<MetricArg>,
    /// Write the whole result to this .csv, .tsv, .xlsx, .parquet or .jsonl file, or with - to stdout.
    #[arg(long, value_name = "FILE")]
    pub(super) out: Option<PathBuf>,
    /// Add these columns of the input to the result, separated by commas, or `all`.
    #[arg(long, value_name = "COLUMNS", value_delimiter = ',')]
    pub(super) keep: Vec<String>,
    #[command(flatten)]
    pub(super) block: BlockArgs,
    #[command(flatten)]
    pub(super) input: InputArgs,
    #[command(flatten)]
    pub(super) sets: SetArgs,
    #[command(flatten)]
    pub(super) differences: SecondArgs,
}

impl SearchArgs {
    /// The target of `--recall` on a data file.
    fn recall_target(&self, config: &Config) -> Result<Option<RecallTarget>, Failure> {
        if self.recall.is_some() && is_missing(&self.corpus) {
            let message = format!(
                "{}: no such file; --recall needs a data file or an index; `{} index build` makes one",
                self.corpus.display(),
                config.program
            );
            return Err(Failure::new(Exit::Usage, message));
        }
        RecallArgs { recall: self.recall, seed: self.seed }.target()
    }
}

/// Whether the path names neither stdin nor any file, even as a pattern.
fn is_missing(path: &Path) -> bool {
    let is_absent = |file: &Path| matches!(file.try_exists(), Ok(false));
    let parts = files_of(path).unwrap_or_default().paths;
    path != Path::new("-") && is_absent(path) && parts.iter().all(|part| is_absent(part))
}

pub(super) fn run(config: &Config, args: &SearchArgs) -> Result<(), Failure> {
    let recall = args.recall_target(config)?;
    let metric = match args.threshold {
        Some(_) => declared_metric::confirm(args.metric, &args.corpus)?,
        None => declared_metric::adopt(config, args.metric, &args.corpus),
    };
    let metric = MetricArg::choose(metric, &args.input, &args.sets)?;
    let threshold = args.threshold;
    threshold.map_or(Ok(()), |threshold| metric.check(threshold))?;

    let kernels = device::open(config)?;
    let second = args.queries.as_deref().map(|path| (path, &args.differences));
    let loading = Loading {
        second,
        ..Loading::new(&args.input, &args.corpus, &args.block.block).with_sets(&args.sets, metric)
    };
    let open = |out| Destination::out(config, out, FileFormat::TABLES, &loading.paths());
    let out = args.out.as_deref().map(open).transpose()?;
    let (corpus, second) = loading.load(config)?;
    let queries = second.as_ref();
    let blocks =
        args.block.of(config, &corpus, queries.map(|input| (input, &*args.differences.query_block)))?;

    let sides = [
        Side { column: 0, names: ["query_id", "query_text"], input: queries.unwrap_or(&corpus) },
        Side { column: ROW_COLUMN, names: ["row_id", "row_text"], input: &corpus },
    ];
    let mut results = Results::new(config, out, &COLUMNS, &sides, &args.keep)?;

    let mut options = SearchOptions::new(metric.into());
    let k = args.k.map(NonZeroUsize::get).or(threshold.is_none().then_some(DEFAULT_K));
    options.k = k.map(|k| k.min(corpus.rows()));
    options.threshold = threshold;
    options.recall = recall;
    // Texts that share no term are no match, even if fewer than k others are.
    options.skip_zero_scores = corpus.texts().is_some() && threshold.is_none() && metric != MetricArg::L2;
    options.skip_empty_queries = corpus.has_shingles() && metric == MetricArg::Jaccard;

    if recall.is_some() {
        corpus.warn_of_random_access(config);
    }
    let criteria = Criteria { metric, threshold, recall };
    let comparison = Comparison::new(config, &kernels, "searching", criteria, &corpus, queries);
    let tables = Tables { first: corpus.view(), second: queries.map(Input::view), blocks: Some(&blocks) };
    let outcome =
        tasks::search(&comparison.kernels, &comparison, tables, &options, &mut |query, neighbors| {
            (0..).zip(neighbors).try_for_each(|(rank, Neighbor { row, score })| {
                results.push_scored(ScoredRow { numbers: [query as u32, rank, row], score })
            })
        })?;

    let inputs: Vec<_> = std::iter::once(&corpus).chain(queries).collect();
    results.finish(config, &inputs, comparison.conclude(&outcome))?;
    std::iter::once(corpus).chain(second).for_each(Input::drop_at_exit);
    Ok(())
}
