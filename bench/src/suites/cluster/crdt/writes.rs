//! The same writes at one node of three, to the ledger and to the CRDT store.

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use tensor_client::Client;
use tensor_client::wire::{CrdtValue, CrdtWrite};

use super::{clients, converged};
use crate::error::{BenchError, ClusterError};
use crate::harness::runner::Bench;
use crate::record::names::{CLUSTER, CRDT_WRITES, CRDT_WRITES_LEDGER, CRDT_WRITES_STORE};
use crate::suites::cluster::load::{Connection, Load, LoadResult, RequestKind, VALUE_BYTES, value};
use crate::suites::cluster::ours::Nodes;
use crate::suites::cluster::system::{System, case, measure};
use crate::suites::cluster::{ClusterOptions, ROUNDS};

/// The number of clients that the target is set for.
const CLIENTS: u16 = 256;

/// Measures both in turns, each time in a new cluster.
pub(super) async fn run(
    bench: &mut Bench,
    options: &ClusterOptions,
    program: &Path,
) -> Result<(), BenchError> {
    if !bench.options.wants(CRDT_WRITES, "") {
        return Ok(());
    }
    let default = if bench.options.quick { 4 } else { CLIENTS };
    let clients = usize::from(options.clients.iter().copied().max().unwrap_or(default));
    let time = bench.options.budget().time.max(Duration::from_millis(200));
    let load =
        Load { kind: RequestKind::Writes(1), clients, bytes: VALUE_BYTES, prefix: "w".to_owned(), time };
    let (mut ledger, mut store, mut lag) = (LoadResult::default(), LoadResult::default(), Duration::ZERO);
    for round in 0..if bench.options.quick { 1 } else { ROUNDS } {
        // A machine that gets slower or faster then affects both alike.
        for to_store in [round % 2 == 1, round % 2 == 0] {
            bench.progress.begin(CRDT_WRITES);
            let nodes = Nodes::start(program).await?;
            if to_store {
                let (result, behind) = measure_store(&nodes, &load).await?;
                (store, lag) = (store.and(result), lag.max(behind));
            } else {
                ledger = ledger.and(measure(&nodes, &load).await?);
            }
        }
    }
    let [ledger, mut store] =
        [(CRDT_WRITES_LEDGER, ledger), (CRDT_WRITES_STORE, store)].map(|(to, result)| {
            let mut case = case(CLUSTER, &load, &result);
            (case.workload, case.variant) = (CRDT_WRITES.to_owned(), format!("{to}, {}", case.variant));
            case
        });
    let ratio = if ledger.throughput > 0.0 {
        format!("{:.2} times the ledger's rate", store.throughput / ledger.throughput)
    } else {
        "no ratio: the ledger committed nothing in the measured time".to_owned()
    };
    store.note = Some(format!("{ratio}; all nodes had every write {lag:.2?} after the last"));
    bench.record.cases.extend([ledger, store]);
    Ok(())
}

/// Runs the load, and checks that every node gets what was acknowledged. Also returns how long that took.
async fn measure_store(nodes: &Nodes, load: &Load) -> Result<(LoadResult, Duration), ClusterError> {
    let [first, _, last] = &clients(nodes)?;
    let entry: Arc<dyn Connection> = Arc::new(Registers(first.clone()));
    let result = load.run(&[entry], &nodes.processes()).await?;
    let ended = Instant::now();
    converged(&clients(nodes)?, result.answered.iter().sum()).await?;
    let lag = ended.elapsed();
    let reader = Registers(last.clone());
    for (client, answered) in result.answered.iter().enumerate().filter(|(_, answered)| **answered > 0) {
        let key = load.key(client, answered - 1, 0);
        if reader.read(&key).await? != Some(value(&key, load.bytes).into_bytes()) {
            return Err(ClusterError::OtherValue { key });
        }
    }
    Ok((result, lag))
}

/// Turns each write of a load into that of a register.
struct Registers(Client);

impl Connection for Registers {
    fn write(&self, puts: Vec<(String, String)>) -> BoxFuture<'_, Result<(), ClusterError>> {
        async move {
            for (key, value) in puts {
                self.0.crdt_write(&key, &CrdtWrite::Register { value: value.into() }, None).await?;
            }
            Ok(())
        }
        .boxed()
    }

    fn read<'c>(&'c self, key: &'c str) -> BoxFuture<'c, Result<Option<Vec<u8>>, ClusterError>> {
        async move {
            Ok(match self.0.crdt_get(key).await? {
                Some(CrdtValue::Register(value)) => value.as_str().map(Vec::from),
                _ => None,
            })
        }
        .boxed()
    }
}
