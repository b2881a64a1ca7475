//! What shards and two-phase commit cost: in latency, throughput, memory and disk, and when transactions deadlock.

mod commits;
mod cycles;
mod deadlock;
mod sizes;

use std::path::Path;
use std::time::Instant;

use tensor_client::text::Data;
use tensor_client::wire::{ShardInfo, Tx, WriteOperation};
use tensor_shards::map::shard_of;

use super::ClusterOptions;
use super::ours::{Nodes, Setup, pause};
use crate::error::{BenchError, ClusterError};
use crate::harness::runner::Bench;

/// Measures the cases that are asked for.
pub(super) async fn run(
    bench: &mut Bench,
    options: &ClusterOptions,
    program: &Path,
) -> Result<(), BenchError> {
    commits::latency(bench, program).await?;
    commits::throughput(bench, options, program).await?;
    deadlock::run(bench, program).await?;
    cycles::run(bench)?;
    sizes::memory(bench, program).await?;
    sizes::disk(bench, program).await
}

/// Starts three nodes that all vote in every shard. One shard means a cluster without shards.
async fn start(program: &Path, shards: u16) -> Result<Nodes, ClusterError> {
    let setup = Setup { shards: (shards > 1).then_some(shards), ..Setup::default() };
    let nodes = Nodes::start_with(program, setup).await?;
    settled(&nodes).await?;
    Ok(nodes)
}

/// Waits until each shard has a leader and the voters that it should have.
async fn settled(nodes: &Nodes) -> Result<Vec<ShardInfo>, ClusterError> {
    let (client, began) = (nodes.client()?, Instant::now());
    loop {
        let shards = client.shards().await?.shards;
        if shards.iter().all(|shard| shard.is_settled() && shard.voters.len() >= 3) {
            return Ok(shards);
        }
        pause(began, "every shard to have its voters").await?;
    }
}

/// The node that leads a shard.
async fn leader(nodes: &Nodes, shard: u16) -> Result<usize, ClusterError> {
    let leader = settled(nodes).await?.into_iter().nth(shard.into()).and_then(|shard| shard.leader);
    nodes.ids().into_iter().position(|id| Some(id) == leader).ok_or(ClusterError::Nobody)
}

/// A tag that puts a key in one of `count` shards.
fn tag(shard: u16, count: u16) -> String {
    (0..u32::MAX).map(|n| format!("{{{n}}}")).find(|tag| shard_of(tag, count) == shard).unwrap_or_default()
}

fn transaction(puts: impl IntoIterator<Item = (String, String)>) -> Tx {
    Tx::new(
        puts.into_iter().map(|(key, value)| WriteOperation::Put { key, value: Data::Text(value) }).collect(),
    )
}
