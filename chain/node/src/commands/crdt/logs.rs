//! `crdt log` and `crdt trim`.

use std::fmt::Write;
use std::num::NonZeroUsize;

use tensor_client::Ledger;
use tensor_client::at::rfc3339;
use tensor_client::wire::{CrdtLog, CrdtLogEntry, CrdtTrim};
use tensor_tools::format::{counted, grouped};
use tensor_tools::{notice, output};

use super::reads::log_line;
use super::writes;
use crate::config::Config;
use crate::exit::{Exit, Failure};

/// The most entries that a node returns at once.
const PAGE: usize = 1_000;

pub(super) fn show(
    config: &Config,
    ledger: &Ledger,
    key: &str,
    after: Option<&str>,
    limit: Option<NonZeroUsize>,
) -> Result<(), Failure> {
    let limit = limit.map_or(usize::MAX, NonZeroUsize::get);
    let page = |after: Option<&str>, left: usize| -> Result<CrdtLog, Failure> {
        let page = ledger.ask(|client| client.crdt_log(key, after, Some(left.min(PAGE))));
        let missing =
            || Failure::new(Exit::Unexpected, format!("{key:?} has no log in this node's CRDT store"));
        page?.ok_or_else(missing)
    };
    let mut log = page(after, limit)?;
    while log.next.is_some() && log.entries.len() < limit {
        let more = page(log.next.as_deref(), limit - log.entries.len())?;
        log.entries.extend(more.entries);
        log.next = more.next;
    }
    let mut text = String::new();
    for CrdtLogEntry { id, timestamp_ms, value, .. } in &log.entries {
        let _ = write!(text, "{}  {id}  {}", rfc3339(*timestamp_ms), log_line(value));
    }
    let (count, origins) = (grouped(log.count), counted(log.origins, "origin"));
    let (shown, bytes) = (grouped(log.entries.len() as u64), grouped(log.bytes));
    notice::info(
        &config.local(),
        format_args!("{shown} of {count} entries; the log has {origins} and {bytes} bytes"),
    );
    Ok(output::answer_as(config.output, &log, &text)?)
}

pub(super) fn trim(config: &Config, ledger: &Ledger, key: &str, trim: &CrdtTrim) -> Result<(), Failure> {
    let receipt = ledger.ask(|client| client.crdt_trim(key, trim))?;
    writes::confirm(config, &receipt, if receipt.applied { "trimmed" } else { "nothing to trim" })
}
