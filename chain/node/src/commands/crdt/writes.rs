//! Writes and deletions, and the line that confirms them.

use clap::Args;
use serde_json::Value;
use tensor_client::text::hex;
use tensor_client::wire::{CrdtReceipt, CrdtWrite};
use tensor_client::{Ledger, LedgerErrorKind};
use tensor_tools::{notice, output};

use super::parse_key;
use crate::config::Config;
use crate::exit::{Exit, Failure};

/// The flag that makes a write safe to repeat.
#[derive(Debug, Default, Args)]
#[non_exhaustive]
pub struct RetryArgs {
    /// Repeating the write with this text counts once, at the same node [default: random].
    #[arg(long, value_name = "TEXT")]
    pub idempotency_key: Option<String>,
}

/// Arguments of `crdt set` and `crdt append`.
#[derive(Debug, Default, Args)]
#[non_exhaustive]
pub struct CrdtValueArgs {
    /// The key.
    #[arg(value_parser = parse_key)]
    pub key: String,
    /// The value, at most 64 KiB.
    #[arg(allow_negative_numbers = true)]
    pub value: String,
    /// Parse the value as JSON, instead of storing it as a string.
    #[arg(long)]
    pub json: bool,
    /// How a retry is recognised.
    #[command(flatten)]
    pub retry: RetryArgs,
}

impl CrdtValueArgs {
    pub(super) fn parse(&self) -> Result<Value, Failure> {
        if !self.json {
            return Ok(self.value.as_str().into());
        }
        serde_json::from_str(&self.value)
            .map_err(|error| Failure::new(Exit::Usage, format!("--json: the value is not JSON: {error}")))
    }
}

pub(super) fn write(
    config: &Config,
    ledger: &Ledger,
    key: &str,
    write: &CrdtWrite,
    retry: RetryArgs,
) -> Result<(), Failure> {
    let written = send(ledger, key, write, retry)?;
    let line = confirmation(&written, if written.applied { "written" } else { "already written" });
    // Scripts compare the whole line, so the id is not part of it.
    if let Some(id) = &written.id {
        notice::info(&config.local(), format_args!("the entry's id is {id}"));
    }
    Ok(output::answer_as(config.output, &written, &line)?)
}

pub(super) fn send(
    ledger: &Ledger,
    key: &str,
    write: &CrdtWrite,
    retry: RetryArgs,
) -> Result<CrdtReceipt, Failure> {
    // Without an idempotency key, the client could not retry after a lost response.
    let id = retry.idempotency_key.map_or_else(random_id, Ok)?;
    ledger.ask(|client| client.crdt_write(key, write, Some(&id))).map_err(|error| match error.kind() {
        LedgerErrorKind::Unknown => Failure::new(
            Exit::Timeout,
            format!(
                "{error}; to have it count once, repeat it at the same node with --idempotency-key {id:?}"
            ),
        ),
        _ => error.into(),
    })
}

fn random_id() -> Result<String, Failure> {
    let mut bytes = [0; 16];
    getrandom::fill(&mut bytes)
        .map_err(|error| Failure::new(Exit::Failed, format!("cannot create an idempotency key: {error}")))?;
    Ok(hex(&bytes))
}

pub(super) fn delete(config: &Config, ledger: &Ledger, key: &str) -> Result<(), Failure> {
    let receipt = ledger.ask(|client| client.crdt_delete(key))?;
    confirm(config, &receipt, if receipt.applied { "deleted" } else { "nothing to delete" })
}

pub(super) fn confirm(config: &Config, receipt: &CrdtReceipt, outcome: &str) -> Result<(), Failure> {
    Ok(output::answer_as(config.output, receipt, &confirmation(receipt, outcome))?)
}

fn confirmation(receipt: &CrdtReceipt, outcome: &str) -> String {
    format!("{outcome} on node {:.12} (CRDT store, not the ledger)", receipt.node)
}
