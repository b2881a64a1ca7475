//! The flags of `pairs`.

use std::path::{Path, PathBuf};

use clap::Args;
use tensor_kernels::Threshold;

use super::groups::LinkageArg;
use crate::commands::files::blocks::BlockArgs;
use crate::commands::files::comparison::MetricArg;
use crate::commands::files::flags::{InputArgs, SecondArgs, SetArgs};
use crate::commands::files::recall::RecallArgs;
use crate::commands::files::shards::names_a_folder;
use crate::resources::parse_budget;

/// Arguments of `pairs`.
#[derive(Debug, Args)]
pub struct PairsArgs {
    /// A .csv, .xlsx, .parquet, .arrow, .jsonl, .npy or other data file; a folder or a pattern of them; or - for stdin.
    pub(super) file: PathBuf,
    /// A second file: pairs then have `left` in FILE and `right` in OTHER.
    #[arg(id = "second", value_name = "OTHER")]
    pub(super) other: Option<PathBuf>,
    /// Return the pairs with a score of at least T, or for l2 and hamming a distance of at most T.
    #[arg(long, value_name = "T", allow_hyphen_values = true)]
    pub(super) threshold: Threshold,
    /// How to compare rows [default: cosine, or jaccard with --sets or --shingles].
    #[arg(long)]
    pub(super) metric: Option<MetricArg>,
    /// Return groups of similar rows instead, as the columns row and group. A group is named by its lowest row. Rows
    /// that are in no group are left out.
    #[arg(long, conflicts_with = "second")]
    pub(super) groups: bool,
    /// When two groups become one [default: third].
    #[arg(long, requires = "groups", conflicts_with = "second")]
    pub(super) linkage: Option<LinkageArg>,
    /// Link each row to at most one row of the other file. The best pairs are taken first, and a tie goes to the lower row.
    #[arg(long, requires = "second", conflicts_with = "groups")]
    pub(super) one_to_one: bool,
    /// Write the rows of FILE that are in no pair, with all their columns, to this file. DIR/ writes each shard of JSON
    /// Lines, Parquet, Arrow or .npy to a new folder.
    #[arg(long, value_name = "FILE", requires = "second", conflicts_with = "groups")]
    pub(super) unmatched_left: Option<PathBuf>,
    /// Write the rows of OTHER that are in no pair to this file.
    #[arg(long, value_name = "FILE", requires = "second", conflicts_with = "groups")]
    pub(super) unmatched_right: Option<PathBuf>,
    /// Write the whole result to this .csv, .tsv, .xlsx, .parquet or .jsonl file, or with - to stdout.
    #[arg(long, value_name = "FILE")]
    pub(super) out: Option<PathBuf>,
    /// Write a page with a histogram of the scores and example pairs to this .html file.
    #[arg(long, value_name = "FILE")]
    pub(super) report: Option<PathBuf>,
    /// Show vectors in the report by this column [default: the one with the most text].
    #[arg(long, value_name = "COLUMN", requires = "report", conflicts_with = "words")]
    pub(super) label: Option<String>,
    /// Add these columns of the input to the result, separated by commas, or `all`.
    #[arg(long, value_name = "COLUMNS", value_delimiter = ',')]
    pub(super) keep: Vec<String>,
    /// Stream FILE past OTHER within this memory, such as 2GiB. It applies to --shingles, by dot or jaccard [default: by
    /// the size of FILE and the free memory].
    #[arg(long, value_name = "SIZE", value_parser = parse_budget, requires = "second", conflicts_with = "groups")]
    pub(super) memory: Option<u64>,
    /// The folder for the pairs while FILE streams [default: the one that holds the output].
    #[arg(long, value_name = "DIR", requires = "second", conflicts_with = "groups")]
    pub(super) scratch: Option<PathBuf>,
    #[command(flatten)]
    pub(super) recall: RecallArgs,
    #[command(flatten)]
    pub(super) block: BlockArgs,
    #[command(flatten)]
    pub(super) input: InputArgs,
    #[command(flatten)]
    pub(super) sets: SetArgs,
    #[command(flatten)]
    pub(super) differences: SecondArgs,
}

impl PairsArgs {
    /// `--unmatched-left`, if it names a folder for shards.
    pub(super) fn shard_folder(&self) -> Option<&Path> {
        self.unmatched_left.as_deref().filter(|path| names_a_folder(path))
    }

    /// A flag that was given, and that shows that the user expects streaming.
    pub(super) fn flag_for_streaming(&self) -> Option<&'static str> {
        if self.memory.is_some() { Some("--memory") } else { self.scratch.is_some().then_some("--scratch") }
    }
}
