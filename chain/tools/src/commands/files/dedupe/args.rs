//! The flags of `dedupe`.

use std::path::PathBuf;

use clap::Args;
use tensor_kernels::Threshold;

use crate::commands::files::blocks::BlockArgs;
use crate::commands::files::comparison::MetricArg;
use crate::commands::files::flags::{InputArgs, SecondArgs, SetArgs};
use crate::commands::files::recall::RecallArgs;
use crate::commands::files::removal::RemovalArgs;
use crate::exit::{Exit, Failure};

/// Arguments of `dedupe`.
#[derive(Debug, Args)]
pub struct DedupeArgs {
    /// Rows are duplicates with a score of at least T, or for l2 and hamming a distance of at most T [default: only if
    /// they are equal].
    #[arg(long, value_name = "T", allow_hyphen_values = true)]
    pub(super) threshold: Option<Threshold>,
    /// How to compare rows [default: cosine, or jaccard for sets and shingles]. A table of fewer than 64 numeric columns
    /// has no default.
    #[arg(long)]
    pub(super) metric: Option<MetricArg>,
    /// Of two duplicates, keep the one with the higher number or the later date in this column [default: the first].
    #[arg(long, value_name = "COLUMN")]
    pub(super) prefer: Option<String>,
    /// Also drop the duplicates of any row in these files, which are not written.
    #[arg(long, value_name = "FILE", num_args = 1.., conflicts_with_all = ["chains", "removed_nearest"])]
    pub(super) against: Vec<PathBuf>,
    /// Their --text or --column, if that differs.
    #[arg(long, value_name = "NAME", requires = "against", conflicts_with = "columns")]
    pub(super) against_column: Option<String>,
    /// Keep one row of each chain of neighbours, however far apart its ends are.
    #[arg(long)]
    pub(super) chains: bool,
    #[command(flatten)]
    pub(super) removal: RemovalArgs,
    /// Also list the nearest kept row of each dropped row, as the columns nearest and nearest_score. The column kept
    /// names the first one within the threshold.
    #[arg(long, conflicts_with = "chains")]
    pub(super) removed_nearest: bool,
    /// Show vectors in the report by this column [default: the one with the most text].
    #[arg(long, value_name = "COLUMN", requires = "report", conflicts_with = "words")]
    pub(super) label: Option<String>,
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
    /// Refuses the flags that would be ignored where only equal rows are duplicates.
    pub(super) fn check_without_threshold(&self) -> Result<(), Failure> {
        let own = [
            ("--metric", self.metric.is_some()),
            ("--chains", self.chains),
            ("--removed-nearest", self.removed_nearest),
            ("--recall", self.recall.recall.is_some()),
            ("--shingles", self.sets.shingles.is_some()),
            ("--split-numbers", self.sets.split_numbers),
            ("--packed", self.sets.packed),
        ];
        match own.into_iter().chain(self.input.transforming_flags()).find(|&(_, is_given)| is_given) {
            Some((flag, _)) => {
                let message =
                    format!("{flag} needs --threshold; without one, only equal rows are duplicates");
                Err(Failure::new(Exit::Usage, message))
            }
            None => Ok(()),
        }
    }

    /// What differs in the files of `--against`.
    pub(super) fn differences(&self) -> SecondArgs {
        let column = self.against_column.clone();
        if self.input.reads_words() {
            SecondArgs { query_text: column.map(Some), ..SecondArgs::default() }
        } else {
            SecondArgs { query_column: column, ..SecondArgs::default() }
        }
    }
}
