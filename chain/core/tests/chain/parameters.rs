//! Presets, and the explanation of a conflict.

use std::assert_matches;

use tensor_chain::{
    ChainConfig, ChainError, Changeset, ConflictExplanation, ConflictRule, Height, Parameters, TensorChain,
};

use crate::common::{chain, chain_with, delta, put};

/// Commits a transaction that began at genesis. A conflict comes back explained.
fn commit(chain: &TensorChain, keys: &[&str], vector: &[f32]) -> Option<ConflictExplanation> {
    let writes = keys.iter().map(|key| put(key, "v")).collect();
    let changeset = Changeset::new(Some(Height::GENESIS), [].into(), writes, Some(delta(vector))).unwrap();
    match chain.commit_changeset(changeset) {
        Ok(_) => None,
        Err(ChainError::ConflictDetected { with, .. }) => {
            Some(chain.explain_conflict(&delta(vector), with).unwrap().unwrap())
        }
        Err(error) => panic!("{error}"),
    }
}

#[test]
fn dense_vectors_under_the_jaccard_rule_get_the_remedy() {
    let chain = chain();
    assert_eq!(Parameters::from(chain.params().unwrap()).structural_threshold.to_string(), "0.5");
    assert_eq!(commit(&chain, &["b", "a"], &[1.0; 4]), None);
    let found = commit(&chain, &["c"], &[1.0, -1.0, 1.0, -1.0]).unwrap();
    assert!(
        found.to_string().starts_with(
            "conflict with the block at height 1: the deltas conflict by the Jaccard rule (threshold 0.5; \
             cosine 0.0000, Jaccard index 1.0000); the other transaction wrote \"a\", \"b\"; dense vectors"
        ) && found.to_string().contains("--preset dense"),
        "{found}"
    );
    // The preset would not help these.
    for vector in [[2.0; 4], [-1.0; 4]] {
        let found = commit(&chain, &["c"], &vector).unwrap().figures;
        assert_eq!((found.rule, found.remedy()), (ConflictRule::Cosine, None));
    }
    let sparse = commit(&chain, &["c"], &[1.0, -1.0, 0.0, 0.0]).unwrap().figures;
    assert_eq!((sparse.rule, sparse.jaccard, sparse.remedy()), (ConflictRule::Jaccard, 0.5, None));
}

#[test]
fn an_explanation_is_short_and_only_for_a_conflict() {
    let chain = chain();
    let keys: Vec<String> = (10..35).map(|n| format!("k{n}")).collect();
    commit(&chain, &keys.iter().map(String::as_str).collect::<Vec<_>>(), &[1.0, 0.0, 0.0, 0.0]);
    let found = commit(&chain, &["x"], &[3.0, 0.0, 0.0, 0.0]).unwrap();
    assert_eq!((&found.keys[..], found.key_count), (&keys[..10], 25));
    assert!(found.to_string().contains("\"k19\" and 15 more; run the transaction again"), "{found}");
    let other = delta(&[0.0, 1.0, 0.0, 0.0]);
    for height in [0, 1] {
        assert_eq!(chain.explain_conflict(&other, Height(height)).unwrap(), None);
    }
    assert_matches!(chain.explain_conflict(&other, Height(2)), Err(ChainError::BlockNotFound(_)));
    assert!(chain.explain_conflict(&delta(&[1.0]), Height(1)).is_err());
}

#[test]
fn the_dense_preset_rejects_only_by_cosine() {
    let mut parameters = Parameters::dense();
    parameters.dim = 4.try_into().unwrap();
    let chain = chain_with(ChainConfig::default().with_parameters(parameters));
    assert_eq!(Parameters::from(chain.params().unwrap()), parameters);
    // Cosines with the first: 0 and 0.87.
    for (key, vector) in [("a", [1.0; 4]), ("b", [1.0, -1.0, 1.0, -1.0]), ("c", [1.0, 1.0, 1.0, 3.0])] {
        assert_eq!(commit(&chain, &[key], &vector), None, "{key}");
    }
    let found = commit(&chain, &["d"], &[-1.0, 1.0, -1.0, 1.1]).unwrap();
    assert_eq!((found.with, found.figures.rule), (Height(2), ConflictRule::Cosine));
}
