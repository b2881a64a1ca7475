//! Single packets, including ones that no correct node sends. Whole clusters are in `tests/gossip/swarm`.

use std::sync::Arc;
use std::time::Duration;

use foca::Message;
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::{Index, select};
use proptest::test_runner::RngSeed;
use tensor_chain::encoding::{Decode, Encode};
use tensor_chain::{Identity, NodeId};
use tensor_cluster::api::Peer;
use tensor_tests::allocation::peak_bytes;

use super::packet::{Packet, Update, header};
use super::record::{Id, MAX_INCARNATION, Record, Status, hash_addresses};
use super::{Config, ConfigError, Event, Membership, State};

const NOW: Duration = Duration::ZERO;

fn identity(index: u8) -> Identity {
    Identity::from_bytes(&[index; 32])
}

fn node(index: u8) -> NodeId {
    identity(index).node_id()
}

fn id(index: u8, incarnation: u64) -> Id {
    Id { node: node(index), incarnation }
}

fn peer(index: u8, host: &str) -> Peer {
    Peer { node: node(index), peer_address: format!("{host}:1"), http_address: format!("{host}:2") }
}

/// Node 0 of three.
fn receiver() -> Membership {
    let mut membership = Membership::new(Arc::new(identity(0)), peer(0, "old"), Config::default(), 1, NOW);
    membership.set_roster(NOW, (0..3).map(|index| (peer(index, "old"), true)));
    membership
}

/// A packet from node 1 to node 0.
fn packet(suspects: &[Id], records: &[Record]) -> Packet {
    Packet {
        header: header(id(1, 0), id(0, 0), Message::Gossip),
        doubts_receiver: false,
        root: [7; 32],
        updates: suspects.iter().map(|id| Update::new(*id, 0, foca::State::Suspect)).collect(),
        records: records.to_vec(),
    }
}

fn deliver(membership: &mut Membership, packet: &Packet) -> Vec<Event> {
    membership.receive(NOW, node(1), &packet.to_bytes());
    membership.take_events()
}

fn moved(incarnation: u64, from: &str, to: &str) -> Record {
    let status = Status::Moved { replaces: hash_addresses(&peer(2, from)), to: peer(2, to) };
    Record::sign(&identity(2), incarnation, status)
}

#[test]
fn a_bad_packet_is_counted_and_changes_nothing() {
    let mut altered = Record::sign(&identity(2), 1, Status::Alive);
    altered.status = Status::Left;
    let mut signed_by_another = Record::sign(&identity(1), 1, Status::Left);
    signed_by_another.id.node = node(2);
    let with_header = |src, dst| Packet { header: header(src, dst, Message::Ping(1)), ..packet(&[], &[]) };
    let cases = [
        ("an altered record", packet(&[id(2, 0)], &[altered])),
        ("a record signed by another", packet(&[], &[signed_by_another])),
        ("an unsigned incarnation of a third", packet(&[id(2, 1)], &[])),
        ("an unsigned incarnation of the receiver", packet(&[id(0, MAX_INCARNATION)], &[])),
        ("an unsigned incarnation of the sender", with_header(id(1, 9), id(0, 0))),
        ("an extreme incarnation", packet(&[], &[Record::sign(&identity(1), u64::MAX, Status::Alive)])),
        ("another sender", with_header(id(2, 0), id(0, 0))),
        ("another receiver", with_header(id(1, 0), id(2, 0))),
        ("an invalid address", packet(&[], &[moved(1, "old", "not a host")])),
        ("an extreme size", packet(&[id(2, 0); 1000], &[])),
    ];
    for (name, packet) in cases {
        let mut membership = receiver();
        assert_eq!(deliver(&mut membership, &packet), [], "{name}");
        assert_eq!(membership.view(), receiver().view(), "{name}");
        assert!(membership.take_packets().is_empty(), "{name}");
        assert_eq!(membership.statistics().refused_packets, 1, "{name}");
    }
}

#[test]
fn replayed_records_and_suspicions_change_nothing() {
    let mut membership = receiver();
    let left = packet(&[id(2, 1)], &[Record::sign(&identity(2), 1, Status::Left)]);
    let back = packet(&[], &[Record::sign(&identity(2), 2, Status::Alive)]);
    let changed = |state| [Event::Changed { node: node(2), state }];
    assert_eq!(deliver(&mut membership, &left), changed(State::Left));
    assert_eq!(deliver(&mut membership, &back), changed(State::Healthy));
    assert_eq!(deliver(&mut membership, &left), []);

    assert_eq!(deliver(&mut membership, &packet(&[id(2, 2)], &[])), changed(State::Suspect));
    assert_eq!(deliver(&mut membership, &back), []);
}

#[test]
fn a_relayed_move_counts_once_and_only_from_the_listed_addresses() {
    let mut membership = receiver();
    assert_eq!(deliver(&mut membership, &packet(&[], &[moved(1, "older", "stale")])), []);
    let current = packet(&[], &[moved(2, "old", "new")]);
    assert_eq!(deliver(&mut membership, &current), [Event::Moved(peer(2, "new"))]);
    assert_eq!(deliver(&mut membership, &current), []);
}

#[test]
fn a_probe_from_outside_the_roster_is_answered_but_not_believed() {
    let mut membership = receiver();
    let probe = Packet { header: header(id(9, 0), id(0, 0), Message::Ping(5)), ..packet(&[id(2, 0)], &[]) };
    membership.receive(NOW, node(9), &probe.to_bytes());
    let [(to, answer)] = &membership.take_packets()[..] else { panic!("expected one answer") };
    assert_eq!((*to, Packet::from_bytes(answer).unwrap().header.message), (node(9), Message::Ack(5)));
    assert_eq!(membership.view(), receiver().view());
}

#[test]
fn version_1_of_the_packet_keeps_its_layout() {
    let (sender, receiver, subject) = (node(1).0, node(0).0, node(2).0);
    let record = Record::sign(&identity(2), 3, Status::Left);
    let statement = [&subject[..], &[3, 2]].concat();
    let signature = identity(2).sign(tensor_chain::hash::Domain::new("gossip-member-record"), &statement);
    let head = [&[1][..], &sender, &[0], &receiver, &[0], &[7, 0], &[7; 32]].concat();
    let updates = [&[1][..], &subject, &[3, 1]].concat();
    let records = [&[1][..], &statement, &identity(2).public_key_bytes(), &signature].concat();
    let bytes = [head, updates, records].concat();
    assert_eq!(Packet::from_bytes(&bytes), Ok(packet(&[id(2, 3)], &[record])));
    assert_eq!(Packet::from_bytes(&bytes).unwrap().to_bytes(), bytes);
}

#[test]
fn timings_that_cannot_work_are_refused() {
    let config =
        |probe, suspicion| Config::new(Duration::from_millis(probe), Duration::from_millis(suspicion));
    assert_eq!(config(1000, 5000), Ok(Config::default()));
    assert_eq!(config(0, 5000), Err(ConfigError::ProbeInterval));
    assert_eq!(config(1000, 999), Err(ConfigError::SuspicionTimeout));
    assert_eq!(config(1000, u64::MAX), Err(ConfigError::SuspicionTimeout));
}

/// Packets with every kind of message and record.
fn examples() -> Vec<Vec<u8>> {
    let (third, probe_number) = (id(2, 300), 5);
    let records = [moved(300, "old", "new"), Record::sign(&identity(0), 1, Status::Left)];
    let messages = [
        Message::Ping(probe_number),
        Message::Ack(probe_number),
        Message::PingReq { target: third, probe_number },
        Message::IndirectPing { origin: third, probe_number },
        Message::IndirectAck { target: third, probe_number },
        Message::ForwardedAck { origin: third, probe_number },
        Message::Announce,
        Message::Gossip,
    ];
    let with = |message| Packet { header: header(id(1, 0), id(0, 0), message), ..packet(&[third], &records) };
    messages.into_iter().map(|message| with(message).to_bytes()).collect()
}

#[test]
fn every_message_decodes_to_what_was_encoded() {
    for bytes in examples() {
        assert_eq!(Packet::from_bytes(&bytes).unwrap().to_bytes(), bytes);
        assert!((0..bytes.len()).all(|length| Packet::from_bytes(&bytes[..length]).is_err()));
    }
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn damaged_packets_decode_canonically_in_bounded_memory(
        mut bytes in select(examples()),
        edits in vec((any::<Index>(), vec(prop_oneof![Just(0xff), any::<u8>()], 1..6)), 1..4),
    ) {
        for (at, patch) in edits {
            let at = at.index(bytes.len());
            bytes[at..].iter_mut().zip(patch).for_each(|(byte, new)| *byte = new);
        }
        let (decoded, peak) = peak_bytes(|| Packet::from_bytes(&bytes));
        prop_assert!(peak <= 8 * bytes.len() + 1024, "{peak} bytes held for {}", bytes.len());
        let mut membership = receiver();
        membership.receive(NOW, node(1), &bytes);
        match decoded {
            Ok(packet) => prop_assert_eq!(packet.to_bytes(), bytes),
            Err(_) => prop_assert_eq!(membership.statistics().refused_packets, 1),
        }
    }
}
