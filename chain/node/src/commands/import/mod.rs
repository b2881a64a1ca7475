//! `import`: writes the rows of a data file to a chain.
//!
//! `contents` reads the whole file first, and `table` checks it. `batches` turns its rows into changesets, each of
//! which also advances the `marker` that makes the import resumable. `spread` finds their shards. `columns`,
//! `spelling` and `taken` compare the file's columns and keys with those of earlier imports.

mod batches;
mod columns;
mod contents;
mod documents;
mod marker;
mod spelling;
mod spread;
mod table;
mod taken;
mod texts;

use std::ops::Range;
use std::path::PathBuf;
use std::sync::mpsc::sync_channel;
use std::thread;
use std::{fmt, mem};

use clap::{Args, ValueEnum};
use serde::Serialize;
use tensor_chain::Changeset;
use tensor_client::Ledger;
use tensor_datasets::files::IdSpelling;
use tensor_tools::commands::files::flags::DialectArgs;
use tensor_tools::format::{counted, grouped};
use tensor_tools::progress::Progress;
use tensor_tools::{interrupt, notice, output};

use self::batches::Batches;
use self::columns::Columns;
use self::contents::Contents;
use self::marker::Marker;
use self::spread::Spread;
use self::table::{Table, untouched};
use crate::config::Config;
use crate::exit::{Exit, Failure};

/// Threads that prepare batches. More would only wait for the one that commits.
const MAX_WORKERS: usize = 4;
/// Batches that a thread prepares at a time for a directory. Each may be one changeset, and so one lane of the hash kernel.
const HASHED_TOGETHER: usize = 16;

/// Arguments of `import`.
#[derive(Debug, Args)]
#[non_exhaustive]
pub struct ImportArgs {
    /// The data file: .npy, .npz, .parquet, .csv, .jsonl or any other format that `convert` reads.
    pub file: PathBuf,
    /// The column or array that holds the keys [default: the row number, from 0].
    #[arg(long, value_name = "NAME", alias = "id-column")]
    pub key_column: Option<String>,
    /// Put this before every key.
    #[arg(long, value_name = "TEXT")]
    pub prefix: Option<String>,
    /// The column or array that holds the vectors, if the file has several.
    #[arg(long, value_name = "NAME", conflicts_with = "columns")]
    pub column: Option<String>,
    /// The numeric columns that form the vectors, separated by commas.
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    pub columns: Vec<String>,
    /// The column or array that holds the values. With --as deltas a value is stored under the row's key, and
    /// otherwise under value/KEY.
    #[arg(long, value_name = "NAME")]
    pub value_column: Option<String>,
    /// Like --value-column, for several columns separated by commas. A value is a JSON object of their texts.
    #[arg(long, value_name = "NAMES", value_delimiter = ',', conflicts_with = "value_column")]
    pub value_columns: Vec<String>,
    /// Take the values from this file, one for each vector: the lines of a .txt, or a .csv, .jsonl or .parquet.
    /// --key-column and --value-column then name its columns.
    #[arg(long, value_name = "FILE")]
    pub texts: Option<PathBuf>,
    /// Write documents to this collection, which is created if needed. The keys become their ids, the values their texts,
    /// and all other columns their metadata.
    #[arg(long, value_name = "NAME", conflicts_with_all = ["kind", "series", "value_columns"])]
    pub collection: Option<String>,
    /// The metric of a new collection [default: the one that `export` has recorded in the file, or else cosine].
    #[arg(long, requires = "collection", value_parser = super::documents::metric())]
    pub metric: Option<tensor_kernels::Metric>,
    /// What the vectors become.
    #[arg(long = "as", value_name = "KIND", value_enum, default_value_t)]
    pub kind: ImportKind,
    /// Treat the rows as a time series: one block for each row, whose delta is the change from the row before.
    #[arg(long, conflicts_with = "kind")]
    pub series: bool,
    /// With --series, measure a change as ln(new / old) instead of new - old.
    #[arg(long, requires = "series")]
    pub log_returns: bool,
    /// Write each row in a transaction of its own, so that `prove --write` discloses no other row. This is slower.
    #[arg(long)]
    pub transaction_per_row: bool,
    /// Import the rows even if this chain has imported them before.
    #[arg(long)]
    pub again: bool,
    /// Number the rows even if the ledger has those keys already, and overwrite them.
    #[arg(long, conflicts_with = "key_column")]
    pub replace: bool,
    /// Store the columns in the file's order, even if an earlier import had other names or another order.
    #[arg(long)]
    pub by_position: bool,
    #[command(flatten)]
    dialect: DialectArgs,
}

/// What the vectors of a file become.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, ValueEnum)]
#[non_exhaustive]
pub enum ImportKind {
    /// The values of the keys, for `nearest`.
    #[default]
    Vectors,
    /// The deltas of one transaction for each row, for `similar --by transaction`.
    Deltas,
}

#[derive(Serialize)]
struct Imported {
    file: String,
    rows: usize,
    dim: u32,
    /// Rows that this run wrote.
    imported: usize,
    /// Rows that earlier runs wrote.
    skipped: usize,
    /// The block of the last row or, if this run wrote none, the tip.
    height: u64,
    /// The shard of the last block that this run wrote, on a sharded cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    shard: Option<u16>,
}

impl fmt::Display for Imported {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { file, height, shard, .. } = self;
        let height = shard.map_or(height.to_string(), |shard| format!("{height} of shard {shard}"));
        let rows = counted(self.imported as u64, "row");
        match (self.imported, self.skipped) {
            (0, _) => write!(f, "{file} is already imported; nothing was written (--again writes it again)"),
            (_, 0) => write!(f, "imported {rows} from {file}, up to block {height}"),
            (_, skipped) => {
                let skipped = grouped(skipped as u64);
                write!(f, "imported {rows} from {file}, up to block {height}; {skipped} were imported before")
            }
        }
    }
}

pub(super) fn run(config: &Config, args: &ImportArgs) -> Result<(), Failure> {
    let spelling = args.dialect.dialect().id_spelling.unwrap_or_default();
    let contents =
        Contents::read(config, args, &args.columns, spelling).map_err(|failure| untouched(&failure))?;
    contents.announce(config, args);
    let mut table = Table::new(args, contents)?;
    table.check(config)?;
    if let Some(fault) = args.series.then(|| table.coarse_column()).flatten() {
        notice::warning(&config.local(), fault);
    }

    let mut loss = table.loss();
    let (ledger, spread) =
        spread::open(config, &table, args.prefix.as_deref().unwrap_or_default(), &mut loss)?;
    let imported = import(config, args, (&ledger, &spread), table, loss);
    let closed = ledger.close();
    let imported = imported?;
    closed?;
    Ok(output::answer(config.output, &imported)?)
}

/// `loss` refuses only an import that has not begun. One that has is continued as it was.
fn import<'a>(
    config: &Config,
    args: &'a ImportArgs,
    (ledger, spread): (&Ledger, &Spread),
    table: Table<'a>,
    mut loss: Option<Failure>,
) -> Result<Imported, Failure> {
    if let Some(delta) = table.delta(table.rows() - 1)? {
        super::source::warn_of_delta(config, ledger, delta.dim(), delta.nnz());
    }
    let mut collection = None;
    if let Some(name) = args.collection.as_deref() {
        let created = spread::open_collection(config, ledger, &table, name, args.metric, &mut loss)?;
        collection = Some((name, created));
    }

    // An import into a collection that has been dropped since counts for nothing.
    let created = collection.map_or(0, |(_, created)| u128::from(created));
    let marker_of = |table: &Table<'_>| Marker::new(table.fingerprint() ^ created, table.rows(), spread);
    let mut table = spelling::settle(config, args, ledger, table, marker_of)?;
    let mut columns = columns::compare(ledger, spread, &table, collection)?;
    if marker_of(&table).read(ledger, args.again)?.row == 0 {
        match mem::replace(&mut columns, Columns::Same) {
            first @ Columns::First(_) => columns = first,
            _ if args.by_position => {}
            Columns::Same => {}
            Columns::Reordered(order) => table = reordered(config, args, &order, table.spelling())?,
            Columns::Other(failure) => return Err(failure),
        }
    }

    let marker = marker_of(&table);
    let start = marker.read(ledger, args.again)?;
    if start.row == 0 {
        loss.map_or(Ok(()), Err)?;
        if !args.replace && !marker.exists(ledger)? {
            taken::check_row_numbers(ledger, &table)?;
        }
    }
    table.check_rules(&ledger.contract()?.rules, start.row)?;

    let mut imported = Imported {
        file: args.file.display().to_string(),
        rows: table.rows(),
        dim: table.dim().get(),
        imported: 0,
        skipped: start.row,
        height: start.height,
        shard: None,
    };
    if (1..table.rows()).contains(&start.row) {
        notice::info(&config.local(), format_args!("resuming at row {}", grouped(start.row as u64)));
    }
    let batches = |record| Batches::new(&table, &marker, start, args.transaction_per_row, record);
    let record = if let Columns::First(record) = columns { record } else { Vec::new() };
    let has_record = !record.is_empty();
    let mut written = write(config, ledger, spread, batches(record), &mut imported);

    // An import of other rows may have recorded the same columns first, which is no reason to fail.
    let is_refused = matches!(written.as_ref().map_err(Failure::exit), Err(Exit::Unexpected | Exit::Failed));
    if is_refused
        && has_record
        && imported.imported == 0
        && matches!(columns::compare(ledger, spread, &table, collection), Ok(Columns::Same))
    {
        written = write(config, ledger, spread, batches(Vec::new()), &mut imported);
    }
    interrupt::set_report(&config.local(), None);
    written.map_err(|failure| stopped(&failure, &imported))?;
    Ok(imported)
}

/// Reads the file again, with its columns in the order of the earlier imports.
fn reordered<'a>(
    config: &Config,
    args: &'a ImportArgs,
    order: &[String],
    spelling: IdSpelling,
) -> Result<Table<'a>, Failure> {
    notice::info(&config.local(), "storing the columns in the order of the first import");
    let mut table = Table::new(args, Contents::read(config, args, order, spelling)?)?;
    table.check(config).map(|()| table)
}

/// Commits the batches in order, while other threads prepare the next ones.
fn write(
    config: &Config,
    ledger: &Ledger,
    spread: &Spread,
    mut batches: Batches<'_>,
    done: &mut Imported,
) -> Result<(), Failure> {
    let ranges = batches.ranges(ledger.chain().is_none(), spread);
    let token = if let Spread::AllShards(token) = spread { Some(token.as_str()) } else { None };
    let progress = Progress::new(&config.local(), "importing", done.rows - done.skipped);
    let workers = thread::available_parallelism().map_or(1, usize::from).min(MAX_WORKERS);
    let groups = ranges.chunks(if ledger.chain().is_some() { HASHED_TOGETHER } else { 1 });
    // A batch that cannot be made fails in its turn, after those before it are committed.
    let prepare = |group: &[Range<usize>]| -> Result<Vec<Result<Vec<Changeset>, Failure>>, Failure> {
        let prepared: Vec<_> = group.iter().map(|rows| batches.changesets(rows.clone())).collect();
        if let Some(chain) = ledger.chain() {
            chain.prepare_together(&prepared.iter().flatten().flatten().collect::<Vec<_>>())?;
        }
        Ok(prepared)
    };
    let report_on_interrupt = |done: &Imported| {
        interrupt::set_report(&config.local(), Some(format!("interrupted: {}", how_far(done, true))));
    };
    report_on_interrupt(done);
    thread::scope(|scope| {
        let mut queues = Vec::new();
        for worker in 0..workers {
            let (sender, receiver) = sync_channel(usize::from(ledger.chain().is_none()));
            let share = groups.clone().skip(worker).step_by(workers);
            // Sending fails once the import has stopped.
            let work = move || share.map(prepare).all(|group| sender.send(group).is_ok());
            thread::Builder::new().spawn_scoped(scope, work).map_err(|error| broken(&error))?;
            queues.push(receiver);
        }
        for (group, queue) in groups.zip(queues.iter().cycle()) {
            for (rows, changesets) in group.iter().zip(queue.recv().map_err(|error| broken(&error))??) {
                let changesets = changesets?;
                let rows_each = rows.len() / changesets.len();
                for outcome in ledger.commit_all(&changesets, token)? {
                    let receipt = outcome?;
                    (done.shard, done.height) = (receipt.shard, receipt.height());
                    done.imported += rows_each;
                }
                report_on_interrupt(done);
                progress.advance(rows.len());
            }
        }
        Ok(())
    })
}

fn broken(error: &dyn fmt::Display) -> Failure {
    Failure::new(Exit::Failed, format!("cannot prepare the next batch: {error}"))
}

/// Adds to a failure how far the import came.
fn stopped(failure: &Failure, done: &Imported) -> Failure {
    // The marker is the only condition in an import's writes.
    let (exit, cause) = match failure.exit() {
        Exit::Unexpected => (Exit::Failed, "another import of the same rows wrote in between"),
        exit => (exit, failure.message().unwrap_or_default()),
    };
    let is_certain = matches!(failure.exit(), Exit::Unavailable | Exit::Failed);
    Failure::new(exit, format!("{cause}; {}", how_far(done, !is_certain)))
}

fn how_far(done: &Imported, at_least: bool) -> String {
    format!(
        "{}{} of {} are imported; run the same command to continue",
        if at_least { "at least " } else { "" },
        grouped((done.skipped + done.imported) as u64),
        counted(done.rows as u64, "row"),
    )
}
