//! `history`: the changes of a key.

use std::num::NonZeroUsize;

use clap::Args;
use tensor_client::LedgerError;
use tensor_client::wire::{Added, Change, History, Refused, SparseVector};
use tensor_tools::format::positive;
use tensor_tools::{notice, output};

use super::checkpoint::check_owner;
use super::source::{self, Freshness};
use crate::config::Config;
use crate::exit::Failure;
use tensor_client::at::rfc3339;

/// Arguments of `history`.
#[derive(Debug, Default, Args)]
#[non_exhaustive]
pub struct HistoryArgs {
    /// The key.
    pub key: String,
    /// Start at this block.
    #[arg(long, value_name = "HEIGHT", conflicts_with = "after")]
    pub from: Option<u64>,
    /// Start after this block.
    #[arg(long, value_name = "HEIGHT")]
    pub after: Option<u64>,
    /// Stop after the block that holds the Nth change [default: list all].
    #[arg(long, value_name = "N", value_parser = positive)]
    pub limit: Option<NonZeroUsize>,
    /// Read consistency.
    #[command(flatten)]
    pub freshness: Freshness,
}

fn line(Change { height, operation, value, timestamp_ms, addition, document }: &Change) -> String {
    let time = rfc3339(*timestamp_ms);
    match (addition, value) {
        (Some(Added { delta, applied, .. }), _) => {
            let note = if *applied { "" } else { " (left out as a duplicate)" };
            format!("{height:>8}  {time}  add     {}{note}\n", abridged(delta))
        }
        _ if let Some(document) = document => format!("{height:>8}  {time}  {operation:<7} {document}\n"),
        (None, Some(value)) => format!("{height:>8}  {time}  {operation:<7} {value}\n"),
        (None, None) => format!("{height:>8}  {time}  {operation}\n"),
    }
}

/// A short vector in full, and a long one by its size. JSON output has every component.
fn abridged(vector: &SparseVector) -> String {
    const MAX_SHOWN: u32 = 8;
    if vector.dim > MAX_SHOWN {
        return format!("{} of {} components", vector.values.len(), vector.dim);
    }
    let at = |index| vector.indices.iter().zip(&vector.values).find(|(own, _)| **own == index);
    let components = (0..vector.dim).map(|index| at(index).map_or(0.0, |(_, value)| *value).to_string());
    format!("[{}]", components.collect::<Vec<_>>().join(", "))
}

pub(super) fn warn_of_pruning(config: &Config, horizon: u64) {
    notice::warning(
        &config.local(),
        format_args!("the history below height {horizon} has been pruned, and is missing"),
    );
}

pub(super) fn run(config: &Config, args: HistoryArgs) -> Result<(), Failure> {
    let HistoryArgs { key, from, after, limit, freshness } = args;
    check_owner(config, &key)?;
    let from = from.or(after.map(|after| after.saturating_add(1))).unwrap_or(0);
    let all = source::read(config, freshness, |ledger| {
        // From 0 a history starts at the horizon without a word. From 1 it is refused, with the horizon of the key's
        // shard.
        let all = ledger.history(&key, from.max(1), limit);
        match all.as_ref().err().and_then(LedgerError::refused) {
            Some(Refused::Pruned { horizon }) if from == 0 => {
                warn_of_pruning(config, horizon);
                Ok(ledger.history(&key, 0, limit)?)
            }
            _ => Ok(all?),
        }
    })?;
    // The warning has named the horizon.
    let all = History { pruned_below: None, ..all };
    output::answer_as(config.output, &all, &all.changes.iter().map(line).collect::<String>())?;
    if let Some(next) = all.next {
        notice::info(&config.local(), format_args!("more changes follow: continue with --from {next}"));
    }
    Ok(())
}
