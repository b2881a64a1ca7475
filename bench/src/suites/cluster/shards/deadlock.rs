//! The time until two transactions that wait for each other in two shards both have their outcome.

use std::path::Path;
use std::time::Instant;

use tensor_client::Client;
use tensor_client::wire::Refused;

use super::{leader, start, tag, transaction};
use crate::error::{BenchError, ClusterError};
use crate::harness::runner::Bench;
use crate::record::Case;
use crate::record::names::{CLUSTER, SHARD_DEADLOCK};
use crate::suites::cluster::ours::{Nodes, pause};

const SHARDS: u16 = 2;
/// Races for each deadlock that is wanted. In the others, one transaction gets both locks first.
const RACES_PER_DEADLOCK: usize = 200;

/// Races pairs of transactions for the same two keys, and records the races that one of them lost as a victim.
pub(super) async fn run(bench: &mut Bench, program: &Path) -> Result<(), BenchError> {
    if !bench.options.wants(SHARD_DEADLOCK, "") {
        return Ok(());
    }
    bench.progress.begin(SHARD_DEADLOCK);
    let wanted = if bench.options.quick { 2 } else { 30 };
    let nodes = start(program, SHARDS).await?;
    let clients = at_both_leaders(&nodes).await?;
    let (mut seconds, mut races) = (Vec::new(), 0);
    while seconds.len() < wanted {
        if races == wanted * RACES_PER_DEADLOCK {
            return Err(ClusterError::Waited("transactions to deadlock").into());
        }
        seconds.extend(race(&clients, races).await?);
        races += 1;
    }
    let case = Case::new(SHARD_DEADLOCK, CLUSTER, "two transactions, two shards");
    let mut case = case.timed((seconds, vec![0.0; wanted]), 1.0, "deadlocks");
    case.note = Some(format!("{wanted} of {races} races ended in a deadlock"));
    bench.record.cases.push(case);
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

/// Returns the seconds until both had their outcome, if one was aborted. Both keys must have a winner's value.
async fn race(clients: &[Client; 2], number: usize) -> Result<Option<f64>, ClusterError> {
    let keys = [0, 1].map(|shard| format!("{}race-{number}", tag(shard, SHARDS)));
    let commits = async |n: usize| match clients[n]
        .commit_tx(&transaction(keys.clone().map(|key| (key, n.to_string()))))
        .await
    {
        Ok(_) => Ok(Some(n.to_string().into_bytes())),
        Err(error) if matches!(error.refused(), Some(Refused::Aborted { .. })) => Ok(None),
        Err(error) => Err(error),
    };
    let began = Instant::now();
    let winners: [_; 2] = tokio::try_join!(commits(0), commits(1))?.into();
    let seconds = began.elapsed().as_secs_f64();
    let (first, second) = (clients[0].get(&keys[0]).await?.value, clients[0].get(&keys[1]).await?.value);
    if first.is_none() || first != second || !winners.contains(&first) {
        return Err(ClusterError::OtherValue { key: keys[0].clone() });
    }
    Ok(winners.contains(&None).then_some(seconds))
}
