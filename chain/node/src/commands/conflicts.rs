//! `conflicts`: counts the conflict classes of a chain's deltas, at one or many thresholds, or tries thresholds on a
//! file.

use std::collections::BTreeSet;
use std::fmt;
use std::path::PathBuf;

use clap::Args;
use serde::Serialize;
use tensor_chain::{Changeset, TensorChain};
use tensor_kernels::{Decimal, DeltaVector, Kernels, Thresholds, ThresholdsBuilder};
use tensor_tools::classes::{self, Classes};
use tensor_tools::commands::files::flags::ColumnArgs;
use tensor_tools::commands::files::thresholds::{Concurrency, Sweep};
use tensor_tools::format::{grouped, percent};
use tensor_tools::{notice, output};

use crate::chain_dir;
use crate::config::Config;
use crate::exit::Failure;

/// Flags of `conflicts`.
#[derive(Debug, Args)]
pub struct ConflictsArgs {
    /// Take the deltas from the rows of this file instead of the chain, in any format that `convert` reads. Needs --sweep.
    #[arg(requires = "sweep")]
    pub(super) file: Option<PathBuf>,
    /// The number of transactions that begin together. All pairs within each window of N consecutive deltas are compared.
    #[arg(long, visible_alias = "concurrent", value_name = "N", default_value_t = 64, value_parser = clap::value_parser!(u32).range(1..))]
    window: u32,
    /// With --sweep, count the refusals with N transactions open at any time, as under a steady load, instead of in groups.
    #[arg(long, requires = "sweep", conflicts_with = "list")]
    sliding: bool,
    /// For a range of thresholds, show how many transactions would be refused, example pairs, and the `init` command.
    #[arg(long)]
    sweep: bool,
    /// List the conflicting pairs instead of counting them: height, position and first key of both transactions, the
    /// rule, the cosine and the Jaccard index.
    #[arg(long, conflicts_with = "sweep")]
    list: bool,
    /// Write the whole list to this .csv, .tsv, .xlsx, .parquet or .jsonl file.
    #[arg(long, value_name = "FILE", requires = "list")]
    out: Option<PathBuf>,
    #[command(flatten, next_help_heading = "Input options for FILE")]
    columns: ColumnArgs,
}

#[derive(Serialize)]
struct Conflicts {
    deltas: usize,
    window: u32,
    windows: usize,
    rows: Vec<Row>,
    /// With `--sweep`.
    #[serde(skip_serializing_if = "Option::is_none")]
    transactions: Option<Sweep>,
    #[serde(skip)]
    has_defaults: bool,
}

/// The classes with one threshold moved and the others as the chain has them.
#[derive(Serialize)]
struct Row {
    threshold: &'static str,
    value: f64,
    /// Whether this is the chain's own value.
    is_default: bool,
    #[serde(flatten)]
    classes: Classes,
}

pub(super) fn run(config: &Config, args: &ConflictsArgs) -> Result<(), Failure> {
    let window = args.window as usize;
    let concurrency = if args.sliding { Concurrency::Sliding(window) } else { Concurrency::Groups(window) };
    if args.sweep && args.out.is_some() {
        notice::warning(&config.local(), "--out is only for --list; to save a sweep, redirect --output json");
    }

    if let Some(file) = &args.file {
        let sweep = Sweep::of_file_with(&config.local(), file, &args.columns.options(), concurrency)?;
        return Ok(output::answer(config.output, &sweep)?);
    }

    let chain = chain_dir::open_for_reading(config)?;
    if args.list {
        return super::conflict_pairs::list(config, &chain, window, args.out.as_deref());
    }

    let kernels = chain.kernels()?.clone();
    let own = chain.params()?.thresholds;
    let parameters = chain.params()?.into();
    let (deltas, labels) = deltas(&chain)?;
    // Writers need not wait for the count.
    drop(chain);

    let settings = if args.sweep { sweep(&own) } else { vec![Setting::Conflict(own.conflict)] };
    let rows = settings
        .into_iter()
        .map(|setting| row(&kernels, &deltas, window, *own, setting))
        .collect::<Result<Vec<_>, _>>()?;
    let windows = deltas.len().div_ceil(window);
    let label = |row: usize| labels[row].clone();
    let transactions = args.sweep && !deltas.is_empty();
    let transactions = transactions
        .then(|| Sweep::of_with(&config.local(), &kernels, &deltas, &label, parameters, concurrency));

    let answer = Conflicts {
        deltas: deltas.len(),
        window: args.window,
        windows,
        rows,
        transactions: transactions.transpose()?,
        has_defaults: own == Thresholds::default(),
    };
    Ok(output::answer(config.output, &answer)?)
}

/// A value for one threshold.
#[derive(Clone, Copy)]
enum Setting {
    Orthogonal(Decimal),
    Conflict(Decimal),
    Structural(Decimal),
}

/// Values around the chain's own, without those that would put the thresholds out of order.
fn sweep(own: &Thresholds) -> Vec<Setting> {
    let values = |hundredths: &[i32], own: Decimal| -> BTreeSet<Decimal> {
        hundredths.iter().map(|n| Decimal::from_ten_thousandths(n * 100)).chain([own]).collect()
    };
    let orthogonal = values(&[2, 5, 10, 20, 30, 50], own.orthogonal).into_iter();
    let conflict = values(&[50, 60, 70, 80, 90, 95], own.conflict).into_iter();
    let structural = values(&[30, 40, 50, 60, 70, 80, 90], own.structural).into_iter();
    let orthogonal = orthogonal.filter(|value| *value < own.conflict).map(Setting::Orthogonal);
    let conflict = conflict.filter(|value| *value > own.orthogonal).map(Setting::Conflict);
    orthogonal.chain(conflict).chain(structural.map(Setting::Structural)).collect()
}

fn row(
    kernels: &Kernels,
    deltas: &[DeltaVector],
    window: usize,
    mut builder: ThresholdsBuilder,
    setting: Setting,
) -> Result<Row, Failure> {
    let (threshold, value, field) = match setting {
        Setting::Orthogonal(value) => ("orthogonal", value, &mut builder.orthogonal),
        Setting::Conflict(value) => ("conflict", value, &mut builder.conflict),
        Setting::Structural(value) => ("structural", value, &mut builder.structural),
    };
    let is_default = *field == value;
    *field = value;
    let thresholds: Thresholds = builder.build()?;
    let classes = classes::total(&classes::by_window(kernels, deltas, window, &thresholds)?);
    Ok(Row { threshold, value: value.to_f64(), is_default, classes })
}

/// The deltas that the callers of the chain supplied, in order, and the first key and the height of each transaction.
fn deltas(chain: &TensorChain) -> Result<(Vec<DeltaVector>, Vec<String>), Failure> {
    let mut found = (Vec::new(), Vec::new());
    for block in chain.iter() {
        let block = block?;
        let labelled = |changeset: &Changeset| {
            let delta = changeset.supplied_delta()?;
            let key = changeset.transactions().first()?.key();
            Some((delta.clone(), format!("block {}: {key}", block.header.height)))
        };
        found.extend(block.changesets.iter().filter_map(labelled));
    }
    Ok(found)
}

impl fmt::Display for Conflicts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { deltas, window, windows, rows, transactions, has_defaults } = self;
        let pairs = grouped(rows.first().map_or(0, |row| row.classes.pairs));
        let deltas = grouped(*deltas as u64);
        writeln!(
            f,
            "{deltas} deltas in {windows} windows of {window}: {pairs} pairs, keys taken as disjoint"
        )?;
        writeln!(
            f,
            "{:<18} {:>12} {:>12} {:>12} {:>12}",
            "threshold", "orthogonal", "low", "by cosine", "by overlap"
        )?;
        for Row { threshold, value, is_default, classes } in rows {
            let share = |count| percent(classes.share(count));
            let name = format!("{threshold} {value}{}", if *is_default { " *" } else { "" });
            let Classes { orthogonal, low_conflict, conflicting_by_cosine, conflicting_by_overlap, .. } =
                *classes;
            let shares = [orthogonal, low_conflict, conflicting_by_cosine, conflicting_by_overlap].map(share);
            writeln!(
                f,
                "{name:<18} {:>12} {:>12} {:>12} {:>12}",
                shares[0], shares[1], shares[2], shares[3]
            )?;
        }
        let own = if *has_defaults { "the default" } else { "this chain's value" };
        writeln!(f, "* {own}; each row changes one threshold only")?;
        transactions.as_ref().map_or(Ok(()), |sweep| write!(f, "\n{sweep}"))
    }
}
