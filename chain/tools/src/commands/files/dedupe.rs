//! `dedupe`: the input without its near-duplicates, and the list of those.

use std::fmt;
use std::io::BufWriter;
use std::path::PathBuf;

use clap::Args;
use serde::Serialize;
use tensor_datasets::files::copy_npy;
use tensor_datasets::files::write::{Cell, Column, ColumnType, FileFormat};
use tensor_datasets::matching::Duplicates;
use tensor_kernels::Threshold;

use super::blocks::BlockArgs;
use super::comparison::{self, Comparison, MetricArg};
use super::destination::Destination;
use super::flags::{InputArgs, SetArgs};
use super::input::Input;
use super::loading::Loading;
use super::results::{Results, Side, integer};
use crate::config::Config;
use crate::device;
use crate::exit::Failure;
use crate::format::{counted, grouped};
use crate::progress::Progress;

const COLUMNS: [Column; 3] = [
    Column::new("row", ColumnType::Integer),
    Column::new("kept", ColumnType::Integer),
    Column::new("score", ColumnType::Float),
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
    /// Write the rows that are kept to this .csv, .tsv, .parquet or .jsonl file, or with - to stdout. A .npy, .npz,
    /// .arrow or .txt can also keep its own format.
    #[arg(long, value_name = "FILE")]
    out: PathBuf,
    /// List each dropped row, the row that was kept and their score in this .csv, .tsv, .parquet or .jsonl file.
    #[arg(long, value_name = "FILE")]
    removed: Option<PathBuf>,
    /// Write a page with a histogram of the scores and examples of dropped rows to this .html file.
    #[arg(long, value_name = "FILE")]
    report: Option<PathBuf>,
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
        let (rows, kept) = (counted(self.rows as u64, "row"), grouped(self.kept as u64));
        write!(
            f,
            "{comparison}\nkept {kept} of {rows} in {out}, and dropped {}",
            grouped((self.rows - self.kept) as u64)
        )
    }
}

pub(super) fn run(config: &Config, args: &DedupeArgs) -> Result<(), Failure> {
    let (metric, threshold) = (MetricArg::choose(args.metric, &args.input, &args.sets)?, args.threshold);
    metric.check(threshold)?;
    let kernels = device::open(config)?;
    let loading = Loading::new(&args.input, &args.file, &args.block.block).with_sets(&args.sets, metric);
    let (paths, formats) =
        (loading.paths(), [FileFormat::MATRICES, &[FileFormat::Arrow, FileFormat::Lines]].concat());
    let out = Destination::out(config, &args.out, &formats, &paths)?;
    let open = |path| Destination::open("--removed", path, FileFormat::TABLES, &paths);
    let removed = args.removed.as_deref().map(open).transpose()?;
    Destination::check_distinct(Some(&out), removed.as_ref())?;
    let report = args.report.as_deref().map(|path| Destination::report(path, &paths)).transpose()?;
    let (input, _) = loading.load(config)?;
    // The other formats of arrays are written as float32, which --packed would refuse.
    let of_arrays = if input.bit_rows().is_some() { &[FileFormat::Npy] } else { FileFormat::MATRICES };
    out.check_format(&input.table.as_ref().map_or(of_arrays.to_vec(), |table| table.formats()))?;

    let blocks = args.block.of(config, &input, None)?;
    let mut comparison =
        Comparison::new(config, &kernels, (metric, Some(threshold)), (&input, None), blocks.len());
    let found = comparison.duplicates(&input, blocks, threshold, args.chains)?;
    let comparison = comparison.conclude();

    let sides = [
        Side { column: 0, names: ["id", "text"], input: &input },
        Side { column: 1, names: ["kept_id", "kept_text"], input: &input },
    ];
    let mut results = Results::new(config, removed, &COLUMNS, &sides, &[])?;
    results.flag = "removed";
    if let Some(report) = &report {
        write_report(report, &input, &found, metric, threshold)?;
    }
    if out.is_piped() {
        results.leave_the_pipe();
    }
    let (rows, name) = (input.rows_in_file(), out.name());
    let written = write_kept(config, args, &input, &found, &out);
    // A reader that closes stdout ends the command with success, so the other files must still be completed.
    let reader_gone = match written {
        Err(failure) if failure.exit().code() != 0 => return Err(failure),
        other => other,
    };
    std::iter::once(out).chain(report).try_for_each(|file| results.commit_last(file))?;
    for (row, kept) in found.removed() {
        results.push(&[integer(row), integer(kept), Cell::Float(found.score(row, input.view(), metric))])?;
    }
    results.finish(
        config,
        &[&input],
        Summary { comparison, rows, kept: rows - found.removed().count(), out: name },
    )?;
    reader_gone
}

/// Copies from the file, so that values keep their type and precision. Incomplete rows were not compared, and stay.
fn write_kept(
    config: &Config,
    args: &DedupeArgs,
    input: &Input,
    found: &Duplicates,
    out: &Destination,
) -> Result<(), Failure> {
    let _progress = Progress::spinner(config, "writing");
    input.check_memory(5 * input.rows_in_file() as u64, "the list of rows")?;
    let mut stays = vec![true; input.rows_in_file()];
    found.removed().for_each(|(row, _)| stays[input.number(row)] = false);
    let stays = |row: usize| stays.get(row) == Some(&true);
    if let Some(table) = &input.table {
        table.omissions().iter().for_each(|warning| input.warn(config, warning));
        return out.write(|file| table.copy(&stays, file, out.format()));
    }
    if out.format() == FileFormat::Npy && out.write(|file| copy_npy(&input.path, &stays, file))? {
        return Ok(());
    }
    if input.rows() < input.rows_in_file() || args.input.vectors.options().standardize {
        let reason =
            "with --skip-missing or --standardize, an array can only be copied from one .npy to another";
        return Err(input.failure(reason));
    }
    if let Some(rows) = input.bit_rows() {
        if input.ids().is_some() {
            input.warn(
                config,
                "the output format has no place for ids; --removed lists those that were dropped",
            );
        }
        return out.write(|file| rows.write_npy(BufWriter::new(file), &stays));
    }
    if input.describe().element_type != "float32" {
        input.warn(config, "the rows are written as float32");
    }
    let kept: Vec<u32> = (0..).take(input.rows()).filter(|&row| stays(row as usize)).collect();
    super::convert::write_rows(config, input.subset(&kept)?.as_ref().unwrap_or(input), out)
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
