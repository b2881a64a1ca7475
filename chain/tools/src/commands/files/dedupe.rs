//! `dedupe`: the input without its near-duplicates, and the list of those.

use std::fmt;
use std::path::PathBuf;

use clap::Args;
use serde::Serialize;
use tensor_datasets::files::write::{Cell, Column, ColumnType, FileFormat};
use tensor_datasets::matching::Duplicates;
use tensor_datasets::text_warnings;
use tensor_kernels::Threshold;

use super::blocks::BlockArgs;
use super::comparison::{self, Comparison, Criteria, MetricArg};
use super::copy;
use super::destination::Destination;
use super::flags::{InputArgs, SetArgs};
use super::input::Input;
use super::loading::Loading;
use super::recall::RecallArgs;
use super::results::{Results, Side, integer};
use crate::config::Config;
use crate::device;
use crate::exit::Failure;
use crate::format::{counted, grouped};

/// The last two are for `--removed-nearest`.
const COLUMNS: [Column; 5] = [
    Column::new("row", ColumnType::Integer),
    Column::new("kept", ColumnType::Integer),
    Column::new("score", ColumnType::Float),
    Column::new("nearest", ColumnType::Integer),
    Column::new("nearest_score", ColumnType::Float),
];

/// Arguments of `dedupe`.
#[derive(Debug, Args)]
pub struct DedupeArgs {
    /// A .csv, .xlsx, .parquet, .arrow, .jsonl, .npy or other data file; a folder or a pattern of them; or - for stdin.
    file: PathBuf,
    /// Rows are duplicates with a score of at least T, or for l2 and hamming a distance of at most T.
    #[arg(long, value_name = "T", allow_hyphen_values = true)]
    threshold: Threshold,
    /// How to compare rows [default: cosine, or jaccard with --sets or --shingles].
    #[arg(long)]
    metric: Option<MetricArg>,
    /// Keep one row of each chain of neighbours, however far apart its ends are.
    #[arg(long)]
    chains: bool,
    /// Write the rows that are kept to this .csv, .tsv, .xlsx, .parquet or .jsonl file, or with - to stdout. A .npy, .npz,
    /// .arrow or .txt can also keep its own format.
    #[arg(long, value_name = "FILE")]
    out: PathBuf,
    /// List each dropped row, the row that was kept and their score in this .csv, .tsv, .xlsx, .parquet or .jsonl file.
    #[arg(long, value_name = "FILE")]
    removed: Option<PathBuf>,
    /// Also list the nearest kept row of each dropped row, as the columns nearest and nearest_score. The column kept
    /// names the first one within the threshold.
    #[arg(long, conflicts_with = "chains")]
    removed_nearest: bool,
    /// Write a page with a histogram of the scores and examples of dropped rows to this .html file.
    #[arg(long, value_name = "FILE")]
    report: Option<PathBuf>,
    #[command(flatten)]
    recall: RecallArgs,
    #[command(flatten)]
    block: BlockArgs,
    #[command(flatten)]
    input: InputArgs,
    #[command(flatten)]
    sets: SetArgs,
}

#[derive(Serialize)]
struct Summary {
    #[serde(flatten)]
    comparison: comparison::Summary,
    rows: usize,
    kept: usize,
    out: String,
}

impl fmt::Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { comparison, out, .. } = self;
        let rows = counted(self.rows as u64, "row");
        let kept = grouped(self.kept as u64);
        write!(
            f,
            "{comparison}\nkept {kept} of {rows} in {out}, and dropped {}",
            grouped((self.rows - self.kept) as u64)
        )
    }
}

pub(super) fn run(config: &Config, args: &DedupeArgs) -> Result<(), Failure> {
    let metric = MetricArg::choose(args.metric, &args.input, &args.sets)?;
    let threshold = args.threshold;
    metric.check(threshold)?;
    let criteria = Criteria { metric, threshold: Some(threshold), recall: args.recall.target()? };

    let kernels = device::open(config)?;
    let loading = Loading::new(&args.input, &args.file, &args.block.block).with_sets(&args.sets, metric);
    let paths = loading.paths();
    let out = Destination::out(config, &args.out, &copy::formats(), &paths)?;
    let open = |path| Destination::open("--removed", path, FileFormat::TABLES, &paths);
    let removed = args.removed.as_deref().map(open).transpose()?;
    Destination::check_distinct(Some(&out), removed.as_ref())?;
    let report = args.report.as_deref().map(|path| Destination::report(path, &paths)).transpose()?;
    let (input, _) = loading.load(config)?;
    copy::check_format(&input, &out)?;

    let blocks = args.block.for_pairs(config, &input, None)?;
    let mut comparison = Comparison::new(config, &kernels, criteria, &input, None, &blocks);
    comparison.show_passes(if args.removed_nearest { 2.0 } else { 1.0 });
    let mut found = comparison.duplicates(&input, &blocks, threshold, args.chains)?;
    let nearest = args
        .removed_nearest
        .then(|| comparison.nearest_kept(&input, &blocks, threshold, &found))
        .transpose()?;
    let comparison = comparison.conclude();
    found.recall = comparison.recall;
    if let Some(texts) = &input.texts
        && !args.input.reads_sets()
        && !input.has_shingles()
    {
        let cells = |row| texts.cells_of(row).collect();
        input.add_warnings(config, text_warnings::of_dropped_rows(found.removed(), cells, config.threads));
    }

    let sides = [
        Side { column: 0, names: ["id", "text"], input: &input },
        Side { column: 1, names: ["kept_id", "kept_text"], input: &input },
        Side { column: 3, names: ["nearest_id", "nearest_text"], input: &input },
    ];
    let (columns, sides) =
        if args.removed_nearest { (&COLUMNS[..], &sides[..]) } else { (&COLUMNS[..3], &sides[..2]) };
    if let Some(removed) = &removed {
        removed.format().check_rows(found.removed().count()).map_err(|error| removed.failure(error))?;
    }
    let mut results = Results::new(config, removed, columns, sides, &[])?;
    results.flag = "removed";
    if let Some(report) = &report {
        write_report(report, &input, &found, metric, threshold)?;
    }
    if out.is_piped() {
        results.leave_the_pipe();
    }

    let rows = input.rows_in_file();
    let name = out.name();
    let written = copy::write_without(config, &input, found.removed().map(|(row, _)| row), &out);
    // A reader that closes stdout ends the command with success, so the other files must still be completed.
    let reader_gone = match written {
        Err(failure) if failure.exit().code() != 0 => return Err(failure),
        other => other,
    };
    std::iter::once(out).chain(report).try_for_each(|file| results.commit_last(file))?;
    let nearest = nearest.as_ref().unwrap_or(&found);
    for ((row, kept), (_, nearest_row)) in found.removed().zip(nearest.removed()) {
        let score = |found: &Duplicates| Cell::Float(found.score(row, input.view(), metric));
        results.push(
            &[integer(row), integer(kept), score(&found), integer(nearest_row), score(nearest)]
                [..columns.len()],
        )?;
    }
    results.finish(
        config,
        &[&input],
        Summary { comparison, rows, kept: rows - found.removed().count(), out: name },
    )?;
    reader_gone
}

pub(super) fn write_report(
    report: &Destination,
    input: &Input,
    found: &Duplicates,
    metric: MetricArg,
    threshold: Threshold,
) -> Result<(), Failure> {
    let title = format!("Duplicates in {}", input.path.display());
    report.write_text(&found.report(&title, input.view(), (metric, threshold), &|row| input.label(row)))
}
