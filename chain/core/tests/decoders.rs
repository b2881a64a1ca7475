//! Runs every public decoder on truncated, corrupted and random bytes. Whatever decodes must re-encode to the same
//! bytes, nothing may panic, and memory use must stay within a fixed multiple of the input.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

#[path = "chain/common.rs"]
mod common;

use std::collections::BTreeSet;
use std::num::NonZeroU64;
use std::sync::Arc;

use common::{chain, delta, put};
use proptest::prelude::*;
use tensor_chain::addition::{Addition, Fault, Merge};
use tensor_chain::contract::{Contract, RecordFault, Rule, Shape, Subject};
use tensor_chain::encoding::{Decode, Encode};
use tensor_chain::replicated::two_phase::{
    AbortCause, Decision, Ended, Part, ShardStatus, Step, StepOutcome, Tx, TxId,
};
use tensor_chain::replicated::{
    CheckpointVote, ControlEntry, LogEntry, LogPosition, MembershipChange, ReplicatedChain, ReplicatedEntry,
    SHARDS, SnapshotHeader, VoterSet, Write,
};
use tensor_chain::state_tree::StateProof;
use tensor_chain::verdict::Refusal;
use tensor_chain::{
    Block, BlockHeader, ChainConfig, ChainParams, Changeset, GlobalCodebook, Height, Identity, KeyProof,
    Operation, TensorStore,
};
use tensor_kernels::{Decimal, DeltaSum, DeltaVector};
use tensor_tests::allocation::{Counting, peak_bytes};

#[global_allocator]
static ALLOCATOR: Counting = Counting;

/// A decoder by name: the bytes that what it read encodes to, if it read something.
type Decoder = (&'static str, fn(&[u8]) -> Option<Vec<u8>>);

fn reencode<T: Decode + Encode>(bytes: &[u8]) -> Option<Vec<u8>> {
    T::from_bytes(bytes).ok().map(|value| value.to_bytes())
}

const DECODERS: [Decoder; 25] = [
    ("Block", reencode::<Block>),
    ("BlockHeader", reencode::<BlockHeader>),
    ("Changeset", reencode::<Changeset>),
    ("Transaction", reencode::<Operation>),
    ("DeltaVector", reencode::<DeltaVector>),
    ("DeltaSum", reencode::<DeltaSum>),
    ("ChainParams", reencode::<ChainParams>),
    ("GlobalCodebook", reencode::<GlobalCodebook>),
    ("StateProof", reencode::<StateProof>),
    ("KeyProof", reencode::<KeyProof>),
    ("CheckpointVote", reencode::<CheckpointVote>),
    ("SnapshotHeader", reencode::<SnapshotHeader>),
    ("Changeset with an addition", reencode::<Changeset>),
    ("Changeset with a result", reencode::<Changeset>),
    ("Merge", reencode::<Merge>),
    ("Refusal", reencode::<Refusal>),
    ("Refusal of a contract", reencode::<Refusal>),
    ("Contract", reencode::<Contract>),
    ("Refusal by a rule", reencode::<Refusal>),
    ("Prepare of a write", reencode::<Step>),
    ("Prepare of reads", reencode::<Step>),
    ("Entry with an abort", reencode::<LogEntry>),
    ("StepOutcome", reencode::<StepOutcome>),
    ("ShardStatus", reencode::<ShardStatus>),
    ("Ended", reencode::<Ended>),
];

/// Decodes and checks what must hold for any bytes at all. Returns whether they are a value.
fn check((name, decode): Decoder, bytes: &[u8]) -> bool {
    let (reencoded, peak) = peak_bytes(|| decode(bytes));
    if let Some(reencoded) = &reencoded {
        assert_eq!(reencoded, bytes, "{name}: two encodings of one value");
    }
    // The widest item is an operation: about 100 bytes in memory from 3 of input, in a list that grows by doubling.
    let allowed = 150 * bytes.len() + 16_384;
    assert!(peak <= allowed, "{name}: {peak} bytes held for {} bytes of input", bytes.len());
    reencoded.is_some()
}

/// An example of each value, with every part that it can have.
fn samples() -> Vec<(Decoder, Vec<u8>)> {
    let vector = delta(&[0.5, 0.0, -1.0, 0.25]);
    let key = |key: &str| key.to_owned();
    let operations = vec![
        put("put", "value"),
        Operation::Update { key: key("put"), data: vec![2; 9] },
        Operation::Embed { key: key("embed"), vector: vector.clone() },
        Operation::CompareAndSwap { key: key("cas"), expected: None, new: vec![3] },
        Operation::CompareAndSwap { key: key("cas"), expected: Some(vec![3]), new: vec![4] },
        Operation::Delete { key: key("absent") },
    ];
    let reads = BTreeSet::from([key("a"), key("b")]);
    let changeset = Changeset::new(Some(Height(3)), reads, operations.clone(), Some(vector.clone())).unwrap();

    let chain = chain();
    let workspace = chain.begin().unwrap();
    workspace.get("put").unwrap();
    operations.iter().for_each(|operation| workspace.add_operation(operation.clone()).unwrap());
    workspace.set_delta(vector.clone()).unwrap();
    chain.commit(Arc::clone(&workspace)).unwrap();
    let block = chain.get_tip().unwrap().unwrap();
    let proof = chain.prove("embed").unwrap();
    // A proof is its header and what the state says.
    let state_proof = proof.to_bytes().split_off(proof.header().to_bytes().len());
    let book = GlobalCodebook::from_centroids_with_labels(
        vec![vec![0.0, 1.0], vec![0.5, -0.25]],
        vec![key("up"), key("right")],
    );
    let (vote, header) = vote_and_header();
    let addition = Addition::new("sum", vector.clone()).deduplicate(true);
    let request = Changeset::addition(Some(chain.height()), addition).unwrap();
    chain.add("sum", delta(&[0.0, 1.0, 0.0, 0.0])).unwrap();
    let merge = chain.commit_changeset_detailed(request.clone()).unwrap().merges[0];
    let fault = Fault::Conflict { key: key("sum"), with: Height(2), similarity: 0.9 };
    let broken = chain.check_history(contract().rules(), Height(0), chain.height(), 1).unwrap();
    let values = [
        block.to_bytes(),
        block.header.to_bytes(),
        changeset.to_bytes(),
        operations[4].to_bytes(),
        vector.to_bytes(),
        block.header.delta.to_bytes(),
        chain.params().unwrap().to_bytes(),
        book.unwrap().to_bytes(),
        state_proof,
        proof.to_bytes(),
        vote.to_bytes(),
        header.to_bytes(),
        request.to_bytes(),
        chain.get_tip().unwrap().unwrap().changesets[0].to_bytes(),
        merge.to_bytes(),
        Refusal::from(fault).to_bytes(),
        Refusal::from(RecordFault::Dimension { rule: key("rule"), got: 2, expected: 4 }).to_bytes(),
        contract().to_bytes(),
        Refusal::from(broken.findings[0].violation.clone()).to_bytes(),
    ];
    DECODERS.into_iter().zip(values.into_iter().chain(two_phase())).collect()
}

/// The values of two-phase commit, from a shard where one transaction commits and another waits.
fn two_phase() -> [Vec<u8>; 6] {
    let node = ReplicatedChain::open(
        TensorStore::replicated(Identity::from_bytes(&[1; 32])),
        ChainConfig::default(),
    )
    .unwrap();
    let at = |index| LogPosition { term: 1, index };
    node.apply_control(at(1), &ControlEntry::Version(SHARDS)).unwrap();
    node.apply_control(at(2), &ControlEntry::Shard { number: 0, count: 2 }).unwrap();
    node.apply(at(3), &node.genesis_entry().unwrap()).unwrap();
    let propose = |step: &Step| node.propose_step(step.clone(), 0).unwrap();
    let apply = |index, step: &Step| node.apply_step(at(index), &propose(step)).unwrap();
    let tx = |number| Tx::new(TxId([number; 16]), [0, 1], 7);
    let write = Step::Prepare { tx: tx(1), part: Part::Write(Changeset::single(put("a", "value")).unwrap()) };
    let keys = ["a", "b"].map(str::to_owned).into();
    let read = Step::Prepare { tx: tx(2), part: Part::Read { begin: Some(Height(0)), keys } };
    apply(4, &write);
    let (blocked, status) = (apply(5, &read), node.shard_status());
    apply(6, &Step::Decide { tx: tx(1), decision: Decision::Commit { votes: [0, 1].into() } });
    let abort = Step::Decide {
        tx: tx(2),
        decision: Decision::Abort(AbortCause::SequenceTooOld { oldest: 9 }.into()),
    };
    let (abort, ended) = (LogEntry::from(propose(&abort)), node.ended(tx(1).id).unwrap().unwrap());
    [
        write.to_bytes(),
        read.to_bytes(),
        abort.to_bytes(),
        blocked.to_bytes(),
        status.to_bytes(),
        ended.to_bytes(),
    ]
}

/// A contract with a rule of every shape.
fn contract() -> Contract {
    let half = Decimal::from_ten_thousandths(5_000);
    let shapes = [
        Shape::MaxNorm { limit: 1.0 },
        Shape::cone(&[1.0], half).unwrap(),
        Shape::Box { lower: vec![-1.0], upper: vec![1.0] },
        Shape::half_space(&[1.0], 2.0).unwrap(),
        Shape::CodebookBall { radius: half },
        Shape::MaxStep { limit: 1.0 },
        Shape::Reconstruction { max_error: half },
    ];
    let mut contract = Contract::default();
    for (name, shape) in ('a'..).zip(shapes) {
        contract.insert(Rule::new(name, "sum", Subject::Step, shape).unwrap()).unwrap();
    }
    Contract::from_bytes(&contract.to_changeset().unwrap().transactions()[0].written().unwrap()).unwrap()
}

/// A vote, and the header of a snapshot with what it made final.
fn vote_and_header() -> (CheckpointVote, SnapshotHeader) {
    let identity = Identity::from_bytes(&[1; 32]);
    let voters = VoterSet::new(vec![BTreeSet::from([identity.node_id()]); 2]);
    let store = TensorStore::replicated(identity);
    let node = ReplicatedChain::open(store, ChainConfig::default()).unwrap();
    let at = |index| LogPosition { term: 1, index };
    node.advance(at(1), Some(MembershipChange { record: vec![7; 3], electorate: voters })).unwrap();
    node.apply(at(2), &node.genesis_entry().unwrap()).unwrap();
    let write = Write { changeset: Changeset::single(put("put", "value")).unwrap(), session: None };
    let batch = node.propose(vec![write], 0).unwrap().unwrap();
    node.apply(at(3), &ReplicatedEntry::Batch(batch)).unwrap();
    let vote = node.next_vote(NonZeroU64::MIN, Height(0)).unwrap().unwrap();
    node.apply(at(4), &ReplicatedEntry::Vote(vote.clone())).unwrap();
    assert_eq!(node.finalized(), Some(vote.checkpoint()));
    (vote, node.snapshot().unwrap().header().clone())
}

#[test]
fn every_value_comes_back_and_no_prefix_of_it_does() {
    for (decoder, bytes) in samples() {
        assert!(check(decoder, &bytes), "{} does not come back", decoder.0);
        for len in 0..bytes.len() {
            assert!(!check(decoder, &bytes[..len]), "{}: the first {len} bytes are a value", decoder.0);
        }
    }
}

#[test]
fn every_altered_byte_is_refused_or_makes_another_value() {
    for (decoder, bytes) in samples() {
        for position in 0..bytes.len() {
            let mut altered = bytes.clone();
            for byte in (0..=u8::MAX).filter(|&byte| byte != bytes[position]) {
                altered[position] = byte;
                check(decoder, &altered);
            }
        }
    }
}

/// Declares an impossibly large length at every position where a length could be.
#[test]
fn declared_lengths_reserve_nothing() {
    for (decoder, bytes) in samples() {
        for position in 0..bytes.len() {
            for declared in [1_u64 << 16, 1 << 20, 1 << 32, 1 << 50, u64::MAX] {
                let mut length = tensor_chain::encoding::Writer::new();
                length.varint(declared);
                for replaced in [1, length.as_bytes().len()] {
                    let rest = bytes.get(position + replaced..).unwrap_or_default();
                    check(decoder, &[&bytes[..position], length.as_bytes(), rest].concat());
                }
            }
        }
    }
}

proptest! {
    #[test]
    fn made_up_bytes_are_refused_or_a_value(bytes in proptest::collection::vec(any::<u8>(), 0..300)) {
        for decoder in DECODERS {
            check(decoder, &bytes);
        }
    }

    /// Many small items: the worst ratio of memory to input.
    #[test]
    fn lists_of_the_smallest_items_stay_in_bounds(
        head in proptest::collection::vec(0..4_u8, 0..6),
        count in 1..16_000_u64,
        item in proptest::collection::vec(0..3_u8, 1..4),
    ) {
        let mut writer = tensor_chain::encoding::Writer::new();
        writer.raw(&head);
        writer.varint(count);
        (0..count).for_each(|_| writer.raw(&item));
        for decoder in DECODERS {
            check(decoder, writer.as_bytes());
        }
    }
}
