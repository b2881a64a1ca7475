//! Messages, and what a peer cannot do with them.

use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use tensor_chain::NodeId;
use tensor_tests::allocation::peak_bytes;

use super::message::{Body, MAX_POSITIONS, Message, Pull, Pulled, Wanted};
use super::{Config, Replicator};
use crate::clock::Stamp;
use crate::crdt::{Dot, Entry, Operation, ReplicaId};
use crate::merkle::Position;
use crate::store::Store;

const PEER: NodeId = NodeId([7; 32]);
const NOW_MS: u64 = 1_000;

fn message(body: Body) -> Message {
    Message { epoch: 0, root: [1; 32], codebook: None, body }
}

fn examples() -> Vec<Message> {
    let dot = Dot { replica: ReplicaId(9), sequence: 1 };
    let entries = vec![("k".to_owned(), Entry::default().write(&Operation::Add(2), dot, Stamp(3)).unwrap())];
    let wanted = Wanted { bucket: Position::of_key("k"), equal: vec![4], defer_before: Stamp(5) };
    let bodies = [
        Body::Root,
        Body::Checkpoint(Store::in_memory(1).propose()),
        Body::List { salt: 1, positions: vec![Position::ROOT] },
        Body::Listed(vec![vec![1, 2], vec![]]),
        Body::Pull(Pull { salt: 1, buckets: vec![wanted], held: vec![6] }),
        Body::Pulled(Pulled { entries: entries.clone(), lacking: vec![6], more: true }),
        Body::Push { relay: true, entries },
        Body::Pushed { accepted: true },
        Body::Refused,
    ];
    bodies.map(|body| Message { codebook: Some((2, [3; 32])), ..message(body) }).into()
}

#[test]
fn every_message_comes_back() {
    for message in examples() {
        assert_eq!(Message::decode(&message.encode(None), None), Ok(message));
    }
}

#[test]
fn a_push_of_version_1_is_understood() {
    let header = [&[1, 0][..], &[1; 32], &[1, 2], &[3; 32]].concat();
    let entry = [&[1, 4][..], &9_u64.to_le_bytes(), &[1, 1], &3_u64.to_le_bytes(), &[4]].concat();
    let bytes = [&header[..], &[6, 1, 1, 1, b'k'], &entry].concat();
    assert_eq!(Message::decode(&bytes, None).unwrap(), examples()[6]);
}

#[test]
fn extreme_requests_change_nothing_and_are_counted() {
    let (store, replicator) = (Store::in_memory(1), Replicator::new(Config::default(), 1));
    store.write("k", Operation::Add(1), None, NOW_MS).unwrap();
    let before = (store.root(), store.epoch(), store.replica());
    let mut checkpoint = store.propose();
    checkpoint.epoch = u64::MAX;
    let requests = [
        Body::Checkpoint(checkpoint),
        Body::List { salt: 0, positions: vec![Position::ROOT; MAX_POSITIONS + 1] },
        Body::Push { relay: true, entries: vec![("k".to_owned(), Entry::default())] },
        Body::Pushed { accepted: true },
    ];
    for (count, body) in (1..).zip(requests) {
        let response = replicator.respond(&store, PEER, &message(body).encode(None), NOW_MS);
        assert_eq!(Message::decode(&response, None).unwrap().body, Body::Refused);
        assert_eq!(replicator.statistics().messages_refused, count);
    }
    assert_eq!((store.root(), store.epoch(), store.replica()), before);
}

#[test]
fn a_response_to_another_request_ends_the_walk() {
    let (store, replicator) = (Store::in_memory(1), Replicator::new(Config::default(), 1));
    replicator.set_peers(&[PEER]);
    let call = replicator.walk(&store, PEER).unwrap();
    let response = message(Body::Listed(Vec::new())).encode(None);
    assert!(replicator.complete(&store, call, Some(&response), NOW_MS).is_none());
    let statistics = replicator.statistics();
    assert_eq!((statistics.walks_failed, statistics.messages_refused), (1, 1));
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 2_000, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn damaged_messages_are_decoded_in_bounded_memory(
        example in prop::sample::select(examples()),
        at: prop::sample::Index,
        removed in 0..4_usize,
        inserted in prop::collection::vec(prop_oneof![any::<u8>(), Just(0xff)], 0..12),
    ) {
        let mut bytes = example.encode(None);
        let at = at.index(bytes.len());
        bytes.splice(at..(at + removed).min(bytes.len()), inserted);
        let (decoded, peak) = peak_bytes(|| Message::decode(&bytes, None));
        prop_assert!(peak <= 1_024 + 64 * bytes.len(), "{peak} bytes for {}", bytes.len());
        if let Ok(message) = decoded {
            prop_assert_eq!(message.encode(None), bytes.clone());
        }
        let response = Replicator::new(Config::default(), 1).respond(&Store::in_memory(1), PEER, &bytes, NOW_MS);
        prop_assert!(Message::decode(&response, None).is_ok());
    }
}
