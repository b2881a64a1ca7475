//! `export`: writes a chain's state, history or vectors to a table file.
//!
//! All three come from the blocks up to one height, which never change, so writes during an export do not affect it.
//! `writes` reads the blocks and `rows` formats the table.

mod rows;
mod writes;

use std::collections::{BTreeSet, HashMap};
use std::fmt;
use std::path::PathBuf;

use clap::{Args, ValueEnum};
use serde::Serialize;
use tensor_chain::{ChainError, Height};
use tensor_client::wire::OperationName;
use tensor_datasets::files::write::FileFormat;

use self::rows::Rows;
use self::writes::Writes;
use super::files::Destination;
use super::source::{Source, reader};
use crate::at::At;
use crate::cli::Freshness;
use crate::config::Config;
use crate::exit::Failure;
use crate::format::counted;
use crate::output;
use crate::progress::Progress;

/// Arguments of `export`.
#[derive(Debug, Args)]
#[non_exhaustive]
pub struct ExportArgs {
    /// What to export.
    #[arg(value_enum)]
    pub kind: ExportKind,
    /// The file to write: .parquet, .csv, .tsv or .jsonl.
    #[arg(long, value_name = "FILE")]
    pub out: PathBuf,
    /// Export only keys that start with this.
    #[arg(long, value_name = "TEXT")]
    pub prefix: Option<String>,
    /// Export as of a block height, an RFC 3339 time, or the end of a date (YYYY-MM-DD) in UTC [default: the latest].
    #[arg(long, value_name = "WHEN")]
    pub at: Option<At>,
    /// Read consistency.
    #[command(flatten)]
    pub freshness: Freshness,
}

/// What `export` writes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
#[non_exhaustive]
pub enum ExportKind {
    /// Every key with its value.
    State,
    /// Every write and deletion, oldest first.
    History,
    /// Every key that holds a vector, in a form that `import` reads.
    Vectors,
}

#[derive(Serialize)]
struct Exported {
    file: String,
    rows: u64,
    height: u64,
}

impl fmt::Display for Exported {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "exported {} to {}, as of block {}", counted(self.rows, "row"), self.file, self.height)
    }
}

pub(super) fn run(config: &Config, args: &ExportArgs) -> Result<(), Failure> {
    let destination = Destination::open("--out", &args.out, FileFormat::TABLES, &[])?;
    let source = Source::open(config)?;
    let written = write(config, args, &source, &destination);
    let closed = source.close();
    let (rows, height) = written?;
    closed?;
    Ok(output::answer(config.output, &Exported { file: destination.commit()?, rows, height })?)
}

/// Writes the table, and returns its number of rows and its height.
fn write(
    config: &Config,
    args: &ExportArgs,
    source: &Source,
    destination: &Destination,
) -> Result<(u64, u64), Failure> {
    let height = height(source, args)?;
    let writes = Writes::new(source, args.freshness, args.prefix.as_deref().unwrap_or_default());
    let mut rows = Rows::new(args.kind, destination);
    if args.kind == ExportKind::History {
        let progress = Progress::new(config, "exporting", height as usize);
        writes.read(1..=height, true, &progress, |write| rows.add(&write))?;
    } else {
        let live = live_writes(config, &writes, height, args.kind)?;
        let heights: BTreeSet<u64> = live.iter().map(|&(height, _)| height).collect();
        let progress = Progress::new(config, "exporting", heights.len());
        writes.read(heights, true, &progress, |write| {
            match live.contains(&(write.height, write.position)) {
                true => rows.add(&write),
                false => Ok(()),
            }
        })?;
    }
    Ok((rows.finish(config)?, height))
}

fn height(source: &Source, args: &ExportArgs) -> Result<u64, Failure> {
    let asked = args.at.map(|at| source.height(at, args.freshness)).transpose()?;
    let tip = match source {
        Source::Dir(chain) => chain.height().0,
        // Every read reports the height of its state, and this prefix keeps the page short.
        Source::Cluster(node) => node.wait(reader(node, args.freshness).list("\u{10ffff}", None))?.height,
    };
    match asked {
        Some(height) if height > tip => Err(ChainError::BlockNotFound(Height(height)).into()),
        _ => Ok(asked.unwrap_or(tip)),
    }
}

/// The height and position of the last write of each key that exists at `height`.
fn live_writes(
    config: &Config,
    writes: &Writes<'_>,
    height: u64,
    kind: ExportKind,
) -> Result<BTreeSet<(u64, usize)>, Failure> {
    let (progress, mut last) = (Progress::new(config, "reading", height as usize), HashMap::new());
    writes.read(1..=height, false, &progress, |write| {
        let is_wanted = match kind {
            ExportKind::Vectors => write.operation == OperationName::Embed,
            _ => write.operation != OperationName::Delete,
        };
        match is_wanted {
            true => last.insert(write.key, (write.height, write.position)),
            false => last.remove(&write.key),
        };
        Ok(())
    })?;
    Ok(last.into_values().collect())
}
