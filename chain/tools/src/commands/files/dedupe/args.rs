//! The flags of `dedupe`.

use std::path::{Path, PathBuf};

use clap::Args;
use tensor_kernels::Threshold;

use crate::commands::files::blocks::BlockArgs;
use crate::commands::files::comparison::MetricArg;
use crate::commands::files::flags::{InputArgs, SetArgs};
use crate::commands::files::recall::RecallArgs;
use crate::commands::files::shards::names_a_folder;
use crate::resources::parse_budget;

/// Arguments of `dedupe`.
#[derive(Debug, Args)]
pub struct DedupeArgs {
    /// A .csv, .xlsx, .parquet, .arrow, .jsonl, .npy or other data file; a folder or a pattern of them; or - for stdin.
    /// Several are read as one table.
    #[arg(value_name = "FILE", required = true)]
    pub(super) files: Vec<PathBuf>,
    /// Rows are duplicates with a score of at least T, or for l2 and hamming a distance of at most T.
    #[arg(long, value_name = "T", allow_hyphen_values = true)]
    pub(super) threshold: Threshold,
    /// How to compare rows [default: cosine, or jaccard for sets and shingles]. A table of fewer than 64 numeric columns
    /// has no default.
    #[arg(long)]
    pub(super) metric: Option<MetricArg>,
    /// Keep one row of each chain of neighbours, however far apart its ends are.
    #[arg(long)]
    pub(super) chains: bool,
    /// Write the rows that are kept to this .csv, .tsv, .xlsx, .parquet or .jsonl file, or with - to stdout. A .npy, .npz,
    /// .arrow or .txt can also keep its own format. DIR/ writes each shard of JSON Lines, Parquet, Arrow or .npy to a
    /// new folder.
    #[arg(long, value_name = "FILE")]
    pub(super) out: PathBuf,
    /// List each dropped row, the row that was kept and their score in this .csv, .tsv, .xlsx, .parquet or .jsonl file.
    #[arg(long, value_name = "FILE")]
    pub(super) removed: Option<PathBuf>,
    /// Also list the nearest kept row of each dropped row, as the columns nearest and nearest_score. The column kept
    /// names the first one within the threshold.
    #[arg(long, conflicts_with = "chains")]
    pub(super) removed_nearest: bool,
    /// Also list the shard of each row, and its number there.
    #[arg(long)]
    pub(super) removed_shards: bool,
    /// List the dropped rows without their texts.
    #[arg(long)]
    pub(super) removed_no_texts: bool,
    /// The memory for vectors or --shingles, such as 2GiB [default: by the size of the input and the free memory].
    #[arg(long, value_name = "SIZE", value_parser = parse_budget)]
    pub(super) memory: Option<u64>,
    /// The folder for what does not fit in that memory [default: the one that holds --out].
    #[arg(long, value_name = "DIR")]
    pub(super) scratch: Option<PathBuf>,
    /// Write a page with a histogram of the scores and examples of dropped rows to this .html file.
    #[arg(long, value_name = "FILE")]
    pub(super) report: Option<PathBuf>,
    #[command(flatten)]
    pub(super) recall: RecallArgs,
    #[command(flatten)]
    pub(super) block: BlockArgs,
    #[command(flatten)]
    pub(super) input: InputArgs,
    #[command(flatten)]
    pub(super) sets: SetArgs,
}

impl DedupeArgs {
    pub(super) fn prints_kept_rows(&self) -> bool {
        self.out == Path::new("-")
    }

    pub(super) fn writes_shards(&self) -> bool {
        !self.prints_kept_rows() && names_a_folder(&self.out)
    }

    /// A flag that was given, and that only an input of shards can serve.
    pub(super) fn flag_for_shards(&self) -> Option<&'static str> {
        if self.writes_shards() {
            Some("--out DIR/")
        } else {
            self.removed_shards.then_some("--removed-shards")
        }
    }

    /// A flag that was given, and that shows that the user expects streaming.
    pub(super) fn flag_for_streaming(&self) -> Option<&'static str> {
        if self.memory.is_some() { Some("--memory") } else { self.scratch.is_some().then_some("--scratch") }
    }
}
