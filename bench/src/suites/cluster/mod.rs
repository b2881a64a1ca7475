//! Benchmarks of a cluster: three release-build nodes on this machine, with TLS between them and external clients.
//!
//! Reading order: `load` (what clients do) → `system` (what is loaded, and how it is checked) → `ours` and `etcd` →
//! `paths`, `validation`, `windows`, `additions`, `crdt`, `shards`, `apply`, `failover`, `catch_up`, `memory` and
//! `growth` (cases that run only on our cluster). The table and its targets are in `report`.

mod additions;
mod apply;
mod catch_up;
mod crdt;
mod etcd;
mod failover;
mod growth;
mod load;
mod memory;
mod ours;
mod paths;
pub(super) mod process;
mod shards;
mod system;
mod validation;
mod windows;

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use tokio::signal::unix::{SignalKind, signal};

use super::chain;
use crate::error::BenchError;
use crate::error::ClusterError;
use crate::harness::runner::Bench;
use crate::record::Case;
use crate::record::names::{CRDT_VECTORS, WINDOWS};
use crate::report::cluster::table;
use etcd::Etcd;
use load::{Load, LoadResult, RequestKind, VALUE_BYTES};
use ours::Nodes;
use system::{System, case, measure};

/// Keys that reads choose from.
const KEYS_READ: u64 = 1_000;
/// How often ours and a peer take turns.
const ROUNDS: usize = 2;

/// What is measured, and with which programs.
#[derive(Debug, Clone, Args)]
pub struct ClusterOptions {
    /// The node executable [default: tensorchain in the directory of this program].
    #[arg(long, value_name = "PROGRAM")]
    pub node: Option<PathBuf>,
    /// Numbers of concurrent clients [default: 1,16,256,1024].
    #[arg(long, value_delimiter = ',', value_parser = clap::value_parser!(u16).range(1..=4_000))]
    pub clients: Vec<u16>,
    /// The etcd executable, for `peers --cluster`.
    #[arg(long, value_name = "PROGRAM", default_value = "etcd")]
    pub etcd: PathBuf,
}

/// Measures our nodes alone.
///
/// # Errors
/// A node that cannot be started, does not answer, or does not hold what it acknowledged.
pub fn run(bench: &mut Bench, options: &ClusterOptions) -> Result<(), BenchError> {
    measured(bench, options, 1, false)
}

/// Measures our nodes and etcd in turns, each with the other stopped.
pub fn race(bench: &mut Bench, options: &ClusterOptions) -> Result<(), BenchError> {
    let rounds = if bench.options.quick { 1 } else { ROUNDS };
    measured(bench, options, rounds, true)
}

fn measured(
    bench: &mut Bench,
    options: &ClusterOptions,
    rounds: usize,
    peers: bool,
) -> Result<(), BenchError> {
    if !bench.options.wants(CRDT_VECTORS, "") && !bench.options.wants(WINDOWS, "") {
        bench.without_data("cluster")?;
    }
    let program = program(options)?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    if bench.options.wants("cluster apply", "apply") {
        bench.progress.begin("cluster apply");
        apply::run(bench)?;
    }
    if bench.options.wants("cluster fsync", "fsync") {
        chain::bare_fsync(bench, "cluster fsync")?;
    }
    runtime.block_on(async {
        let measuring = async {
            loads(bench, options, &program, rounds, peers).await?;
            paths::run(bench, options, &program).await?;
            validation::run(bench, options, &program).await?;
            windows::run(bench, options, &program).await?;
            additions::run(bench, options, &program).await?;
            crdt::run(bench, options, &program).await?;
            shards::run(bench, options, &program).await?;
            failover::run(bench, &program).await?;
            catch_up::run(bench, &program).await?;
            memory::run(bench, &program).await?;
            growth::run(bench, &program).await
        };
        // The nodes end and their data go only where this ends by itself.
        let mut terminated = signal(SignalKind::terminate())?;
        tokio::select! {
            measured = measuring => measured,
            _ = tokio::signal::ctrl_c() => Err(ClusterError::Interrupted.into()),
            _ = terminated.recv() => Err(ClusterError::Interrupted.into()),
        }
    })?;
    bench.table = Some(table(&bench.record, !bench.options.quick));
    Ok(())
}

/// Every load that is asked for, in rounds: ours, then the peer, each in a fresh cluster. Reads have clusters of their own
/// that have seen few writes: with every read etcd 3.4 copies a buffer that is as large as its largest burst of writes was.
async fn loads(
    bench: &mut Bench,
    options: &ClusterOptions,
    program: &std::path::Path,
    rounds: usize,
    peers: bool,
) -> Result<(), BenchError> {
    let mut result = Vec::new();
    let ended = in_rounds(bench, options, program, rounds, peers, &mut result).await;
    // Keep the results of the loads that finished before one failed.
    bench.record.cases.extend(result.iter().map(|(system, load, result)| case(system, load, result)));
    ended
}

async fn in_rounds(
    bench: &mut Bench,
    options: &ClusterOptions,
    program: &std::path::Path,
    rounds: usize,
    mut peers: bool,
    result: &mut Vec<(String, Load, LoadResult)>,
) -> Result<(), BenchError> {
    let clusters = (0..rounds).flat_map(|round| asked_for(bench, options, round));
    for loads in clusters.filter(|loads| !loads.is_empty()).collect::<Vec<_>>() {
        bench.progress.begin("starting three nodes");
        let ours = Nodes::start(program).await?;
        one_after_the_other(bench, &ours, &loads, result).await?;
        drop(ours);
        if peers {
            bench.progress.begin("starting etcd");
            match Etcd::start(&options.etcd).await? {
                Some(etcd) => one_after_the_other(bench, &etcd, &loads, result).await?,
                None => {
                    bench.skip("etcd (Debian's package etcd-server)");
                    peers = false;
                }
            }
        }
    }
    Ok(())
}

async fn one_after_the_other(
    bench: &Bench,
    system: &dyn System,
    loads: &[Load],
    all: &mut Vec<(String, Load, LoadResult)>,
) -> Result<(), BenchError> {
    for load in loads {
        let name = system.name();
        bench.progress.begin(&format!("{name}, {:?}, {} clients", load.kind, load.clients));
        let result = measure(system, load).await?;
        let same = |(other, earlier, _): &&mut (String, Load, LoadResult)| {
            *other == name && earlier.kind == load.kind && earlier.clients == load.clients
        };
        match all.iter_mut().find(same) {
            Some((_, _, earlier)) => *earlier = std::mem::take(earlier).and(result),
            None => all.push((name, load.clone(), result)),
        }
    }
    Ok(())
}

/// One transaction a request, 64, and reads, with each number of clients; the keys of each load are its own.
/// The loads of one cluster, then those of the next.
fn asked_for(bench: &Bench, options: &ClusterOptions, round: usize) -> [Vec<Load>; 2] {
    let quick = bench.options.quick;
    let mut clients: Vec<usize> = options.clients.iter().map(|&clients| usize::from(clients)).collect();
    if clients.is_empty() {
        clients = if quick { vec![1, 16] } else { vec![1, 16, 256, 1_024] };
    }
    let time = bench.options.budget().time.max(Duration::from_millis(200));
    let keys = if quick { 100 } else { KEYS_READ };
    let (mut writes, mut reads) = (Vec::new(), Vec::new());
    for kind in [RequestKind::Writes(1), RequestKind::Writes(64), RequestKind::Reads(keys)] {
        for &clients in &clients {
            let loads = if matches!(kind, RequestKind::Reads(_)) { &mut reads } else { &mut writes };
            let prefix = format!("r{round}-{:02}-", loads.len());
            let load = Load { kind, clients, bytes: VALUE_BYTES, prefix, time };
            let Case { workload, variant, .. } =
                case("", &load, &LoadResult { seconds: 1.0, ..LoadResult::default() });
            if bench.options.wants(&workload, &variant) {
                loads.push(load);
            }
        }
    }
    [writes, reads]
}

/// The node's program: the one that is named, or the one that was built with this.
fn program(options: &ClusterOptions) -> Result<PathBuf, BenchError> {
    match &options.node {
        Some(program) => Ok(program.clone()),
        None => Ok(std::env::current_exe()?.with_file_name("tensorchain")),
    }
}
