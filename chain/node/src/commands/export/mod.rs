//! `export`: writes a chain's state, history or vectors to a table file.
//!
//! Each is as of one height in each shard, so writes during an export do not affect it.
//! `writes` reads blocks and keys, `state` finds each key's last write, and `rows` formats the table.

mod documents;
mod rows;
mod state;
mod writes;

use std::fmt;
use std::path::PathBuf;

use clap::{Args, ValueEnum};
use serde::Serialize;
use tensor_chain::{ChainError, Height};
use tensor_client::Ledger;
use tensor_client::wire::{OperationName, When};
use tensor_datasets::files::write::FileFormat;
use tensor_shards::cut::Cut;
use tensor_tools::commands::files::Destination;
use tensor_tools::format::counted;
use tensor_tools::output;
use tensor_tools::progress::Progress;

use self::rows::Rows;
use self::writes::{ReadError, Write, Writes};
use super::history::warn_of_pruning;
use super::shards::is_sharded;
use super::source::{self, Freshness};
use crate::config::Config;
use crate::exit::{Exit, Failure};
use tensor_client::at::At;

/// Arguments of `export`.
#[derive(Debug, Args)]
#[non_exhaustive]
pub struct ExportArgs {
    /// What to export.
    #[arg(value_enum)]
    pub kind: ExportKind,
    /// The file to write: .parquet, .csv, .tsv, .xlsx or .jsonl.
    #[arg(long, value_name = "FILE")]
    pub out: PathBuf,
    /// Export only keys that start with this.
    #[arg(long, value_name = "TEXT")]
    pub prefix: Option<String>,
    /// The collection of `documents`.
    #[arg(long, value_name = "NAME", required_if_eq("kind", "documents"), conflicts_with = "prefix")]
    pub collection: Option<String>,
    /// Export only the documents that pass this filter.
    #[arg(long, value_name = "JSON", value_parser = super::documents::object, requires = "collection")]
    pub filter: Option<serde_json::Map<String, serde_json::Value>>,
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
    /// The documents of --collection, in a form that `import` reads.
    Documents,
}

#[derive(Serialize)]
struct Exported {
    file: String,
    rows: u64,
    #[serde(flatten)]
    state: State,
}

/// The state that was exported.
#[derive(Serialize)]
#[serde(rename_all = "lowercase")]
enum State {
    Height(u64),
    /// One for each shard.
    Heights(Vec<u64>),
}

impl fmt::Display for Exported {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "exported {} to {}, as of ", counted(self.rows, "row"), self.file)?;
        match &self.state {
            State::Height(height) => write!(f, "block {height}"),
            State::Heights(heights) => write!(f, "one consistent state of {} shards", heights.len()),
        }
    }
}

pub(super) fn run(config: &Config, args: &ExportArgs) -> Result<(), Failure> {
    let destination = Destination::open("--out", &args.out, FileFormat::TABLES, &[])?;
    let written =
        source::read(config, args.freshness, |ledger| Ok(write(config, args, ledger, &destination)));
    let (rows, heights) = written??;
    let state = if let [height] = heights[..] { State::Height(height) } else { State::Heights(heights) };
    Ok(output::answer(config.output, &Exported { file: destination.commit()?, rows, state })?)
}

/// Writes the table, and returns its number of rows and its height in each shard.
fn write(
    config: &Config,
    args: &ExportArgs,
    ledger: &Ledger,
    destination: &Destination,
) -> Result<(u64, Vec<u64>), Failure> {
    if args.kind == ExportKind::Documents {
        let (rows, at) = documents::write(config, args, ledger, destination)?;
        let heights =
            |token: &str| token.parse::<Cut>().iter().flat_map(Cut::heights).map(|height| height.0).collect();
        return Ok((
            rows,
            if let When::Height(height) = at { vec![height] } else { heights(&at.to_string()) },
        ));
    }
    if args.collection.is_some() {
        return Err(Failure::new(Exit::Usage, "--collection belongs to `export documents`"));
    }
    let heights = if config.client.shard.is_none() && is_sharded(ledger)? {
        if args.at.is_some() || args.freshness.stale {
            return Err(Failure::new(Exit::Usage, "on a sharded cluster, --at and --stale need --shard"));
        }
        ledger.ask(|client| client.latest_state())?.heights
    } else {
        vec![height(ledger, args)?]
    };
    let is_merged = heights.len() > 1;
    let mut rows = Rows::new(args.kind, destination, is_merged);
    for (shard, &height) in (0..).zip(&heights) {
        let prefix = args.prefix.as_deref().unwrap_or_default();
        let writes =
            Writes { ledger: ledger.on_shard(is_merged.then_some(shard).or(config.client.shard)), prefix };
        write_chain(config, args.kind, &writes, height, |write| rows.add(shard, &write))?;
    }
    Ok((rows.finish()?, heights))
}

/// Passes the wanted writes of one chain to `add`.
fn write_chain(
    config: &Config,
    kind: ExportKind,
    writes: &Writes<'_>,
    height: u64,
    add: impl FnMut(Write) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let (horizon, first) = writes.first_heights()?;
    if height < horizon {
        return Err(ReadError::Pruned { horizon }.into());
    }
    if kind == ExportKind::History {
        if horizon > 0 {
            warn_of_pruning(config, horizon);
        }
        let progress = Progress::new(&config.local(), "exporting", (height - horizon) as usize);
        return Ok(writes.read(horizon.max(1)..=height, true, &progress, add)?);
    }
    let is_wanted = |operation| kind != ExportKind::Vectors || operation == OperationName::Embed;
    state::read(
        writes,
        first.clamp(horizon, height)..=height,
        is_wanted,
        |what, total| Progress::new(&config.local(), what, total),
        add,
    )
}

fn height(ledger: &Ledger, args: &ExportArgs) -> Result<u64, Failure> {
    let asked = ledger.height_at(args.at)?;
    // Unlike `Ledger::height`, a list may be stale. This prefix keeps it short.
    let tip = ledger.keys("\u{10ffff}", None)?.height;
    match asked {
        Some(height) if height > tip => Err(ChainError::BlockNotFound(Height(height)).into()),
        _ => Ok(asked.unwrap_or(tip)),
    }
}
