//! `crdt status` and `crdt checkpoint`.

use std::fmt::Write;

use tensor_client::Ledger;
use tensor_client::wire::{CrdtStatus, Healing};
use tensor_tools::format::{counted, grouped};
use tensor_tools::output;

use crate::commands::source;
use crate::config::Config;
use crate::exit::Failure;

pub(super) fn status(config: &Config, ledger: &Ledger) -> Result<(), Failure> {
    let status = ledger.ask(|client| client.crdt_status())?;
    Ok(output::answer_as(config.output, &status, &describe(&status))?)
}

fn describe(status: &CrdtStatus) -> String {
    let mut text = String::new();
    let rows = [
        ("node", status.node.clone()),
        ("replica", status.replica.clone()),
        ("root", status.root.clone()),
        ("keys", grouped(status.keys)),
        ("checkpoint", if status.epoch == 0 { "none".to_owned() } else { status.epoch.to_string() }),
        ("queued", counted(status.queued, "write")),
        ("sent", counted(status.bytes_sent, "byte")),
        ("received", counted(status.bytes_received, "byte")),
    ];
    for (name, value) in rows.into_iter().chain(status.healings.iter().map(|one| ("healing", healing(one)))) {
        let _ = writeln!(text, "{name:<10}  {value}");
    }
    text
}

fn healing(Healing { peer, phase, duration_ms, entries_sent, entries_received, bytes }: &Healing) -> String {
    let duration = duration_ms.map(|ms| format!(" in {} ms", grouped(ms))).unwrap_or_default();
    format!(
        "with {peer:.12}: {}{duration}; entries: {} sent, {} received; {}",
        phase.replace('_', " "),
        grouped(*entries_sent),
        grouped(*entries_received),
        counted(*bytes, "byte"),
    )
}

pub(super) fn checkpoint(config: &Config, ledger: &Ledger) -> Result<(), Failure> {
    let checkpoint = source::admin(config, ledger)?.administer(|admin| admin.crdt_checkpoint())?;
    let text =
        format!("checkpoint {} with root {}\n{}", checkpoint.epoch, checkpoint.root, checkpoint.receipt);
    Ok(output::answer_as(config.output, &checkpoint, &text)?)
}
