//! Verdicts in full: through commits and sessions, and behind cluster versions and directory formats.

use std::fs;
use std::path::Path;

use tensor_chain::addition::{Addition, Fault};
use tensor_chain::contract::{CONTRACT_KEY, Contract, Rule, Shape, Subject};
use tensor_chain::encoding::{Decode, Encode};
use tensor_chain::replicated::{
    ControlEntry, LONG_TRANSACTIONS, ReplicatedChain, ReplicatedEntry, SessionRequest, VECTOR_RULES, Write,
    WriteOutcome,
};
use tensor_chain::verdict::Refusal;
use tensor_chain::{
    BEGIN_WINDOW, ChainError, Changeset, CommitError, Height, Operation, Rejection, TensorChain, TensorStore,
    TransactionFailure, VerifyDepth, verify_dir,
};

use crate::common::{chain, config, delta, put};
use crate::replicated::{at, node_in, snapshot};

/// The session that [`cluster_at`] opens.
const CLIENT: u64 = 2;

fn add(begin: Option<u64>, dense: &[f32]) -> Changeset {
    Changeset::addition(begin.map(Height), Addition::new("v", delta(dense)).deduplicate(true)).unwrap()
}

fn embed(dense: &[f32]) -> Changeset {
    Changeset::single(Operation::Embed { key: "v".to_owned(), vector: delta(dense) }).unwrap()
}

pub fn plain(key: &str) -> Changeset {
    Changeset::single(put(key, "x")).unwrap()
}

/// The first contract of a chain: `v` has a norm of at most 5.
fn contract() -> Changeset {
    let mut contract = Contract::default();
    contract
        .insert(Rule::new("short", "v", Subject::Vector, Shape::MaxNorm { limit: 5.0 }).unwrap())
        .unwrap();
    contract.to_changeset().unwrap()
}

fn rule_and_margin(refusal: &Refusal) -> (&str, Option<f64>) {
    let Refusal::Contract(violation) = refusal else { panic!("{refusal:?}") };
    (&violation.rule, violation.margin())
}

pub fn format_of(dir: &Path) -> u32 {
    let line = fs::read_to_string(dir.join("FORMAT")).unwrap();
    line.trim().rsplit(' ').next().unwrap().parse().unwrap()
}

/// A node that has applied three entries: genesis, a session and the version.
pub fn cluster_at(version: u32, dir: &Path) -> ReplicatedChain {
    let node = node_in(dir);
    node.apply(at(1), &node.genesis_entry().unwrap()).unwrap();
    node.apply(at(CLIENT), &ReplicatedEntry::Session).unwrap();
    node.apply_control(at(3), &ControlEntry::Version(version)).unwrap();
    node
}

/// Applies one entry of these changesets, each with its sequence number.
pub fn apply(node: &ReplicatedChain, requests: &[(u64, Changeset)]) -> Vec<WriteOutcome> {
    let write = |(sequence, changeset): &(u64, Changeset)| Write {
        changeset: changeset.clone(),
        session: Some(SessionRequest { client: CLIENT, sequence: *sequence }),
    };
    let batch = node.propose(requests.iter().map(write).collect(), 0).unwrap().unwrap();
    crate::replicated::outcomes(
        node,
        node.applied().unwrap().unwrap().index + 1,
        &ReplicatedEntry::Batch(batch),
    )
}

fn merge_names(outcome: &WriteOutcome) -> Vec<&str> {
    let WriteOutcome::Committed { merges, .. } = outcome else { return Vec::new() };
    merges.iter().map(|merge| merge.name()).collect()
}

pub fn refusal_of(outcome: &WriteOutcome) -> Option<Refusal> {
    if let WriteOutcome::Refused(refusal) = outcome { Some(refusal.clone()) } else { None }
}

#[test]
fn a_refusal_names_rule_and_margin_in_every_kind_of_commit() {
    let chain = chain();
    chain.commit_changeset(contract()).unwrap();
    let outcomes = chain.commit_changesets(&[embed(&[6.0, 8.0]), embed(&[3.0, 4.0])]).unwrap();
    let [Err(CommitError::Refused(refusal)), Ok(commit)] = &outcomes[..] else { panic!("{outcomes:?}") };
    assert_eq!(rule_and_margin(refusal), ("short", Some(5.0)));
    assert_eq!((commit.receipt.hash, commit.merges.len()), (chain.tip_hash(), 0));

    let workspace = chain.begin().unwrap();
    workspace.add_operation(embed(&[6.0, 8.0]).transactions()[0].clone()).unwrap();
    assert_eq!(chain.commit_detailed(workspace).unwrap_err().to_string(), refusal.to_string());

    let committed = chain.commit_changeset(embed(&[6.0, 8.0])).unwrap_err();
    let built = chain.new_block().changeset(embed(&[6.0, 8.0])).build().unwrap_err();
    for error in [committed, built] {
        let ChainError::TransactionFailed(failure) = error else { panic!("{error}") };
        assert_eq!(failure, TransactionFailure::Refused(refusal.clone()));
    }
}

#[test]
fn a_duplicate_that_makes_no_block_is_answered_with_the_tip() {
    let chain = chain();
    let first = chain.commit_changeset_detailed(add(Some(0), &[1.0, 0.0])).unwrap();
    let second = chain.commit_changeset_detailed(add(Some(0), &[1.0, 0.0])).unwrap();
    assert_eq!([first.merges[0].name(), second.merges[0].name()], ["applied", "deduplicated"]);
    assert_eq!((second.receipt, chain.height()), (first.receipt, Height(1)));
}

#[test]
fn a_directory_and_its_copies_get_format_3_only_with_an_addition_or_a_contract() {
    for changeset in [add(None, &[1.0]), contract()] {
        let parent = tempfile::tempdir().unwrap();
        let dir = |name: &str| parent.path().join(name);
        let open =
            |name| TensorChain::load_or_create(TensorStore::open(dir(name)).unwrap(), config()).unwrap();
        let chain = open("chain");
        chain.put(CONTRACT_KEY, "a user's value").unwrap();
        chain.put("v", "no vector").unwrap();
        chain.commit_changeset(add(None, &[1.0])).unwrap_err();
        chain.delete("v").unwrap();
        chain.backup(dir("before")).unwrap();
        assert_eq!([format_of(&dir("chain")), format_of(&dir("before"))], [1, 1]);

        let block = chain.new_block().changeset(changeset.clone()).build().unwrap();
        open("before").append_block(&block).unwrap();
        chain.commit_changeset(changeset).unwrap();
        assert_eq!(chain.backup(dir("after")).unwrap(), chain.height());
        assert_eq!(["chain", "before", "after"].map(|name| format_of(&dir(name))), [3; 3]);
        assert_eq!(open("after").tip(), chain.tip());
    }
}

#[test]
fn below_version_3_a_cluster_refuses_additions_and_contracts_and_takes_them_again_after() {
    let dir = tempfile::tempdir().unwrap();
    let node = cluster_at(2, dir.path());
    let requests = [(1, add(None, &[1.0])), (2, plain("a")), (3, contract())];
    let before = apply(&node, &requests);
    let too_old = Some(Refusal::ClusterTooOld { needed: 3, cluster: 2 });
    assert_eq!(before.iter().map(refusal_of).collect::<Vec<_>>(), [too_old.clone(), None, too_old]);
    assert_eq!((node.chain().get("v").unwrap(), format_of(dir.path())), (None, 2));

    node.apply_control(at(5), &ControlEntry::Version(VECTOR_RULES)).unwrap();
    let after = apply(&node, &requests);
    assert!(after.iter().all(|each| matches!(each, WriteOutcome::Committed { .. })), "{after:?}");
    assert_eq!((&after[1], format_of(dir.path())), (&before[1], 3));
}

fn since_genesis(key: &str) -> Changeset {
    Changeset::new(Some(Height::GENESIS), [].into(), vec![put(key, "x")], None).unwrap()
}

#[test]
fn a_long_transaction_raises_the_format_and_replays() {
    let source = chain();
    (0..BEGIN_WINDOW).for_each(|_| _ = source.delete("other").unwrap());
    source.commit_changeset(since_genesis("just in time")).unwrap();
    let root = tempfile::tempdir().unwrap();
    let dir = |name: &str| root.path().join(name);
    let blocks: Vec<_> = source.iter().map(Result::unwrap).collect();
    crate::common::write_log(&blocks, source.params().unwrap(), &dir("chain"));
    let chain = TensorChain::with_config(TensorStore::open(dir("chain")).unwrap(), config());
    chain.initialize().unwrap();
    chain.backup(dir("before")).unwrap();
    chain.commit_changeset(since_genesis("long")).unwrap();
    chain.backup(dir("after")).unwrap();
    assert_eq!(["before", "chain", "after"].map(|name| format_of(&dir(name))), [1, 5, 5]);
    verify_dir(dir("after"), VerifyDepth::Full).unwrap();
}

#[test]
fn a_cluster_takes_long_transactions_from_version_5_on() {
    let dir = tempfile::tempdir().unwrap();
    let node = cluster_at(LONG_TRANSACTIONS - 1, dir.path());
    let tip = Height(BEGIN_WINDOW + 1);
    (1..=tip.0).for_each(|sequence| _ = apply(&node, &[(sequence, plain("other"))]));
    let too_old = Some(Rejection::BeginTooOld { begin: Height::GENESIS, tip }.into());
    assert_eq!(refusal_of(&apply(&node, &[(tip.0 + 1, since_genesis("a"))])[0]), too_old);

    let next = node.applied().unwrap().unwrap().index + 1;
    node.apply_control(at(next), &ControlEntry::Version(LONG_TRANSACTIONS)).unwrap();
    let requests =
        [(tip.0 + 1, since_genesis("a")), (tip.0 + 2, add(Some(0), &[1.0])), (tip.0 + 3, since_genesis("a"))];
    let refusals: Vec<_> = apply(&node, &requests).iter().map(refusal_of).collect();
    // A retry keeps its verdict, and an addition keeps the limit.
    assert_eq!(refusals, [too_old.clone(), too_old, None]);
    assert_eq!(format_of(dir.path()), 5);
}

#[test]
fn a_retry_gets_its_whole_verdict_after_a_restart_and_from_a_snapshot() {
    let [first, second] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let node = cluster_at(VECTOR_RULES, first.path());
    apply(&node, &[(1, contract())]);
    let requests = [
        (2, add(Some(1), &[3.0, 0.0])),
        (3, add(Some(1), &[0.0, 4.0])),
        (4, add(Some(1), &[3.0, 0.0])),
        (5, add(None, &[3.0, 4.0])),
    ];
    let outcomes = apply(&node, &requests);
    let names: Vec<_> = outcomes.iter().map(merge_names).collect();
    assert_eq!(names, [&["applied"][..], &["orthogonal"], &["deduplicated"], &[]]);
    assert_eq!(rule_and_margin(&refusal_of(&outcomes[3]).unwrap()), ("short", Some(5.0)));
    // The same vector as a plain write is another request.
    let as_embed =
        Changeset::new(Some(Height(1)), [].into(), embed(&[3.0, 0.0]).transactions().to_vec(), None);
    assert_eq!(apply(&node, &[(2, as_embed.unwrap())])[0], WriteOutcome::SequenceReused);
    let (_, bytes) = snapshot(&node);
    node.close().unwrap();
    drop(node);
    // The leader's signature covers the duplicate and the refused write too.
    verify_dir(first.path(), VerifyDepth::Full).unwrap();

    let installed = node_in(second.path());
    installed.install_snapshot(bytes.as_slice(), Some(first.path())).unwrap();
    for node in [installed, node_in(first.path())] {
        assert_eq!(apply(&node, &requests), outcomes);
        assert_eq!(node.chain().get_embedding("v").unwrap(), Some(delta(&[3.0, 4.0])));
    }
}

#[test]
fn refusals_keep_their_bytes() {
    let key = || "k".to_owned();
    let not_a_contract = tensor_chain::contract::RecordFault::NotAContract;
    for (refusal, bytes) in [
        (Refusal::from(Rejection::KeyAbsent { key: key() }), &[5, 1, b'k'][..]),
        (not_a_contract.into(), &[65, 0]),
        (Fault::NotAVector { key: key() }.into(), &[66, 1, 1, b'k']),
        (Refusal::ClusterTooOld { needed: 3, cluster: 2 }, &[67, 3, 0, 0, 0, 2, 0, 0, 0]),
    ] {
        assert_eq!(refusal.to_bytes(), bytes);
        assert_eq!(Refusal::from_bytes(bytes), Ok(refusal));
    }
    let bytes = [64, 1, b'r', 1, b'k', 0, 1];
    let missing_delta = Refusal::from_bytes(&bytes).unwrap();
    assert_eq!((rule_and_margin(&missing_delta), missing_delta.to_bytes()), (("r", None), bytes.to_vec()));
    assert!(Refusal::from_bytes(&[68]).is_err());
}

#[test]
fn a_cached_merge_keeps_its_bytes() {
    let dir = tempfile::tempdir().unwrap();
    let node = cluster_at(VECTOR_RULES, dir.path());
    apply(&node, &[(1, add(None, &[1.0]))]);
    // Sequence 1, merged, height 1, log index 4, and one merge: applied, none concurrent, no class, exact.
    let row = [1, 0, 0, 0, 0, 0, 0, 0, 2, 1, 4, 1, 1, 0, 0, 0];
    assert!(snapshot(&node).1.windows(row.len()).any(|window| window == row));
}
