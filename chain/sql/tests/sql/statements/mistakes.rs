//! Statements that are wrong.

use proptest::prelude::*;
use proptest::test_runner::{RngSeed, TestRunner};
use tensor_sql::{SqlState, Value};

use super::Fixture;

#[tokio::test]
async fn a_syntax_error_has_a_position_and_shows_the_syntax() {
    let mut db = Fixture::new();
    for (sql, position, hint) in [
        ("CHAIN HIGHT", 7, "CHAIN HEIGHT or CHAIN TIP"),
        ("CHAIN BLOCK", 12, "CHAIN BLOCK height"),
        ("CHAIN HISTORY users", 15, "CHAIN HISTORY 'key'"),
        ("CHAIN HISTORY 'é'\n  LIMIT 1", 21, "[ON SHARD n]"),
        ("CHAIN SIMILAR [0.1, 0.2, ...]", 26, "'[1,2,3]'"),
        ("SHOW CODEBOOK", 14, "SHOW CODEBOOK GLOBAL or SHOW CODEBOOK LOCAL"),
        ("CLUSTER NODES ON SHARD 0", 15, "CLUSTER NODES."),
        ("ROLLBACK CHAIN TO 0 AND MORE", 21, "ROLLBACK CHAIN TO height"),
    ] {
        let error = db.error(sql).await;
        assert_eq!((error.state, error.position), (SqlState::SYNTAX_ERROR, Some(position)), "{sql}");
        assert!(error.hint.as_ref().unwrap().contains(hint), "{error:?}");
    }
}

#[tokio::test]
async fn a_wrong_argument_is_named() {
    let mut db = Fixture::new();
    db.install_codebook();
    for (sql, state, message) in [
        ("CHAIN BLOCK 2", "22023", "2"),
        ("CHAIN BLOCK -1", "22023", "the height must not be negative"),
        ("CHAIN BLOCK 1.5", "22P02", "1.5"),
        ("CHAIN BLOCK 99999999999999999999", "22003", "out of range"),
        ("CHAIN BLOCK $2", "42P02", "$1 is not used"),
        ("CHAIN SIMILAR $1 LIMIT $1", "42804", "as vector and as bigint"),
        ("CHAIN SIMILAR [1, 2]", "22000", "dimension is 3"),
        ("CHAIN SIMILAR [1, 2, 3] LIMIT 10001", "54000", "at most 10000"),
        ("CHAIN DRIFT FROM 1 TO 0", "22023", "greater than the last"),
        ("CHAIN DRIFT TO 2", "22023", "no block at height 2"),
        ("CHAIN TIP ON SHARD 1", "22023", "no shard 1"),
        ("CHAIN HISTORY 'k' ON SHARD 65536", "22023", "is in shard 0"),
        ("ROLLBACK CHAIN TO 2", "22023", "height is 1"),
    ] {
        let error = db.error(sql).await;
        assert!(error.state.0 == state && error.message.contains(message), "{sql}: {error:?}");
    }
    let null = db.run("ROLLBACK CHAIN TO $1", &[Value::Null]).await.err().unwrap();
    assert_eq!(null.message, "the height must not be null");
}

#[test]
fn no_sequence_of_words_panics() {
    let starts =
        ["CHAIN", "CHAIN SIMILAR", "CHAIN DRIFT", "CHAIN BLOCK", "SHOW CODEBOOK LOCAL", "ROLLBACK CHAIN TO"];
    let words: Vec<_> =
        "HISTORY FROM TO ON SHARD LIMIT [ ] , - 0 1e99 '' 'é' ' $0 $1 $99999999999999999999 :: vector \n /*"
            .split(' ')
            .collect();
    let statements =
        (prop::sample::select(starts.to_vec()), prop::collection::vec(prop::sample::select(words), 0..6));
    let (runtime, db) =
        (tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap(), Fixture::new());
    let db = std::cell::RefCell::new(db);
    let mut runner =
        TestRunner::new(ProptestConfig { rng_seed: RngSeed::Fixed(33), ..ProptestConfig::default() });
    let checked = runner.run(&statements, |(start, rest)| {
        let sql = format!("{start} {}", rest.join(" "));
        if let Err(error) = runtime.block_on(db.borrow_mut().run(&sql, &[])) {
            prop_assert_ne!(error.state, SqlState::INTERNAL_ERROR);
            prop_assert!(error.position.is_none_or(|position| position <= sql.chars().count() + 1));
        }
        Ok(())
    });
    checked.unwrap();
}
