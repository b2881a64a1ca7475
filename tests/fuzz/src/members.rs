//! The check and the seeds of the target `members`.

use std::sync::Arc;
use std::time::Duration;

use tensor_chain::Identity;
use tensor_cluster::api::Peer;
use tensor_gossip::members::{Config, Membership};

/// A packet from one of three members to another, who then runs its timers.
pub fn members(bytes: &[u8]) -> bool {
    let mut receiver = member(0, "listed");
    receiver.receive(Duration::ZERO, peer(1, "listed").node, bytes);
    for _ in 0..10 {
        receiver.tick(receiver.next_tick());
    }
    receiver.statistics().refused_packets == 0
}

/// What a member sends when it moves, gets no answers, and leaves.
pub fn seeds() -> Vec<Vec<u8>> {
    let mut sender = member(1, "moved");
    for _ in 0..30 {
        sender.tick(sender.next_tick());
    }
    sender.leave(sender.next_tick());
    let receiver = peer(0, "listed").node;
    sender.take_packets().into_iter().filter(|(to, _)| *to == receiver).map(|(_, packet)| packet).collect()
}

fn member(index: u8, host: &str) -> Membership {
    let identity = Arc::new(Identity::from_bytes(&[index; 32]));
    let mut member = Membership::new(identity, peer(index, host), Config::default(), 1, Duration::ZERO);
    member.set_roster(Duration::ZERO, (0..3).map(|index| (peer(index, "listed"), true)));
    member
}

fn peer(index: u8, host: &str) -> Peer {
    let node = Identity::from_bytes(&[index; 32]).node_id();
    Peer { node, peer_address: format!("{host}:1"), http_address: format!("{host}:2") }
}
