//! `pairs`: all pairs of rows within a threshold, or the groups that they connect.

use std::fmt;
use std::path::PathBuf;

use clap::Args;
use serde::Serialize;
use tensor_datasets::files::write::{Cell, Column, ColumnType, FileFormat};
use tensor_kernels::{Kernels, Threshold};

use super::destination::Destination;
use super::groups::Groups;
use super::input::{ColumnArgs, Input, SecondColumnArgs};
use super::neighbors::{MetricArg, Search, Summary};
use super::results::{IdColumn, Results, integer};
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
    columns: ColumnArgs,
    #[command(flatten)]
    second_columns: SecondColumnArgs,
}

pub(super) fn run(config: &Config, args: &PairsArgs) -> Result<(), Failure> {
    args.metric.check(args.threshold)?;
    let kernels = device::open(config)?;
    let paths: Vec<_> = std::iter::once(args.file.as_path()).chain(args.other.as_deref()).collect();
    let open = |out| Destination::open("--out", out, FileFormat::TABLES, &paths);
    let out = args.out.as_deref().map(open).transpose()?;
    let left = Input::load(config, &args.file, &args.columns)?;
    let load = |path| left.load_second(config, path, &args.columns, &args.second_columns);
    let right = args.other.as_deref().map(load).transpose()?;
    let search = Search {
        corpus: right.as_ref().unwrap_or(&left),
        queries: right.as_ref().map(|_| &left),
        metric: args.metric,
        k: None,
        threshold: Some(args.threshold),
    };
    if args.groups {
        return list_groups(config, &kernels, &search, out);
    }
    let ids = [
        IdColumn { name: "left_id", row_column: 0, input: &left },
        IdColumn { name: "right_id", row_column: 1, input: search.corpus },
    ];
    let mut results = Results::new(config, out, &PAIR_COLUMNS, &ids)?;
    let summary = for_each_pair(config, &kernels, &search, |left, right, score| {
        results.push(&[integer(left), integer(right), Cell::Float(score)])
    })?;
    let inputs: Vec<_> = std::iter::once(&left).chain(&right).collect();
    results.finish(config, &inputs, summary)
}

/// Calls `visit(left, right, score)` for each pair, in ascending order. Within one file, `left < right`.
fn for_each_pair(
    config: &Config,
    kernels: &Kernels,
    search: &Search<'_>,
    mut visit: impl FnMut(usize, usize, f64) -> Result<(), Failure>,
) -> Result<Summary, Failure> {
    search.run(config, kernels, |left, mut neighbors| {
        if search.queries.is_none() {
            neighbors.retain(|neighbor| neighbor.row as usize > left);
        }
        neighbors.sort_unstable_by_key(|neighbor| neighbor.row);
        neighbors.iter().try_for_each(|neighbor| visit(left, neighbor.row as usize, neighbor.score))
    })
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
    search: &Search<'_>,
    out: Option<Destination>,
) -> Result<(), Failure> {
    let input = search.corpus;
    let mut results =
        Results::new(config, out, &GROUP_COLUMNS, &[IdColumn { name: "id", row_column: 0, input }])?;
    let (mut components, mut pairs) = (Groups::new(input.rows()), 0);
    let search = for_each_pair(config, kernels, search, |left, right, _| {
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
