//! `watch`: prints changes as they are committed.

use std::fmt::Write;
use std::num::NonZeroU64;
use std::ops::ControlFlow;
use std::time::Duration;

use clap::Args;
use tensor_chain::dir::holds_chain;
use tensor_chain::{ChainError, DirWatch, Height};
use tensor_client::Ledger;
use tensor_client::text::Data;
use tensor_client::wire::{BlockSeen, DocumentContents, Refused};
use tensor_tools::{notice, output};

use super::source;
use crate::chain_dir;
use crate::config::{Config, Format};
use crate::exit::{Exit, Failure};
use tensor_client::answers;

/// How often a directory is checked for new blocks. Polling also works on network file systems.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Arguments of `watch`.
#[derive(Debug, Args)]
#[non_exhaustive]
pub struct WatchArgs {
    /// Print only changes of keys with this prefix.
    #[arg(long)]
    pub prefix: Option<String>,
    /// Start at this block; to resume, pass the last printed height plus 1 [default: the next new block].
    #[arg(long, value_name = "HEIGHT")]
    pub from: Option<u64>,
    /// Also print the values that were written.
    #[arg(long)]
    pub values: bool,
    /// Exit after N blocks with a matching change [default: run until Ctrl-C].
    #[arg(long, value_name = "N")]
    pub count: Option<NonZeroU64>,
}

pub(super) fn run(config: &Config, args: &WatchArgs) -> Result<(), Failure> {
    let mut printer = Printer { format: config.output, args, printed: 0 };
    match source::cluster(config)? {
        Some(ledger) => watch_cluster(config, &ledger, &mut printer),
        None => watch_dir(config, &mut printer),
    }
}

fn watch_cluster(config: &Config, ledger: &Ledger, printer: &mut Printer<'_>) -> Result<(), Failure> {
    let state = ledger.ask(|client| client.latest_state())?;
    if state.sharded_token().is_some() && config.client.shard.is_none() {
        return Err(Failure::new(Exit::Usage, "each shard has its own blocks: choose one with --shard"));
    }
    let first_new = state.height.saturating_add(1);
    let mut next = printer.args.from.unwrap_or(first_new);
    if next > first_new {
        return Err(beyond_the_tip(next, first_new));
    }
    notice::info(&config.local(), format_args!("watching from block {next}"));
    let mut watch = ledger.ask(|client| async move { Ok(client.watch(next)) })?;
    while !printer.is_done() {
        let mut block = ledger.ask(|_| watch.next()).map_err(|error| match error.refused() {
            Some(Refused::Pruned { .. }) => error.into(),
            _ => resumable(error.into(), next),
        })?;
        // Events carry no values.
        if printer.args.values && block.operations.iter().any(|operation| printer.matches(&operation.key)) {
            let whole = ledger.ask(|client| client.block(block.height));
            block.operations = whole.map_err(|error| resumable(error.into(), next))?.operations;
        }
        next = block.height.saturating_add(1);
        printer.print(block)?;
    }
    Ok(())
}

fn watch_dir(config: &Config, printer: &mut Printer<'_>) -> Result<(), Failure> {
    if !holds_chain(&config.data_dir) {
        return Err(chain_dir::no_chain(&config.data_dir).into());
    }
    let mut watch = match (DirWatch::new(&config.data_dir, printer.args.from.map(Height)), printer.args.from)
    {
        (Err(ChainError::BlockNotFound(first_new)), Some(from)) => {
            return Err(beyond_the_tip(from, first_new.0));
        }
        (watch, _) => watch?,
    };
    let mut next = watch.first_height().0;
    notice::info(&config.local(), format_args!("watching from block {next}"));
    loop {
        let mut printed = Ok(());
        let polled = watch.poll(|block| {
            let mut seen = answers::block_seen(block);
            if printer.args.values {
                seen.operations = answers::operations(block);
            }
            next = seen.height.saturating_add(1);
            printed = printer.print(seen);
            if printed.is_err() || printer.is_done() {
                ControlFlow::Break(())
            } else {
                ControlFlow::Continue(())
            }
        });
        printed?;
        polled.map_err(|error| resumable(error.into(), next))?;
        if printer.is_done() {
            return Ok(());
        }
        std::thread::park_timeout(POLL_INTERVAL);
    }
}

/// A height from another chain, or from before a restore, would otherwise skip blocks silently.
fn beyond_the_tip(from: u64, first_new: u64) -> Failure {
    Failure::new(
        Exit::Failed,
        format!("--from {from} is beyond the end of the chain: the next block is {first_new}"),
    )
}

fn resumable(failure: Failure, next: u64) -> Failure {
    let cause = failure.message().unwrap_or_default();
    Failure::new(failure.exit(), format!("{cause}; resume with --from {next}"))
}

/// Filters blocks and prints them.
struct Printer<'a> {
    format: Format,
    args: &'a WatchArgs,
    printed: u64,
}

impl Printer<'_> {
    fn matches(&self, key: &str) -> bool {
        key.starts_with(self.args.prefix.as_deref().unwrap_or_default())
    }

    fn is_done(&self) -> bool {
        self.args.count.is_some_and(|count| self.printed >= count.get())
    }

    /// Prints the matching operations of a block in one write.
    fn print(&mut self, mut block: BlockSeen) -> Result<(), Failure> {
        block.operations.retain(|operation| self.matches(&operation.key));
        if block.operations.is_empty() {
            return Ok(());
        }
        self.printed += 1;
        if self.format == Format::Json {
            return Ok(output::json_line(&block)?);
        }
        let mut lines = String::new();
        for operation in block.operations {
            let document = DocumentContents::stored_in(&operation.key, operation.value.as_ref());
            // `Data` escapes control characters, so a key cannot forge a line.
            let (name, key) = (operation.operation, Data::Text(operation.key));
            let value = match (document, operation.value) {
                (Some(document), _) => format!(" = {document}"),
                (None, Some(value)) => format!(" = {value}"),
                (None, None) => String::new(),
            };
            // Writing to a string cannot fail.
            let _ = writeln!(lines, "{:>8}  {name:<7} {key}{value}", block.height);
        }
        Ok(output::bytes(lines.as_bytes())?)
    }
}
