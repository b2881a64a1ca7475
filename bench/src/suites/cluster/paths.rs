//! Compares the paths that a single write can take: to the leader, through a follower, and with TLS and a token.

use std::path::Path;
use std::time::Duration;

use futures_util::future::try_join_all;

use super::load::{Load, LoadResult, RequestKind, VALUE_BYTES, name};
use super::ours::Nodes;
use super::system::{case, measure};
use super::{ClusterOptions, ROUNDS};
use crate::error::{BenchError, ClusterError};
use crate::harness::runner::Bench;
use crate::record::names::{CLUSTER, PATH_FOLLOWER, PATH_LEADER, PATH_TLS};

/// The number of clients that the floors are set for.
const CLIENTS: u16 = 256;

/// [`CLIENTS`], unless the options ask only for other numbers or for a quick run.
pub(super) fn floor_clients(bench: &Bench, options: &ClusterOptions) -> u16 {
    match options.clients.iter().max() {
        Some(&most) if !options.clients.contains(&CLIENTS) => most,
        None if bench.options.quick => 16,
        _ => CLIENTS,
    }
}

/// Measures the paths in turns, each time in a new cluster. The leader's is the baseline and runs with any other.
pub(super) async fn run(
    bench: &mut Bench,
    options: &ClusterOptions,
    program: &Path,
) -> Result<(), BenchError> {
    let quick = bench.options.quick;
    let clients = floor_clients(bench, options);
    let time = bench.options.budget().time.max(Duration::from_millis(200));
    let kind = RequestKind::Writes(1);
    let load = Load { kind, clients: clients.into(), bytes: VALUE_BYTES, prefix: "path-".to_owned(), time };
    let wanted = |path: &str| bench.options.wants(path, &name(kind, load.clients, load.bytes));
    let mut paths: Vec<&str> = [PATH_FOLLOWER, PATH_TLS].into_iter().filter(|path| wanted(path)).collect();
    if paths.is_empty() && !wanted(PATH_LEADER) {
        return Ok(());
    }
    paths.insert(0, PATH_LEADER);
    let mut results: Vec<_> = paths.into_iter().map(|path| (path, LoadResult::default())).collect();
    for round in 0..if quick { 1 } else { ROUNDS } {
        let mut turns: Vec<_> = results.iter_mut().collect();
        // A machine that gets slower or faster then affects all paths alike.
        if round % 2 == 1 {
            turns.reverse();
        }
        for (path, total) in turns {
            bench.progress.begin(&format!("{path}, {clients} clients"));
            *total = std::mem::take(total).and(once(path, &load, program).await?);
        }
    }
    let mut baseline = None;
    for (path, result) in results {
        let mut case = case(CLUSTER, &load, &result);
        case.workload = path.to_owned();
        match baseline {
            None => baseline = Some(case.throughput),
            Some(rate) => {
                case.note = Some(format!("{:.2} of the leader's plain rate", case.throughput / rate))
            }
        }
        bench.record.cases.push(case);
    }
    Ok(())
}

async fn once(path: &str, load: &Load, program: &Path) -> Result<LoadResult, ClusterError> {
    let mut nodes =
        if path == PATH_TLS { Nodes::start_secure(program).await? } else { Nodes::start(program).await? };
    let leader = nodes.leader().await?;
    let entry = nodes.enter_through(if path == PATH_FOLLOWER { (leader + 1) % 3 } else { leader })?;
    let before = entry.status().await?;
    // Opens the connections now: so many TLS handshakes can outlast the warm-up.
    try_join_all((0..load.clients).map(|_| entry.ready(false))).await?;
    let result = measure(&nodes, load).await?;
    // A client that was redirected now asks another node for its status.
    let after = entry.status().await?;
    if (after.node, after.role) != (before.node, before.role) {
        return Err(ClusterError::Peer(format!(
            "{path}: the clients were redirected, or the leader changed"
        )));
    }
    Ok(result)
}
