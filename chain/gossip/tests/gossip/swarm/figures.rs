//! How fast news reaches a hundred nodes. `GOSSIP_SEEDS` sets the number of runs, and the figures are printed.

use rand::RngExt;
use tensor_gossip::crdt::Operation;
use tensor_gossip::members::{Event, State};
use tensor_gossip::repair::{self, Call, Replicator};
use tensor_gossip::store::Store;
use tensor_tests::tell;

use super::network::{Mode, Swarm};

const NODES: usize = 100;

/// A node's default timing: a push every 50 ms, and walks once a second.
const ROUND_SECONDS: f64 = 0.05;
const ROUNDS_BETWEEN_WALKS: usize = 20;

fn seeds() -> u64 {
    std::env::var("GOSSIP_SEEDS").map_or(3, |seeds| seeds.parse().unwrap())
}

/// The median and the maximum.
fn summarize(mut samples: Vec<f64>) -> (f64, f64) {
    samples.sort_by(f64::total_cmp);
    (samples[samples.len() / 2], samples[samples.len() - 1])
}

#[test]
fn all_learn_of_a_dead_node_and_no_healthy_one_fails_at_5_percent_loss() {
    let (mut delays, mut false_failures, mut refutations, mut node_days) = (Vec::new(), 0, 0, 0.0);
    for seed in 0..seeds() {
        let mut swarm = Swarm::new(NODES, seed);
        swarm.loss = 0.05;
        swarm.run(30.0);
        let (dead, death) = (swarm.rng.random_range(0..NODES), swarm.now);
        swarm.nodes[dead].mode = Mode::Stopped;
        swarm.run(30.0);

        let failures = swarm.changes().filter(|change| change.state == State::Failed);
        let (right, wrong): (Vec<_>, Vec<_>) =
            failures.partition(|change| change.subject == dead && change.time > death);
        false_failures += wrong.len();
        refutations += swarm.nodes.iter().map(|node| node.membership.statistics().refutations).sum::<u64>();
        node_days += (NODES - 1) as f64 * swarm.now.as_secs_f64() / 86_400.0;

        // A node that missed every rumour finds out by its own probe, within two cycles through the members.
        let mut known = right;
        while known.len() < NODES - 1 {
            assert!((swarm.now - death).as_secs() < 3 * NODES as u64, "seed {seed}: a node never found out");
            swarm.run(10.0);
            known = swarm
                .changes()
                .filter(|change| (change.subject, change.state) == (dead, State::Failed))
                .collect();
        }
        delays.push((known[known.len() - 1].time - death).as_secs_f64());
    }
    let (median, worst) = summarize(delays);
    tell(&format!(
        "{NODES} nodes, {} seeds, 5 % loss: all know of a dead node after {median:.1} s (median), {worst:.1} s (worst); \
         {false_failures} false failures and {refutations} refuted suspicions in {node_days:.1} node-days",
        seeds()
    ));
    assert!(median <= 12.0);
    assert!((false_failures as f64) < node_days, "the limit is one for each node and day");
}

#[test]
fn a_write_reaches_all_within_ten_rounds_at_5_percent_loss() {
    let rounds: Vec<_> = (0..seeds()).map(|seed| rounds_to_reach_all(seed) as f64).collect();
    let late = rounds.iter().filter(|rounds| **rounds >= 10.0).count() as u64;
    let (median, worst) = summarize(rounds);
    tell(&format!(
        "{NODES} nodes, {} seeds, 5 % loss: a write reaches all in {median} rounds (median), {worst} (worst); {late} took ten or more",
        seeds()
    ));
    assert!(100 * late <= seeds());
}

/// Writes at one node, and counts push rounds until every store has the write.
fn rounds_to_reach_all(seed: u64) -> usize {
    let mut swarm = Swarm::new(NODES, seed);
    swarm.loss = 0.05;
    let replicas: Vec<_> = (0..NODES).map(|index| replica(&mut swarm, index)).collect();
    swarm.events.clear();

    let (store, replicator) = &replicas[swarm.rng.random_range(0..NODES)];
    let delta = store.write("visits", Operation::Add(1), None, 0).unwrap().delta.unwrap();
    assert!(replicator.enqueue(store.epoch(), "visits", &delta));

    let mut rounds = 0;
    while replicas.iter().any(|(other, _)| other.root() != store.root()) {
        rounds += 1;
        assert!(rounds <= 10 * ROUNDS_BETWEEN_WALKS, "seed {seed}: the stores did not converge");
        for (node, (store, _)) in swarm.nodes.iter_mut().zip(&replicas) {
            node.membership.set_root(store.root());
        }
        swarm.run(ROUND_SECONDS);
        for (_, observer, event) in swarm.events.drain(..) {
            if let Event::Root { node, root } = event {
                replicas[observer].1.observe(node, root, None);
            }
        }
        // All nodes choose what to send before any receives, so a push travels one hop in each round.
        let mut calls = Vec::new();
        for (index, (store, replicator)) in replicas.iter().enumerate() {
            calls.extend(replicator.pushes(store).into_iter().map(|call| (index, call)));
            if (rounds + index).is_multiple_of(ROUNDS_BETWEEN_WALKS) {
                calls.extend(replicator.walks(store).into_iter().map(|call| (index, call)));
            }
        }
        for (from, call) in calls {
            exchange(&mut swarm, &replicas, from, call);
        }
    }
    rounds
}

fn replica(swarm: &mut Swarm, index: usize) -> (Store, Replicator) {
    let replicator = Replicator::new(repair::Config::default(), swarm.rng.random());
    let peers: Vec<_> = (0..NODES).filter(|other| *other != index).map(|other| swarm.id(other)).collect();
    replicator.set_peers(&peers);
    (Store::in_memory(swarm.rng.random()), replicator)
}

/// Carries a call and those that follow from it. Each request and each response may be lost.
fn exchange(swarm: &mut Swarm, replicas: &[(Store, Replicator)], from: usize, first: Call) {
    let (store, replicator) = &replicas[from];
    let mut next = Some(first);
    while let Some(call) = next {
        let (peer_store, peer) = &replicas[swarm.index(call.peer)];
        let arrives = !swarm.rng.random_bool(swarm.loss);
        let response = arrives.then(|| peer.respond(peer_store, swarm.id(from), &call.request, 0));
        let response = response.filter(|_| !swarm.rng.random_bool(swarm.loss));
        next = replicator.complete(store, call, response.as_deref(), 0);
    }
}
