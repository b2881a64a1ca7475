//! Tests which earlier deltas a transaction is checked against after a chain is reopened, upgraded, pruned or started
//! from a base.

use std::fs;
use std::path::Path;

use tensor_chain::replicated::{ControlEntry, ReplicatedChain};
use tensor_chain::verdict::Refusal;
use tensor_chain::{
    BEGIN_WINDOW, Changeset, CommitError, ConflictCause, Height, Rejection, TensorChain, TensorStore,
    VerifyDepth, verify_dir,
};
use tensor_kernels::DeltaVector;

use crate::common::{chain_with, delta, put, write_log};
use crate::replicated::{at, node_in, snapshot};
use crate::verdicts::{apply, cluster_at, format_of, plain};

/// More blocks than the window has.
const MANY: u64 = BEGIN_WINDOW + 6;

#[derive(Debug, PartialEq)]
enum Verdict {
    Committed,
    ConflictWith(u64),
    TooOld,
}

impl From<Option<Refusal>> for Verdict {
    fn from(refusal: Option<Refusal>) -> Self {
        match refusal {
            None => Self::Committed,
            Some(Refusal::Rejected(Rejection::Conflict { cause: ConflictCause::Delta { .. }, with })) => {
                Self::ConflictWith(with.0)
            }
            Some(Refusal::Rejected(Rejection::BeginTooOld { .. })) => Self::TooOld,
            Some(other) => panic!("{other}"),
        }
    }
}

/// A unit vector of the default dimension.
fn along(axis: usize) -> DeltaVector {
    delta(&std::array::from_fn::<f32, 128, _>(|at| f32::from(u8::from(at == axis))))
}

/// A transaction that conflicts only with those of the same axis, since each has a key of its own.
fn transaction(begin: Option<u64>, axis: usize, tip: Height) -> Changeset {
    Changeset::new(begin.map(Height), [].into(), vec![put(&format!("key-{tip}"), "")], Some(along(axis)))
        .unwrap()
}

fn commit(chain: &TensorChain, begin: Option<u64>, axis: usize) -> Verdict {
    match chain.commit_changeset_detailed(transaction(begin, axis, chain.height())) {
        Ok(_) => Verdict::Committed,
        Err(CommitError::Refused(refusal)) => Some(refusal).into(),
        Err(error) => panic!("{error}"),
    }
}

fn open(dir: &Path) -> TensorChain {
    TensorChain::load_or_create(TensorStore::open(dir).unwrap(), Default::default()).unwrap()
}

/// Writes a chain into a directory, without a sync for each block.
fn store(chain: &TensorChain, dir: &Path) {
    write_log(&chain.iter().map(Result::unwrap).collect::<Vec<_>>(), chain.params().unwrap(), dir);
    open(dir).close().unwrap();
}

#[test]
fn plain_writes_neither_expire_a_transaction_nor_hide_its_conflict() {
    let (source, dir) = (chain_with(Default::default()), tempfile::tempdir().unwrap());
    for axis in 0..2 {
        commit(&source, None, axis);
    }
    (0..MANY).for_each(|_| _ = source.delete("other").unwrap());
    store(&source, dir.path());
    let reopened = open(dir.path());
    assert_eq!(format_of(dir.path()), 1);
    for chain in [&source, &reopened] {
        assert_eq!(commit(chain, Some(1), 1), Verdict::ConflictWith(2));
        assert_eq!(commit(chain, Some(0), 0), Verdict::ConflictWith(1));
        assert_eq!(commit(chain, Some(1), 0), Verdict::Committed);
    }
    assert_eq!(format_of(dir.path()), 9);
    reopened.close().unwrap();
    assert_eq!(verify_dir(dir.path(), VerifyDepth::Full).unwrap().height, source.height());

    let pruned = open(dir.path());
    pruned.prune(Height(1), None).unwrap();
    pruned.close().unwrap();
    let pruned = open(dir.path());
    assert_eq!(commit(&pruned, Some(0), 5), Verdict::TooOld);
    assert_eq!(commit(&pruned, Some(1), 1), Verdict::ConflictWith(2));
    pruned.prune(Height(3), None).unwrap();
    pruned.close().unwrap();
    // The long transaction began below the horizon, and keeps its verdict.
    verify_dir(dir.path(), VerifyDepth::Full).unwrap();
}

#[test]
fn a_transaction_expires_once_a_delta_since_its_beginning_is_forgotten() {
    let (source, dir) = (chain_with(Default::default()), tempfile::tempdir().unwrap());
    source.delete("other").unwrap();
    commit(&source, None, 1);
    (1..BEGIN_WINDOW).for_each(|_| _ = commit(&source, None, 0));
    store(&source, dir.path());
    let mut reopened = open(dir.path());
    for chain in [&source, &reopened] {
        assert_eq!(commit(chain, Some(0), 1), Verdict::ConflictWith(2));
        assert_eq!(commit(chain, Some(0), 2), Verdict::Committed);
        assert_eq!(commit(chain, Some(1), 3), Verdict::TooOld);
    }
    reopened.close().unwrap();
    reopened = open(dir.path());
    for chain in [&source, &reopened] {
        assert_eq!(commit(chain, Some(1), 3), Verdict::TooOld);
        assert_eq!(commit(chain, Some(2), 0), Verdict::ConflictWith(3));
        assert_eq!(commit(chain, Some(2), 1), Verdict::Committed);
    }
    let refusal = source.commit_changeset(transaction(Some(0), 3, source.height())).unwrap_err();
    assert!(refusal.to_string().contains("the last 1024 blocks that have deltas"), "{refusal}");
}

fn next_index(node: &ReplicatedChain) -> u64 {
    node.applied().unwrap().unwrap().index + 1
}

fn submit(node: &ReplicatedChain, begin: Option<u64>, axis: usize) -> Verdict {
    let request = (next_index(node), transaction(begin, axis, node.chain().height()));
    crate::verdicts::refusal_of(&apply(node, &[request])[0]).into()
}

fn write_plainly(node: &ReplicatedChain, blocks: u64) {
    (0..blocks).for_each(|_| _ = apply(node, &[(next_index(node), plain("other"))]));
}

/// Writes the base of the tip and a snapshot into a directory. Returns the version of the base.
fn save(node: &ReplicatedChain, dir: &Path) -> u8 {
    fs::create_dir(dir).unwrap();
    node.write_base((node.chain().height(), Height::GENESIS), &dir.join("base"), Ok).unwrap();
    fs::write(dir.join("snapshot"), snapshot(node).1).unwrap();
    fs::read(dir.join("base")).unwrap()[8]
}

/// A node that has none of the blocks below a saved base.
fn start_from(saved: &Path, dir: &Path) -> ReplicatedChain {
    let (node, incoming) = (node_in(dir), tempfile::tempdir().unwrap());
    fs::copy(saved.join("base"), incoming.path().join("received")).unwrap();
    node.accept_base(&incoming.path().join("received")).unwrap();
    node.expect_blocks(incoming.path()).unwrap();
    node.install_snapshot(fs::File::open(saved.join("snapshot")).unwrap(), Some(incoming.path())).unwrap();
    assert_eq!(node.missing_heights(), 0..node.chain().height().0);
    node
}

/// Blocks 1 and 10 have deltas, the upgrade came at height [`MANY`], and as many plain blocks followed.
fn assert_verdicts_after_the_upgrade(node: &ReplicatedChain) {
    assert_eq!(submit(node, Some(5), 2), Verdict::TooOld);
    assert_eq!(submit(node, Some(6), 1), Verdict::ConflictWith(10));
    assert_eq!(submit(node, Some(6), 0), Verdict::Committed);
}

#[test]
fn an_upgraded_cluster_gives_the_same_verdicts_from_its_log_and_from_a_base_of_either_version() {
    let root = tempfile::tempdir().unwrap();
    let dir = |name: &str| root.path().join(name);
    let first = cluster_at(8, &dir("first"));
    submit(&first, None, 0);
    write_plainly(&first, 8);
    submit(&first, None, 1);
    write_plainly(&first, MANY - 10);
    assert_eq!(save(&first, &dir("before")), 1);
    let second = start_from(&dir("before"), &dir("second"));
    for node in [&first, &second] {
        node.apply_control(at(next_index(node)), &ControlEntry::Version(9)).unwrap();
        write_plainly(node, MANY);
    }
    assert_eq!(save(&first, &dir("after")), 2);
    let third = start_from(&dir("after"), &dir("third"));
    for (node, name) in [(first, "first"), (second, "second"), (third, "third")] {
        node.close().unwrap();
        drop(node);
        assert_verdicts_after_the_upgrade(&node_in(&dir(name)));
        assert_eq!(format_of(&dir(name)), 9);
    }
}

/// The fixture is what the test above saves after the upgrade.
#[test]
fn a_stored_base_of_version_2_keeps_its_verdicts() {
    let fixture = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/fixtures/base-v2");
    let dir = tempfile::tempdir().unwrap();
    assert_verdicts_after_the_upgrade(&start_from(&fixture, dir.path()));
}

#[test]
fn below_version_9_plain_writes_expire_a_transaction_with_a_delta() {
    let dir = tempfile::tempdir().unwrap();
    let node = cluster_at(8, dir.path());
    write_plainly(&node, BEGIN_WINDOW + 1);
    assert_eq!([submit(&node, Some(0), 0), submit(&node, Some(1), 0)], [Verdict::TooOld, Verdict::Committed]);
    assert_eq!(format_of(dir.path()), 8);
}
