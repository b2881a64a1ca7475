//! Random sequences of steps and faults, which test the features where they meet.
//!
//! [`directory`] and [`cluster`] draw writes, prunings, backups, restores and joins, with kills, full disks, flipped bytes
//! and wrong clocks between and during the steps. An interrupted step must succeed when it is repeated, and each backup
//! that has neither expired nor been damaged since must restore to its values. [`voters`] damages and fills the disks of
//! three voters, which must lose no write.
//!
//! SEAM_SEQUENCES says how many seeds run, from SEAM_FIRST on. A seed fixes what is drawn, but not the nodes' timing.

mod cluster;
mod directory;
mod model;
mod voters;

use std::ops::Range;
use std::sync::Mutex;
use std::thread;

use tensor_tests::faults::iterations;

use self::model::Model;
use crate::strace::can_trace;

const STEPS: usize = 12;

fn seeds(default_count: u32) -> Range<u32> {
    let first = iterations("SEAM_FIRST", 0);
    first..first + iterations("SEAM_SEQUENCES", default_count)
}

/// Runs a sequence for each seed, so many at a time. One that fails does not stop the others.
fn run(seeds: impl Iterator<Item = u32> + Send, at_a_time: u32, sequence: fn(&mut Model)) {
    let seeds = Mutex::new(seeds);
    let next_seed = || seeds.lock().unwrap().next();
    let failures =
        || std::iter::from_fn(next_seed).filter(|&seed| !passes(seed, sequence)).collect::<Vec<_>>();

    let failed: Vec<_> = thread::scope(|scope| {
        let workers: Vec<_> = (0..at_a_time).map(|_| scope.spawn(failures)).collect();
        workers.into_iter().flat_map(|worker| worker.join().unwrap()).collect()
    });
    assert!(failed.is_empty(), "these seeds failed: {failed:?}");
}

/// Prints the steps of a sequence that fails. Its thread is named so that the panic's message has the seed too.
fn passes(seed: u32, sequence: fn(&mut Model)) -> bool {
    let mut model = Model::new(seed);
    let has_passed = thread::scope(|scope| {
        let named = thread::Builder::new().name(format!("seed {seed}"));
        named.spawn_scoped(scope, || sequence(&mut model)).unwrap().join().is_ok()
    });

    if !has_passed {
        let steps = model.steps.join("\n  ");
        tensor_tests::tell(&format!("SEAM_FIRST={seed} SEAM_SEQUENCES=1 failed after:\n  {steps}"));
    }
    has_passed
}

/// The three tests of backups share the seeds. Each runs those that leave its remainder.
fn run_backups(remainder: u32, sequence: fn(&mut Model)) {
    if can_trace() {
        run(seeds(6).filter(|seed| seed % 3 == remainder), 1, sequence);
    }
}

#[test]
#[ignore = "slow tier"]
fn every_saved_backup_of_a_directory_restores() {
    run_backups(0, directory::sequence);
}

#[test]
#[ignore = "slow tier"]
fn every_saved_backup_of_a_cluster_restores() {
    run_backups(1, |model| cluster::sequence(model, 1));
}

#[test]
#[ignore = "slow tier"]
fn every_saved_backup_of_a_sharded_cluster_restores() {
    run_backups(2, |model| cluster::sequence(model, 2));
}

/// A sequence mostly waits for elections and timeouts, so SEAM_PARALLEL of them run at a time.
#[test]
#[ignore = "slow tier"]
fn three_voters_lose_no_write_to_a_damaged_or_full_disk() {
    run(seeds(3), iterations("SEAM_PARALLEL", 6), voters::sequence);
}
