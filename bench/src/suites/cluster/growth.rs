//! Measures what a long history costs one node: disk, memory, restarts, searches, new followers and the longest write.

use std::fs;
use std::path::Path;
use std::time::Instant;

use tensor_client::Client;
use tensor_client::at::At;
use tensor_client::wire::{NearestQuery, Vector, WriteBatch, WriteOperation};

use super::load::{Connection, value};
use super::ours::{Nodes, Setup, pause};
use super::process;
use super::system::System;
use crate::error::{BenchError, ClusterError};
use crate::harness::runner::Bench;
use crate::record::Case;
use crate::record::names::CLUSTER;
use crate::record::timing::median;

const WORKLOAD: &str = "cluster growth";
const DIM: u32 = 384;
const VECTOR_BYTES: f64 = 4.0 * DIM as f64;
/// Operations in a request.
const BATCH: u64 = 500;
/// The key and the value of a small write, 24 bytes each.
const HALF_WRITE: usize = 24;
/// Each time is the median of this many searches, restarts and new followers.
const SEARCHES: u64 = 200;
const STARTS: usize = 3;
const MIB: f64 = (1 << 20) as f64;

/// What a node with some vectors costs.
struct Costs {
    write_s: Vec<f64>,
    disk: f64,
    restart_s: f64,
    memory: f64,
    search_s: f64,
    join_s: f64,
}

pub(super) async fn run(bench: &mut Bench, program: &Path) -> Result<(), BenchError> {
    let (vectors, keys, rounds) =
        if bench.options.quick { (BATCH, 10 * BATCH, 2) } else { (25_000, 3_000_000, 100) };
    let wants = |bench: &Bench, variant| {
        bench
            .options
            .wants(WORKLOAD, variant)
            .then(|| bench.progress.begin(&format!("{WORKLOAD}, {variant}")))
            .is_some()
    };
    let case = |variant: String, seconds: Vec<f64>, note| {
        let cpu_s = vec![0.0; seconds.len()];
        Case {
            note: Some(note),
            ..Case::new(WORKLOAD, CLUSTER, &variant).timed((seconds, cpu_s), BATCH as f64, "writes")
        }
    };
    if wants(bench, "overwritten vectors") {
        let (once, often) = (costs(program, vectors, 1).await?, costs(program, vectors, 11).await?);
        let both = |what, unit, of: fn(&Costs) -> f64| {
            format!("{what} {:.2} to {:.2} {unit} ({:.2}x)", of(&once), of(&often), of(&often) / of(&once))
        };
        let note = [
            both("restart", "s", |costs| costs.restart_s),
            both("memory", "MiB", |costs| costs.memory / MIB),
            both("search", "ms", |costs| costs.search_s * 1e3),
            both("new follower", "s", |costs| costs.join_s),
            format!("disk {:.2}x the bytes written", often.disk / (11.0 * vectors as f64 * VECTOR_BYTES)),
        ];
        let variant = format!("{vectors} overwritten vectors, ten times against never");
        bench.record.cases.push(case(variant, often.write_s, note.join("; ")));
    }
    if wants(bench, "new keys") {
        let (seconds, disk) = new_keys(program, keys).await?;
        let (longest, written) =
            (seconds.iter().copied().fold(0.0, f64::max), keys as f64 * 2.0 * HALF_WRITE as f64);
        let rate = keys as f64 / seconds.iter().sum::<f64>();
        let note = format!(
            "{rate:.0} writes/s in all; longest {:.0} ms; disk {:.2}x the bytes written",
            longest * 1e3,
            disk / written
        );
        bench.record.cases.push(case(format!("{keys} new keys"), seconds, note));
    }
    if wants(bench, "pruned vectors") {
        let vectors = vectors.min(10_000);
        let (seconds, [before, after], prune_s) = pruned(program, vectors, rounds).await?;
        let note = format!(
            "disk {:.0} to {:.0} MiB in {prune_s:.1} s, {:.2}x the live vectors",
            before / MIB,
            after / MIB,
            after / (vectors as f64 * VECTOR_BYTES)
        );
        bench.record.cases.push(case(
            format!("{vectors} pruned vectors, written {rounds} times"),
            seconds,
            note,
        ));
    }
    Ok(())
}

async fn alone(program: &Path) -> Result<(Nodes, Client), ClusterError> {
    let nodes =
        Nodes::start_with(program, Setup { dense_dim: Some(DIM), is_alone: true, ..Setup::default() })
            .await?;
    let client = nodes.client_at(0)?;
    Ok((nodes, client))
}

/// A vector that depends only on the seed.
fn vector(seed: u64) -> Vec<f32> {
    let next = |state: &u64| {
        Some(state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407))
    };
    let states = std::iter::successors(Some(seed), next).skip(2).take(DIM as usize);
    states.map(|state| (state >> 40) as f32 / (1 << 24) as f32 - 0.5).collect()
}

/// Writes each vector `rounds` times, and searches after each round. Returns the seconds of each request and the tip.
async fn write_vectors(client: &Client, vectors: u64, rounds: u64) -> Result<(Vec<f64>, u64), ClusterError> {
    let (mut seconds, mut tip) = (Vec::new(), 0);
    for round in 0..rounds {
        for first in (0..vectors).step_by(BATCH as usize) {
            let embed = |n| WriteOperation::Embed {
                key: format!("v/{n:06}"),
                vector: Vector::base64(&vector(round * vectors + n)),
            };
            let (batch, began) =
                (WriteBatch::new((first..first + BATCH).map(embed).collect()), Instant::now());
            tip = client.commit_batch(&batch).await?.height;
            seconds.push(began.elapsed().as_secs_f64());
        }
        search(client, round * vectors, 0).await?;
    }
    Ok((seconds, tip))
}

/// Searches for the vector of a key, which must find it. `first` is the seed of the first key's.
async fn search(client: &Client, first: u64, key: u64) -> Result<(), ClusterError> {
    let found = client.nearest(&NearestQuery::new(&vector(first + key), 10)).await?.results;
    let is_right = found.first().is_some_and(|best| best.key == format!("v/{key:06}"));
    is_right
        .then_some(())
        .ok_or_else(|| ClusterError::Peer(format!("a search for v/{key:06} found {found:?}")))
}

async fn costs(program: &Path, vectors: u64, rounds: u64) -> Result<Costs, ClusterError> {
    let (mut nodes, client) = alone(program).await?;
    let ((write_s, _), first) = (write_vectors(&client, vectors, rounds).await?, (rounds - 1) * vectors);
    let disk = bytes_below(&nodes.data_dir(0));
    let serves = async |client: Client, began: Instant| {
        while client.ready(true).await.is_err() {
            pause(began, "a node to serve").await?;
        }
        search(&client, first, 0).await.map(|()| began.elapsed().as_secs_f64())
    };
    let (mut restart_s, mut search_s, mut join_s) = (Vec::new(), Vec::new(), Vec::new());
    for _ in 0..STARTS {
        nodes.stop(0)?;
        let began = Instant::now();
        nodes.restart(0)?;
        restart_s.push(serves(nodes.client_at(0)?, began).await?);
    }
    for key in 0..SEARCHES {
        let began = Instant::now();
        search(&client, first, key).await?;
        search_s.push(began.elapsed().as_secs_f64());
    }
    let memory = nodes.processes().into_iter().map(process::resident_bytes).sum::<Result<f64, _>>()?;
    for follower in 1..=STARTS {
        let began = Instant::now();
        let id = nodes.join().await?;
        join_s.push(serves(nodes.client_at(follower)?, began).await?);
        nodes.kill(follower)?;
        nodes.admin()?.remove(&id).await?;
        // So that the leader has no base at hand for the next.
        nodes.stop(0)?;
        nodes.restart(0)?;
        serves(nodes.client_at(0)?, Instant::now()).await?;
    }
    let [restart_s, search_s, join_s] = [restart_s, search_s, join_s].map(|seconds| median(&seconds));
    Ok(Costs { write_s, disk, restart_s, memory, search_s, join_s })
}

/// The seconds of each request of one client, and the bytes on disk.
async fn new_keys(program: &Path, keys: u64) -> Result<(Vec<f64>, f64), ClusterError> {
    let nodes = Nodes::start_with(program, Setup { is_alone: true, ..Setup::default() }).await?;
    let (client, mut seconds) = (nodes.client_at(0)?, Vec::new());
    for first in (0..keys).step_by(BATCH as usize) {
        let put = |n| (format!("key/{n:020}"), value(&format!("{n}"), HALF_WRITE));
        let (puts, began) = ((first..first + BATCH).map(put).collect(), Instant::now());
        Connection::write(&client, puts).await?;
        seconds.push(began.elapsed().as_secs_f64());
    }
    Ok((seconds, bytes_below(&nodes.data_dir(0))))
}

/// The seconds of each request, the bytes on disk before and after pruning, and the seconds of that.
async fn pruned(
    program: &Path,
    vectors: u64,
    rounds: u64,
) -> Result<(Vec<f64>, [f64; 2], f64), ClusterError> {
    let (nodes, client) = alone(program).await?;
    let (seconds, tip) = write_vectors(&client, vectors, rounds).await?;
    let (before, began) = (bytes_below(&nodes.data_dir(0)), Instant::now());
    nodes.admin()?.prune(At::Height(tip), false).await?;
    while client.usage().await?.pruning {
        pause(began, "the files to be pruned").await?;
    }
    let prune_s = began.elapsed().as_secs_f64();
    search(&client, (rounds - 1) * vectors, 1).await?;
    Ok((seconds, [before, bytes_below(&nodes.data_dir(0))], prune_s))
}

/// What the files take on the disk. One that is removed meanwhile takes nothing.
fn bytes_below(dir: &Path) -> f64 {
    let of = |entry: fs::DirEntry| match entry.metadata() {
        Ok(file) if file.is_dir() => bytes_below(&entry.path()),
        file => file.map_or(0.0, |file| 512.0 * std::os::unix::fs::MetadataExt::blocks(&file) as f64),
    };
    fs::read_dir(dir).into_iter().flatten().flatten().map(of).sum()
}
