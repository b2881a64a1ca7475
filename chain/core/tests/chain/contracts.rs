//! Contracts: what they refuse, and that no kind of write avoids them.

mod record;
mod reports;

use std::assert_matches;

use tensor_chain::addition::Addition;
use tensor_chain::contract::{Cause, Quantity, Rule, Shape, Subject, Violation};
use tensor_chain::encoding::{Decode, Encode};
use tensor_chain::verdict::{Commit, Refusal};
use tensor_chain::{CODEBOOK_KEY, Changeset, CommitError, GlobalCodebook, Operation, TensorChain};
use tensor_kernels::{Decimal, Metric};

use crate::common::{begin_put, chain, delete, delta, put};

fn decimal(text: &str) -> Decimal {
    text.parse().unwrap()
}

/// A rule on the keys under `v/`.
fn rule(name: &str, subject: Subject, shape: Shape) -> Rule {
    Rule::new(name, "v/", subject, shape).unwrap()
}

fn adding(chain: &TensorChain, rule: Rule) -> Changeset {
    let mut contract = chain.contract().unwrap();
    contract.insert(rule).unwrap();
    contract.to_changeset().unwrap()
}

fn add_rule(chain: &TensorChain, rule: Rule) {
    chain.commit_changeset(adding(chain, rule)).unwrap();
}

fn chain_under(subject: Subject, shape: Shape) -> TensorChain {
    let chain = chain();
    add_rule(&chain, rule("r", subject, shape));
    chain
}

fn install_codebook(chain: &TensorChain, metric: Metric, centroids: &[[f32; 4]]) {
    let epoch = chain.load_global_codebook().unwrap().map_or(1, |book| book.epoch() + 1);
    let book =
        GlobalCodebook::from_centroids(centroids.iter().map(|entry| entry.to_vec()).collect()).unwrap();
    chain.put(CODEBOOK_KEY, book.with_metric(metric).unwrap().with_epoch(epoch).to_bytes()).unwrap();
}

fn embed(key: &str, dense: &[f32]) -> Operation {
    Operation::Embed { key: key.to_owned(), vector: delta(dense) }
}

fn auto_commit(operations: impl Into<Vec<Operation>>, supplied: Option<&[f32]>) -> Changeset {
    Changeset::new(None, [].into(), operations.into(), supplied.map(delta)).unwrap()
}

fn violation(outcome: Result<Commit, CommitError>) -> Option<Violation> {
    match outcome.err()? {
        CommitError::Refused(Refusal::Contract(violation)) => {
            assert_eq!(Violation::from_bytes(&violation.to_bytes()).as_ref(), Ok(&violation));
            Some(violation)
        }
        other => panic!("expected a violation, got {other:?}"),
    }
}

/// Commits one operation, and returns why the contract refuses it.
fn cause(chain: &TensorChain, operation: Operation) -> Option<Cause> {
    violation(chain.commit_changeset_detailed(auto_commit([operation], None)))
        .map(|violation| violation.cause)
}

/// Commits changesets as one block, and returns the margin of each that is refused.
fn margins(chain: &TensorChain, changesets: &[Changeset]) -> Vec<Option<f64>> {
    let before = chain.height();
    let outcomes = chain.commit_changesets(changesets).unwrap();
    assert_eq!(before.next(), Some(chain.height()));
    outcomes.into_iter().map(|outcome| violation(outcome).map(|found| found.margin().unwrap())).collect()
}

#[test]
fn every_shape_accepts_its_bound_and_refuses_one_code_step_beyond_it() {
    let (on, beyond) = ([24_000.0, 32_000.0, 0.0, 0.0], [24_000.0, 32_001.0, 0.0, 0.0]);
    let shapes = [
        (Shape::MaxNorm { limit: 40_000.0 }, Quantity::Norm),
        (Shape::cone(&[1.0, 0.0, 0.0, 0.0], decimal("0.6")).unwrap(), Quantity::Cosine),
        (Shape::Box { lower: vec![0.0], upper: vec![32_000.0] }, Quantity::Component(1)),
        (Shape::half_space(&[1.0, 1.0, 0.0, 0.0], 56_000.0).unwrap(), Quantity::DotProduct),
        (Shape::CodebookBall { radius: decimal("0.4") }, Quantity::Distance),
        (Shape::Reconstruction { max_error: decimal("0.8") }, Quantity::ReconstructionError),
    ];
    for (shape, expected) in shapes {
        for subject in [Subject::Delta, Subject::Vector, Subject::Step] {
            let chain = chain();
            install_codebook(&chain, Metric::Cosine, &[[0.0, 0.0, 1.0, 0.0], [1.0, 0.0, 0.0, 0.0]]);
            chain.auto_commit(embed("v/a", &[0.0; 4])).unwrap();
            add_rule(&chain, rule("bound", subject, shape.clone()));
            let commit = |x: &[f32]| {
                let changeset = match subject {
                    Subject::Delta => auto_commit([put("v/a", "text")], Some(x)),
                    _ => auto_commit([embed("v/a", x)], None),
                };
                violation(chain.commit_changeset_detailed(changeset))
            };
            let tip = chain.tip_hash();
            let found = commit(&beyond).unwrap_or_else(|| panic!("{subject} beyond {shape}"));
            assert_eq!((found.rule.as_str(), found.key.as_str(), found.subject), ("bound", "v/a", subject));
            assert_matches!(found.cause, Cause::Outside { quantity, .. } if quantity == expected,
                "{found}");
            assert!(found.margin().is_some_and(|margin| margin > 0.0 && margin <= 1.0), "{found}");
            assert_eq!(chain.tip_hash(), tip);
            assert_eq!(commit(&on), None, "{subject} on {shape}");
            chain.verify_full().unwrap();
        }
    }
}

#[test]
fn a_refusal_names_the_first_broken_rule_and_the_margin() {
    let chain = chain_under(Subject::Vector, Shape::MaxNorm { limit: 1.0 });
    add_rule(&chain, rule("positive", Subject::Vector, Shape::Box { lower: vec![0.0], upper: Vec::new() }));
    let error =
        chain.commit_changeset_detailed(auto_commit([embed("v/a", &[3.0, -0.25])], None)).unwrap_err();
    let expected = "rule \"positive\" refuses the write to \"v/a\": component 1 of the vector is -0.25, below the \
                    bound 0 by a margin of 0.25";
    assert!(error.to_string().ends_with(expected), "{error}");
}

#[test]
fn a_rule_on_vectors_refuses_every_other_kind_of_value() {
    let chain = chain_under(Subject::Vector, Shape::cone(&[1.0, 0.0], decimal("0")).unwrap());
    assert_eq!(cause(&chain, embed("v/a", &[1.0, 0.0])), None);
    let (key, bytes) = ("v/a".to_owned(), delta(&[1.0, 0.0]).to_bytes());
    let update = Operation::Update { key: key.clone(), data: bytes.clone() };
    let swap = Operation::CompareAndSwap { key, expected: Some(bytes.clone()), new: bytes.clone() };
    for operation in [put("v/a", bytes), update, swap] {
        assert_eq!(cause(&chain, operation), Some(Cause::NotAVector));
    }
    assert_eq!(cause(&chain, embed("v/a", &[1.0; 3])), Some(Cause::Dimension { got: 3, expected: 2 }));
    let among_others =
        auto_commit([put("w", ""), embed("v/b", &[-1.0, 0.0]), embed("v/b", &[1.0, 0.0])], None);
    assert_eq!(violation(chain.commit_changeset_detailed(among_others.clone())).unwrap().key, "v/b");
    assert!(chain.new_block().changeset(among_others).build().is_err());
    assert_eq!(chain.get("w").unwrap(), None);
    assert_eq!((cause(&chain, put("v", "not under the prefix")), cause(&chain, delete("v/a"))), (None, None));
}

#[test]
fn a_rule_on_deltas_requires_one() {
    let chain = chain_under(Subject::Delta, Shape::MaxNorm { limit: 1e9 });
    for operation in [put("v/a", ""), delete("v/a"), embed("v/a", &[0.0; 4])] {
        assert_eq!(cause(&chain, operation), Some(Cause::MissingDelta));
    }
    assert_eq!(
        violation(chain.commit_detailed(begin_put(&chain, "v/a", ""))).unwrap().cause,
        Cause::MissingDelta
    );
    let workspace = begin_put(&chain, "v/a", "");
    workspace.set_delta(delta(&[1.0; 4])).unwrap();
    chain.commit(workspace).unwrap();
    assert_eq!(cause(&chain, put("other", "")), None);
}

#[test]
fn a_key_under_a_rule_on_steps_cannot_start_again() {
    let chain = chain_under(Subject::Step, Shape::MaxStep { limit: 1.0 });
    assert_eq!(cause(&chain, delete("v/a")), None, "there is nothing to delete");
    assert_eq!(cause(&chain, embed("v/a", &[100.0])), None, "the first vector makes no step");
    assert_eq!(cause(&chain, delete("v/a")), Some(Cause::Deleted));
    assert_eq!(cause(&chain, put("v/a", "")), Some(Cause::NotAVector));
    assert_eq!(cause(&chain, embed("v/a", &[100.0, 0.0])), Some(Cause::Dimension { got: 2, expected: 1 }));
    assert_eq!(cause(&chain, embed("v/a", &[101.0])), None);
}

#[test]
fn a_step_starts_from_the_last_accepted_write_even_within_a_block() {
    let chain = chain_under(Subject::Step, Shape::MaxStep { limit: 1.0 });
    let walk = |path: &[f32]| auto_commit(path.iter().map(|&x| embed("v/a", &[x])).collect::<Vec<_>>(), None);
    let batch = [walk(&[10.0]), walk(&[12.0]), walk(&[11.0, 12.0]), walk(&[13.0, 11.5]), walk(&[11.0])];
    assert_eq!(margins(&chain, &batch), [None, Some(1.0), None, Some(0.5), None]);
    assert_eq!(margins(&chain, &[walk(&[13.0]), walk(&[12.0]), walk(&[10.5])]), [Some(1.0), None, Some(0.5)]);
    chain.verify_full().unwrap();
}

#[test]
fn rules_see_the_result_of_an_addition() {
    let chain = chain_under(Subject::Vector, Shape::Box { lower: vec![0.0], upper: Vec::new() });
    add_rule(&chain, rule("slow", Subject::Step, Shape::MaxStep { limit: 4.0 }));
    let add = |x: f32| Changeset::addition(None, Addition::new("v/stock", delta(&[x]))).unwrap();
    let batch = [3.0, -2.0, -2.0, 4.5, 4.0].map(add);
    assert_eq!(margins(&chain, &batch), [None, None, Some(1.0), Some(0.5), None]);
    assert_eq!(chain.get_embedding("v/stock").unwrap(), Some(delta(&[5.0])));
    chain.verify_full().unwrap();
}

#[test]
fn a_rule_applies_to_the_rest_of_its_own_block() {
    let chain = chain_under(Subject::Vector, Shape::MaxNorm { limit: 5.0 });
    let stricter = adding(&chain, rule("r", Subject::Vector, Shape::MaxNorm { limit: 1.0 }));
    let write = |x: f32| auto_commit([embed("v/a", &[x])], None);
    let batch = [write(3.0), stricter, write(3.0), write(1.0), write(2.0)];
    assert_eq!(margins(&chain, &batch), [None, None, Some(2.0), None, Some(1.0)]);
    chain.verify_full().unwrap();
}

#[test]
fn a_rule_follows_the_installed_codebook() {
    let chain = chain();
    install_codebook(&chain, Metric::L2, &[[8.0, 0.0, 0.0, 0.0], [0.0, 8.0, 0.0, 0.0]]);
    add_rule(&chain, rule("near", Subject::Vector, Shape::CodebookBall { radius: decimal("1") }));
    let write = || cause(&chain, embed("v/a", &[0.0, 9.0, 0.0, 0.0]));
    assert_eq!(write(), None);
    assert_eq!(cause(&chain, embed("v/a", &[8.0])), Some(Cause::Dimension { got: 1, expected: 4 }));
    install_codebook(&chain, Metric::L2, &[[0.0, 6.0, 0.0, 0.0]]);
    assert_eq!(write(), Some(Cause::Outside { quantity: Quantity::Distance, value: 3.0, bound: 1.0 }));
    chain.put(CODEBOOK_KEY, GlobalCodebook::empty(4).unwrap().with_epoch(3).to_bytes()).unwrap();
    assert_eq!(write(), Some(Cause::NoCodebook));
    chain.verify_full().unwrap();
}
