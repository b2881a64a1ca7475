//! `sample`: distinct rows that cover the input.

use std::fmt;
use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::time::Instant;

use clap::Args;
use serde::Serialize;
use tensor_datasets::files::write::{Column, ColumnType};
use tensor_datasets::tasks::{self, SampleOptions};
use tensor_kernels::{Control, KMeansOptions};

use super::comparison::MetricArg;
use super::results::integer;
use super::selection::{Selection, SelectionArgs};
use crate::config::Config;
use crate::device;
use crate::exit::{Exit, Failure};
use crate::format::{counted, grouped};
use crate::progress::Progress;

const COLUMNS: [Column; 2] =
    [Column::new("row", ColumnType::Integer), Column::new("cluster_size", ColumnType::Integer)];

/// Arguments of `sample`.
#[derive(Debug, Args)]
pub struct SampleArgs {
    /// The number of rows to take.
    #[arg(short, value_parser = crate::format::positive)]
    n: NonZeroUsize,
    /// Seed of all random choices.
    #[arg(long, value_name = "N", default_value_t = KMeansOptions::default().seed)]
    seed: u64,
    /// Write these rows, with all their columns, to a file or DIR/ as `dedupe` does.
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    #[command(flatten)]
    selection: SelectionArgs,
}

#[derive(Serialize)]
struct Summary {
    metric: MetricArg,
    seed: u64,
    rows: usize,
    sampled: usize,
    seconds: f64,
    out: Option<String>,
}

impl fmt::Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { metric, seconds, .. } = self;
        let sampled = grouped(self.sampled as u64);
        write!(f, "chose {sampled} of {} by {metric} in {seconds:.2} s", counted(self.rows as u64, "row"))?;
        self.out.as_ref().map_or(Ok(()), |out| write!(f, ", and wrote them to {out}"))
    }
}

pub(super) fn run(config: &Config, args: &SampleArgs) -> Result<(), Failure> {
    let kernels = device::open(config)?;
    let (input, outputs) = args.selection.open(config, args.out.as_deref())?;
    let size = args.n.get();
    let too_few = |rows: usize, noun: &str| {
        let message = format!("-n {size}: {} has only {}", input.path.display(), counted(rows as u64, noun));
        Failure::new(Exit::Usage, message)
    };
    if size > input.rows() {
        return Err(too_few(input.rows(), "row"));
    }
    let mut selection = Selection::new(config, &args.selection, (&input, outputs), (&COLUMNS, size))?;

    let began = Instant::now();
    let (metric, metric_name) = args.selection.metric();
    input.warn_of_random_access(config);
    let control = Control::new();
    let progress = Progress::without_time_left(config, "sampling", &control);
    let options = SampleOptions { size, metric, seed: args.seed };
    let sample = tasks::sample(&kernels.with_control(&control), &input, input.view(), options)?;
    drop(progress);
    if sample.rows.len() < size {
        return Err(too_few(sample.rows.len(), "distinct row"));
    }

    let summary = Summary {
        metric: metric_name,
        seed: args.seed,
        rows: input.rows(),
        sampled: size,
        seconds: began.elapsed().as_secs_f64(),
        out: selection.out(),
    };
    let mut stays = vec![false; input.rows_in_file()];
    for sampled in &sample.rows {
        stays[input.number(sampled.row as usize)] = true;
    }
    selection.write(&stays, &sample.report(input.rows()), "A sample of")?;
    for sampled in &sample.rows {
        selection.results.push(&[integer(sampled.row as usize), integer(sampled.cluster_size as usize)])?;
    }
    selection.finish(summary)
}
