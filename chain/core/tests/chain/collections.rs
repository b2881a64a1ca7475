//! Many collections in one chain: each index finds its own blocks, and the list counts without an index.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use proptest::strategy::{Strategy, ValueTree};
use proptest::test_runner::TestRunner;
use serde_json::Value;
use tensor_chain::document::{Collection, Document, DocumentQuery, document_key};
use tensor_chain::{Changeset, Height, Operation, TensorChain, TensorStore};
use tensor_kernels::Metric;

use crate::common::{chain, config, delete, put};

/// Their prefixes sort in another order.
const NAMES: [&str; 4] = ["a", "a-", "a0", "b"];

type Model = BTreeMap<&'static str, BTreeSet<String>>;

fn open(dir: &Path) -> TensorChain {
    let chain = TensorChain::with_config(TensorStore::open(dir).unwrap(), config());
    chain.initialize().unwrap();
    chain
}

fn collection(name: &str) -> Collection {
    Collection::new(name, 1, Metric::Dot).unwrap()
}

/// Long enough that a base has several parts.
fn document(name: &str, id: &str) -> Operation {
    Document::new(&[1.0], "x".repeat(9_000), Value::Null).unwrap().to_operation(name, id).unwrap()
}

fn commit(chain: &TensorChain, operations: Vec<Operation>) {
    chain.commit_changeset(Changeset::new(None, [].into(), operations, None).unwrap()).unwrap();
}

fn sizes(chain: &TensorChain, at: Height) -> Vec<usize> {
    chain
        .describe_collections(at, true, &|_| true)
        .unwrap()
        .iter()
        .map(|found| found.2.unwrap() as usize)
        .collect()
}

/// A fixed number of sequences, since each reopens and prunes a directory several times.
#[test]
fn collections_agree_with_a_model() {
    let (sequences, mut runner) =
        (proptest::collection::vec((0..20_u8, 0..NAMES.len(), 0..14_usize), 90), TestRunner::deterministic());
    for _ in 0..6 {
        let steps = sequences.new_tree(&mut runner).unwrap().current();
        let dir = tempfile::tempdir().unwrap();
        let (mut chain, mut model, mut states) = (open(dir.path()), Model::new(), Vec::new());
        for (action, name, number) in steps {
            let (name, id) = (NAMES[name], number.to_string());
            match (action, model.get_mut(name)) {
                (_, None) => {
                    commit(&chain, vec![collection(name).to_operation(), document(name, &id)]);
                    model.insert(name, [id].into());
                }
                (0, _) => {
                    commit(&chain, vec![collection(name).drop_operation()]);
                    model.remove(name);
                }
                (1, _) => {
                    chain.close().unwrap();
                    chain = open(dir.path());
                }
                (2, _) => drop(chain.prune(chain.height(), None).unwrap()),
                (3, _) => chain.update_vector_index().unwrap(),
                (4..=8, Some(ids)) => {
                    commit(&chain, vec![delete(&document_key(name, &id).unwrap())]);
                    ids.remove(&id);
                }
                (_, Some(ids)) => {
                    commit(&chain, vec![document(name, &id)]);
                    ids.insert(id);
                }
            }
            states.push((chain.height(), model.clone()));
            states.retain(|(height, _)| *height >= chain.horizon());
            let (at, then) = &states[states.len().saturating_sub(1 + number % 3 * 3)];
            assert_eq!(sizes(&chain, *at), Vec::from_iter(then.values().map(BTreeSet::len)));
            if let Some((name, ids)) = then.iter().nth(number / 2) {
                let found =
                    chain.search_documents(&DocumentQuery::new(*name, 99).at(*at), &[vec![1.0]]).unwrap();
                assert_eq!(Vec::from_iter(found[0].iter().map(|found| &found.id)), Vec::from_iter(ids));
            }
        }
    }
}

#[test]
fn an_ordinary_value_under_the_prefix_is_neither_counted_nor_skipped() {
    let chain = chain();
    commit(&chain, vec![put("_document:a/1", "plain")]);
    commit(&chain, vec![put("_document:a/2", "plain"), collection("a").to_operation()]);
    commit(&chain, vec![document("a", "3")]);
    let then = chain.height();
    commit(&chain, vec![document("a", "1")]);
    assert_eq!([sizes(&chain, then), sizes(&chain, chain.height())], [[1], [2]]);
    let listed = chain.list_skipping_documents("", Some("_document:"), 9, then).unwrap();
    assert_eq!(listed, ["_document:a/1", "_document:a/2"]);
}

#[test]
fn a_count_is_that_of_its_height_while_documents_are_overwritten() {
    let chain = chain();
    commit(&chain, vec![collection("a").to_operation()]);
    commit(&chain, (0..50).map(|id| document("a", &id.to_string())).collect());
    std::thread::scope(|scope| {
        let writer = scope
            .spawn(|| (0..200).for_each(|id| commit(&chain, vec![document("a", &(id % 50).to_string())])));
        loop {
            assert_eq!(sizes(&chain, chain.height()), [50]);
            if writer.is_finished() {
                break;
            }
        }
    });
}
