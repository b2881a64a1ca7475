//! The bytes that a node exchanges with both others to repair the few keys of a million that it has missed.

use std::fs;
use std::io;
use std::path::Path;
use std::time::Instant;

use tensor_client::Client;
use tensor_client::wire::{CrdtStatus, CrdtValue, CrdtWrite};
use tensor_gossip::crdt::Operation;
use tensor_gossip::store::{Store, Write};

use super::{clients, converged, count, write_all};
use crate::error::{BenchError, ClusterError};
use crate::harness::runner::Bench;
use crate::record::Case;
use crate::record::names::{CLUSTER, CRDT_REPAIR, OVERHEAD_PER_KEY};
use crate::suites::cluster::load::value;
use crate::suites::cluster::ours::{Nodes, pause};

/// Bytes of a changed value.
const VALUE_BYTES: usize = 100;
/// Bytes that a repair may take however few keys differ.
const FIXED_BYTES: f64 = 8_192.0;
/// The node that misses the writes.
const STALE: usize = 2;

/// Records one case for each number of missed keys.
pub(super) async fn run(bench: &mut Bench, program: &Path) -> Result<(), BenchError> {
    if !bench.options.wants(CRDT_REPAIR, "") {
        return Ok(());
    }
    let (keys, missed): (u64, &[u64]) =
        if bench.options.quick { (2_000, &[10]) } else { (1_000_000, &[1, 100, 10_000]) };
    bench.progress.begin(&format!("{CRDT_REPAIR}, storing {keys} keys"));
    let mut nodes = Nodes::start(program).await?;
    fill(&mut nodes, keys)?;
    for &missed in missed {
        let variant = format!("{missed} of {keys} keys, {VALUE_BYTES} B");
        bench.progress.begin(&format!("{CRDT_REPAIR}, {variant}"));
        let (seconds, bytes) = repair(&mut nodes, keys, missed).await?;
        let case = Case::new(CRDT_REPAIR, CLUSTER, &variant);
        let mut case = case.timed((vec![seconds], vec![0.0]), missed as f64, "keys");
        let overhead = ((bytes - FIXED_BYTES) / missed as f64 - VALUE_BYTES as f64).max(0.0);
        case.params.extend([("bytes_moved".to_owned(), bytes), (OVERHEAD_PER_KEY.to_owned(), overhead)]);
        case.note =
            Some(format!("{bytes} B moved: at most 8 KiB + {missed} x (value + {} B)", overhead.ceil()));
        bench.record.cases.push(case);
    }
    Ok(())
}

fn key(number: u64) -> String {
    format!("key-{number:07}")
}

/// Restarts the nodes with copies of one store. A million requests would take longer than all the rest.
fn fill(nodes: &mut Nodes, keys: u64) -> Result<(), ClusterError> {
    let export = registers(keys)?;
    for node in 0..3 {
        nodes.kill(node)?;
        let dir = nodes.data_dir(node).join("crdt");
        fs::remove_dir_all(&dir)?;
        Store::restore(&dir, &export).map_err(io::Error::other)?;
        nodes.restart(node)?;
    }
    Ok(())
}

/// The export of a store in which each key holds its number.
fn registers(keys: u64) -> io::Result<Vec<u8>> {
    const BATCH: u64 = 1_000;
    let store = Store::in_memory(1);
    let write = |number: u64| Write {
        key: key(number),
        operation: Operation::Set(number.to_string().into_bytes()),
        idempotency_key: None,
    };
    for first in (0..keys).step_by(BATCH as usize) {
        for outcome in store.write_all((first..keys.min(first + BATCH)).map(write).collect(), 0) {
            outcome.map_err(io::Error::other)?;
        }
    }
    store.export().map_err(io::Error::other)
}

/// Changes keys while a node is down. Returns the seconds from when it listens again until it has them, and its bytes.
async fn repair(nodes: &mut Nodes, keys: u64, missed: u64) -> Result<(f64, f64), ClusterError> {
    let all = clients(nodes)?;
    let [writer, _, stale] = &all;
    converged(&all, keys).await?;
    nodes.kill(STALE)?;
    let changed = || (0..missed).map(|n| key(n * (keys / missed)));
    let new_value = |key: &str| value(&format!("{key} {missed}"), VALUE_BYTES).into();
    let write = |key: String| (key.clone(), CrdtWrite::Register { value: new_value(&key) });
    write_all(writer, changed().map(write)).await?;
    converged(&all[..STALE], keys).await?;

    nodes.restart(STALE)?;
    let began = Instant::now();
    converged(&all, keys).await?;
    let seconds = began.elapsed().as_secs_f64();
    // Walks that began before the roots were equal are part of the cost.
    for node in &all {
        walks_ended(node).await?;
    }
    let CrdtStatus { bytes_sent, bytes_received, .. } = stale.crdt_status().await?;
    for key in changed().step_by((missed as usize / 100).max(1)) {
        if stale.crdt_get(&key).await? != Some(CrdtValue::Register(new_value(&key))) {
            return Err(ClusterError::OtherValue { key });
        }
    }
    Ok((seconds, (bytes_sent + bytes_received) as f64))
}

async fn walks_ended(node: &Client) -> Result<(), ClusterError> {
    let began = Instant::now();
    loop {
        let status = node.crdt_status().await?;
        let ended = count(&status, "crdt_walks_completed")? + count(&status, "crdt_walks_failed")?;
        if ended == count(&status, "crdt_walks_started")? {
            return Ok(());
        }
        pause(began, "a node's walks to end").await?;
    }
}
