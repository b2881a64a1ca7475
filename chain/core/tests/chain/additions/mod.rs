//! Additions: concurrent writers of one vector merge.

mod blocks;
mod merging;

use std::assert_matches;
use std::sync::Arc;
use std::thread;

use tensor_chain::addition::{Addition, Fault, Merge, Step};
use tensor_chain::encoding::Encode;
use tensor_chain::verdict::Refusal;
use tensor_chain::{
    AutoMergeConfig, CODEBOOK_KEY, ChainConfig, ChainError, Changeset, CommitError, ConflictCause, Height,
    NearestQuery, Operation, Rejection, TensorChain,
};

use crate::common::{chain, chain_with, config, delete, delta, put};

const KEY: &str = "sum";

fn add(dense: &[f32]) -> Addition {
    Addition::new(KEY, delta(dense))
}

fn embed(dense: &[f32]) -> Operation {
    Operation::Embed { key: KEY.to_owned(), vector: delta(dense) }
}

fn changeset(begin: Option<u64>, steps: impl IntoIterator<Item = Step>) -> Changeset {
    Changeset::from_steps(begin.map(Height), [].into(), steps.into_iter().collect(), None).unwrap()
}

fn since(begin: u64, addition: Addition) -> Changeset {
    changeset(Some(begin), [addition.into()])
}

fn refusal(error: CommitError) -> Refusal {
    match error {
        CommitError::Refused(refusal) => refusal,
        other => panic!("{other}"),
    }
}

fn commit(chain: &TensorChain, changeset: Changeset) -> Result<Vec<Merge>, Refusal> {
    chain.commit_changeset_detailed(changeset).map(|commit| commit.merges).map_err(refusal)
}

fn held(chain: &TensorChain) -> Vec<f32> {
    chain.get_embedding(KEY).unwrap().unwrap().to_sparse().to_dense()
}

fn key_conflict(with: u64) -> Refusal {
    Rejection::Conflict { cause: ConflictCause::Key { key: KEY.to_owned() }, with: Height(with) }.into()
}

#[test]
fn existing_calls_show_an_embed_of_the_result() {
    let chain = chain();
    // Long enough for the value to be read from the block rather than the index.
    let ramp = |scale: f32| (0..100u8).map(|n| scale * f32::from(n)).collect::<Vec<_>>();
    chain.add(KEY, delta(&ramp(1.0))).unwrap();
    let merges = chain.add(KEY, delta(&ramp(1.0))).unwrap().merges;
    assert_eq!(merges.iter().map(Merge::to_string).collect::<Vec<_>>(), ["applied"]);

    assert_eq!(held(&chain), ramp(2.0));
    assert_eq!(chain.history(KEY).unwrap(), [(Height(1), embed(&ramp(1.0))), (Height(2), embed(&ramp(2.0)))]);
    assert_eq!(chain.get_at(KEY, Height(1)).unwrap(), Some(delta(&ramp(1.0)).to_bytes()));
    let proof = chain.prove(KEY).unwrap();
    let value = delta(&ramp(2.0)).to_bytes();
    assert_eq!(proof.verify(&chain.tip_hash(), KEY).unwrap(), Some((Height(2), &value[..])));
    let page = chain.timed_history(KEY, Height(2), 1.try_into().unwrap()).unwrap();
    assert_eq!(page.changes[0].addition, Some(add(&ramp(1.0))));
    chain.verify_full().unwrap();
}

#[test]
fn an_addition_sees_the_operations_before_it() {
    let chain = chain();
    let steps =
        [add(&[9.0]).into(), embed(&[1.0, 1.0]).into(), add(&[1.0, 0.0]).into(), add(&[1.0, 0.0]).into()];
    assert_eq!(commit(&chain, changeset(Some(0), steps)).unwrap().len(), 3);
    assert_eq!(held(&chain), [3.0, 1.0]);
    let (expected, new) = (Some(delta(&[4.0, 1.0]).to_bytes()), b"swapped".to_vec());
    let swap = Operation::CompareAndSwap { key: KEY.to_owned(), expected, new };
    let steps = [add(&[1.0, 0.0]).into(), swap.into(), delete(KEY).into(), add(&[5.0]).into()];
    commit(&chain, changeset(None, steps)).unwrap();
    assert_eq!(held(&chain), [5.0]);
    chain.verify_full().unwrap();
}

#[test]
fn what_cannot_be_added_refuses_the_whole_changeset() {
    let (chain, key) = (chain(), || KEY.to_owned());
    let refused = |dense: &[f32]| {
        commit(&chain, changeset(None, [put("other", "").into(), add(dense).into()])).unwrap_err()
    };
    chain.put(KEY, delta(&[1.0]).to_bytes()).unwrap();
    assert_eq!(refused(&[1.0]), Fault::NotAVector { key: key() }.into());
    chain.auto_commit(embed(&[2e9])).unwrap();
    assert_eq!(refused(&[1.0, 1.0]), Fault::Dimension { key: key(), got: 2, expected: 1 }.into());
    assert_eq!(refused(&[2e9]), Fault::Overflow { key: key() }.into());
    assert_matches!(
        chain.add(CODEBOOK_KEY, delta(&[1.0])).map_err(refusal),
        Err(Refusal::Rejected(Rejection::Codebook(_)))
    );
    assert_eq!((chain.height(), chain.get("other").unwrap()), (Height(2), None));
}

#[test]
fn the_caller_learns_of_rounding() {
    let chain = chain();
    chain.add(KEY, delta(&[20_000.0, 0.0])).unwrap();
    assert!(!chain.add(KEY, delta(&[0.0, 1.0])).unwrap().merges[0].rounded);
    assert!(chain.add(KEY, delta(&[0.0, 1.25])).unwrap().merges[0].rounded);
    assert_eq!(held(&chain), [20_000.0, 2.0]);

    // Nothing would be left of the first, and the second would be rounded by 0.5.
    for lost in [[0.0, 0.25], [1.0, 0.5]] {
        let refused = chain.add(KEY, delta(&lost)).unwrap_err();
        assert!(refused.to_string().contains("would be lost or changed"), "{refused}");
        assert_eq!(held(&chain), [20_000.0, 2.0]);
    }
}

#[test]
fn transactions_merge_unless_they_read_the_key() {
    let chain = chain();
    chain.add(KEY, delta(&[1.0, 1.0, 1.0])).unwrap();
    let [first, second, reader] = [[1.0, 0.0, 0.0], [0.0, 2.0, 0.0], [0.0, 0.0, 3.0]].map(|dense| {
        let workspace = chain.begin().unwrap();
        workspace.add_vector(add(&dense)).unwrap();
        workspace
    });
    chain.commit(first).unwrap();
    assert_eq!(chain.commit_detailed(second).unwrap().merges[0].name(), "orthogonal");
    assert_eq!(reader.get(KEY).unwrap(), Some(delta(&[1.0, 1.0, 4.0]).to_bytes()));
    assert_eq!(chain.commit_detailed(Arc::clone(&reader)).map_err(refusal).unwrap_err(), key_conflict(3));
    assert_eq!(held(&chain), [2.0, 3.0, 1.0]);
}

#[test]
fn older_calls_report_a_conflict_of_additions_as_a_conflict() {
    let chain = chain();
    chain.add(KEY, delta(&[1.0, 0.0])).unwrap();
    let error = chain.commit_changeset(since(0, add(&[3.0, 0.0]))).unwrap_err();
    assert_matches!(error, ChainError::ConflictDetected { .. });
}

#[test]
fn concurrent_additions_to_one_key_share_a_block() {
    const CLIENTS: usize = 16;
    let auto_merge = AutoMergeConfig::default().with_window(60_000).with_max_batch(CLIENTS);
    let chain = &chain_with(ChainConfig { auto_merge, ..config() });
    let mut concurrent = thread::scope(|scope| {
        let clients: [_; CLIENTS] = std::array::from_fn(|client| {
            let dense: [f32; CLIENTS] = std::array::from_fn(|at| f32::from(u8::from(at == client)));
            scope.spawn(move || commit(chain, since(0, add(&dense))).unwrap()[0].concurrent as usize)
        });
        clients.map(|client| client.join().unwrap())
    });
    concurrent.sort_unstable();
    assert_eq!(concurrent, std::array::from_fn(|n| n));
    assert_eq!((chain.height(), held(chain)), (Height(1), vec![1.0; CLIENTS]));
    chain.verify_full().unwrap();
}

#[test]
fn vector_search_finds_the_sum() {
    let chain = chain();
    chain.add("other", delta(&[1.0, 0.5, 0.0, 0.0])).unwrap();
    chain.add(KEY, delta(&[1.0, 0.0, 0.0, 0.0])).unwrap();
    chain.add(KEY, delta(&[0.0, 1.0, 0.0, 0.0])).unwrap();
    let nearest = chain.nearest(&NearestQuery::new(vec![1.0, 1.0, 0.0, 0.0], 1)).unwrap();
    assert_eq!(nearest.results[0].key, KEY);
}
