//! How fast news reaches a hundred nodes. `GOSSIP_SEEDS` sets the number of runs, and the figures are printed.

use rand::RngExt;
use tensor_gossip::members::State;
use tensor_tests::tell;

use super::network::{Mode, Swarm};

const NODES: usize = 100;

fn seeds() -> u64 {
    std::env::var("GOSSIP_SEEDS").map_or(3, |seeds| seeds.parse().expect("GOSSIP_SEEDS must be a number"))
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
