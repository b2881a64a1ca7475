//! Deterministic simulation of a cluster. It runs the production code, and replaces only the clock, the network, random
//! numbers and the durability of the disk.
//!
//! A run is a function of its seed. A tick is a millisecond of virtual time; each run has 10,000 of them with faults:
//! partitions, lost, late and doubled messages, crashes that lose what was not synced or the whole index, pauses,
//! stepping clocks, slow disks; and meanwhile members come and go, the leader hands over, snapshots are made and logs
//! purged. After every tick `invariants.rs` looks at all nodes; at the end, when the faults are over, `world.rs` judges
//! what clients were told. Every machine also runs gossip and takes writes to its CRDT store, and the stores must
//! converge (`gossip.rs`). `shards/` runs a sharded cluster on the same machines, network and faults.
//!
//! ```text
//! tests/simulation.sh                              12 fresh seeds, and what proves that this finds bugs
//! SIM_SEED=42 tests/simulation.sh fresh_seeds      that one
//! SIM_SEEDS=1000 tests/simulation.sh fresh_seeds   so many
//! SIM_SEED=42 SIM_TRACE=/tmp/trace tests/simulation.sh fresh_seeds   that one, with all that happened in a file
//! ```
//!
//! No simulation library is used. Such libraries mainly replace sockets, and these nodes already communicate through
//! `PeerLink`. Our own loop over the machines' runtimes can also pause a machine, and run many seeds in one process.
#![expect(clippy::print_stderr, reason = "failed seeds are reported as they occur")]

mod additions;
mod bug;
mod client;
mod disk;
mod faults;
mod gossip;
mod history;
mod invariants;
mod linearizable;
mod machine;
mod network;
mod operator;
mod outcomes;
mod random;
mod shards;
mod trace;
mod transactions;
mod world;

use std::collections::BTreeMap;
use std::process::Command;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Instant, SystemTime, UNIX_EPOCH};

use bug::Bug;
use random::Random;

fn number(name: &str) -> Option<u64> {
    std::env::var(name).ok().map(|text| text.parse().unwrap())
}

fn fresh() -> u64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
    Random::new(now.as_nanos() as u64).number() >> 16 // short enough to be typed
}

fn reproduce(seed: u64) -> String {
    format!("SIM_SEED={seed} tests/simulation.sh fresh_seeds")
}

#[test]
fn fresh_seeds_hold_every_invariant() {
    let (first, count) = match number("SIM_SEED") {
        Some(seed) => (seed, 1),
        None => (fresh(), number("SIM_SEEDS").unwrap_or(12)),
    };
    let begun = Instant::now();
    let (next, failures) = (AtomicU64::new(0), Mutex::new(Vec::new()));
    let totals = Mutex::new((BTreeMap::<&str, u64>::new(), [0_usize; 3]));
    let work = || {
        while let Some(seed) = Some(next.fetch_add(1, Ordering::Relaxed)).filter(|done| *done < count) {
            let seed = first.wrapping_add(seed);
            match world::run(seed, None) {
                Ok(report) => {
                    let mut totals = totals.lock().unwrap();
                    report.counts.iter().for_each(|(name, n)| *totals.0.entry(name).or_default() += n);
                    let new = [report.acknowledged, report.reads, report.unknown];
                    totals.1.iter_mut().zip(new).for_each(|(total, new)| *total += new);
                    eprintln!("seed {seed}: trace {}, {new:?} {:?}", report.trace, report.counts);
                }
                Err(violation) => {
                    eprintln!("{violation}\nreproduce: {}", reproduce(seed));
                    failures.lock().unwrap().push(seed);
                }
            }
        }
    };
    std::thread::scope(|scope| {
        (0..2).for_each(|_| drop(scope.spawn(work)));
    });
    let (failures, (counts, [acknowledged, reads, unknown])) =
        (failures.into_inner().unwrap(), totals.into_inner().unwrap());
    eprintln!(
        "{count} seeds from {first} in {:.1?}: {acknowledged} writes acknowledged, {unknown} unknown, {reads} reads; {counts:?}",
        begun.elapsed()
    );
    assert!(failures.is_empty(), "{} of {count} seeds failed: {failures:?}", failures.len());
    if count >= 50 {
        // Some runs are so harsh that little is acknowledged; all of them together show something.
        assert!(acknowledged as u64 >= 100 * count, "only {acknowledged} writes were acknowledged");
        // What never happened was not tested.
        let wanted = [
            "partition",
            "crash",
            "lost index",
            "shutdown",
            "pause",
            "clock step",
            "weather",
            "slow disk",
            "reset",
            "add a learner",
            "promote",
            "remove",
            "transfer",
            "hand-over",
            "snapshot",
            "snapshot installed",
            "transaction",
            "key conflict",
            "delta conflict",
            "addition",
            "contract violation",
            "CRDT write",
            "CRDT checkpoint",
        ];
        let missing: Vec<_> =
            wanted.iter().filter(|name| counts.get(*name).is_none_or(|n| *n == 0)).collect();
        assert!(missing.is_empty(), "never happened: {missing:?}");
    }
}

#[test]
fn a_leader_with_a_slow_disk_hands_over_once_and_where_all_are_slow_nobody_does() {
    let first = number("SIM_SEED").unwrap_or_else(fresh);
    for seed in first..first + 2 {
        for (all, handovers) in [(false, 1), (true, 0)] {
            let report = world::run_on_slow_disks(seed, all);
            let report = report.unwrap_or_else(|violation| panic!("all slow: {all}: {violation}"));
            assert_eq!(report.counts["hand-over"], handovers, "seed {seed}, all slow: {all}");
            eprintln!("seed {seed}, all slow: {all}: trace {}", report.trace);
        }
    }
}

#[test]
fn planted_bugs_are_found() {
    // In parallel, because the search for a rare bug can outlast all other tests.
    std::thread::scope(|scope| {
        Bug::UNSHARDED.into_iter().for_each(|bug| drop(scope.spawn(move || find(bug, world::run))));
    });
}

/// Finds a bug by one of its signs, within its number of seeds. A bug has other effects too, such as a node that does
/// not start again: where a seed ends with one of those, it has to hold without the bug, and the search goes on.
fn find<R>(bug: Bug, run: fn(u64, Option<Bug>) -> Result<R, String>) {
    let first = number("SIM_SEED").unwrap_or_else(fresh);
    let is_found = (0..bug.seeds()).any(|n| {
        let seed = first.wrapping_add(n);
        let Err(violation) = run(seed, Some(bug)) else { return false };
        let why = violation.lines().find(|line| line.starts_with("seed ")).unwrap_or_default();
        let is_sign = bug.signs().iter().any(|sign| why.contains(sign));
        let what = if is_sign { "found" } else { "another effect" };
        eprintln!("{bug:?}: {what} in the {}. of the seeds tried: {why}", n + 1);
        if !is_sign && let Err(violation) = run(seed, None) {
            panic!("without {bug:?} too:\n{violation}\nreproduce: {}", reproduce(seed));
        }
        is_sign
    });
    assert!(is_found, "{bug:?} was not found by {:?} in {} seeds from {first}", bug.signs(), bug.seeds());
}

/// One run for a process of its own, see below.
#[test]
fn one_seed() {
    let Some(seed) = number("SIM_ONE") else { return };
    // Tasks that are numbered before those of the run, as other tests would have them. Their numbers decide in which
    // order a runtime that ends drops its tasks.
    let others = machine::runtime();
    (0..number("SIM_TASKS").unwrap_or(0)).for_each(|_| drop(others.spawn(async {})));
    let report = world::run(seed, None).unwrap_or_else(|violation| panic!("{violation}"));
    eprintln!("trace {}", report.trace);
}

#[test]
fn the_same_seed_leaves_the_same_trace_in_every_process() {
    let dir = tempfile::tempdir().unwrap();
    let run = |seed: u64, tasks: u32| {
        let (mut command, file) = (Command::new(std::env::current_exe().unwrap()), dir.path().join("trace"));
        command.args(["--exact", "one_seed", "--nocapture"]).env("SIM_TRACE", &file);
        command.env("SIM_ONE", seed.to_string()).env("SIM_TASKS", tasks.to_string());
        let output = String::from_utf8(command.output().unwrap().stderr).unwrap();
        let hash = output.lines().find(|line| line.starts_with("trace ")).map(str::to_owned);
        let hash = hash.unwrap_or_else(|| panic!("seed {seed} left no trace: {output}"));
        (hash, std::fs::read_to_string(file).unwrap())
    };
    let seed = number("SIM_SEED").unwrap_or_else(fresh);
    let (hash, trace) = run(seed, 0);
    for tasks in 1..4 {
        let (again, other) = run(seed, tasks);
        if let Some(at) = trace.lines().zip(other.lines()).position(|(line, other)| line != other) {
            let around = |trace: &str| {
                let lines: Vec<_> = trace.lines().take(at + 3).skip(at.saturating_sub(20)).collect();
                lines.join("\n")
            };
            let (line, one, other) = (at + 1, around(&trace), around(&other));
            panic!(
                "seed {seed}: after {tasks} other tasks the trace differs from line {line}:\n{one}\nand\n{other}"
            );
        }
        assert_eq!(hash, again, "seed {seed} after {tasks} other tasks");
    }
    assert_ne!(hash, run(seed.wrapping_add(1), 0).0, "a trace that says nothing");
    // And beside other runs of one process.
    let report = world::run(seed, None).unwrap();
    assert_eq!(hash, format!("trace {}", report.trace), "seed {seed}");
}
