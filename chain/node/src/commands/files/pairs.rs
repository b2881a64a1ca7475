//! `pairs`: all pairs of rows within a threshold, or the groups that they connect.

use std::fmt;
use std::path::PathBuf;

use clap::Args;
use serde::Serialize;
use tensor_datasets::files::write::{Cell, Column, ColumnType, FileFormat};
use tensor_kernels::{Kernels, Threshold};

use super::destination::Destination;
use super::groups::Groups;
use super::join::Join;
use super::neighbors::{MetricArg, Summary};
use super::results::{IdColumn, Results, integer};
use super::text::InputArgs;
use crate::config::Config;
use crate::device;
use crate::exit::Failure;
use crate::format::counted;

const PAIR_COLUMNS: [Column; 3] = [
    Column::new("left", ColumnType::Integer),
    Column::new("right", ColumnType::Integer),
    Column::new("score", ColumnType::Float),
];
const GROUP_COLUMNS: [Column; 2] =
    [Column::new("row", ColumnType::Integer), Column::new("group", ColumnType::Integer)];

/// Arguments of `pairs`.
#[derive(Debug, Args)]
pub struct PairsArgs {
    /// The vectors: .npy, .npz, .parquet, .csv, .tsv, .jsonl, .safetensors, .fvecs and others.
    file: PathBuf,
    /// A second file: pairs then have `left` in FILE and `right` in OTHER.
    #[arg(id = "second", value_name = "OTHER")]
    other: Option<PathBuf>,
    /// Return the pairs with a score of at least T, or for l2 a distance of at most T.
    #[arg(long, value_name = "T", allow_hyphen_values = true)]
    threshold: Threshold,
    /// How to compare vectors.
    #[arg(long, default_value = "cosine")]
    metric: MetricArg,
    /// Return the connected components instead, as the columns row and group. A group is named by its lowest row. Rows
    /// that are in no pair are left out.
    #[arg(long, conflicts_with = "second")]
    groups: bool,
    /// Write the whole result to this .csv, .tsv, .parquet or .jsonl file.
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    #[command(flatten)]
    input: InputArgs,
}

pub(super) fn run(config: &Config, args: &PairsArgs) -> Result<(), Failure> {
    args.metric.check(args.threshold)?;
    let kernels = device::open(config)?;
    let paths: Vec<_> = std::iter::once(args.file.as_path()).chain(args.other.as_deref()).collect();
    let open = |out| Destination::open("--out", out, FileFormat::TABLES, &paths);
    let out = args.out.as_deref().map(open).transpose()?;
    let (left, right) = args.input.load(config, &args.file, args.other.as_deref())?;
    let join = Join { left: &left, right: right.as_ref(), metric: args.metric, threshold: args.threshold };
    if args.groups {
        return list_groups(config, &kernels, &join, out);
    }
    let ids = [
        IdColumn { name: "left_id", row_column: 0, input: &left },
        IdColumn { name: "right_id", row_column: 1, input: right.as_ref().unwrap_or(&left) },
    ];
    let mut results = Results::with_texts(config, out, &PAIR_COLUMNS, &ids, &["left_text", "right_text"])?;
    let summary = join.run(config, &kernels, |left, right, score| {
        results.push(&[integer(left), integer(right), Cell::Float(score)])
    })?;
    let inputs: Vec<_> = std::iter::once(&left).chain(&right).collect();
    results.finish(config, &inputs, summary)
}

#[derive(Serialize)]
struct GroupSummary {
    #[serde(flatten)]
    search: Summary,
    pairs: u64,
    groups: u64,
}

impl fmt::Display for GroupSummary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}\n{} from {}", self.search, counted(self.groups, "group"), counted(self.pairs, "pair"))
    }
}

fn list_groups(
    config: &Config,
    kernels: &Kernels,
    join: &Join<'_>,
    out: Option<Destination>,
) -> Result<(), Failure> {
    let input = join.left;
    let ids = [IdColumn { name: "id", row_column: 0, input }];
    let mut results = Results::with_texts(config, out, &GROUP_COLUMNS, &ids, &["text"])?;
    let (mut components, mut pairs) = (Groups::new(input.rows()), 0);
    let search = join.run(config, kernels, |left, right, _| {
        components.join(left, right);
        pairs += 1;
        Ok(())
    })?;
    let mut groups = 0;
    for (group, row) in components.into_members() {
        groups += u64::from(row == group);
        results.push(&[integer(row), integer(group)])?;
    }
    results.finish(config, &[input], GroupSummary { search, pairs, groups })
}
