//! `pairs --groups`: the groups that the pairs form.

use std::fmt;

use clap::ValueEnum;
use serde::Serialize;
use tensor_datasets::files::Texts;
use tensor_datasets::files::write::{Column, ColumnType};
use tensor_datasets::tasks::report::Criterion;
use tensor_datasets::tasks::{self, Block, Duplicates, Linkage, LongTexts};
use tensor_datasets::{DEFAULT_SHINGLE_WORDS, ShingleOptions, TextTable};
use tensor_kernels::Control;

use super::Job;
use crate::commands::files::comparison::{Comparison, MetricArg, Summary};
use crate::commands::files::destination::Destination;
use crate::commands::files::input::Input;
use crate::commands::files::labels::Labels;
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

/// Takes the shingles of the long texts, if there are any, and then spells the texts for the result.
pub(super) fn prepare_texts(job: &Job<'_>, input: &mut Input) -> Result<Option<LongTexts>, Failure> {
    let mut options = ShingleOptions::new(DEFAULT_SHINGLE_WORDS);
    options.fold_accents = job.args.input.fold_accents;
    options.threads = job.config.threads;

    let shingle = |texts: &Texts| {
        let cells = texts.all_cells()?;
        let table = TextTable::new(&cells, texts.width());
        LongTexts::new(table, &input.is_long, &options, shingle_metric(job).into(), &Control::new())
    };
    let texts = input.texts.as_ref().filter(|_| !input.is_long.is_empty());
    let long_texts = texts.map(shingle).transpose().map_err(input.too_large())?;
    input.texts.iter_mut().for_each(Texts::escape_nested);
    Ok(long_texts)
}

fn shingle_metric(job: &Job<'_>) -> MetricArg {
    job.args.metric.unwrap_or(MetricArg::Jaccard)
}

pub(super) fn run(
    job: &Job<'_>,
    input: &Input,
    long_texts: Option<&LongTexts>,
    blocks: &[Block],
    [out, report]: [Option<Destination>; 2],
) -> Result<(), Failure> {
    let &Job { config, args, mut criteria, .. } = job;
    if input.has_shingles() {
        criteria.metric = shingle_metric(job);
    }
    let labels = Labels::choose(input, args.label.as_deref(), report.is_some())?;
    let side = Side { column: 0, names: ["id", "text"], input };
    let mut results = Results::new(config, out, &COLUMNS, &[side], &args.keep)?;
    let options = criteria.pair_options(args.threshold);
    let linkage = match args.linkage {
        Some(LinkageArg::Third) | None => Linkage::Third,
        Some(LinkageArg::Single) => Linkage::Single,
        Some(LinkageArg::Average) => Linkage::Average,
    };

    let comparison = Comparison::new(config, &job.kernels, "joining", criteria, input, None);
    let kernels = &comparison.kernels;
    let found = match long_texts {
        Some(long_texts) => {
            long_texts.groups(kernels, &comparison, input.view(), blocks, &options, linkage)?
        }
        None => tasks::groups(kernels, &comparison, input.view(), blocks, &options, linkage)?,
    };
    let mut search = comparison.conclude(&found.outcome);
    search.long_text_metric =
        long_texts.map(|_| shingle_metric(job)).filter(|&metric| metric != criteria.metric);
    let found = found.duplicates;

    if let Some(report) = report {
        let examples =
            found.report(Criterion::Near(criteria.metric.into(), args.threshold), Some(input.view()));
        report.write_text(&labels.duplicates_page(&examples, None)?)?;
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
