//! The CRDT store on three nodes: its rate of writes, the bytes of a repair, and the bytes of vectors.

mod repair;
mod vectors;
mod writes;

use std::path::Path;
use std::time::Instant;

use futures_util::future::try_join_all;
use futures_util::{StreamExt, TryStreamExt, stream};
use tensor_client::Client;
use tensor_client::wire::{CrdtStatus, CrdtWrite};

use super::ClusterOptions;
use super::ours::{Nodes, pause};
use crate::error::{BenchError, ClusterError};
use crate::harness::runner::Bench;

/// Requests in flight while a case prepares its data.
const IN_FLIGHT: usize = 64;

/// Measures the cases that are asked for.
pub(super) async fn run(
    bench: &mut Bench,
    options: &ClusterOptions,
    program: &Path,
) -> Result<(), BenchError> {
    writes::run(bench, options, program).await?;
    repair::run(bench, program).await?;
    vectors::run(bench, program).await
}

/// A client of each node.
fn clients(nodes: &Nodes) -> Result<[Client; 3], ClusterError> {
    Ok([nodes.client_at(0)?, nodes.client_at(1)?, nodes.client_at(2)?])
}

async fn write_all(
    client: &Client,
    writes: impl Iterator<Item = (String, CrdtWrite)>,
) -> Result<(), ClusterError> {
    let write =
        async |(key, write): (String, CrdtWrite)| client.crdt_write(&key, &write, None).await.map(drop);
    Ok(stream::iter(writes).map(write).buffer_unordered(IN_FLIGHT).try_collect().await?)
}

/// Waits until the nodes have one root and nothing left to push, and checks their number of keys.
async fn converged(nodes: &[Client], keys: u64) -> Result<Vec<CrdtStatus>, ClusterError> {
    let began = Instant::now();
    loop {
        let all = try_join_all(nodes.iter().map(Client::crdt_status)).await?;
        let first = all.first().ok_or(ClusterError::Nobody)?;
        if all.iter().all(|status| status.root == first.root && status.queued == 0) {
            if first.keys != keys {
                let what = "the CRDT store".to_owned();
                return Err(ClusterError::OtherKeys { what, got: first.keys, expected: keys });
            }
            return Ok(all);
        }
        pause(began, "the CRDT stores to converge").await?;
    }
}

/// One of a node's counts.
fn count(status: &CrdtStatus, name: &str) -> Result<u64, ClusterError> {
    let missing = || ClusterError::Peer(format!("the node does not report {name}"));
    status.statistics.get(name).copied().ok_or_else(missing)
}
