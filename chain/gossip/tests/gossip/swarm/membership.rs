//! What nodes report while others stop, move, leave and are cut off.

use std::time::Duration;

use tensor_gossip::members::State::{Failed, Healthy, Left, Suspect};
use tensor_gossip::members::{Event, Membership, Partition};

use super::network::{Mode, Swarm};

/// Runs a scenario on ten seeds. Whatever happens in it, no node may refuse a packet of another.
fn on_each_seed(nodes: usize, scenario: impl Fn(&mut Swarm)) {
    for seed in 0..10 {
        let mut swarm = Swarm::new(nodes, seed);
        swarm.run(3.0);
        scenario(&mut swarm);
        assert!(swarm.nodes.iter().all(|node| node.membership.statistics().refused_packets == 0));
    }
}

#[track_caller]
fn assert_all_healthy(swarm: &Swarm) {
    for node in &swarm.nodes {
        let view = node.membership.view();
        assert!(view.members.iter().all(|member| member.state == Healthy), "{view:?}");
        assert_eq!(view.partition, Partition::QuorumReachable);
    }
}

fn partitions(swarm: &Swarm) -> Vec<Partition> {
    swarm.nodes.iter().map(|node| node.membership.view().partition).collect()
}

#[test]
fn probes_carry_the_root_and_measure_the_round_trip() {
    on_each_seed(3, |swarm| {
        swarm.nodes[1].membership.set_root([9; 32]);
        swarm.run(5.0);
        let member = swarm.member(0, 1);
        assert_eq!(member.root, Some([9; 32]));
        assert!((Duration::from_millis(2)..=Duration::from_millis(10)).contains(&member.rtt.unwrap()));
        let heard = Event::Root { node: member.node, root: [9; 32] };
        assert!(swarm.events.iter().any(|(_, observer, event)| *observer == 0 && *event == heard));
        assert_eq!(swarm.changes().count(), 0);
    });
}

#[test]
fn a_stopped_node_is_suspect_then_failed_and_healthy_when_resumed() {
    on_each_seed(3, |swarm| {
        swarm.nodes[2].mode = Mode::Stopped;
        swarm.run(12.0);
        assert_eq!(swarm.member(0, 2).state, Failed);
        swarm.resume(2);
        swarm.run(3.0);
        for observer in 0..2 {
            assert_eq!(swarm.history(observer, 2), [Suspect, Failed, Healthy]);
            assert_eq!(swarm.history(2, observer), [], "the stopped node blames another");
        }
        assert!(swarm.member(0, 2).incarnation > 0);
    });
}

#[test]
fn a_suspect_refutes_and_stretches_its_timers_for_a_while() {
    on_each_seed(3, |swarm| {
        swarm.nodes[2].mode = Mode::Stopped;
        while swarm.member(0, 2).state == Healthy {
            swarm.run(0.1);
        }
        swarm.resume(2);
        assert_eq!(swarm.nodes[2].membership.statistics().slowness, 1);
        swarm.run(20.0);
        assert_eq!(swarm.history(0, 2), [Suspect, Healthy]);
        let statistics = swarm.nodes[2].membership.statistics();
        assert_eq!((statistics.refutations, statistics.slowness), (1, 0));
    });
}

#[test]
fn time_in_which_a_node_was_stalled_does_not_count_against_a_suspect() {
    on_each_seed(2, |swarm| {
        swarm.nodes[1].mode = Mode::Stopped;
        swarm.run(2.5);
        swarm.nodes[0].mode = Mode::Stopped;
        swarm.run(60.0);
        swarm.resume(0);
        assert_eq!(swarm.history(0, 1), [Suspect]);
        swarm.run(10.0);
        assert_eq!(swarm.history(0, 1), [Suspect, Failed]);
    });
}

#[test]
fn indirect_probes_bridge_a_broken_link() {
    on_each_seed(3, |swarm| {
        swarm.broken_link = Some([0, 1]);
        swarm.run(30.0);
        assert_eq!(swarm.changes().count(), 0);
    });
}

#[test]
fn each_side_of_a_partition_knows_whether_it_has_a_quorum() {
    use Partition::{QuorumLost, QuorumReachable, Stalemate};
    on_each_seed(4, |swarm| {
        swarm.nodes[0].side = 1;
        swarm.run(20.0);
        assert_eq!(partitions(swarm), [QuorumLost, QuorumReachable, QuorumReachable, QuorumReachable]);
        swarm.nodes[1].side = 1;
        swarm.run(30.0);
        assert_eq!(partitions(swarm), [Stalemate; 4]);
        swarm.roster[0].1 = false;
        swarm.publish_roster();
        assert_eq!(partitions(swarm), [QuorumLost, QuorumLost, QuorumReachable, QuorumReachable]);
    });
}

#[test]
fn a_partition_heals_without_a_failure_within_either_side() {
    on_each_seed(7, |swarm| {
        (0..3).for_each(|index| swarm.nodes[index].side = 1);
        swarm.run(30.0);
        assert_eq!((swarm.member(0, 6).state, swarm.member(6, 0).state), (Failed, Failed));
        (0..3).for_each(|index| swarm.nodes[index].side = 0);
        swarm.run(10.0);
        assert_all_healthy(swarm);
        let mut failures = swarm.changes().filter(|change| change.state == Failed);
        assert!(failures.all(|change| (change.observer < 3) != (change.subject < 3)));
    });
}

#[test]
fn a_node_that_leaves_is_never_suspected_and_can_come_back() {
    on_each_seed(5, |swarm| {
        swarm.broken_link = Some([0, 4]);
        swarm.with(4, Membership::leave);
        swarm.run(20.0);
        swarm.restart(4);
        swarm.run(5.0);
        assert_eq!(swarm.history(0, 4), [Left, Healthy]);
        assert_all_healthy(swarm);
    });
}

#[test]
fn a_restarted_node_continues_above_its_old_incarnation() {
    on_each_seed(3, |swarm| {
        for _ in 0..3 {
            let before = swarm.member(0, 2).incarnation;
            swarm.nodes[2].mode = Mode::Stopped;
            swarm.run(12.0);
            swarm.restart(2);
            swarm.run(3.0);
            assert_all_healthy(swarm);
            assert!(swarm.member(0, 2).incarnation > before);
            assert_eq!(swarm.member(0, 2).incarnation, swarm.member(2, 2).incarnation);
        }
    });
}

#[test]
fn a_move_is_relayed_until_the_roster_agrees() {
    on_each_seed(5, |swarm| {
        let original = swarm.nodes[4].peer.clone();
        swarm.broken_link = Some([0, 4]);
        swarm.nodes[4].peer.peer_address = "elsewhere:1".to_owned();
        let moved = swarm.nodes[4].peer.clone();
        swarm.restart(4);
        swarm.run(2.0);
        let announced = Event::Moved(moved.clone());
        assert!(swarm.events.iter().any(|(_, observer, event)| *observer == 0 && *event == announced));

        // An operator's later choice stands, even if it is the address that the move replaced.
        for listed in [moved, original] {
            swarm.roster[4].0 = listed;
            swarm.publish_roster();
            swarm.run(2.0);
        }
        swarm.events.clear();
        swarm.restart(1);
        swarm.run(10.0);
        assert!(!swarm.events.iter().any(|(.., event)| matches!(event, Event::Moved(_))));
    });
}

#[test]
fn a_removed_member_is_forgotten_and_can_be_added_again() {
    on_each_seed(4, |swarm| {
        let removed = swarm.roster.pop().unwrap();
        swarm.publish_roster();
        swarm.nodes[3].mode = Mode::Stopped;
        swarm.run(15.0);
        assert_eq!(swarm.nodes[0].membership.view().members.len(), 3);
        assert_eq!(swarm.changes().count(), 0);
        swarm.roster.push(removed);
        swarm.publish_roster();
        swarm.run(15.0);
        assert_eq!(swarm.history(0, 3), [Suspect, Failed]);
    });
}

#[test]
fn all_recover_from_heavy_loss_and_random_restarts() {
    use rand::RngExt;
    on_each_seed(5, |swarm| {
        swarm.loss = 0.5;
        for _ in 0..10 {
            let index = swarm.rng.random_range(0..5);
            if swarm.rng.random() {
                swarm.with(index, Membership::leave);
            }
            swarm.restart(index);
            swarm.run(4.0);
        }
        swarm.loss = 0.0;
        swarm.run(30.0);
        assert_all_healthy(swarm);
    });
}
