//! The flags that `dedupe` and `decontaminate` share.

use std::path::{Path, PathBuf};

use clap::Args;

use crate::commands::files::shards::names_a_folder;
use crate::resources::parse_budget;

/// The input, the outputs and the resources.
#[derive(Debug, Args)]
pub(in crate::commands::files) struct RemovalArgs {
    /// A .csv, .xlsx, .parquet, .arrow, .jsonl, .npy or other data file; a folder or a pattern of them; or - for stdin.
    /// Several are read as one table.
    #[arg(value_name = "FILE", required = true)]
    pub(in crate::commands::files) files: Vec<PathBuf>,
    /// Write the rows that are kept to this .csv, .tsv, .xlsx, .parquet or .jsonl file, or with - to stdout. A .npy, .npz,
    /// .arrow or .txt can also keep its own format. DIR/ writes each shard of JSON Lines, Parquet, Arrow or .npy to a
    /// new folder [default: only say what would be dropped].
    #[arg(long, value_name = "FILE")]
    pub(super) out: Option<PathBuf>,
    /// List each dropped row, what it is dropped for and their score in this .csv, .tsv, .xlsx, .parquet or .jsonl file.
    #[arg(long, value_name = "FILE")]
    pub(super) removed: Option<PathBuf>,
    /// Also list the shard of each row, and its number there.
    #[arg(long)]
    pub(in crate::commands::files) removed_shards: bool,
    /// List the dropped rows without their texts.
    #[arg(long)]
    pub(super) removed_no_texts: bool,
    /// The memory for a job that streams, such as 2GiB [default: by the size of the input and the free memory].
    #[arg(long, value_name = "SIZE", value_parser = parse_budget)]
    pub(super) memory: Option<u64>,
    /// The folder for what does not fit in that memory [default: the one that holds --out].
    #[arg(long, value_name = "DIR")]
    pub(super) scratch: Option<PathBuf>,
    /// Write a page with the scores and examples of dropped rows to this .html file.
    #[arg(long, value_name = "FILE")]
    pub(super) report: Option<PathBuf>,
}

impl RemovalArgs {
    pub(super) fn prints_kept_rows(&self) -> bool {
        self.out.as_deref() == Some(Path::new("-"))
    }

    pub(super) fn writes_shards(&self) -> bool {
        self.out.as_deref().is_some_and(names_a_folder)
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
