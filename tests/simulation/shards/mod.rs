//! A sharded cluster in the simulation: four machines, three shards, and transactions across them.
//!
//! Clients move money between accounts, and doctors go off call if their colleague is on call (`workload.rs`). A run
//! either has the random faults of `faults.rs` and a rebalance, or crashes each role at each moment of a commit
//! (`crashes.rs`). `watcher.rs` looks at the replicas after every tick, and `checks.rs` judges the end.
//!
//! ```text
//! tests/simulation.sh shards::                           all of these tests
//! SIM_CRASH_EVERY=1 tests/simulation.sh every_role       a crash at every tick of a commit
//! ```

mod checks;
mod client;
mod crashes;
pub mod node;
mod planted;
mod watcher;
mod workload;
mod world;

use std::collections::BTreeMap;

use tensor_shards::map::ShardId;

use crate::bug::Bug;
use crate::{find, fresh, number, reproduce};

const SHARDS: ShardId = 3;
/// Three voters, and a learner of shard 0 that has no other replica until a rebalance.
const MACHINES: usize = 4;

#[test]
fn fresh_seeds_keep_transactions_atomic_and_serializable() {
    // A run has three times the replicas of an unsharded one, so there are fewer.
    let (first, count) = match number("SIM_SEED") {
        Some(seed) => (seed, 1),
        None => (fresh(), number("SIM_SEEDS").unwrap_or(12).div_ceil(6)),
    };
    let (mut totals, mut failures) = (BTreeMap::<&str, u64>::new(), Vec::new());
    for seed in first..first + count {
        match world::run(seed, None) {
            Ok(report) => {
                eprintln!("shards, seed {seed}: trace {}, {:?}", report.trace, report.counts);
                report.counts.iter().for_each(|(name, n)| *totals.entry(name).or_default() += n);
            }
            Err(violation) => {
                eprintln!("{violation}\nreproduce: {}", reproduce(seed));
                failures.push(seed);
            }
        }
    }
    eprintln!("shards, {count} seeds from {first}: {totals:?}");
    assert!(failures.is_empty(), "{} of {count} seeds failed: {failures:?}", failures.len());
    if count >= 30 {
        let wanted = ["transfer", "shift", "audit", "cut", "conflict", "unknown", "moved replica"];
        let missing: Vec<_> =
            wanted.iter().filter(|name| totals.get(*name).is_none_or(|n| *n == 0)).collect();
        assert!(missing.is_empty(), "never happened: {missing:?}");
    }
}

#[test]
fn every_role_may_crash_at_every_moment_of_a_commit() {
    let (seed, every) = (number("SIM_SEED").unwrap_or_else(fresh), number("SIM_CRASH_EVERY").unwrap_or(8));
    let report = world::run_as(seed, None, |world| crashes::sweep(world, every)).unwrap_or_else(|violation| {
        panic!("{violation}\nreproduce: SIM_SEED={seed} SIM_CRASH_EVERY={every} tests/simulation.sh every_role")
    });
    eprintln!("crashes, seed {seed}: trace {}, {:?}", report.trace, report.counts);
}

#[test]
fn planted_bugs_are_found() {
    Bug::SHARDED.into_iter().for_each(|bug| find(bug, world::run));
}

#[test]
fn the_same_seed_leaves_the_same_trace() {
    let seed = number("SIM_SEED").unwrap_or_else(fresh);
    let trace = || world::run_briefly(seed, None).unwrap_or_else(|violation| panic!("{violation}")).trace;
    assert_eq!(trace(), trace(), "seed {seed}");
}
