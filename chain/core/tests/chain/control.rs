//! Cluster version 2: its entries, its rules for sessions, and the bytes of its formats.

use std::assert_matches;
use std::fs;

use tensor_chain::encoding::{Decode, Encode};
use tensor_chain::replicated::{
    AccessRole, ControlEntry, ControlOutcome, LogEntry, NODE_VERSION, ReplicatedChain, ReplicatedEntry,
    SessionRequest, SnapshotHeader, TokenChange, TokenRecord, Write, WriteOutcome,
};
use tensor_chain::{Changeset, Height};

use crate::replicated::{at, batch, leader, node, node_in, outcomes, put, snapshot, write};

/// SHA-256 of "abc".
const SECRET_HASH: &str = "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad";
/// The first half of the digest of a changeset that puts "x" under "k".
const PUT_DIGEST: &str = "f4d04cad26f517afda010d02644750cb";

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

fn create_token() -> ControlEntry {
    ControlEntry::Token(TokenChange::Create(TokenRecord::new("ci", AccessRole::Admin, "abc", 0x0102)))
}

fn control(node: &ReplicatedChain, index: u64, entry: &ControlEntry) -> ControlOutcome {
    node.apply_control(at(index), entry).unwrap()
}

/// Applies one batch that puts these keys, each with a sequence number of session 2.
fn put_keys(node: &ReplicatedChain, index: u64, keys: &[(&str, u64)]) -> Vec<WriteOutcome> {
    let writes = keys.iter().map(|&(key, sequence)| write(put(key, "x"), Some((2, sequence))));
    outcomes(node, index, &batch(node, writes.collect()))
}

#[test]
fn a_reused_sequence_number_is_refused_from_version_2_on() {
    let (node, _) = leader();
    node.apply(at(2), &ReplicatedEntry::Session).unwrap();
    // Version 1 must give the verdicts of release 0.1.0, which compares no requests.
    let old = put_keys(&node, 3, &[("a", 1), ("b", 1)]);
    assert!(matches!(old[0], WriteOutcome::Committed { .. }) && old[1] == old[0], "{old:?}");
    assert_eq!(put_keys(&node, 4, &[("c", 1)]), old[..1]);

    control(&node, 5, &ControlEntry::Version(2));
    assert_eq!(put_keys(&node, 6, &[("c", 1)]), old[..1], "remembered without a digest");
    let new = put_keys(&node, 7, &[("d", 2), ("e", 2), ("d", 2)]);
    assert_matches!(new[0], WriteOutcome::Committed { log_index: 7, .. }, "{new:?}");
    assert_eq!(new[1..], [WriteOutcome::SequenceReused, new[0].clone()]);
    assert_eq!(put_keys(&node, 8, &[("e", 2), ("d", 2)]), new[1..]);
    let stored = ["a", "b", "c", "d", "e"].map(|key| node.chain().get(key).unwrap().is_some());
    assert_eq!(stored, [true, false, false, true, false]);
    node.chain().verify_full().unwrap();
}

#[test]
fn a_conditional_write_is_a_retry_whatever_height_the_node_evaluated_it_at() {
    let (node, _) = leader();
    node.apply(at(2), &ReplicatedEntry::Session).unwrap();
    control(&node, 3, &ControlEntry::Version(2));
    let attempt = |index, begin, value| {
        let changeset = Changeset::new(Some(Height(begin)), [].into(), vec![put("k", value)], None).unwrap();
        let session = Some(SessionRequest { client: 2, sequence: 1 });
        outcomes(&node, index, &batch(&node, vec![Write { changeset, session }]))
    };
    let first = attempt(4, 0, "x");
    assert_matches!(first[0], WriteOutcome::Committed { .. }, "{first:?}");
    assert_eq!(attempt(5, u64::MAX, "x"), first);
    assert_eq!(attempt(6, 0, "y"), [WriteOutcome::SequenceReused]);
}

#[test]
fn session_ids_are_exact_in_json_and_never_those_of_an_open_session() {
    let node = node(1);
    let open = |index, offset| control(&node, index, &ControlEntry::Session { offset });
    assert_eq!(open(1, 0), ControlOutcome::ClusterTooOld);
    control(&node, 2, &ControlEntry::Version(2));
    assert_eq!(open(3, u64::MAX - 3), ControlOutcome::Session { client: (1 << 53) - 1 });
    assert_eq!(open(4, u64::MAX - 4), ControlOutcome::Session { client: 1 << 52 });
    assert_eq!(open(5, 0), ControlOutcome::Session { client: (1 << 52) + 5 });
}

#[test]
fn version_and_tokens_survive_a_restart_and_a_snapshot_and_mark_the_directory() {
    let [first, second] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let format = |dir: &tempfile::TempDir| fs::read_to_string(dir.path().join("FORMAT")).unwrap();
    let node = node_in(first.path());
    assert_eq!(control(&node, 1, &create_token()), ControlOutcome::ClusterTooOld);
    assert_eq!(format(&first), "tensor-chain data directory, format 1\n");
    assert_eq!(snapshot(&node).1[4..6], [4, 0], "release 0.1.0 can install it");
    control(&node, 2, &ControlEntry::Version(2));
    assert_eq!(control(&node, 3, &create_token()), ControlOutcome::Done);
    control(&node, 4, &ControlEntry::Version(1));
    node.apply_control(at(5), &ControlEntry::Version(NODE_VERSION + 1)).unwrap_err();
    let (_, bytes) = snapshot(&node);
    node.close().unwrap();
    drop(node);

    let installed = node_in(second.path());
    installed.install_snapshot(bytes.as_slice(), None).unwrap();
    for (node, dir) in [(node_in(first.path()), &first), (installed, &second)] {
        assert_eq!(node.cluster_version(), 2);
        assert_eq!(node.tokens().find("abc").map(|token| token.role), Some(AccessRole::Admin));
        assert_eq!(format(dir), "tensor-chain data directory, format 2\n");
    }
}

#[test]
fn entries_keep_their_bytes() {
    for (entry, golden) in [
        (ControlEntry::Version(2), "0402000000".to_owned()),
        (ControlEntry::Session { offset: 0x0102 }, "050201000000000000".to_owned()),
        (create_token(), format!("0602636902{SECRET_HASH}0201000000000000")),
        (ControlEntry::Token(TokenChange::Revoke { name: "ci".to_owned() }), "07026369".to_owned()),
    ] {
        let bytes = entry.to_bytes();
        assert_eq!(hex(&bytes), golden);
        assert_eq!(LogEntry::from_bytes(&bytes).unwrap(), LogEntry::Control(entry));
        assert!(ReplicatedEntry::from_bytes(&bytes).is_err(), "version 1 must not misread it");
    }
    let newer = LogEntry::from_bytes(&ControlEntry::Version(NODE_VERSION + 1).to_bytes()).unwrap_err();
    assert!(newer.to_string().contains("newer release"), "{newer}");
}

#[test]
fn a_snapshot_keeps_its_bytes() {
    let (node, _) = leader();
    node.apply(at(2), &ReplicatedEntry::Session).unwrap();
    control(&node, 3, &ControlEntry::Version(2));
    control(&node, 4, &create_token());
    put_keys(&node, 5, &[("k", 1)]);
    let (header, mut bytes) = snapshot(&node);
    let text = hex(&bytes);
    assert!(text[8..].starts_with(&format!("050002000000{}", hex(&header.to_bytes()))), "{text}");
    // Each row is the length of the key, the key, the length of the value and the value.
    let rows = [
        // Client 2, slot 1: sequence 1, committed, height 1, log index 5, the request's digest.
        format!("0b000000 72 0000000000000002 0001 1b000000 0100000000000000 01 01 05 {PUT_DIGEST}"),
        format!("01000000 74 2c000000 026369 02 {SECRET_HASH} 0201000000000000"),
        "01000000 76 04000000 02000000".to_owned(),
    ];
    for row in rows {
        assert!(text.contains(&row.replace(' ', "")), "{row} is not in {text}");
    }
    assert!(SnapshotHeader::from_bytes(&bytes[4..]).is_err(), "version 1 must not misread it");
    bytes[6] = u8::try_from(NODE_VERSION + 1).unwrap();
    let newer = SnapshotHeader::read(bytes.as_slice()).unwrap_err();
    assert!(newer.to_string().contains("newer release"), "{newer}");
}
