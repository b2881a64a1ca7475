//! Each statement, against answers that are worked out by hand.

use tensor_chain::{Changeset, Height, Operation, TensorStore};
use tensor_sql::{SqlState, Value};

use super::{Fixture, delta};

/// 100 blocks. Block n puts `key:n` with the delta (n, 20, 30).
fn hundred_blocks() -> Fixture {
    let fixture = Fixture::new();
    for n in 1..=100u8 {
        let put = Operation::Put { key: format!("key:{n}"), data: n.to_string().into() };
        let changeset = Changeset::new(None, [].into(), vec![put], Some(delta([n.into(), 20.0, 30.0])));
        fixture.chain.commit_changeset(changeset.unwrap()).unwrap();
    }
    fixture
}

#[tokio::test]
async fn a_chain_transaction_makes_a_block_and_a_rollback_another() {
    let mut db = hundred_blocks();
    db.ask("BEGIN CHAIN TRANSACTION;").await;
    db.ask("INSERT INTO kv VALUES ('users:123', 'Ada')").await;
    assert_eq!(db.chain.height(), Height(100));
    let committed = db.ask("COMMIT CHAIN;").await;
    assert_eq!(committed.fields(["height", "hash"]), ["101", &db.chain.tip_hash().to_string()]);

    let restored = db.ask("ROLLBACK CHAIN TO 10;").await;
    let hash = db.chain.tip_hash().to_string();
    assert_eq!(restored.fields(["restored_keys", "height", "hash"]), ["91", "102", &hash]);
    assert_eq!(
        db.chain.list("", None, 1_000).unwrap(),
        db.chain.list_at("", None, 1_000, Height(10)).unwrap()
    );
    let history = db.ask("CHAIN HISTORY 'users:123';").await;
    assert_eq!(history.column("height"), ["101", "102"]);
    assert_eq!(
        (history.column("operation"), history.column("value")),
        (vec!["put", "delete"], vec!["Ada", ""])
    );
}

#[tokio::test]
async fn height_tip_block_and_verify_describe_the_chain() {
    let mut db = hundred_blocks();
    let hash = |height| db.chain.get_block(Height(height)).unwrap().unwrap().hash().to_string();
    let [before, own, last] = [41, 42, 100].map(hash);
    assert_eq!(db.ask("CHAIN HEIGHT;").await.fields(["height"]), ["100"]);
    assert_eq!(
        db.ask("CHAIN TIP;").await.fields(["height", "hash", "finalized_height"]),
        ["100", &last, "100"]
    );
    let block = db.ask("CHAIN BLOCK 42;").await;
    assert_eq!(
        block.fields(["hash", "previous_hash", "keys", "delta"]),
        [&own, &before, "{key:42}", "[42,20,30]"]
    );
    let listed = db.ask("SELECT * FROM blocks WHERE height = 42").await;
    assert!(block.names.starts_with(&listed.names) && block.rows[0].starts_with(&listed.rows[0]));
    let verified = db.ask("CHAIN VERIFY;").await;
    assert_eq!(verified.fields(["verified_blocks", "operations", "hash"]), ["101", "100", &last]);
}

#[tokio::test]
async fn verify_finds_a_changed_byte() {
    let dir = tempfile::tempdir().unwrap();
    let mut db = Fixture::over(TensorStore::open(dir.path()).unwrap());
    db.chain.put("k", "genuine").unwrap();
    db.chain.put("later", "").unwrap();
    let path = dir.path().join("blocks.log");
    let mut log = std::fs::read(&path).unwrap();
    let at = log.windows(7).position(|bytes| bytes == b"genuine").unwrap();
    log[at] ^= 1;
    std::fs::write(&path, log).unwrap();
    let error = db.error("CHAIN VERIFY").await;
    assert_eq!(error.state, SqlState::DATA_CORRUPTED, "{error}");
}

#[tokio::test]
async fn similar_ranks_blocks_and_transactions_by_cosine() {
    let mut db = hundred_blocks();
    let cosine = |n: u8| {
        let n = f64::from(n);
        (0.1 * n + 13.0) / (0.14 * (n * n + 1_300.0)).sqrt()
    };
    let mut nearest: Vec<u8> = (1..=100).collect();
    nearest.sort_by(|&a, &b| cosine(b).total_cmp(&cosine(a)));
    let nearest: Vec<_> = nearest[..10].iter().map(u8::to_string).collect();
    let found = db.ask("CHAIN SIMILAR [0.1, 0.2, 0.3] LIMIT 10;").await;
    assert_eq!(found.column("height"), nearest);
    found.assert_near("similarity", 1.0);
    assert_eq!(db.ask("/* ten by default */ chain similar '[0.1,0.2,0.3]'::vector").await.rows, found.rows);
    let values = [Value::Int(2), Value::Vector(vec![0.1, 0.2, 0.3])];
    assert_eq!(db.run("CHAIN SIMILAR $2 LIMIT $1 ON SHARD 0", &values).await.unwrap().rows, found.rows[..2]);
    assert!(db.ask("CHAIN SIMILAR [1, 2, 3] LIMIT 0").await.rows.is_empty());
    let opposed = db.ask("CHAIN SIMILAR TRANSACTIONS [-1e0, +0, .0] LIMIT 1").await;
    assert_eq!(opposed.fields(["height", "position", "keys"]), ["1", "0", "{key:1}"]);
}

#[tokio::test]
async fn the_codebook_statements_measure_the_stored_vectors() {
    let mut db = Fixture::new();
    // A key leaves the first axis at height 51, and is then 0.6 from the nearest entry.
    (1..=100).for_each(|n| db.embed("users:123", if n <= 50 { [5.0, 0.0, 0.0] } else { [4.0, 0.0, 3.0] }));
    for sql in
        ["CHAIN DRIFT", "SHOW CODEBOOK GLOBAL", "SHOW CODEBOOK LOCAL 'users'", "ANALYZE CODEBOOK TRANSITIONS"]
    {
        let error = db.error(sql).await;
        assert_eq!(error.state, SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, "{sql}");
        assert!(error.message.contains("codebook train"), "{error}");
    }
    db.install_codebook();

    let drift = db.ask("CHAIN DRIFT FROM 0 TO 100;").await;
    assert_eq!(drift.fields(["kind", "vectors", "change_height"]), ["keys", "100", "51"]);
    for (name, figure) in [("total_drift", 30.0), ("mean_drift", 0.3), ("max_drift", 0.6)] {
        drift.assert_near(name, figure);
    }
    db.ask("CHAIN DRIFT TO 50").await.assert_near("max_drift", 0.0);
    assert_eq!(
        db.ask("CHAIN DRIFT FROM 101").await.fields(["vectors", "mean_drift", "max_drift"]),
        ["0", "", ""]
    );

    assert_eq!(db.ask("SHOW CODEBOOK GLOBAL;").await.rows, [["1", "2", "3", "cosine"]]);
    let local = db.ask("SHOW CODEBOOK LOCAL 'users';").await;
    assert_eq!(local.fields(["prefix", "entries", "vectors"]), ["users:", "1", "100"]);
    local.assert_near("mean_error", 0.3);
    let unknown = db.error("SHOW CODEBOOK LOCAL 'user'").await;
    assert!(unknown.state == SqlState::UNDEFINED_OBJECT && unknown.hint.unwrap().contains("users:"));

    db.embed("users:123", [0.0, 0.0, 1.0]);
    let analysis = db.ask("ANALYZE CODEBOOK TRANSITIONS;").await;
    let counts = analysis.fields(["transitions", "valid", "invalid", "invalid_to", "too_far"]);
    assert_eq!(counts, ["100", "98", "2", "1", "1"]);
    analysis.assert_near("max_step", 20f64.sqrt());
}

#[tokio::test]
async fn history_streams_every_page_and_takes_its_key_as_data() {
    let mut db = Fixture::new();
    let key = "it's; CHAIN TIP";
    (0..300).for_each(|n| _ = db.chain.put(key, n.to_string()).unwrap());
    db.embed(key, [1.0, 2.0, 3.0]);
    let history = db.run("CHAIN HISTORY $1", &[key.into()]).await.unwrap();
    assert_eq!(history.column("height"), (1..=301).map(|n| n.to_string()).collect::<Vec<_>>());
    assert_eq!((history.column("value")[299], history.column("embedding")[300]), ("299", "[1,2,3]"));
    assert_eq!(db.ask("SELECT * FROM history WHERE key = 'it''s; CHAIN TIP'").await.rows, history.rows);
    for absent in [String::new(), "k".repeat(70_000)] {
        assert!(db.run("CHAIN HISTORY $1", &[absent.into()]).await.unwrap().rows.is_empty());
    }
}

#[tokio::test]
async fn the_cluster_statements_say_that_there_is_no_cluster() {
    let mut db = Fixture::new();
    for sql in ["CLUSTER STATUS;", "CLUSTER NODES;", "CLUSTER LEADER;"] {
        assert_eq!(db.error(sql).await.state, SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, "{sql}");
    }
    for sql in ["CLUSTER CONNECT 'a:1,b:1';", "CLUSTER DISCONNECT;"] {
        let error = db.error(sql).await;
        assert!(error.state == SqlState::FEATURE_NOT_SUPPORTED && error.message.contains("tensorchain sql"));
    }
}
