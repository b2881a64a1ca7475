//! `ROLLBACK CHAIN TO`.

use std::assert_matches;

use tensor_chain::contract::{Contract, Rule, Shape, Subject};
use tensor_chain::encoding::Encode;
use tensor_chain::{ChainError, Changeset, Height, Operation};
use tensor_sql::{SqlState, local};

use super::{Fixture, delta};

#[tokio::test]
async fn it_restores_values_and_vectors_and_keeps_the_codebook() {
    let mut db = Fixture::new();
    let lookalike = delta([1.0, 2.0, 3.0]).to_bytes();
    db.chain.put("changed", "old").unwrap();
    db.chain.put("deleted", [0xff, 0]).unwrap();
    db.chain.put("same", "value").unwrap();
    db.chain.put("bytes", lookalike.clone()).unwrap();
    db.embed("vector", [0.1, -0.7, 1e-9]);
    let tables = async |db: &mut Fixture| {
        [
            db.ask("SELECT key, value FROM kv").await.rows,
            db.ask("SELECT key, embedding FROM vectors").await.rows,
        ]
    };
    let before = tables(&mut db).await;

    db.chain.put("changed", "new").unwrap();
    db.chain.delete("deleted").unwrap();
    db.chain.put("same", "value").unwrap();
    db.embed("bytes", [1.0, 2.0, 3.0]);
    db.chain.add("vector", delta([1.0; 3])).unwrap();
    db.chain.put("created", "").unwrap();
    db.chain.put("gone", "").unwrap();
    db.chain.delete("gone").unwrap();
    db.install_codebook();
    let after = tables(&mut db).await;

    assert_eq!(db.ask("ROLLBACK CHAIN TO 5").await.fields(["restored_keys", "height"]), ["5", "15"]);
    assert_eq!(tables(&mut db).await, before);
    assert!(db.chain.load_global_codebook().unwrap().is_some());
    assert_eq!(db.ask("ROLLBACK CHAIN TO 5").await.rows, [["0", "", ""]]);

    db.ask("ROLLBACK CHAIN TO 14").await;
    assert_eq!(tables(&mut db).await, after);
    assert_eq!(db.chain.verify_full().unwrap().height, Height(16));
}

#[tokio::test]
async fn beyond_one_transaction_it_writes_nothing_and_works_in_steps() {
    let mut db = Fixture::new();
    let puts = (0..1_000).map(|n| Operation::Put { key: n.to_string(), data: Vec::new() });
    db.chain.commit_changeset(Changeset::new(None, [].into(), puts.collect(), None).unwrap()).unwrap();
    db.chain.put("one more", "").unwrap();
    assert_eq!(db.error("ROLLBACK CHAIN TO 0").await.state, SqlState::PROGRAM_LIMIT_EXCEEDED);
    assert_eq!(db.chain.height(), Height(2));
    db.ask("ROLLBACK CHAIN TO 1").await;
    assert_eq!(db.ask("ROLLBACK CHAIN TO 0").await.fields(["restored_keys"]), ["1000"]);

    for key in ["a", "b"] {
        db.chain.put(key, vec![1; 600_000]).unwrap();
    }
    db.ask("DELETE FROM kv").await;
    assert_eq!(db.error("ROLLBACK CHAIN TO 6").await.state, SqlState::PROGRAM_LIMIT_EXCEEDED);
}

#[tokio::test]
async fn it_is_checked_like_any_transaction() {
    let mut db = Fixture::new();
    db.embed("v", [9.0, 0.0, 0.0]);
    db.embed("v", [1.0, 0.0, 0.0]);
    let overtaken = local::compensation(&db.chain, 1, 2).unwrap().unwrap();
    db.embed("v", [2.0, 0.0, 0.0]);
    assert_matches!(db.chain.commit_changeset(overtaken), Err(ChainError::ConflictDetected { .. }));

    let mut contract = Contract::default();
    contract
        .insert(Rule::new("short", "v", Subject::Vector, Shape::MaxNorm { limit: 5.0 }).unwrap())
        .unwrap();
    db.chain.commit_changeset(contract.to_changeset().unwrap()).unwrap();
    assert_eq!(db.error("ROLLBACK CHAIN TO 1").await.state, SqlState::CHECK_VIOLATION);

    db.ask("BEGIN").await;
    assert_eq!(db.error("ROLLBACK CHAIN TO 2").await.state, SqlState::ACTIVE_SQL_TRANSACTION);
    assert_eq!(db.chain.height(), Height(4));
}
