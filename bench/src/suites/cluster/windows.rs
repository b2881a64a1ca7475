//! Compares old transactions, which must be checked against many deltas, with those that begin at the tip.

use std::collections::VecDeque;
use std::path::Path;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use tensor_client::text::Data;
use tensor_client::wire::{Problem, Vector, WriteBatch, WriteOperation};
use tensor_client::{Client, ClientError};
use tensor_datasets::generate::{Distribution, dense_rows};

use super::ClusterOptions;
use super::load::{Connection, Load, RequestKind};
use super::ours::{Nodes, Setup};
use super::paths::floor_clients;
use super::system::{case, measure_over};
use crate::error::{BenchError, ClusterError};
use crate::harness::runner::Bench;
use crate::record::Case;
use crate::record::names::{CLUSTER, WINDOWS};
use crate::suites::deltas::DENSE_DIM;

/// Deltas that are committed between a transaction's beginning and its commit, besides those in flight.
const SIZES: [usize; 4] = [0, 256, 4_096, 32_768];
/// Small, so that validation is as large a share as it can be.
const VALUE_BYTES: usize = 64;
/// Rows for each client beyond the window, so that no row comes again while its earlier copy is in a window.
const SPARE_ROWS: usize = 8;
/// Deltas in a request that fills the window.
const FILLED_AT_ONCE: usize = 128;

/// Measures each size in a new cluster, with the rows of `--data` or with generated ones.
pub(super) async fn run(
    bench: &mut Bench,
    options: &ClusterOptions,
    program: &Path,
) -> Result<(), BenchError> {
    let sizes = &SIZES[..if bench.options.quick { 2 } else { SIZES.len() }];
    let name = |size: usize| format!("{size} deltas behind");
    let mut sizes: Vec<_> =
        sizes.iter().copied().filter(|&size| bench.options.wants(WINDOWS, &name(size))).collect();
    let Some(&largest) = sizes.last() else { return Ok(()) };
    if sizes[0] > 0 {
        sizes.insert(0, 0);
    }
    let clients = usize::from(floor_clients(bench, options));
    let count = largest + SPARE_ROWS * clients;
    let (source, dim, rows): (_, _, Arc<[Vector]>) = match bench.data() {
        Some(data) => {
            let rows = data.dense()?;
            (data.name.clone(), rows.dim() as u32, rows.iter().take(2 * count).map(Vector::base64).collect())
        }
        None => {
            let rows = dense_rows(Distribution::CommonMean, count, DENSE_DIM as usize, 1)?;
            ("generated".to_owned(), DENSE_DIM, rows.view().iter().map(Vector::base64).collect())
        }
    };
    let time = bench.options.budget().time.max(Duration::from_millis(200));
    let load = Load {
        kind: RequestKind::Writes(1),
        clients,
        bytes: VALUE_BYTES,
        prefix: "window-".to_owned(),
        time,
    };
    let mut at_tip = None;
    for size in sizes {
        if rows.len() < size + SPARE_ROWS * clients {
            bench.skip(&format!("{}, which needs {} rows", name(size), size + SPARE_ROWS * clients));
            continue;
        }
        bench.progress.begin(&format!("{WINDOWS}, {}", name(size)));
        let (mut case, node_s, rejected) = measure(program, &load, size, dim, Arc::clone(&rows)).await?;
        (case.workload, case.variant) = (WINDOWS.to_owned(), name(size));
        case.params.extend([("window".to_owned(), size as f64), ("rejected".to_owned(), rejected)]);
        let ratio = *at_tip.get_or_insert(node_s) / node_s;
        case.note = Some(format!(
            "{source}: {:.0} µs of the nodes' CPU time an attempt, {ratio:.2} of the speed at the tip; {:.1} % rejected",
            1e6 * node_s,
            100.0 * rejected
        ));
        bench.record.cases.push(case);
    }
    Ok(())
}

/// The case, the nodes' processor seconds for each attempt, and the share of attempts that were rejected.
async fn measure(
    program: &Path,
    load: &Load,
    size: usize,
    dim: u32,
    rows: Arc<[Vector]>,
) -> Result<(Case, f64, f64), ClusterError> {
    let mut nodes = Nodes::start_with(program, Setup { dense_dim: Some(dim), ..Setup::default() }).await?;
    let leader = nodes.leader().await?;
    let (client, heights) = (nodes.enter_through(leader)?, Mutex::new([0].into()));
    let committers =
        Arc::new(Committers { client, rows, size, heights, next: size.into(), rejected: 0.into() });
    committers.fill().await?;
    let result = measure_over(&nodes, load, &[Arc::clone(&committers) as Arc<dyn Connection>]).await?;
    let rejected = committers.rejected.load(Relaxed) as f64;
    let rejected = rejected / (rejected + result.answered.iter().sum::<u64>() as f64).max(1.0);
    let node_s = result.nodes_cpu_s / result.requests.max(1) as f64 * (1.0 - rejected);
    Ok((case(CLUSTER, load, &result), node_s, rejected))
}

/// All clients of a load. They take the rows in turn, and after a conflict send the same write with the next one.
struct Committers {
    client: Client,
    rows: Arc<[Vector]>,
    size: usize,
    /// The heights of the last `size + 1` commits, ascending. Transactions begin at the first.
    heights: Mutex<VecDeque<u64>>,
    next: AtomicUsize,
    rejected: AtomicU64,
}

impl Committers {
    /// Commits the first `size` rows, so that the window is full from the first transaction on.
    async fn fill(&self) -> Result<(), ClusterError> {
        for rows in self.rows[..self.size].chunks(FILLED_AT_ONCE) {
            let batch = |row: &Vector| {
                let mut batch = WriteBatch::new(vec![WriteOperation::Delete { key: "filler".to_owned() }]);
                batch.embedding = Some(row.clone());
                batch
            };
            for outcome in self.client.commit_batches(rows.iter().map(batch).collect::<Vec<_>>()).await? {
                self.note(outcome.map_err(|problem| ClusterError::Peer(problem.to_string()))?.height);
            }
        }
        Ok(())
    }

    fn heights(&self) -> MutexGuard<'_, VecDeque<u64>> {
        self.heights.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn note(&self, height: u64) {
        let mut heights = self.heights();
        let latest = heights.back().map_or(height, |&last| last.max(height));
        heights.push_back(latest);
        if heights.len() > self.size + 1 {
            heights.pop_front();
        }
    }
}

impl Connection for Committers {
    fn write(&self, puts: Vec<(String, String)>) -> BoxFuture<'_, Result<(), ClusterError>> {
        async move {
            let ops =
                puts.into_iter().map(|(key, value)| WriteOperation::Put { key, value: Data::Text(value) });
            let mut batch = WriteBatch::new(ops.collect());
            // Otherwise rows that are all alike would be tried for ever.
            for _ in 0..self.rows.len() {
                batch.begin_height = self.heights().front().copied();
                batch.embedding = Some(self.rows[self.next.fetch_add(1, Relaxed) % self.rows.len()].clone());
                match self.client.commit_batch(&batch).await {
                    Ok(commit) => {
                        self.note(commit.height);
                        return Ok(());
                    }
                    Err(ClientError::Refused { problem: Problem::DeltaConflict { .. }, .. }) => {
                        self.rejected.fetch_add(1, Relaxed)
                    }
                    Err(error) => return Err(error.into()),
                };
            }
            Err(ClusterError::Peer("every row conflicts with the window".to_owned()))
        }
        .boxed()
    }

    fn read<'c>(&'c self, key: &'c str) -> BoxFuture<'c, Result<Option<Vec<u8>>, ClusterError>> {
        Connection::read(&self.client, key)
    }
}
