//! The life of a cluster: nodes join, are promoted, replaced and removed while clients write through all of them.
//!
//! The short tests take one step each. The long one takes all of them, in a seeded order of faults.

mod steps;
mod writers;

use tensor_tests::faults::iterations;

use crate::http::send;
use crate::process::await_that;
use steps::Life;

#[test]
#[ignore = "slow tier"]
fn a_node_that_joins_by_snapshot_writes_to_the_right_shards() {
    let mut life = Life::of(1, 3, false);
    life.purge_logs();
    life.join();
    let replayed = life.checks("entries_since_snapshot");
    assert!(replayed.iter().all(|&entries| entries < 1_000.0), "it has joined by log: {replayed:?}");
    life.finish();
}

#[test]
#[ignore = "slow tier"]
fn a_node_joins_shards_that_were_pruned() {
    let mut life = Life::of(1, 3, false);
    life.prune();
    let node = life.join();
    life.prune();
    life.promote(node);
    life.finish();
}

#[test]
#[ignore = "slow tier"]
fn a_node_joins_by_log_after_the_first_one_is_gone() {
    let mut life = Life::of(3, 1, false);
    life.retire(0);
    life.voters.remove(0);
    let remove = ["cluster", "remove", &life.id(0)];
    await_that("the first node is removed", || life.run(&remove).is_ok());
    life.join();
    life.finish();
}

/// LIFE_PROMOTIONS says how often.
#[test]
#[ignore = "slow tier"]
fn a_promotion_that_stalls_ends_complete() {
    let mut life = Life::of(2, 1, true);
    let node = life.join();
    for turn in 0..iterations("LIFE_PROMOTIONS", 2) {
        if turn > 0 {
            let (id, peer) = (life.id(node), life.cluster.network.advertised(node).unwrap());
            life.voters.pop();
            life.run(&["cluster", "remove", &id]).unwrap();
            life.run(&["cluster", "add-learner", &id, &peer, &life.cluster.nodes[node].http]).unwrap();
            life.await_healthy();
        }
        let mut promoted = Ok(());
        match turn % 2 {
            0 => promoted = life.promote_slowly(node),
            _ => life.promote(node),
        }
        // Half done, the change would still need both of the old voters.
        life.check_redundancy(&life.voters_but(&[life.cluster.leader(), node])[..1]);
        promoted.unwrap();
    }
    life.finish();
}

#[test]
#[ignore = "slow tier"]
fn a_refused_removal_moves_no_replica() {
    let mut life = Life::of(3, 3, false);
    life.try_unsafe_removal();
    life.finish();
}

#[test]
#[ignore = "slow tier"]
fn a_connected_majority_replaces_a_leader_that_one_of_them_still_hears() {
    let mut life = Life::of(5, 1, true);
    life.partition_partly();
    life.finish();
}

#[test]
#[ignore = "slow tier"]
fn a_removal_succeeds_through_any_node_and_again_but_not_for_a_stranger() {
    let mut life = Life::of(4, 1, false);
    let leader = life.cluster.leader();
    life.voters = life.voters_but(&[leader]);
    let id = life.id(leader);
    for name in [&id[..], &id[..], &id[..12]] {
        life.run(&["cluster", "remove", name]).unwrap();
    }
    life.retire(leader);
    let follower = life.voters_but(&[life.cluster.leader()])[0];
    life.run_through(&[follower], &["cluster", "remove", &life.id(follower)]).unwrap();
    life.voters = life.voters_but(&[follower]);
    for change in ["remove", "promote"] {
        let said = life.run(&["cluster", change, &"ab".repeat(32)]).unwrap_err();
        assert!(said.contains("is not a member"), "{said}");
    }
    await_that("the removed node says so", || {
        let said = life.run_through(&[follower], &["cluster", "status"]).err().unwrap_or_default();
        said.contains("has been removed") && !said.contains("restart the nodes")
    });
    for path in ["/readyz", "/v1/shards", "/v1/members", "/v1/kv/key"] {
        let (status, body) = send(&life.cluster.nodes[follower].http, "GET", path, &[], "");
        assert!(status == 503 && body.to_string().contains("has been removed"), "{path}: {status} {body}");
    }
    life.run_through(&[follower, life.voters[0]], &["cluster", "remove", &life.id(follower)[..12]]).unwrap();
    life.finish();
}

#[test]
#[ignore = "slow tier"]
fn a_new_leader_keeps_the_wait_between_changes_of_voters() {
    let mut life = Life::of(3, 1, false);
    let (node, heir) = (life.join(), life.voters[2]);
    await_that("the last voter leads", || {
        life.run(&["cluster", "transfer", &life.id(heir)]).is_ok() && life.cluster.leader() == heir
    });
    let said = life.run(&["cluster", "promote", &life.id(node)]).unwrap_err();
    assert!(said.contains("retry in"), "{said}");
}

#[test]
#[ignore = "slow tier"]
fn a_shard_that_has_lost_a_voter_is_degraded() {
    let mut life = Life::of(3, 2, false);
    assert_eq!(life.checks("shards_degraded"), [0.0; 3]);
    life.cluster.kill(2);
    await_that("both shards are degraded", || life.checks("shards_degraded").iter().sum::<f64>() >= 2.0);
}

/// Grows a cluster from one node to `size` voters, and replaces each of them `rounds` times, or LIFE_ROUNDS.
fn live(size: usize, shards: u16, rounds: u32, prunes: bool) {
    let mut life = Life::of(1, shards, true);
    while life.voters.len() < size {
        let node = life.join();
        life.promote(node);
        if life.voters.len() >= 3 {
            life.check_redundancy(&life.voters);
        }
    }
    for turn in 0..size * iterations("LIFE_ROUNDS", rounds) as usize {
        // The nodes before this join by log, and all later ones by snapshot.
        if turn == 2 {
            life.purge_logs();
        }
        match turn % 3 {
            0 => life.try_unsafe_removal(),
            1 if size >= 5 => life.partition_partly(),
            _ => life.partition_one_way(),
        }
        if prunes {
            life.prune();
        }
        life.kill_and_restart_one();
        let (old, new) = (life.voters[0], life.join());
        life.advance_clock();
        life.promote(new);
        life.kill_and_restart_one();
        life.set_back_clock();
        life.remove(old);
        life.correct_clocks();
        life.retire(old);
        life.check_redundancy(&life.voters);
    }
    life.finish();
}

#[test]
#[ignore = "runs in the full checks"]
fn every_node_of_three_without_shards_is_replaced() {
    live(3, 1, 1, false);
}

#[test]
#[ignore = "runs in the full checks"]
fn every_node_of_five_with_shards_is_replaced_twice() {
    live(5, 3, 2, false);
}

#[test]
#[ignore = "runs in the full checks"]
fn every_node_of_three_with_shards_is_replaced_while_they_are_pruned() {
    live(3, 3, 1, true);
}
