//! Finds the duplicates of loaded tables: turns the flags into a call of the task that suits the rows.

use std::fmt;
use std::time::Instant;

use serde::Serialize;
use tensor_datasets::files::{Preference, Texts};
use tensor_datasets::tasks::report::Criterion;
use tensor_datasets::tasks::{
    self, Block, ComparedTexts, DuplicateOptions, Duplicates, FoundDuplicates, Limits, Precedence,
};
use tensor_datasets::{DEFAULT_SHINGLE_WORDS, ShingleOptions, TextTable};
use tensor_kernels::{Control, Threshold};

use super::Job;
use crate::commands::files::comparison::{self, Comparison, Criteria, MetricArg};
use crate::commands::files::input::Input;
use crate::commands::files::removal::PlainComparison;
use crate::exit::{Exit, Failure};

/// The result of the comparison.
pub(super) struct Found {
    pub(super) duplicates: Duplicates,
    /// With `--removed-nearest`, the same rows with their nearest kept rows.
    pub(super) nearest: Option<Duplicates>,
    pub(super) criterion: Criterion,
    pub(super) summary: Summary,
}

#[derive(Serialize)]
#[serde(untagged)]
pub(super) enum Summary {
    Near(comparison::Summary),
    Equal(PlainComparison),
}

impl fmt::Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Near(summary) => summary.fmt(f),
            Self::Equal(summary) => summary.fmt(f),
        }
    }
}

/// The input, perhaps followed by the older table, with what decides which of their rows are compared and stay.
pub(super) struct Compared<'a> {
    job: &'a Job<'a>,
    inputs: Vec<&'a Input>,
    blocks: Vec<Block>,
    order: Option<Vec<u32>>,
}

impl<'a> Compared<'a> {
    pub(super) fn new(job: &'a Job<'a>, input: &'a Input, older: Option<&'a Input>) -> Result<Self, Failure> {
        let width = |input: &Input| input.texts.as_ref().map_or(1, Texts::width);
        if let Some(older) = older.filter(|older| width(older) != width(input)) {
            let [own, other] = [input, older].map(width);
            let message = format!(
                "{}: the input has {own} columns of texts, but this has {other}",
                older.path.display()
            );
            return Err(Failure::new(Exit::Usage, message));
        }

        let blocks = job.args.block.for_duplicates(job.config, input, older)?;
        let order = job.args.prefer.as_deref().map(|column| preferred_order(input, column)).transpose()?;
        Ok(Self { job, inputs: std::iter::once(input).chain(older).collect(), blocks, order })
    }

    pub(super) fn find(&self, limits: &Limits, control: &Control) -> Result<Found, Failure> {
        match self.job.near {
            Some((criteria, threshold)) => self.find_near(criteria, threshold, limits, control),
            None => self.find_equal(control),
        }
    }

    fn precedence(&self) -> Precedence<'_> {
        Precedence {
            older_rows: self.inputs.get(1).map_or(0, |older| older.rows()),
            order: self.order.as_deref(),
        }
    }

    /// Those of each input, with the number in a row. Empty for vectors and sets.
    fn cells(&self) -> Result<Vec<(Vec<&'a str>, usize)>, Failure> {
        let texts = self.inputs.iter().filter_map(|input| input.texts.as_ref());
        let cells = texts
            .filter(|_| !self.job.args.input.reads_sets())
            .map(|texts| Ok((texts.all_cells()?, texts.width())));
        cells.collect::<Result<_, _>>().map_err(self.inputs[0].too_large())
    }

    fn find_equal(&self, control: &Control) -> Result<Found, Failure> {
        let began = Instant::now();
        let kernels = self.job.kernels.with_control(control);
        let cells = self.cells()?;
        let duplicates = if cells.is_empty() {
            let parts = Vec::from_iter(self.inputs.iter().map(|input| input.view()));
            tasks::equal_rows(&kernels, self.inputs[0], &parts, &self.blocks, self.precedence())?
        } else {
            let parts = Vec::from_iter(cells.iter().map(|(cells, width)| TextTable::new(cells, *width)));
            tasks::equal_texts(&kernels, self.inputs[0], &parts, &self.blocks, self.precedence())?
        };
        let summary = Summary::Equal(PlainComparison::of_equal_rows(began));
        Ok(Found { duplicates, nearest: None, criterion: Criterion::Equal, summary })
    }

    fn find_near(
        &self,
        mut criteria: Criteria,
        threshold: Threshold,
        limits: &Limits,
        control: &Control,
    ) -> Result<Found, Failure> {
        let Job { config, args, .. } = self.job;
        let shingle_metric = args.metric.unwrap_or(MetricArg::Jaccard);
        if self.inputs.iter().all(|input| input.has_shingles()) {
            criteria.metric = shingle_metric;
        }
        let mut options = DuplicateOptions::new(criteria.pair_options(threshold));
        options.chains = args.chains;
        options.count_pairs = false;
        options.nearest = args.removed_nearest;

        let input = self.inputs[0];
        let (searched, queries) = self.inputs.get(1).map_or((input, None), |&older| (older, Some(input)));
        let comparison = Comparison::under(control, config, &self.job.kernels, criteria, searched, queries);
        let kernels = &comparison.kernels;
        let precedence = self.precedence();

        let cells = self.cells()?;
        let FoundDuplicates { duplicates, nearest, outcome, .. } = if cells.is_empty() {
            let parts = Vec::from_iter(self.inputs.iter().map(|input| input.view()));
            tasks::duplicates_by_precedence(
                kernels,
                &comparison,
                &parts,
                &self.blocks,
                precedence,
                &options,
                limits,
            )?
        } else {
            let is_long = Vec::from_iter(self.inputs.iter().map(|input| long_rows(input)));
            let parts = self.compared_texts(&cells, &is_long, shingle_metric);
            tasks::text_duplicates_by_precedence(
                kernels,
                &comparison,
                &parts,
                &self.blocks,
                precedence,
                &options,
            )?
        };

        let mut summary = comparison.conclude(&outcome);
        if self.inputs.iter().any(|input| !input.is_long.is_empty()) && shingle_metric != criteria.metric {
            summary.long_text_metric = Some(shingle_metric);
        }
        let criterion = Criterion::Near(criteria.metric.into(), threshold);
        Ok(Found { duplicates, nearest, criterion, summary: Summary::Near(summary) })
    }

    fn compared_texts<'t>(
        &'t self,
        cells: &'t [(Vec<&'t str>, usize)],
        is_long: &'t [Vec<bool>],
        shingle_metric: MetricArg,
    ) -> Vec<ComparedTexts<'t>> {
        let Job { config, args, .. } = self.job;
        let mut shingles = ShingleOptions::new(args.sets.shingles.unwrap_or(DEFAULT_SHINGLE_WORDS));
        shingles.fold_accents = args.input.fold_accents;
        shingles.threads = config.threads;

        let part = |at: usize| ComparedTexts {
            table: TextTable::new(&cells[at].0, cells[at].1),
            is_long: &is_long[at],
            terms: self.inputs[at].view(),
            unweighted: self.inputs[0].unweighted.as_ref(),
            whole_numbers: !args.sets.split_numbers,
            shingles,
            shingle_metric: shingle_metric.into(),
        };
        (0..self.inputs.len()).map(part).collect()
    }
}

/// For each text, whether it is compared by its shingles.
fn long_rows(input: &Input) -> Vec<bool> {
    let mut is_long = input.is_long.clone();
    is_long.resize(input.rows(), input.has_shingles());
    is_long
}

/// The rows by a column of `--prefer`, the most preferred first.
fn preferred_order(input: &Input, column: &str) -> Result<Vec<u32>, Failure> {
    let in_file = input.table_for("--prefer")?.preferences(column)?;
    if in_file.len() != input.rows_in_file() {
        return Err(input.failure("the file has changed since it was read; run the command again"));
    }
    let values = (0..input.rows()).map(|row| in_file[input.number(row)]).collect();
    drop(in_file);
    Preference::order(values).map_err(|reason| input.failure(format_args!("--prefer: {reason}")))
}
