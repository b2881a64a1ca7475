//! The time to build a wait-for graph from its edges and find its deadlocks.

use tensor_shards::deadlock::{VictimPolicy, WaitForGraph};

use crate::error::BenchError;
use crate::harness::runner::Bench;
use crate::record::Case;
use crate::record::names::{CLUSTER, SHARD_CYCLES};
use crate::record::timing::samples;

const EDGES: u64 = 100_000;
/// Coprime to [`EDGES`], so that its multiples visit every transaction, out of order.
const STRIDE: u64 = 7_919;

/// Records graphs of one long cycle and of many short ones. Each cycle must be found whole, with its own victim.
pub(super) fn run(bench: &mut Bench) -> Result<(), BenchError> {
    if !bench.options.wants(SHARD_CYCLES, "") {
        return Ok(());
    }
    bench.progress.begin(SHARD_CYCLES);
    for length in [EDGES, 2] {
        let edge = |waiter: u64| (id(waiter), id(waiter - waiter % length + (waiter + 1) % length));
        let edges: Vec<_> = (0..EDGES).map(|n| edge(n * STRIDE % EDGES)).collect();
        let search = || {
            let mut graph = WaitForGraph::default();
            edges.iter().for_each(|&(waiter, holder)| graph.add_wait(waiter, holder));
            graph.deadlocks(VictimPolicy::default())
        };
        let mut found: Vec<_> =
            search().iter().map(|found| (found.victim, found.cycle.len() as u64)).collect();
        found.sort_unstable();
        // Among transactions of the same age, the victim has the highest id.
        if !found.into_iter().eq((1..=EDGES / length).map(|n| (id(n * length - 1), length))) {
            return Err(BenchError::WrongState { workload: SHARD_CYCLES });
        }
        let case = Case::new(SHARD_CYCLES, CLUSTER, &format!("{EDGES} edges in cycles of {length}"));
        bench.record.cases.push(case.timed(samples(bench.options.budget(), search), EDGES as f64, "edges"));
    }
    Ok(())
}

/// As long as a transaction's id, because hashing it is part of the cost.
fn id(number: u64) -> [u8; 16] {
    u128::from(number).to_be_bytes()
}
