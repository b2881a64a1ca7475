//! One voter has a damaged file. It recovers by itself, or names the damage and is replaced as the runbook says.

use tensor_chain::verify_files::check_genesis;
use tensor_chain::{VerifyDepth, verify_dir};
use tensor_client::Consistency;

use super::files::{self, Part};
use super::run::{Attempt, Run, require};

/// Whether the leader that got the victim's acknowledgements may still be in office.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Leader {
    MayBeTheSame,
    IsNew,
}

/// At worst the victim and a lagging voter are then the only majority, and only the third has every write.
pub fn to_a_stopped_voter(run: &mut Run) {
    let voters = run.leader_and_followers();
    let [victim, lagging, complete] = run.model.shuffled(voters);
    if !run.model.one_in(4) {
        run.stop(lagging);
        run.work();
    }

    let last_value = leave_a_trace(run, victim);

    let leader = run.model.pick(&[Leader::MayBeTheSame, Leader::IsNew, Leader::IsNew]);
    run.stop(victim);
    if leader == Leader::IsNew {
        run.stop(complete);
        run.stop(lagging);
    }

    let dir = &run.cluster.nodes[victim].dir;
    match run.model.pick(&[
        Part::RaftLog,
        Part::RaftLog,
        Part::RaftLog,
        Part::Blocks,
        Part::Index,
        Part::Other,
    ]) {
        Part::RaftLog => files::damage_raft_log(run.model, dir, &last_value),
        part => files::damage_any(run.model, dir, part),
    }
    run.damaged = Some(victim);

    // A start must not erase the evidence that the next one needs.
    if run.model.one_in(3) {
        run.restart(victim);
        run.stop(victim);
    }
    if !run.is_running(lagging) {
        run.restart(lagging);
    }
    run.restart(victim);

    if leader == Leader::IsNew {
        check_without_a_sound_majority(run, victim);
        run.restart(complete);
    }
    recover(run, victim, leader);
}

/// Only blocks and bases are scrubbed, so a running node need not notice damage to other files.
pub fn to_a_running_voter(run: &mut Run) {
    let voters = run.leader_and_followers();
    let victim = run.model.pick(&voters);
    run.await_caught_up(victim);

    run.note(format!("damage node {victim} while it runs"));
    files::damage_any(run.model, &run.cluster.nodes[victim].dir, Part::Blocks);
    run.damaged = Some(victim);
    run.probe();
    run.wait_until("the damage is repaired or reported", |run| {
        has_sound_blocks(run, victim).or_else(|_| reports_damage(run, victim))
    });

    // The other two are a sound majority, even if the victim leads.
    let write = run.draw_write();
    run.commit(write);

    run.stop(victim);
    run.restart(victim);
    recover(run, victim, Leader::MayBeTheSame);
}

/// Makes a write that the victim has in its Raft log and in its chain, and returns the value.
fn leave_a_trace(run: &mut Run, victim: usize) -> String {
    // Otherwise a pruning might purge the entry.
    run.await_caught_up(victim);

    let write = run.draw_write_of(400);
    let value = write.value.clone().unwrap();
    run.commit(write);

    // Only the status is asked. Other requests may flush the index, and the block is often to be the only evidence.
    run.wait_until("the victim has applied the write", |run| run.has_applied_all(victim));
    value
}

fn check_without_a_sound_majority(run: &mut Run, victim: usize) {
    run.wait_until("the victim serves or says why not", |run| {
        reports_damage(run, victim).or_else(|_| run.read(victim, Consistency::Linearizable))
    });
    run.probe();

    let write = run.draw_write();
    run.offer(write);
    assert!(!run.is_called_healthy(), "a voter is down");
}

fn recover(run: &mut Run, victim: usize, leader: Leader) {
    run.work();

    let needs_replacement = run.wait_until("the victim recovers or asks to be replaced", |run| {
        if !run.is_running(victim) {
            return Ok(true);
        }
        let checks = run.critical_checks(victim)?;
        if leader == Leader::MayBeTheSame && checks.iter().any(|name| name == "log_reverted") {
            return require(!run.is_called_healthy(), "the cluster is called healthy").map(|()| true);
        }

        require(checks.is_empty(), &checks.join(", "))?;
        run.has_caught_up(victim)?;
        run.read(victim, Consistency::Linearizable)?;
        has_sound_blocks(run, victim)?;
        Ok(false)
    });

    if needs_replacement {
        run.probe();
        replace(run, victim);
    }
    run.damaged = None;
}

fn replace(run: &mut Run, node: usize) {
    run.note(format!("replace node {node}"));
    let old_id = run.cluster.nodes[node].id.clone();
    run.wait_until("the old id is removed", |run| run.try_command(&["cluster", "remove", &old_id]));
    if run.is_running(node) {
        run.cluster.kill(node);
    }

    run.cluster.rejoin_empty(node);
    let new_id = run.cluster.nodes[node].id.clone();
    run.wait_until("the new id is promoted", |run| run.try_command(&["cluster", "promote", &new_id]));
}

/// A node that has exited has named its damage, or the sequence would have failed.
fn reports_damage(run: &Run, node: usize) -> Attempt {
    if !run.is_running(node) {
        return Ok(());
    }
    let checks = run.critical_checks(node)?;
    require(checks.iter().any(|name| name != "quorum_missing"), "no health check names it")
}

pub fn has_sound_blocks(run: &Run, node: usize) -> Attempt {
    let dir = &run.cluster.nodes[node].dir;
    check_genesis(dir)?;
    let report = verify_dir(dir, VerifyDepth::Links)?;
    require(report.height.0 >= run.oracle.height(), "its block log ends early")
}
