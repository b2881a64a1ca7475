//! The latency of a commit across two shards, and the rate of single writes to three.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use tensor_client::Client;

use super::{leader, start, tag, transaction};
use crate::error::{BenchError, ClusterError};
use crate::harness::runner::Bench;
use crate::record::Case;
use crate::record::names::{CLUSTER, RATIO, SHARD_COMMITS, SHARD_WRITES};
use crate::record::timing::median;
use crate::suites::cluster::load::{Connection, Load, LoadResult, RequestKind, VALUE_BYTES};
use crate::suites::cluster::system::{System, case, measure};
use crate::suites::cluster::{ClusterOptions, ROUNDS};

const SHARDS: u16 = 3;
/// The number of clients that the target for writes is set for.
const CLIENTS: u16 = 256;

/// One client commits two puts at the leader of shard 1: both to that shard, or one of them to shard 2.
pub(super) async fn latency(bench: &mut Bench, program: &Path) -> Result<(), BenchError> {
    if !bench.options.wants(SHARD_COMMITS, "") {
        return Ok(());
    }
    bench.progress.begin(SHARD_COMMITS);
    let nodes = start(program, SHARDS).await?;
    let client = nodes.client_at(leader(&nodes, 1).await?)?;
    let load = load(bench, 2, 1);
    let mut results = <[LoadResult; 2]>::default();
    for (turn, row) in turns(bench).enumerate() {
        let load = Load { prefix: format!("{turn}-"), ..load.clone() };
        let tags = [1, 1 + row as u16].map(|shard| tag(shard, SHARDS));
        let committer: Arc<dyn Connection> = Arc::new(Committer { client: client.clone(), tags });
        let result = load.run(&[committer], &nodes.processes()).await?;
        let got = nodes.keys_written_once(load.prefix).await?.len() as u64;
        let expected = 2 * result.answered.iter().sum::<u64>();
        if got != expected {
            return Err(ClusterError::OtherKeys { what: SHARD_COMMITS.to_owned(), got, expected }.into());
        }
        results[row] = std::mem::take(&mut results[row]).and(result);
    }
    let variants = ["2 puts in one shard", "2 puts in two shards"].map(str::to_owned);
    record(bench, SHARD_COMMITS, variants, &load, results, ("median latency", |case| median(&case.wall_s)));
    Ok(())
}

/// Many clients write single keys at the leader of shard 0, each time in a new cluster.
pub(super) async fn throughput(
    bench: &mut Bench,
    options: &ClusterOptions,
    program: &Path,
) -> Result<(), BenchError> {
    if !bench.options.wants(SHARD_WRITES, "") {
        return Ok(());
    }
    let default = if bench.options.quick { 4 } else { CLIENTS };
    let load = load(bench, 1, options.clients.iter().copied().max().unwrap_or(default));
    let variants = ["no", "three"].map(|shards| format!("{shards} shards, {} clients", load.clients));
    let mut results = <[LoadResult; 2]>::default();
    for row in turns(bench) {
        bench.progress.begin(&format!("{SHARD_WRITES}, {}", variants[row]));
        let result = measure(&start(program, [1, SHARDS][row]).await?, &load).await?;
        results[row] = std::mem::take(&mut results[row]).and(result);
    }
    record(bench, SHARD_WRITES, variants, &load, results, ("rate", |case| case.throughput));
    Ok(())
}

fn load(bench: &Bench, puts: u64, clients: u16) -> Load {
    let time = bench.options.budget().time.max(Duration::from_millis(200));
    let (kind, clients) = (RequestKind::Writes(puts), clients.into());
    Load { kind, clients, bytes: VALUE_BYTES, prefix: "key-".to_owned(), time }
}

/// The order of two rows. Every second round is reversed, so that a machine that gets slower affects both alike.
fn turns(bench: &Bench) -> impl Iterator<Item = usize> + use<> {
    let rounds = if bench.options.quick { 1 } else { ROUNDS };
    [0, 1, 1, 0].into_iter().cycle().take(2 * rounds)
}

/// Records a baseline and a second row, with the ratio of one of their figures.
fn record(
    bench: &mut Bench,
    workload: &str,
    [first, second]: [String; 2],
    load: &Load,
    [baseline, result]: [LoadResult; 2],
    (name, figure): (&str, fn(&Case) -> f64),
) {
    let row =
        |variant, result| Case { workload: workload.to_owned(), variant, ..case(CLUSTER, load, &result) };
    let (baseline, mut row) = (row(first, baseline), row(second, result));
    if figure(&baseline) > 0.0 {
        let ratio = figure(&row) / figure(&baseline);
        row.params.insert(RATIO.to_owned(), ratio);
        row.note = Some(format!("{ratio:.2} times the {name} of the row above"));
    } else {
        row.note = Some(
            "no ratio: the row above committed nothing in the measured time; raise --seconds".to_owned(),
        );
    }
    bench.record.cases.extend([baseline, row]);
}

/// Commits the two puts of a request as one transaction, each key with its tag.
struct Committer {
    client: Client,
    tags: [String; 2],
}

impl Connection for Committer {
    fn write(&self, puts: Vec<(String, String)>) -> BoxFuture<'_, Result<(), ClusterError>> {
        async move {
            let puts = puts.into_iter().zip(&self.tags).map(|((key, value), tag)| (key + tag, value));
            let commit = self.client.commit_tx(&transaction(puts)).await?;
            if commit.participants.is_empty() != (self.tags[0] == self.tags[1]) {
                return Err(ClusterError::Peer(format!("a transaction went to the wrong shards: {commit}")));
            }
            Ok(())
        }
        .boxed()
    }

    fn read<'c>(&'c self, key: &'c str) -> BoxFuture<'c, Result<Option<Vec<u8>>, ClusterError>> {
        Connection::read(&self.client, key)
    }
}
