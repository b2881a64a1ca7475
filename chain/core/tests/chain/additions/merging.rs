//! How an addition with a begin height is classified against the writes since.

use std::assert_matches;

use proptest::prelude::*;
use tensor_chain::addition::{Addition, Fault, Merge};
use tensor_chain::verdict::Refusal;
use tensor_chain::{BEGIN_WINDOW, ChainConfig, Changeset, Height, Rejection, TensorChain, TensorStore};
use tensor_kernels::Kernels;

use super::{KEY, add, changeset, commit, embed, held, key_conflict, refusal, since};
use crate::common::{chain, chain_with, config, delete, delta, put};

const FIRST: [f32; 4] = [3.0, 1.0, 0.0, 0.0];

/// Commits in as few blocks as possible.
fn commit_all(chain: &TensorChain, changesets: &[Changeset]) -> Vec<Result<Vec<Merge>, Refusal>> {
    let outcomes = chain.commit_changesets(changesets).unwrap();
    outcomes.into_iter().map(|outcome| outcome.map(|commit| commit.merges).map_err(refusal)).collect()
}

fn name(outcome: &Result<Vec<Merge>, Refusal>) -> &'static str {
    match outcome {
        Ok(merges) => merges[0].name(),
        Err(Refusal::Addition(Fault::Conflict { .. })) => "conflict",
        Err(other) => panic!("{other}"),
    }
}

#[test]
fn each_class_has_its_outcome_within_a_block_and_across_blocks() {
    let cases = [
        (add(&[0.0, 0.0, 2.0, 0.0]), "orthogonal", [3.0, 1.0, 2.0, 0.0]),
        (add(&[0.0; 4]), "orthogonal", FIRST),
        (add(&[0.0, 3.0, 1.0, 0.0]), "low_conflict", [3.0, 4.0, 1.0, 0.0]),
        (add(&[-3.0, -1.0, 0.0, 0.0]), "opposite", [0.0; 4]),
        (add(&FIRST), "identical", [6.0, 2.0, 0.0, 0.0]),
        (add(&FIRST).deduplicate(true), "deduplicated", FIRST),
        (add(&[6.0, 2.0, 0.0, 0.0]).deduplicate(true), "conflict", FIRST),
        (add(&[-1.0, 3.0, 0.0, 0.0]), "conflict", FIRST), // the same positions
    ];
    for (second, expected, sum) in cases {
        let changesets = [since(0, add(&FIRST)), since(0, second)];
        let (together, apart) = (chain(), chain());
        let outcomes = commit_all(&together, &changesets);
        assert_eq!(outcomes.iter().map(name).collect::<Vec<_>>(), ["applied", expected]);
        assert_eq!(outcomes, changesets.map(|changeset| commit(&apart, changeset)));
        let blocks = if matches!(expected, "deduplicated" | "conflict") { 1 } else { 2 };
        assert_eq!((together.height(), apart.height()), (Height(1), Height(blocks)), "{expected}");
        assert_eq!(together.get_tip().unwrap().unwrap().changesets.len() as u64, blocks);
        for chain in [together, apart] {
            assert_eq!(held(&chain), sum, "{expected}");
            chain.verify_full().unwrap();
        }
    }
}

#[test]
fn only_accepted_additions_to_the_key_since_the_begin_height_count() {
    let (chain, larger) = (chain(), [6.0, 2.0, 0.0, 0.0]);
    chain.add(KEY, delta(&FIRST)).unwrap();
    chain.add("other", delta(&FIRST)).unwrap();
    let fails = changeset(Some(1), [add(&FIRST).into(), Addition::new("other", delta(&[1.0])).into()]);
    let outcomes =
        commit_all(&chain, &[fails, since(1, add(&larger)), changeset(None, [add(&FIRST).into()])]);
    assert_matches!(outcomes[0], Err(Refusal::Addition(Fault::Dimension { .. })));
    assert_eq!([name(&outcomes[1]), name(&outcomes[2])], ["applied"; 2]);
    let refused = commit(&chain, since(0, add(&[30.0, 10.0, 0.0, 0.0])));
    assert_matches!(refused, Err(Refusal::Addition(Fault::Conflict { with: Height(1), .. })));
}

#[test]
fn a_duplicate_beside_other_operations_stays_in_the_block_and_changes_nothing() {
    let chain = chain();
    chain.add(KEY, delta(&FIRST)).unwrap();
    let steps = [add(&FIRST).deduplicate(true).into(), put("note", "kept").into()];
    assert_eq!(name(&commit(&chain, changeset(Some(0), steps))), "deduplicated");
    assert_eq!((held(&chain), chain.get("note").unwrap()), (FIRST.to_vec(), Some(b"kept".to_vec())));
    let tip = chain.get_tip().unwrap().unwrap();
    assert!(tip.operations().next().unwrap().1.unwrap().is_left_out());
    // It is neither an addition nor another write for those that follow.
    assert_eq!(name(&commit(&chain, since(1, add(&FIRST).deduplicate(true)))), "applied");
    chain.verify_full().unwrap();
}

#[test]
fn any_other_write_since_is_a_key_conflict() {
    let (free, late) = (|| changeset(None, [add(&FIRST).into()]), || since(0, add(&[0.0, 0.0, 1.0, 0.0])));
    for write in [embed(&FIRST), delete(KEY)] {
        let write = || Changeset::single(write.clone()).unwrap();
        for (blocks, with) in [
            (vec![vec![write()]], 1),
            (vec![vec![write()], vec![free()]], 1),
            (vec![vec![write(), free()]], 1),
            (vec![vec![free()], vec![write()], vec![free()]], 2),
        ] {
            let chain = chain();
            blocks.iter().for_each(|block| drop(commit_all(&chain, block)));
            assert_eq!(commit(&chain, late()), Err(key_conflict(with)));
            assert!(commit(&chain, since(with, add(&[0.0, 0.0, 1.0, 0.0]))).is_ok());
        }
        // The scheduler would keep these apart; a block may not hold them either.
        assert!(chain().new_block().changeset(write()).changeset(free()).changeset(late()).build().is_err());
    }
    let chain = chain();
    chain.add(KEY, delta(&FIRST)).unwrap();
    assert_eq!(commit(&chain, changeset(Some(0), [embed(&FIRST).into()])), Err(key_conflict(1)));
}

#[test]
fn the_whole_window_counts_also_after_reopening() {
    let dir = tempfile::tempdir().unwrap();
    let source = chain();
    source.add(KEY, delta(&FIRST)).unwrap();
    for _ in 1..BEGIN_WINDOW {
        source.delete("other").unwrap();
    }
    let blocks: Vec<_> = source.iter().map(Result::unwrap).collect();
    crate::common::write_log(&blocks, source.params().unwrap(), dir.path());
    let open = || {
        let chain = TensorChain::with_config(TensorStore::open(dir.path()).unwrap(), config());
        chain.initialize().unwrap();
        chain
    };
    let duplicate = || since(0, add(&FIRST).deduplicate(true));
    // The first builds the index from the log, and the second starts from the index.
    for _ in 0..2 {
        let chain = open();
        assert_eq!(name(&commit(&chain, duplicate())), "deduplicated");
        chain.close().unwrap();
    }
    source.delete("other").unwrap();
    assert_matches!(commit(&source, duplicate()), Err(Refusal::Rejected(Rejection::BeginTooOld { .. })));
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 24, rng_seed: prop::test_runner::RngSeed::Fixed(28), ..ProptestConfig::default() })]

    #[test]
    fn outcomes_depend_on_neither_batching_nor_backend(
        rows in prop::collection::vec((prop::array::uniform8(-1i8..=1), 0..4u8), 1..24),
    ) {
        // Mostly zeros, so that every class occurs.
        let dense = |values: &[i8; 8]| [0, 2, 4, 6].map(|at| f32::from(values[at] * values[at + 1]));
        let changesets: Vec<_> = rows
            .iter()
            .map(|(values, kind)| {
                changeset((*kind > 0).then_some(0), [add(&dense(values)).deduplicate(*kind == 1).into()])
            })
            .collect();
        let together = chain();
        let apart = chain_with(ChainConfig { kernels: Some(Kernels::scalar().unwrap()), ..config() });
        let (mut sum, outcomes) = ([0.0; 4], commit_all(&together, &changesets));
        for ((outcome, changeset), (values, _)) in outcomes.iter().zip(changesets).zip(&rows) {
            prop_assert_eq!(outcome.clone().ok(), commit(&apart, changeset).ok());
            if outcome.as_ref().is_ok_and(|merges| merges[0].applied) {
                sum.iter_mut().zip(dense(values)).for_each(|(sum, value)| *sum += value);
            }
        }
        prop_assert_eq!((held(&together), held(&apart)), (sum.to_vec(), sum.to_vec()));
        together.verify_full().unwrap();
    }
}
