//! `outliers`: how far each row is from its neighbours, and the input without the strangest rows.

use std::fmt;
use std::num::NonZeroUsize;
use std::path::PathBuf;

use clap::Args;
use serde::Serialize;
use tensor_datasets::files::write::{Cell, Column, ColumnType};
use tensor_datasets::tasks::{self, DEFAULT_OUTLIER_NEIGHBORS, OutlierOptions};

use super::comparison::{self, Comparison, Criteria};
use super::copy;
use super::recall::RecallArgs;
use super::results::integer;
use super::selection::{Selection, SelectionArgs};
use crate::config::Config;
use crate::device;
use crate::exit::{Exit, Failure};
use crate::format::{counted, grouped};

const COLUMNS: [Column; 3] = [
    Column::new("row", ColumnType::Integer),
    Column::new("score", ColumnType::Float),
    Column::new("nearest", ColumnType::Integer),
];

/// Arguments of `outliers`.
#[derive(Debug, Args)]
pub struct OutliersArgs {
    /// The number of neighbours whose mean distance is a row's score [default: 10].
    #[arg(short, value_parser = crate::format::positive)]
    k: Option<NonZeroUsize>,
    /// Drop this share of the rows, such as 0.01: those with the highest scores.
    #[arg(long, value_name = "SHARE", value_parser = share, allow_hyphen_values = true)]
    drop: Option<f64>,
    /// Write the other rows, with all their columns, to a file or DIR/ as `dedupe` does.
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    /// Find only about this share of the neighbours, such as 0.95, which is faster for many dense rows.
    #[arg(long, value_name = "SHARE", allow_hyphen_values = true)]
    recall: Option<f64>,
    /// Seed of the random choices of --recall [default: 0].
    #[arg(long, value_name = "N", requires = "recall")]
    seed: Option<u64>,
    #[command(flatten)]
    selection: SelectionArgs,
}

fn share(text: &str) -> Result<f64, &'static str> {
    text.parse().ok().filter(|share| (0.0..1.0).contains(share)).ok_or("expected a share from 0 to below 1")
}

#[derive(Serialize)]
struct Summary {
    #[serde(flatten)]
    comparison: comparison::Summary,
    rows: usize,
    /// With `--drop`.
    kept: Option<usize>,
    out: Option<String>,
}

impl fmt::Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.comparison.fmt(f)?;
        let Some(kept) = self.kept else { return Ok(()) };
        let dropped = grouped((self.rows - kept) as u64);
        let share = format!("{} of {}", grouped(kept as u64), counted(self.rows as u64, "row"));
        match &self.out {
            Some(out) => write!(f, "\nkept {share} in {out}, and dropped the first {dropped} of the list"),
            None => write!(
                f,
                "\nwould keep {share}, and drop the first {dropped} of the list; --out FILE does so"
            ),
        }
    }
}

pub(super) fn run(config: &Config, args: &OutliersArgs) -> Result<(), Failure> {
    if args.out.is_some() && args.drop.is_none() {
        let message = "--out gets the rows that --drop SHARE leaves; for the scores, use --list FILE";
        return Err(Failure::new(Exit::Usage, message));
    }
    let recall = RecallArgs { recall: args.recall, seed: args.seed }.target()?;
    let kernels = device::open(config)?;
    let (input, outputs) = args.selection.open(config, args.out.as_deref())?;
    let mut selection = Selection::new(config, &args.selection, (&input, outputs), (&COLUMNS, input.rows()))?;

    if recall.is_some() {
        input.warn_of_random_access(config);
    }
    let (metric, metric_name) = args.selection.metric();
    let criteria = Criteria { metric: metric_name, threshold: None, recall };
    let comparison = Comparison::new(config, &kernels, "searching", criteria, &input, None);
    let neighbors = args.k.map_or(DEFAULT_OUTLIER_NEIGHBORS, NonZeroUsize::get);
    let options = OutlierOptions { metric, neighbors, recall };
    let found = tasks::outliers(&comparison.kernels, &comparison, input.view(), options)?;

    let dropped = args.drop.map(|share| found.count_of(share));
    let summary = Summary {
        comparison: comparison.conclude(&found.outcome),
        rows: input.rows_in_file(),
        kept: dropped.map(|dropped| input.rows_in_file() - dropped),
        out: selection.out(),
    };
    let dropped = dropped.unwrap_or(0);
    let ranking = found.ranking();
    let stays = copy::staying_rows(&input, ranking[..dropped].iter().map(|&row| row as usize))?;
    selection.write(&stays, &found.report(&ranking, dropped), "Outliers in")?;

    for row in ranking.into_iter().map(|row| row as usize) {
        let nearest = integer(input.number(found.nearest[row] as usize));
        selection.results.push(&[integer(row), Cell::Float(found.scores[row]), nearest])?;
    }
    selection.finish(summary)
}
