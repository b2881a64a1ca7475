//! `crdt get`, `crdt list` and `crdt watch`.

use std::fmt::Write;
use std::thread;
use std::time::Duration;

use serde_json::Value;
use tensor_client::text::Data;
use tensor_client::wire::{CrdtKey, CrdtKeys, CrdtValue, Pattern};
use tensor_client::{Ledger, LedgerError};
use tensor_tools::{notice, output};

use crate::config::{Config, Format};
use crate::exit::{Exit, Failure};

/// Pause of `watch` when nothing has changed.
const POLL: Duration = Duration::from_millis(100);

pub(super) fn get(config: &Config, ledger: &Ledger, key: &str, kind: Option<&str>) -> Result<(), Failure> {
    let value = match kind {
        None => ledger.ask(|client| client.crdt_get(key)),
        Some(kind) => ledger.ask(|client| client.crdt_get_as(key, kind)),
    };
    let Some(value) = value? else {
        let message = format!("{key:?} has no {} in this node's CRDT store", kind.unwrap_or("value"));
        return Err(Failure::new(Exit::Unexpected, message));
    };
    let text = match &value {
        CrdtValue::Register(Value::String(text)) if config.output == Format::Table => {
            return Ok(output::value(text.as_bytes())?);
        }
        CrdtValue::Counter(sum) => sum.to_string(),
        CrdtValue::Register(value) => value.to_string(),
        CrdtValue::Log(entries) => entries.iter().map(log_line).collect(),
        CrdtValue::Pattern(pattern) => describe(pattern),
        other => format!("{other:?}"),
    };
    Ok(output::answer_as(config.output, &value, &text)?)
}

/// A string as it is, unless that would break the line; anything else as JSON.
pub(super) fn log_line(entry: &Value) -> String {
    match entry {
        Value::String(text) if !text.contains(char::is_control) => format!("{text}\n"),
        other => format!("{other}\n"),
    }
}

fn describe(Pattern { winner, citations, conflicts }: &Pattern) -> String {
    let mut text = format!(
        "version     {}\nconfidence  {}\nvector      {:?}\nrounded by  at most {}\n",
        winner.version, winner.confidence, winner.vector, winner.error
    );
    for citation in citations {
        let _ = writeln!(text, "citation    {}", Data::of(citation.as_bytes()));
    }
    for other in conflicts {
        let _ = writeln!(
            text,
            "conflict    {} (confidence {}) {:?}",
            other.version, other.confidence, other.vector
        );
    }
    text
}

pub(super) fn list(config: &Config, ledger: &Ledger, prefix: &str) -> Result<(), Failure> {
    let keys = all_pages(|after| ledger.ask(|client| client.crdt_list(prefix, after)))?;
    let line = |CrdtKey { key, kind }: &CrdtKey| format!("{kind:<8}  {}\n", Data::of(key.as_bytes()));
    Ok(output::answer_as(config.output, &keys, &keys.keys.iter().map(line).collect::<String>())?)
}

pub(super) fn watch(
    config: &Config,
    ledger: &Ledger,
    prefix: &str,
    count: Option<u64>,
) -> Result<(), Failure> {
    let changes = |after: Option<&str>| ledger.ask(|client| client.crdt_changes(prefix, after));
    let (mut next, mut left) = (changes(None)?.next, count.unwrap_or(u64::MAX));
    notice::info(&config.local(), "watching the CRDT store");
    while left > 0 {
        let page = changes(Some(&next))?;
        if page.missed {
            notice::warning(
                &config.local(),
                "changes were missed: the node restarted, another one responded, or too many came",
            );
        }
        for change in page.changes.iter().take(left.try_into().unwrap_or(usize::MAX)) {
            let (kind, key) = (change.kind.as_deref().unwrap_or("deleted"), Data::of(change.key.as_bytes()));
            match config.output {
                Format::Json => output::json_line(change)?,
                Format::Table => {
                    output::bytes(format!("{:<8}  {kind:<8}  {key}\n", change.generation).as_bytes())?
                }
            }
            left -= 1;
        }
        if page.changes.is_empty() {
            thread::park_timeout(POLL);
        }
        next = page.next;
    }
    Ok(())
}

/// Requests page after page, and returns them as one.
pub(super) fn all_pages(
    page_after: impl Fn(Option<&str>) -> Result<CrdtKeys, LedgerError>,
) -> Result<CrdtKeys, Failure> {
    let mut all = page_after(None)?;
    while let Some(after) = all.next.take() {
        let page = page_after(Some(&after))?;
        all.keys.extend(page.keys);
        all.next = page.next;
    }
    Ok(all)
}
