//! Compares transactions that carry deltas with plain writes of the same values.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use tensor_client::text::Data;
use tensor_client::wire::{Problem, Vector, WriteBatch, WriteOperation};
use tensor_client::{Client, ClientError};

use super::ClusterOptions;
use super::load::{Connection, Load, LoadResult, RequestKind, VALUE_BYTES};
use super::ours::{Nodes, Setup};
use super::paths::floor_clients;
use super::system::{case, measure, measure_over};
use crate::error::{BenchError, ClusterError};
use crate::harness::gpu;
use crate::harness::options::Device;
use crate::harness::runner::Bench;
use crate::record::names::{CLUSTER, DELTAS, DELTAS_BASELINE};
use crate::suites::deltas::{DENSE_DIM, DeltaMix, Deltas};

/// One row of the table, summed over its rounds.
struct Row {
    /// `None` for plain writes.
    mix: Option<DeltaMix>,
    device: Device,
    result: LoadResult,
    rejected: u64,
    committed: u64,
}

/// Measures each row in a new cluster. Plain writes are the baseline and run with any other row.
pub(super) async fn run(
    bench: &mut Bench,
    options: &ClusterOptions,
    program: &Path,
) -> Result<(), BenchError> {
    let mut devices = vec![Device::Cpu, bench.options.device];
    devices.dedup();
    let row = |mix, device| Row { mix, device, result: LoadResult::default(), rejected: 0, committed: 0 };
    let mut rows = vec![row(None, Device::Cpu)];
    for mix in DeltaMix::all().filter(|mix| bench.options.wants(DELTAS, &mix.to_string())) {
        rows.extend(devices.iter().map(|&device| row(Some(mix), device)));
    }
    if rows.len() == 1 {
        return Ok(());
    }
    let load = Load {
        kind: RequestKind::Writes(1),
        clients: floor_clients(bench, options).into(),
        bytes: VALUE_BYTES,
        prefix: "deltas-".to_owned(),
        time: bench.options.budget().time.max(Duration::from_millis(200)),
    };
    // The rows of the floor run again in reverse order, so that a drift in the machine's speed affects both alike.
    let is_repeated =
        |row: &Row| !bench.options.quick && row.mix.is_none_or(|mix| mix == DeltaMix::CONFLICT_FREE);
    let repeated = rows.iter().take_while(|row| is_repeated(row)).count();
    for number in (0..repeated).chain((0..repeated).rev()).chain(repeated..rows.len()) {
        bench.progress.begin(&format!("{DELTAS}, {}", rows[number].name()));
        rows[number].add_round(&load, program).await?;
    }
    let plain_rate = case(CLUSTER, &load, &rows[0].result).throughput;
    for row in rows {
        let mut case = case(CLUSTER, &load, &row.result);
        (case.workload, case.variant) = (DELTAS.to_owned(), row.name());
        if row.device != Device::Cpu {
            case.isa = gpu::NAME.to_owned();
        }
        if row.mix.is_some() {
            let rejected = row.rejected as f64 / (row.rejected + row.committed).max(1) as f64;
            case.params.insert("rejected".to_owned(), rejected);
            let (ratio, percent) = (case.throughput / plain_rate, 100.0 * rejected);
            case.note = Some(format!("{ratio:.2} of the plain rate; {percent:.1} % of attempts rejected"));
        }
        bench.record.cases.push(case);
    }
    Ok(())
}

impl Row {
    fn name(&self) -> String {
        let device = if self.device == Device::Cpu { "" } else { ", gpu" };
        self.mix.map_or_else(|| DELTAS_BASELINE.to_owned(), |mix| format!("{mix}{device}"))
    }

    async fn add_round(&mut self, load: &Load, program: &Path) -> Result<(), BenchError> {
        let device = match self.device {
            Device::Cpu => "simd".to_owned(),
            Device::Gpu(number) => format!("gpu:{number}"),
        };
        let dense_dim = self.mix.filter(|mix| mix.profile.is_none()).map(|_| DENSE_DIM);
        let mut nodes =
            Nodes::start_with(program, Setup { device: Some(device), dense_dim, ..Setup::default() }).await?;
        let leader = nodes.leader().await?;
        let client = nodes.enter_through(leader)?;
        let result = match self.mix {
            None => measure(&nodes, load).await?,
            Some(mix) => {
                let deltas = mix.generate(load.clients)?;
                let shared = Arc::new(Shared { client, deltas, height: 0.into(), rejected: 0.into() });
                let committer = |number| -> Arc<dyn Connection> {
                    Arc::new(Committer { shared: Arc::clone(&shared), number, attempts: 0.into() })
                };
                let committers: Vec<_> = (0..load.clients).map(committer).collect();
                let result = measure_over(&nodes, load, &committers).await?;
                self.rejected += shared.rejected.load(Relaxed);
                result
            }
        };
        if self.mix == Some(DeltaMix::CONFLICT_FREE) && self.rejected > 0 {
            return Err(ClusterError::Peer("deltas that do not conflict were rejected".to_owned()).into());
        }
        self.committed += result.answered.iter().sum::<u64>();
        self.result = std::mem::take(&mut self.result).and(result);
        Ok(())
    }
}

/// What the clients of one load share.
struct Shared {
    client: Client,
    deltas: Deltas,
    /// The greatest height that any client has seen. Transactions begin there, so each takes one request.
    height: AtomicU64,
    rejected: AtomicU64,
}

/// One client. After a conflict it sends the same write with its next delta.
struct Committer {
    shared: Arc<Shared>,
    number: usize,
    attempts: AtomicUsize,
}

impl Connection for Committer {
    fn write(&self, puts: Vec<(String, String)>) -> BoxFuture<'_, Result<(), ClusterError>> {
        async move {
            let Shared { client, deltas, height, rejected } = &*self.shared;
            let ops =
                puts.into_iter().map(|(key, value)| WriteOperation::Put { key, value: Data::Text(value) });
            let mut batch = WriteBatch::new(ops.collect());
            loop {
                batch.begin_height = Some(height.load(Relaxed));
                let delta = deltas.get(self.number, self.attempts.fetch_add(1, Relaxed));
                batch.embedding = Some(Vector::base64(delta));
                match client.commit_batch(&batch).await {
                    Ok(commit) => {
                        height.fetch_max(commit.height, Relaxed);
                        return Ok(());
                    }
                    Err(ClientError::Refused { problem: Problem::DeltaConflict { with, .. }, .. }) => {
                        height.fetch_max(with, Relaxed);
                        rejected.fetch_add(1, Relaxed);
                    }
                    Err(error) => return Err(error.into()),
                }
            }
        }
        .boxed()
    }

    fn read<'c>(&'c self, key: &'c str) -> BoxFuture<'c, Result<Option<Vec<u8>>, ClusterError>> {
        Connection::read(&self.shared.client, key)
    }
}
