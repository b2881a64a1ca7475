//! Statements that are wrong, unsupported or too large.

use proptest::prelude::*;
use tensor_sql::SqlState;

use super::Client;

#[test]
fn an_error_has_its_code_and_position() {
    let session = Client::new().session;
    // `^` marks the position.
    for (marked, code) in [
        ("^SELEC 1", "42601"),
        ("/* é */ SELECT 'é',\n  1 +^", "42601"),
        ("SELECT * FROM kv WHERE (key = ^)", "42601"),
        ("SELECT * FROM kv ORDER BY key ^UP", "42601"),
        ("SELECT ^'open", "42601"),
        ("SELECT 1; ^SELECT 2", "42601"),
        ("SELECT 'é',\n ^colour FROM kv", "42703"),
        ("SELECT * FROM kv LIMIT ^height", "42703"),
        ("SELECT * FROM ^users", "42P01"),
        ("SELECT ^kv.key FROM kv AS other", "42P01"),
        ("SELECT * FROM kv WHERE value = ^1", "42883"),
        ("SELECT * FROM kv WHERE ^key", "42804"),
        ("SELECT * FROM kv WHERE height = ^'tall'", "22P02"),
        ("SELECT key FROM kv ORDER BY ^2", "42P10"),
        ("SELECT ^$0", "42P02"),
        ("^CREATE TABLE t (a int)", "0A000"),
        ("^WITH t AS (SELECT 1) SELECT * FROM t", "0A000"),
        ("SELECT ^DISTINCT value FROM kv", "0A000"),
        ("SELECT * FROM kv ^JOIN vectors USING (key)", "0A000"),
        ("SELECT * FROM kv^, vectors", "0A000"),
        ("SELECT value, count(*) FROM kv ^GROUP BY value", "0A000"),
        ("SELECT ^max(height) FROM kv", "0A000"),
        ("SELECT ^count(DISTINCT value) FROM kv", "0A000"),
        ("SELECT 1 ^UNION SELECT 2", "0A000"),
        ("INSERT INTO kv ^SELECT * FROM kv", "0A000"),
        ("DELETE FROM kv ^USING vectors", "0A000"),
        ("COMMIT ^AND CHAIN", "0A000"),
    ] {
        let error = session.prepare(&marked.replace('^', ""), &[]).unwrap_err();
        let position = marked.chars().position(|character| character == '^').map(|before| before + 1);
        assert_eq!((error.state.0, error.position), (code, position), "{marked}: {error}");
        assert!(code != "0A000" || error.hint.is_some(), "{marked}");
    }
}

/// Test threads have the 2 MiB of stack that tokio's have.
#[tokio::test]
async fn deep_and_long_statements_overflow_no_stack() {
    let mut client = Client::new();
    for (before, after) in [
        ("(", ")"),
        ("", " + 1"),
        ("- ", ""),
        ("", "::int"),
        ("coalesce(", ")"),
        ("CAST(", " AS int)"),
        ("ARRAY[", "]"),
        ("(SELECT ", ")"),
        ("(", " BETWEEN 1 AND 2)"),
        ("", " UNION SELECT 1"),
        ("* FROM (SELECT ", ") t"),
    ] {
        for depth in [20, 60, 2_000, 5_000] {
            // With and without a syntax error at the bottom, from which the parser backtracks.
            for bottom in ["1", "1 +"] {
                let sql = format!("SELECT {}{bottom}{}", before.repeat(depth), after.repeat(depth));
                let outcome = client.run(&sql, &[]).await;
                assert!(depth < 100 || outcome.is_err(), "{before}{after}");
            }
        }
    }
    for outer in ["EXPLAIN ", "PREPARE a AS ", "IF true THEN "] {
        assert_eq!(client.ask(&format!("{}SELECT 1", outer.repeat(70)), &[]).await, "54001", "{outer}");
    }
    for joins in [16, 1_900].map(|count| format!("SELECT 1 FROM kv{}", " JOIN kv".repeat(count))) {
        for depth in [0, 1, 10, 20] {
            let sql = format!("{}{joins}{}", "SELECT (".repeat(depth), ")".repeat(depth));
            assert_eq!(client.ask(&sql, &[]).await, "0A000");
        }
    }
    assert_eq!(client.ask(&format!("SELECT 1{}", " + 1".repeat(60)), &[]).await, "61");
    assert_eq!(client.ask(&format!("SELECT 1{}", " + 1".repeat(70)), &[]).await, "54001");
    assert_eq!(client.ask(&format!("SELECT false{}", " OR 1 = 1".repeat(1_000)), &[]).await, "t");
    assert_eq!(client.ask(&format!("SELECT 1 IN (1{})", ",1".repeat(130_000)), &[]).await, "54001");
    assert_eq!(client.ask(&format!("SELECT '{}'", "x".repeat(4 << 20)), &[]).await, "54000");
}

#[test]
fn no_sequence_of_words_panics_or_is_an_internal_error() {
    const STARTS: [&str; 6] = [
        "",
        "SELECT",
        "SELECT * FROM history WHERE",
        "SELECT * FROM vectors ORDER BY",
        "UPDATE kv SET value =",
        "INSERT INTO kv VALUES (",
    ];
    const WORDS: &str = "key value height embedding time 1 -1 1e400 'a' '[1,2,3]' '{1}' NULL true ( ) , . * + / = < <=> || \
        ::vector ::int ::bytea ::text[] ::float8 ARRAY[ ] IN ANY( LIKE NOT AND BETWEEN LIMIT OFFSET DESC count( length( ' é";
    let (runtime, mut client) =
        (tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap(), Client::new());
    runtime.block_on(client.check("INSERT INTO kv VALUES ('a', '1') => INSERT 0 1 \n INSERT INTO vectors VALUES ('v', '[1,0,0]') => INSERT 0 1"));
    let words = prop::collection::vec(prop::sample::select(WORDS.split(' ').collect::<Vec<_>>()), 0..5);
    proptest!(ProptestConfig::with_cases(2_000), |(start in prop::sample::select(&STARTS[..]), words in words)| {
        let sql = format!("{start} {}", words.join(" "));
        let outcome = runtime.block_on(client.other().run(&sql, &[]));
        prop_assert_ne!(outcome.err().map(|error| error.state), Some(SqlState::INTERNAL_ERROR), "{}", sql);
    });
}
