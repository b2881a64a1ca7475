//! The memory of idle nodes with many shards, and the bytes on each node as nodes are added.

use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::{Duration, Instant};

use super::{settled, start, tag};
use crate::error::{BenchError, ClusterError};
use crate::harness::runner::Bench;
use crate::record::Case;
use crate::record::names::{CLUSTER, RATIO, SHARD_DISK, SHARD_MEMORY};
use crate::suites::cluster::load::{Connection, VALUE_BYTES, value};
use crate::suites::cluster::ours::{Nodes, pause};
use crate::suites::cluster::process;
use crate::suites::cluster::system::System;

const SHARDS: u16 = 16;
const MIB: f64 = 1_048_576.0;
/// Writes in one request while the cluster is filled.
const PER_REQUEST: usize = 500;

/// Records the resident memory of the largest of three idle nodes, without shards and with a replica of 16 on each.
pub(super) async fn memory(bench: &mut Bench, program: &Path) -> Result<(), BenchError> {
    if !bench.options.wants(SHARD_MEMORY, "") {
        return Ok(());
    }
    let idle = Duration::from_millis(if bench.options.quick { 200 } else { 10_000 });
    let mut baseline = None;
    for (shards, variant) in [(1, "no shards, idle"), (SHARDS, "16 shards, idle")] {
        bench.progress.begin(&format!("{SHARD_MEMORY}, {variant}"));
        let (mib, cpu_s) = idle_use(program, shards, idle).await?;
        let case = Case::new(SHARD_MEMORY, CLUSTER, variant);
        let mut case = case.timed((vec![idle.as_secs_f64()], vec![cpu_s]), 1.0, "runs");
        case.params.extend([("mib".to_owned(), mib), ("nodes_cpu_s".to_owned(), cpu_s / idle.as_secs_f64())]);
        case.note = Some(match baseline.replace(mib) {
            None => format!("{mib:.1} MiB"),
            Some(baseline) => {
                case.params.insert(RATIO.to_owned(), mib / baseline);
                format!("{mib:.1} MiB, {:.2} times that of the row above", mib / baseline)
            }
        });
        bench.record.cases.push(case);
    }
    Ok(())
}

/// Writes and reads a key in every shard, then waits. Returns the largest node's MiB and all nodes' processor seconds.
async fn idle_use(program: &Path, shards: u16, idle: Duration) -> Result<(f64, f64), ClusterError> {
    let nodes = start(program, shards).await?;
    let client = nodes.client()?;
    for key in (0..SHARDS).map(|shard| tag(shard, SHARDS)) {
        client.put(&key, key.as_str()).await?;
        if client.get(&key).await?.value.as_deref() != Some(key.as_bytes()) {
            return Err(ClusterError::OtherValue { key });
        }
    }
    let cpu_s = || nodes.processes().into_iter().map(process::processor_s).sum::<Result<f64, _>>();
    let before = cpu_s()?;
    tokio::time::sleep(idle).await;
    let bytes: Vec<f64> =
        nodes.processes().into_iter().map(process::resident_bytes).collect::<Result<_, _>>()?;
    Ok((bytes.into_iter().fold(0.0, f64::max) / MIB, cpu_s()? - before))
}

/// Fills three nodes, then adds a fourth and a fifth. Records the time of each step, and each node's bytes after it.
pub(super) async fn disk(bench: &mut Bench, program: &Path) -> Result<(), BenchError> {
    if !bench.options.wants(SHARD_DISK, "") {
        return Ok(());
    }
    let (shards, count) = if bench.options.quick { (4, 200) } else { (SHARDS, 200_000) };
    let keys: Vec<_> = (0..count).map(|n| format!("key-{n:06}")).collect();
    let mut nodes = start(program, shards).await?;
    for members in 3..=5 {
        let variant = format!("{members} nodes, {shards} shards, {count} x {VALUE_BYTES} B");
        bench.progress.begin(&format!("{SHARD_DISK}, {variant}"));
        let began = Instant::now();
        if members == 3 {
            fill(&nodes, &keys).await?
        } else {
            grow(&mut nodes).await?
        }
        let seconds = began.elapsed().as_secs_f64();
        let stored = nodes.keys_written_once("key-".to_owned()).await?;
        if stored != keys {
            return Err(
                ClusterError::OtherKeys { what: variant, got: stored.len() as u64, expected: count }.into()
            );
        }
        let mib = (0..members).map(|node| Ok(allocated(&nodes.data_dir(node))? as f64 / MIB));
        let mib: Vec<f64> = mib.collect::<io::Result<_>>()?;
        let mean = mib.iter().sum::<f64>() / members as f64;
        let case = Case::new(SHARD_DISK, CLUSTER, &variant);
        let mut case = case.timed((vec![seconds], vec![0.0]), count as f64, "keys");
        case.params.extend(mib.iter().enumerate().map(|(node, &mib)| (format!("mib_of_node_{node}"), mib)));
        case.note = Some(format!("MiB on each node: {mib:.0?}, mean {mean:.0}"));
        bench.record.cases.push(case);
    }
    Ok(())
}

async fn fill(nodes: &Nodes, keys: &[String]) -> Result<(), ClusterError> {
    let client = nodes.client()?;
    for keys in keys.chunks(PER_REQUEST) {
        client.write(keys.iter().map(|key| (key.clone(), value(key, VALUE_BYTES))).collect()).await?;
    }
    Ok(())
}

/// Adds a node, rebalances, and waits until the replicas that have moved are deleted.
async fn grow(nodes: &mut Nodes) -> Result<(), ClusterError> {
    nodes.join().await?;
    // It has applied an entry once it is a member.
    nodes.applied(nodes.ids().len() - 1).await?;
    let (epoch, began) = (nodes.admin()?.rebalance().await?.epoch, Instant::now());
    for node in 0..nodes.ids().len() {
        while nodes.client_at(node)?.shards().await?.epoch < epoch {
            pause(began, "every node to have the new map").await?;
        }
    }
    for shard in settled(nodes).await?.iter().skip(1) {
        for (node, _) in nodes.ids().iter().enumerate().filter(|(_, id)| !shard.voters.contains(id)) {
            while nodes.data_dir(node).join(format!("shards/{}", shard.shard)).exists() {
                pause(began, "a moved replica to be deleted").await?;
            }
        }
    }
    Ok(())
}

/// Bytes on disk at and below a path. A running node may delete a file meanwhile, which then counts as none.
fn allocated(path: &Path) -> io::Result<u64> {
    let below = || path.read_dir()?.map(|entry| allocated(&entry?.path())).sum();
    match path.metadata().and_then(|file| if file.is_dir() { below() } else { Ok(file.blocks() * 512) }) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(0),
        bytes => bytes,
    }
}
