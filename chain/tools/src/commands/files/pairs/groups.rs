//! `pairs --groups`: the groups that the pairs form.

use std::fmt;

use clap::ValueEnum;
use serde::Serialize;
use tensor_datasets::files::write::{Column, ColumnType};
use tensor_datasets::tasks::{self, Block, Duplicates, Linkage};

use super::Job;
use crate::commands::files::comparison::{Comparison, Summary};
use crate::commands::files::dedupe::write_report;
use crate::commands::files::destination::Destination;
use crate::commands::files::input::Input;
use crate::commands::files::results::{Results, Side, integer};
use crate::exit::Failure;
use crate::format::counted;

const COLUMNS: [Column; 2] =
    [Column::new("row", ColumnType::Integer), Column::new("group", ColumnType::Integer)];

#[derive(Debug, Clone, Copy, ValueEnum)]
pub(super) enum LinkageArg {
    /// If a third of all pairs of their rows are within the threshold.
    Third,
    /// If any pair is, which gives the connected components.
    Single,
    /// If the mean score of all their pairs is.
    Average,
}

pub(super) fn run(
    job: &Job<'_>,
    comparison: Comparison<'_>,
    input: &Input,
    blocks: &[Block],
    [out, report]: [Option<Destination>; 2],
) -> Result<(), Failure> {
    let &Job { config, args, criteria, .. } = job;
    let side = Side { column: 0, names: ["id", "text"], input };
    let mut results = Results::new(config, out, &COLUMNS, &[side], &args.keep)?;
    let options = criteria.pair_options(args.threshold);
    let linkage = match args.linkage {
        Some(LinkageArg::Third) | None => Linkage::Third,
        Some(LinkageArg::Single) => Linkage::Single,
        Some(LinkageArg::Average) => Linkage::Average,
    };

    let found = tasks::groups(&comparison.kernels, &comparison, input.view(), blocks, &options, linkage)?;
    let search = comparison.conclude(&found.outcome);
    let found = found.duplicates;

    if let Some(report) = report {
        write_report(&report, input, &found, criteria.metric, args.threshold)?;
        results.commit_last(report)?;
    }

    let mut summary = GroupSummary { search, pairs: found.pairs(), groups: 0, largest_group: 0 };
    list(input, &found, &mut results, &mut summary)?;
    results.finish(config, &[input], summary)
}

#[derive(Serialize)]
struct GroupSummary {
    #[serde(flatten)]
    search: Summary,
    pairs: u64,
    groups: u64,
    largest_group: u64,
}

impl fmt::Display for GroupSummary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}\n{} from {}", self.search, counted(self.groups, "group"), counted(self.pairs, "pair"))?;
        if self.groups > 0 {
            write!(f, "; the largest has {}", counted(self.largest_group, "row"))?;
        }
        Ok(())
    }
}

/// Lists the rows of each group of two or more, by group and then by row. Counts them in the `summary`.
fn list(
    input: &Input,
    found: &Duplicates,
    results: &mut Results<'_>,
    summary: &mut GroupSummary,
) -> Result<(), Failure> {
    input.check_memory(16 * found.removed().count() as u64, "the groups")?;
    let mut members: Vec<(u32, u32)> =
        found.removed().map(|(row, group)| (group as u32, row as u32)).collect();
    members.sort_unstable();
    for members in members.chunk_by(|a, b| a.0 == b.0) {
        let group = members[0].0 as usize;
        for row in std::iter::once(group).chain(members.iter().map(|&(_, row)| row as usize)) {
            results.push(&[integer(row), integer(input.number(group))])?;
        }
        summary.groups += 1;
        summary.largest_group = summary.largest_group.max(members.len() as u64 + 1);
    }
    Ok(())
}
