//! Tests that independently written stores converge.

mod cost;
mod network;
mod tree;

use std::assert_matches;

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use tensor_gossip::crdt::{Operation, Value, Vector};
use tensor_gossip::repair::{Config, Phase, Replicator};

use network::{NOW_MS, Network, id};

fn pattern(values: &[f32], citation: &str) -> Operation {
    let vector = Vector::round(values, None, None).unwrap();
    Operation::Pattern { vector, confidence: 0.5, citations: vec![citation.to_owned()] }
}

#[test]
fn random_writes_converge_despite_lost_requests_and_responses() {
    for seed in 0..10 {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let network = Network::new(5, seed);
        network.lose_percent(10);
        let mut total = 0;
        for step in 0..100_u8 {
            let (node, key) = (rng.next_u32() as usize % 5, rng.next_u32() % 4);
            match rng.next_u32() % 6 {
                0 => network.write(node, &format!("register{key}"), Operation::Set(vec![step; 600])),
                1 => network.write(node, &format!("log{key}"), Operation::Append(vec![step])),
                2 => network.write(node, &format!("pattern{key}"), pattern(&[1.0, step.into()], "c")),
                3 => network.write(node, &format!("log{key}"), Operation::Delete),
                4 => network.round(),
                _ => {
                    total += i128::from(step);
                    network.write(node, "total", Operation::Add(step.into()));
                }
            }
        }
        network.converge(20);
        assert_eq!(network.value(0, "total"), Some(Value::Counter(total)), "seed {seed}");
    }
}

#[test]
fn three_nodes_share_their_patterns_by_one_push_each() {
    let network = Network::new(3, 1);
    for node in 0..3 {
        network.write(node, &format!("p{node}"), pattern(&[1.0, node as f32], "c"));
        network.push(node);
    }
    assert!(network.converged());
    for node in &network.nodes {
        let statistics = node.replicator.statistics();
        assert_eq!((node.store.keys(), statistics.batches_sent, statistics.entries_merged), (3, 2, 2));
        assert_eq!(statistics.queue_depth, 0, "nothing is relayed if every peer got the push");
    }
}

#[test]
fn a_healing_passes_through_every_phase_and_loses_nothing() {
    let network = Network::new(2, 1);
    let (here, there) = (&network.nodes[0], &network.nodes[1]);
    // The peer has adopted a checkpoint that this node has only acknowledged.
    let checkpoint = there.store.propose();
    assert!(network.nodes.iter().all(|node| node.store.acknowledge(&checkpoint).unwrap()));
    there.store.adopt(&checkpoint).unwrap();
    here.replicator.set_reachable(id(1), false, NOW_MS - 500);
    for (node, values) in [(0, [1.0, 0.0]), (1, [0.0, 1.0])] {
        network.write(node, "count", Operation::Add(5));
        network.write(node, "shape", pattern(&values, &format!("from {node}")));
    }
    assert!(here.replicator.pushes(&here.store).is_empty() && here.replicator.walks(&here.store).is_empty());

    here.replicator.set_reachable(id(1), true, NOW_MS - 40);
    let mut phases = Vec::new();
    let mut next = here.replicator.walks(&here.store).pop();
    while let Some(call) = next {
        phases.extend(here.replicator.phase());
        // A write during the walk keeps the roots apart to its end.
        network.write(0, "busy", Operation::Add(1));
        next = network.deliver(0, call);
    }
    assert_eq!(phases.iter().filter(|&&phase| phase == Phase::HealDetection).count(), 3);
    phases.dedup();
    assert_eq!(
        phases.iter().map(|phase| phase.name()).collect::<Vec<_>>().join(" "),
        "heal_detection view_exchange membership_reconciliation data_reconciliation transaction_reconciliation finalization"
    );
    let healing = &here.replicator.healings()[0];
    assert_eq!(
        (healing.phase, healing.duration_ms, healing.entries_received),
        (Phase::Completed, Some(40), 2)
    );
    let statistics = here.replicator.statistics();
    assert_eq!((statistics.healings_completed, statistics.conflicts_found), (1, 1));
    for node in 0..2 {
        assert_eq!(network.value(node, "count"), Some(Value::Counter(10)));
        let shape = network.nodes[node].store.get("shape").unwrap().pattern().unwrap();
        assert!(shape.has_conflict());
        assert_eq!(shape.citations, ["from 0", "from 1"]);
    }
}

#[test]
fn pushes_alone_bring_a_write_to_a_hundred_nodes_within_eight_rounds() {
    for seed in 0..3 {
        let network = Network::new(100, seed);
        network.write(0, "k", Operation::Add(1));
        (0..8).for_each(|_| network.push_round());
        assert!(network.converged(), "seed {seed}");
    }
}

#[test]
fn a_full_queue_leaves_writes_to_the_walk() {
    let mut network = Network::new(2, 1);
    let mut config = Config::default();
    (config.queue_entries, config.batch_entries) = (10, 4);
    network.nodes[0].replicator = Replicator::new(config, 1);
    network.nodes[0].replicator.set_peers(&[id(1)]);
    (0..25).for_each(|n| network.write(0, &format!("k{n}"), Operation::Add(1)));
    network.push(0);
    let statistics = network.nodes[0].replicator.statistics();
    assert_eq!(
        (statistics.peak_queue_depth, statistics.queue_overflows, statistics.batches_sent),
        (10, 15, 3)
    );
    assert_eq!(network.nodes[1].store.keys(), 10);
    network.walk(1, 0);
    assert!(network.converged());
}

#[test]
fn there_is_one_walk_for_each_peer() {
    let network = Network::new(2, 1);
    let node = &network.nodes[0];
    let call = node.replicator.walk(&node.store, id(1)).unwrap();
    assert!(
        node.replicator.walk(&node.store, id(1)).is_none() && node.replicator.walks(&node.store).is_empty()
    );
    assert!(node.replicator.complete(&node.store, call, None, NOW_MS).is_none());
    assert_eq!(node.replicator.completed_walks(id(1)), 0);
    network.walk(0, 1);
    assert_eq!(node.replicator.completed_walks(id(1)), 1);
    assert!(node.replicator.in_sync(&node.store, id(1)));
}

#[test]
fn a_timestamp_far_ahead_is_refused_and_the_rest_is_repaired() {
    for (from, to) in [(0, 1), (1, 0)] {
        let network = Network::new(2, 1);
        network.write(0, "now", Operation::Add(1));
        network.nodes[0].store.write("later", Operation::Set(vec![1]), None, NOW_MS + 3_600_000).unwrap();
        network.walk(from, to);
        assert_eq!((network.value(1, "now"), network.value(1, "later")), (Some(Value::Counter(1)), None));
        assert_eq!(network.nodes[1].replicator.statistics().entries_refused, 1);
        assert_eq!(network.nodes[from].replicator.completed_walks(id(to)), 0);
    }
}

#[test]
fn a_store_that_missed_a_checkpoint_brings_nothing_back() {
    for (from, to) in [(0, 1), (1, 0)] {
        let network = Network::new(2, 1);
        network.write(1, "deleted", Operation::Add(1));
        network.write(1, "kept", Operation::Add(1));
        network.walk(1, 0);
        network.write(0, "deleted", Operation::Delete);
        let ahead = &network.nodes[0].store;
        let checkpoint = ahead.propose();
        assert!(ahead.acknowledge(&checkpoint).unwrap());
        ahead.adopt(&checkpoint).unwrap();
        network.write(1, "new", Operation::Add(1));

        network.walk(from, to);
        network.push(1);
        assert!(network.converged());
        let live = ["deleted", "kept", "new"].map(|key| network.value(0, key).is_some());
        assert_eq!(live, [false, true, true]);
    }
}

#[test]
fn a_log_larger_than_a_frame_is_repaired() {
    let network = Network::new(7, 1);
    for node in 0..6 {
        (0..15).for_each(|_| network.write(node, "log", Operation::Append(vec![0; 64 << 10])));
    }
    (1..6).for_each(|node| network.walk(0, node));
    network.walk(6, 0);
    network.walk(0, 1);
    for node in [1, 6] {
        assert_matches!(network.value(node, "log"), Some(Value::Log(items)) if items.len() == 90);
    }
}
