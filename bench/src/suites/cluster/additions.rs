//! Many clients change one vector: by additions, and by reading it, adding and writing it back if it is unchanged.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use tensor_chain::DEFAULT_EMBEDDING_DIM;
use tensor_chain::encoding::Decode;
use tensor_client::wire::{Add, Problem, Vector, WriteBatch, WriteOperation};
use tensor_client::{Client, ClientError, Found};
use tensor_kernels::{DeltaVector, SparseVec};

use super::load::{Connection, Load, LoadResult, RequestKind};
use super::ours::Nodes;
use super::system::{System, case};
use super::{ClusterOptions, ROUNDS};
use crate::error::{BenchError, ClusterError};
use crate::harness::runner::Bench;
use crate::record::names::{CLUSTER, HOT_VECTOR, HOT_VECTOR_ADD, HOT_VECTOR_SWAP};

const KEY: &str = "hot";
const DIM: usize = DEFAULT_EMBEDDING_DIM.get() as usize;
/// The number of clients that the target is set for.
const CLIENTS: u16 = 64;
/// Components that a delta changes.
const COMPONENTS: usize = 4;

/// One row of the table, summed over its rounds.
struct Row {
    /// Whether the clients send additions.
    adds: bool,
    load: Load,
    result: LoadResult,
    committed: u64,
    conflicts: u64,
}

/// Measures the rows in turns, each time in a new cluster.
pub(super) async fn run(
    bench: &mut Bench,
    options: &ClusterOptions,
    program: &Path,
) -> Result<(), BenchError> {
    if !bench.options.wants(HOT_VECTOR, "") {
        return Ok(());
    }
    let default = if bench.options.quick { 4 } else { CLIENTS };
    let clients = usize::from(options.clients.iter().copied().max().unwrap_or(default));
    let time = bench.options.budget().time.max(Duration::from_millis(200));
    // One client has no conflicts, so its rate is about the most that any back-off could give the many.
    let mut ways = vec![(false, 1), (false, clients), (true, clients)];
    ways.dedup();
    let row = |(adds, clients)| {
        let load = Load { kind: RequestKind::Writes(1), clients, bytes: 0, prefix: String::new(), time };
        Row { adds, load, result: LoadResult::default(), committed: 0, conflicts: 0 }
    };
    let mut rows: Vec<Row> = ways.into_iter().map(row).collect();
    for round in 0..if bench.options.quick { 1 } else { ROUNDS } {
        let mut turns: Vec<_> = rows.iter_mut().collect();
        // A machine that gets slower or faster then affects all rows alike.
        if round % 2 == 1 {
            turns.reverse();
        }
        for row in turns {
            bench.progress.begin(&format!("{HOT_VECTOR}, {}", row.name()));
            row.add_round(program).await?;
        }
    }
    let mut swap_rate = 0.0;
    for row in rows {
        let mut case = case(CLUSTER, &row.load, &row.result);
        (case.workload, case.variant) = (HOT_VECTOR.to_owned(), row.name());
        case.note = Some(if row.adds && swap_rate == 0.0 {
            format!("no ratio: {HOT_VECTOR_SWAP} committed nothing in the measured time; raise --seconds")
        } else if row.adds {
            format!("{:.1} times the rate of {HOT_VECTOR_SWAP}", case.throughput / swap_rate)
        } else {
            swap_rate = case.throughput;
            format!(
                "{:.1} attempts for each commit",
                1.0 + row.conflicts as f64 / row.committed.max(1) as f64
            )
        });
        bench.record.cases.push(case);
    }
    Ok(())
}

impl Row {
    fn name(&self) -> String {
        let (way, clients) = (if self.adds { HOT_VECTOR_ADD } else { HOT_VECTOR_SWAP }, self.load.clients);
        format!("{way}, {clients} client{}", if clients == 1 { "" } else { "s" })
    }

    /// Runs the load, and checks that the vector is the sum of the acknowledged deltas.
    async fn add_round(&mut self, program: &Path) -> Result<(), ClusterError> {
        let mut nodes = Nodes::start(program).await?;
        let leader = nodes.leader().await?;
        let client = nodes.enter_through(leader)?;
        client.put_vector(KEY, &[0.0; DIM]).await?;
        let writer = Arc::new(Writer { client, adds: self.adds, conflicts: 0.into() });
        let result = self.load.run(&[Arc::clone(&writer) as Arc<dyn Connection>], &nodes.processes()).await?;
        let mut expected = vec![0.0; DIM];
        for (client, &requests) in result.answered.iter().enumerate() {
            (0..requests).for_each(|request| add_delta(&self.load.key(client, request, 0), &mut expected));
        }
        if writer.client.get_vector(KEY, None).await? != Some(expected) {
            return Err(other_value());
        }
        self.committed += result.answered.iter().sum::<u64>();
        self.conflicts += writer.conflicts.load(Relaxed);
        self.result = std::mem::take(&mut self.result).and(result);
        Ok(())
    }
}

/// Adds the delta of a request. Its components are 1 or -1 at random, so sums stay small and are never rounded.
fn add_delta(request: &str, vector: &mut [f32]) {
    let mut hasher = DefaultHasher::new();
    request.hash(&mut hasher);
    for byte in hasher.finish().to_le_bytes().into_iter().take(COMPONENTS) {
        vector[usize::from(byte >> 1) % DIM] += if byte & 1 == 0 { 1.0 } else { -1.0 };
    }
}

fn other_value() -> ClusterError {
    ClusterError::OtherValue { key: KEY.to_owned() }
}

/// Turns each write of a load into a change of the vector. The write's key only selects the delta.
struct Writer {
    client: Client,
    adds: bool,
    conflicts: AtomicU64,
}

impl Writer {
    async fn add(&self, request: &str) -> Result<(), ClusterError> {
        let mut delta = [0.0; DIM];
        add_delta(request, &mut delta);
        let delta = SparseVec::from_dense(&delta).map_err(|error| ClusterError::Peer(error.to_string()))?;
        self.client.add(KEY, &Add::new(Vector::Sparse((&delta).into()))).await?;
        Ok(())
    }

    /// Retries at once after a conflict.
    async fn swap(&self, request: &str) -> Result<(), ClusterError> {
        loop {
            let Found { value, height, .. } = self.client.get(KEY).await?;
            let held =
                value.and_then(|bytes| DeltaVector::from_bytes(&bytes).ok()).ok_or_else(other_value)?;
            let mut vector = held.to_sparse().to_dense();
            add_delta(request, &mut vector);
            let embed = WriteOperation::Embed { key: KEY.to_owned(), vector: Vector::Dense(vector) };
            let mut batch = WriteBatch::new(vec![embed]);
            batch.begin_height = Some(height);
            match self.client.commit_batch(&batch).await {
                Ok(_) => return Ok(()),
                Err(ClientError::Refused { problem: Problem::KeyConflict { .. }, .. }) => {
                    self.conflicts.fetch_add(1, Relaxed)
                }
                Err(error) => return Err(error.into()),
            };
        }
    }
}

impl Connection for Writer {
    fn write(&self, puts: Vec<(String, String)>) -> BoxFuture<'_, Result<(), ClusterError>> {
        async move {
            for (request, _) in puts {
                if self.adds { self.add(&request).await? } else { self.swap(&request).await? }
            }
            Ok(())
        }
        .boxed()
    }

    fn read<'c>(&'c self, key: &'c str) -> BoxFuture<'c, Result<Option<Vec<u8>>, ClusterError>> {
        Connection::read(&self.client, key)
    }
}
