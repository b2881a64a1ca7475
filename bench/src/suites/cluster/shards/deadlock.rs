//! The time until two transactions that want the same keys in two shards have both committed.

use std::path::Path;
use std::time::Instant;

use tensor_client::Client;

use super::{leader, start, tag, transaction};
use crate::error::{BenchError, ClusterError};
use crate::harness::runner::Bench;
use crate::record::Case;
use crate::record::names::{CLUSTER, SHARD_DEADLOCK};
use crate::suites::cluster::ours::{Nodes, pause};

const SHARDS: u16 = 2;

/// Races pairs of transactions for the same two keys. Where each gets one lock first, one of them restarts.
pub(super) async fn run(bench: &mut Bench, program: &Path) -> Result<(), BenchError> {
    if !bench.options.wants(SHARD_DEADLOCK, "") {
        return Ok(());
    }
    bench.progress.begin(SHARD_DEADLOCK);
    let wanted = if bench.options.quick { 2 } else { 200 };
    let nodes = start(program, SHARDS).await?;
    let clients = at_both_leaders(&nodes).await?;
    let mut seconds = Vec::new();
    for number in 0..wanted {
        seconds.push(race(&clients, number).await?);
    }
    let case = Case::new(SHARD_DEADLOCK, CLUSTER, "two transactions, two shards");
    bench.record.cases.push(case.timed((seconds, vec![0.0; wanted]), 1.0, "races"));
    Ok(())
}

/// A client at each shard's leader, which are two nodes. Each transaction then tends to get its local lock first.
async fn at_both_leaders(nodes: &Nodes) -> Result<[Client; 2], ClusterError> {
    let began = Instant::now();
    loop {
        let (first, second) = (leader(nodes, 0).await?, leader(nodes, 1).await?);
        if first != second {
            return Ok([nodes.client_at(first)?, nodes.client_at(second)?]);
        }
        nodes.admin()?.transfer(&nodes.ids()[(first + 1) % 3]).await?;
        pause(began, "the shards to have different leaders").await?;
    }
}

/// Returns the seconds until both had committed. Both keys must have the value of the same one.
async fn race(clients: &[Client; 2], number: usize) -> Result<f64, ClusterError> {
    let keys = [0, 1].map(|shard| format!("{}race-{number}", tag(shard, SHARDS)));
    let commits = async |n: usize| {
        let committed =
            clients[n].commit_tx(&transaction(keys.clone().map(|key| (key, n.to_string())))).await;
        committed.map(|_| Some(n.to_string().into_bytes()))
    };
    let began = Instant::now();
    let winners: [_; 2] = tokio::try_join!(commits(0), commits(1))?.into();
    let seconds = began.elapsed().as_secs_f64();
    let (first, second) = (clients[0].get(&keys[0]).await?.value, clients[0].get(&keys[1]).await?.value);
    if first.is_none() || first != second || !winners.contains(&first) {
        return Err(ClusterError::OtherValue { key: keys[0].clone() });
    }
    Ok(seconds)
}
