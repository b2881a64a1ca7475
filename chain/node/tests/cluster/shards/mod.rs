//! A sharded cluster runs a bank while its nodes are killed, cut off, added and removed.

mod bank;
mod operator;
mod ordering;
mod upgrade;

use std::time::Duration;

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use serde_json::Value;
use tensor_client::wire::ShardInfo;
use tensor_tests::faults::iterations;

use crate::operations::get;
use crate::process::{Cluster, Setup, await_that, client, seed, tensorchain};
use bank::Bank;

const SHARDS: u16 = 3;

/// Each way to kill is taken in turn. SHARD_KILLS says how many processes die in all.
#[test]
#[ignore = "slow tier"]
fn kill_9_loses_halves_and_doubles_no_transfer() {
    let mut random = ChaCha8Rng::seed_from_u64(seed());
    let mut cluster = sharded(false);
    let bank = Bank::open(&cluster, &mut random);
    let (kills, mut killed, mut turn) = (iterations("SHARD_KILLS", 4), 0, 0);
    while killed < kills {
        bank.await_transfers(random.next_u32() as usize % 4 + 1);
        let one = random.next_u32() as usize % 3;
        let victims: Vec<usize> = match turn % 4 {
            0 => vec![leader_of(&cluster, one)],
            1 => vec![one, (one + 1) % 3, (one + 2) % 3],
            2 => vec![one, (one + 1) % 3],
            _ => vec![one],
        };
        victims.iter().for_each(|&node| cluster.kill(node));
        if victims.len() == 1 {
            bank.await_transfers(2);
        }
        if turn % 4 >= 2 {
            cluster.start_and_kill(victims[0], Duration::from_millis(u64::from(random.next_u32() % 400)));
            killed += 1;
        }
        victims.iter().for_each(|&node| cluster.start(node));
        killed += victims.len() as u32;
        turn += 1;
    }
    bank.await_transfers(2);
    bank.close(&cluster);

    cluster.terminate(0);
    let output =
        tensorchain(&["verify", "--full", "--output", "json"]).arg(&cluster.nodes[0].dir).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    let verified: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert!(verified["transactions"]["compared"].as_u64().unwrap() > 0, "{verified}");
}

/// Transactions are in doubt whenever a node dies, and the horizon passes their prepares.
#[test]
#[ignore = "slow tier"]
fn pruning_loses_halves_and_doubles_no_transfer() {
    let mut random = ChaCha8Rng::seed_from_u64(seed());
    let mut cluster = sharded(false);
    let bank = Bank::open(&cluster, &mut random);
    for turn in 0..iterations("SHARD_KILLS", 3) as usize {
        bank.await_transfers(3);
        let victim = leader_of(&cluster, turn % 3);
        cluster.kill(victim);
        await_that("every shard is pruned", || cluster.try_run(&["prune", "--before", "2999-01-01"]).is_ok());
        bank.await_transfers(2);
        cluster.start(victim);
    }
    bank.await_transfers(2);
    bank.close(&cluster);

    cluster.terminate(0);
    let output = tensorchain(&["verify", "--full"]).arg(&cluster.nodes[0].dir).output().unwrap();
    let said = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success() && said.contains("started from the base"), "{output:?}");
}

/// The leader of a shard is cut off, in both directions or in one. SHARD_PARTITIONS says how often.
#[test]
#[ignore = "runs in the full checks"]
fn partitions_lose_halve_and_double_no_transfer() {
    let mut random = ChaCha8Rng::seed_from_u64(seed());
    let cluster = sharded(true);
    let bank = Bank::open(&cluster, &mut random);
    for turn in 0..iterations("SHARD_PARTITIONS", 3) {
        bank.await_transfers(2);
        let one = leader_of(&cluster, random.next_u32() as usize % 3);
        let others = [(one + 1) % 3, (one + 2) % 3];
        if turn % 3 != 1 {
            cluster.network.cut(others.map(|other| (one, other)));
        }
        if turn % 3 != 2 {
            cluster.network.cut(others.map(|other| (other, one)));
        }
        bank.await_transfers(2);
        cluster.network.heal();
    }
    bank.await_transfers(2);
    bank.close(&cluster);
}

/// SHARD_JOINS says how many nodes join, one after the other.
#[test]
#[ignore = "runs in the full checks"]
fn a_node_joins_and_takes_over_replicas_under_load() {
    let mut random = ChaCha8Rng::seed_from_u64(seed());
    let mut cluster = sharded(false);
    let bank = Bank::open(&cluster, &mut random);
    for _ in 0..iterations("SHARD_JOINS", 1) {
        bank.await_transfers(2);
        let node = cluster.join();
        let id = cluster.nodes[node].id.clone();
        await_that("the node is promoted", || {
            cluster.try_run(&["cluster", "promote", &id, "--force"]).is_ok()
        });
        cluster.run(&["cluster", "rebalance"]);
        await_placement(&cluster);
    }
    // Placement depends on the nodes' random ids, and may have passed the new node over. Without node 0 it cannot.
    let leaving = cluster.nodes[0].id.clone();
    // On a busy machine a request can time out, and then says to repeat it or that its outcome is unknown.
    await_that("node 0 is removed", || {
        let is_gone = |first: &ShardInfo| !first.voters.contains(&leaving);
        cluster.try_run(&["cluster", "remove", &leaving]).is_ok()
            || is_gone(&await_shards(&cluster, "the shards are listed", |_| true)[0])
    });
    let shards = await_placement(&cluster);
    assert!(shards.iter().all(|shard| !shard.voters.contains(&leaving)), "{shards:?}");
    cluster.kill(0);
    bank.await_transfers(2);
    bank.close(&cluster);
}

#[test]
#[ignore = "slow tier"]
fn a_node_that_has_lost_the_log_of_one_shard_is_not_ready() {
    // With two voters, the leader has nobody to hand over to, so the report stays.
    let mut cluster = Cluster::initialized_with(&["--shards", &SHARDS.to_string()], 2, Setup::default());
    await_voters(&cluster, 2);
    // The leader that promoted the last voter is about to hand over, and only the leader that saw an acknowledgement
    // can miss it. A restart ends that intention.
    let first = leader_of(&cluster, 2);
    cluster.terminate(first);
    cluster.start(first);
    // The key is in shard 2.
    cluster.run(&["put", "alice", "100"]);
    let leader = leader_of(&cluster, 2);
    let reverted = 1 - leader;
    let ask = |cluster: &Cluster, command: &[&str]| {
        tensorchain(command).args(["--endpoint", &cluster.endpoint(reverted)]).output().unwrap()
    };
    assert!(ask(&cluster, &["get", "alice"]).status.success());
    cluster.terminate(reverted);
    std::fs::remove_dir_all(cluster.nodes[reverted].dir.join("shards/2")).unwrap();
    cluster.start(reverted);
    let reports = |node: usize, line: &str| get(&cluster.nodes[node].http, "/metrics").contains(line);
    await_that("both ends report it", || {
        reports(reverted, "\ntensorchain_raft_log_reverted 1")
            && reports(leader, "\ntensorchain_raft_members_reverted 1")
    });
    // `ready` waits only a second for its answer, which a busy machine can miss.
    await_that("the node is not ready, and names the remedy", || {
        let ready = ask(&cluster, &["ready"]);
        assert!(!ready.status.success(), "{ready:?}");
        String::from_utf8_lossy(&ready.stderr).contains("cluster remove")
    });
}

/// Three nodes that all vote in every shard.
fn sharded(proxied: bool) -> Cluster {
    // The longest wait for locks that nodes allow. On a busy machine, a queue of debug builds can outlast the default.
    let env = vec![("TENSORCHAIN_TRANSACTION_TIMEOUT_MS", "10000")];
    let setup = Setup { env, proxied, ..Setup::default() };
    let cluster = Cluster::initialized_with(&["--shards", &SHARDS.to_string()], 3, setup);
    await_placement(&cluster);
    cluster
}

/// Waits until each shard has its three voters, and no other member has its files.
pub fn await_placement(cluster: &Cluster) -> Vec<ShardInfo> {
    let shards = await_voters(cluster, 3);
    await_that("replicas that have moved are deleted", || {
        let members = cluster
            .nodes
            .iter()
            .filter(|node| shards[0].voters.contains(&node.id) || shards[0].learners.contains(&node.id));
        members.into_iter().all(|node| {
            let has_files = |shard: &ShardInfo| node.dir.join(format!("shards/{}", shard.shard)).exists();
            shards[1..].iter().all(|shard| has_files(shard) == shard.voters.contains(&node.id))
        })
    });
    shards
}

/// Waits until no replica moves, and each shard has at least this many voters.
pub fn await_voters(cluster: &Cluster, count: usize) -> Vec<ShardInfo> {
    await_shards(cluster, "every shard has its voters", |shard| {
        shard.is_settled() && shard.voters.len() >= count
    })
}

pub fn leader_of(cluster: &Cluster, shard: usize) -> usize {
    let shards = await_shards(cluster, "every shard has a leader", |shard| shard.leader.is_some());
    cluster.nodes.iter().position(|node| Some(&node.id) == shards[shard].leader.as_ref()).unwrap()
}

fn await_shards(cluster: &Cluster, what: &str, holds: impl Fn(&ShardInfo) -> bool) -> Vec<ShardInfo> {
    // The last node is never removed.
    let node = client(&[cluster.endpoint(cluster.nodes.len() - 1)]);
    let mut shards = Vec::new();
    await_that(what, || {
        shards = node.wait(node.client().shards()).map(|map| map.shards).unwrap_or_default();
        shards.len() > 1 && shards.iter().all(&holds)
    });
    shards
}
