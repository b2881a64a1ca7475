//! The runbook's last resort: the live data is saved from the only running voter, whose history is damaged.

use std::fs;

use tensor_client::Consistency;

use super::damage::has_sound_blocks;
use super::files::{Location, Part, locate};
use super::oracle::Write;
use super::run::{Run, setup};
use crate::process::Cluster;
use crate::retention::flip;

pub fn from_a_damaged_survivor(run: &mut Run) {
    let voters = run.leader_and_followers();
    let [survivor, lost @ ..] = run.model.shuffled(voters);
    let old_value = write_and_overwrite(run);
    for node in voters {
        run.await_caught_up(node);
    }
    for node in lost {
        run.stop(node);
    }

    let Location { file, offset } =
        locate(&run.cluster.nodes[survivor].dir, Part::Blocks, &old_value).unwrap();
    run.note(format!("flip byte {offset} of {}, in an overwritten value", file.display()));
    flip(&file, offset);
    assert!(!run.is_called_healthy(), "two voters are down");

    check_backup(run);
    check_export(run);

    // The others come back after all, so that the sequence can go on.
    for node in lost {
        run.restart(node);
    }
    run.wait_until("the survivor is repaired", |run| has_sound_blocks(run, survivor));
}

/// Returns the value that is now history. Its block has no addition, which could be the live value of the sum.
fn write_and_overwrite(run: &mut Run) -> String {
    let first = Write { has_addition: false, ..run.draw_write_of(400) };
    let second = Write { key: first.key.clone(), ..run.draw_write() };
    let old_value = first.value.clone().unwrap();

    run.commit(first);
    run.commit(second);
    old_value
}

fn check_backup(run: &mut Run) {
    let backup = run.model.new_path("rescued") + run.model.pick(&["", "/"]);
    run.note(format!("save {backup} and restore it"));
    run.try_command(&["snapshot", "save", &backup, "--stale"]).unwrap();

    let restored = Cluster::restored(backup.as_ref(), setup());
    run.wait_until("the restored cluster has every write", |run| {
        Ok(run.oracle.read(&restored.endpoint(0), Consistency::Linearizable)?)
    });
}

fn check_export(run: &mut Run) {
    let table = run.model.new_path("state") + ".jsonl";
    run.note("export the state");
    run.try_command(&["export", "state", "--stale", "--out", &table]).unwrap();
    assert_eq!(fs::read_to_string(table).unwrap().lines().count(), run.oracle.key_count());
}
