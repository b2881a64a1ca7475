//! Random sequences of writes, prunings, backups, restores and joins, with kills, full disks, flipped bytes and wrong
//! clocks between and during the steps.
//!
//! The model is the live values, and their copy for each backup that was called saved. An interrupted step must succeed
//! when it is repeated, and each backup that has neither expired nor been damaged since must restore to its values.
//!
//! SEAM_SEQUENCES says how many seeds run, from SEAM_FIRST on. A seed fixes what is drawn, but not the nodes' timing.

mod cluster;
mod directory;
mod model;

use std::panic::{AssertUnwindSafe, catch_unwind};

use tensor_tests::faults::iterations;

use self::model::Model;
use crate::strace::can_trace;

const STEPS: usize = 12;

/// Runs the seeds that leave this remainder by three. One that fails does not stop the others.
fn run(remainder: u32, sequence: impl Fn(&mut Model)) {
    if !can_trace() {
        return;
    }
    let first = iterations("SEAM_FIRST", 0);
    let fails = |seed: &u32| {
        let mut model = Model::new(*seed);
        let has_failed = catch_unwind(AssertUnwindSafe(|| sequence(&mut model))).is_err();
        if has_failed {
            tensor_tests::tell(&format!(
                "SEAM_FIRST={seed} SEAM_SEQUENCES=1 failed after:\n  {}",
                model.steps.join("\n  ")
            ));
        }
        has_failed
    };
    let seeds = (first..first + iterations("SEAM_SEQUENCES", 6)).filter(|seed| seed % 3 == remainder);
    let failed: Vec<_> = seeds.filter(fails).collect();
    assert!(failed.is_empty(), "these seeds failed: {failed:?}");
}

#[test]
#[ignore = "slow tier"]
fn every_saved_backup_of_a_directory_restores() {
    run(0, directory::sequence);
}

#[test]
#[ignore = "slow tier"]
fn every_saved_backup_of_a_cluster_restores() {
    run(1, |model| cluster::sequence(model, 1));
}

#[test]
#[ignore = "slow tier"]
fn every_saved_backup_of_a_sharded_cluster_restores() {
    run(2, |model| cluster::sequence(model, 2));
}
