//! `SELECT` without vector search.

use tensor_sql::{Table, Value};

use super::{Client, numbered};

/// Five blocks.
async fn with_history() -> Client {
    let mut client = Client::new();
    let script = "
        INSERT INTO kv VALUES ('a', '3'), ('b/1', '10'), ('b/2', '2') => INSERT 0 3
        INSERT INTO vectors VALUES ('b/v', '[1,0,0]') => INSERT 0 1
        INSERT INTO kv VALUES ('c', '2') => INSERT 0 1
        UPDATE kv SET value = '4' WHERE key = 'a' => UPDATE 1
        DELETE FROM kv WHERE key = 'b/1' => DELETE 1";
    client.check(script).await;
    client
}

#[tokio::test]
async fn rows_are_filtered_ordered_and_limited() {
    let script = "
        SELECT * FROM kv => a|4|4 b/2|2|1 c|2|3
        SELECT * FROM vectors => b/v|[1,0,0]|2
        SELECT key FROM kv WHERE key IN ('c', 'b/v', 'b/1', '', NULL, 'a', 'c') => a c
        SELECT key FROM kv WHERE key NOT IN ('c', NULL) =>
        SELECT key FROM kv WHERE key = 'a' OR height = 3 => a c
        SELECT key FROM kv WHERE key LIKE 'b/%' => b/2
        SELECT key FROM kv WHERE key >= 'a' AND 'c' > key => a b/2
        SELECT key FROM kv WHERE key > 'a' AND key <= 'c' => b/2 c
        SELECT key FROM kv WHERE key >= '' AND value::int < 3 ORDER BY key DESC => c b/2
        SELECT key, value FROM kv ORDER BY 2, height DESC LIMIT 2 => c|2 b/2|2
        SELECT -height AS key FROM kv ORDER BY key => -4 -3 -1
        SELECT key FROM kv LIMIT 1 OFFSET 1 => b/2
        SELECT key FROM kv ORDER BY height OFFSET 1 ROW FETCH FIRST ROW ONLY => c
        SELECT key FROM kv LIMIT ALL OFFSET 2 => c
        SELECT key FROM kv ORDER BY height LIMIT 0 =>
        SELECT key FROM kv LIMIT -1 => 2201W
        SELECT count(*) FROM kv WHERE value = '2' => 2
        SELECT count(*) FROM kv LIMIT 1 => 3
        SELECT count(value) FROM history => 5";
    with_history().await.check(script).await;
}

#[tokio::test]
async fn earlier_states_and_the_chain_are_tables() {
    let script = "
        SELECT * FROM kv AS OF HEIGHT 1 => a|3|1 b/1|10|1 b/2|2|1
        SELECT k.value FROM kv k WHERE key = 'a' AS OF HEIGHT 3 ON SHARD 0 => 3
        SELECT count(*) FROM vectors AS OF HEIGHT 0 => 0
        SELECT * FROM kv AS OF HEIGHT 6 => 22023
        SELECT * FROM kv AS OF HEIGHT NULL => 22023
        SELECT * FROM kv ON SHARD 1 => 22023
        SELECT key, height, operation, value FROM history WHERE key IN ('b/1', 'a') => a|1|put|3 a|4|put|4 b/1|1|put|10 b/1|5|delete|NULL
        SELECT value FROM history WHERE key = 'a' ORDER BY height DESC LIMIT 1 => 4
        SELECT value FROM history AS OF HEIGHT 3 WHERE key = 'a' => 3
        SELECT key, embedding FROM history WHERE height BETWEEN 2 AND 3 => b/v|[1,0,0] c|NULL
        SELECT value FROM history WHERE key LIKE 'b/%' ORDER BY value DESC NULLS LAST => 2 10 NULL NULL
        SELECT value FROM history WHERE key = 'b/1' ORDER BY value DESC => NULL 10
        SELECT height, transactions, operations FROM blocks WHERE height IN (0, 1, 9) => 0|0|0 1|1|3
        SELECT height FROM blocks WHERE height < 0 =>
        SELECT count(*) FROM blocks WHERE time > '2020-01-01' AND height > -5 => 6";
    let mut client = with_history().await;
    client.check(script).await;
    let last = client.ask("SELECT hash FROM blocks ORDER BY height DESC LIMIT 1", &[]).await;
    assert_eq!(last, client.chain.tip_hash().to_string());
}

#[tokio::test]
async fn blocks_are_read_backwards_across_pages() {
    let mut client = Client::new();
    for _ in 0..40 {
        client.chain.put("k", b"v".to_vec()).unwrap();
    }
    for (condition, lowest) in [("true", 0), ("height > 7", 8)] {
        let expected: Vec<_> = (lowest..=40).rev().map(|height| height.to_string()).collect();
        let sql = format!("SELECT height FROM blocks WHERE {condition} ORDER BY height DESC");
        assert_eq!(client.ask(&sql, &[]).await, expected.join(" "));
    }
}

#[tokio::test]
async fn a_long_result_comes_in_pages_of_one_state() {
    let mut client = Client::new();
    client.copy(Table::Kv, numbered(1_500)).await.unwrap();
    client.session.limits_mut().rows = 100;
    let mut result = client.session.run("SELECT key, value FROM kv ORDER BY key", &[]).await.unwrap();
    let mut rows = client.session.fetch(&mut result).await.unwrap().unwrap();
    assert!(rows.len() < 100);
    client.check("DELETE FROM kv WHERE key >= 'k1400' => DELETE 100").await;
    rows.extend(client.drain(&mut result).await.unwrap());
    assert_eq!((rows, result.tag()), (numbered(1_500), "SELECT 1500".to_owned()));

    let script = "
        SELECT value FROM kv WHERE key > 'k0100' LIMIT 2 OFFSET 500 => 601 602
        SELECT value FROM kv ORDER BY value::int DESC LIMIT 2 OFFSET 98 => 1301 1300
        SELECT value FROM kv ORDER BY value => 54000";
    client.check(script).await;
    let long = Value::from("k".repeat(100_000));
    assert_eq!(
        client.ask("SELECT count(*) FROM kv WHERE key > $1 OR key = $1", std::slice::from_ref(&long)).await,
        "0"
    );
    assert_eq!(client.ask("SELECT count(*) FROM kv WHERE key > $1 AND key LIKE $1", &[long]).await, "0");
}

#[tokio::test]
async fn explain_shows_what_is_pushed_down() {
    let script = "
        EXPLAIN SELECT * FROM kv WHERE key = 'a' OR key IN ('b', 'c') => Key Lookup on kv   Keys: 3
        EXPLAIN SELECT * FROM kv WHERE key LIKE 'a_%' AND key < 'az' ORDER BY key => Key Scan on kv   Prefix: 'a'   To: 'az'
        EXPLAIN SELECT * FROM kv ORDER BY value => Sort in Memory   ->  Key Scan on kv
        EXPLAIN SELECT * FROM blocks WHERE height > 2 ORDER BY height DESC => Block Scan Backward on blocks   Heights: 3 to the tip
        EXPLAIN DELETE FROM kv WHERE key = 'a' => Delete on kv   ->  Key Lookup on kv         Keys: 1
        SELECT count(*) FROM kv => 3";
    with_history().await.check(script).await;
}

#[tokio::test]
async fn a_filter_sees_only_the_keys_that_were_asked_for() {
    let script = "
        INSERT INTO kv VALUES ('acct:1', '5'), ('a', 'text'), ('m', 'text') => INSERT 0 3
        SELECT key FROM kv WHERE value::int > 0 AND key > 'a' AND key < 'm' => acct:1
        BEGIN => BEGIN
        INSERT INTO kv VALUES ('log', 'text') => INSERT 0 1
        SELECT key FROM kv WHERE value::int > 0 AND key LIKE 'acct:%' => acct:1
        DELETE FROM kv WHERE value::int > 0 AND key > 'a' AND key < 'log' => DELETE 1";
    Client::new().check(script).await;
}

#[tokio::test]
async fn a_subquery_stands_in_for_a_table() {
    let script = r"
        INSERT INTO kv VALUES ('a', '3'), ('b', '2'), ('c', '\xff'::bytea) => INSERT 0 3
        SELECT count(*) FROM (SELECT key FROM kv LIMIT 2) AS x => 2
        SELECT x.k, n + 1 FROM (SELECT key AS k, value::int AS n FROM kv WHERE key < 'c') x ORDER BY n => b|3 a|4
        SELECT * FROM (SELECT * FROM (SELECT key FROM kv ORDER BY key DESC) a) b WHERE key <> 'b' => c a
        SELECT value::bytea, n::text FROM (SELECT value, 1.50 AS n FROM kv) x OFFSET 2 => \xff|1.50
        SELECT key FROM (SELECT key, key FROM kv) x => 42702
        SELECT value FROM (SELECT key FROM kv) x => 42703
        SELECT * FROM (SELECT key FROM kv) x FOR UPDATE => 0A000
        SELECT * FROM (SELECT key FROM kv) x JOIN kv USING (key) => 0A000";
    Client::new().check(script).await;
}

#[tokio::test]
async fn similar_blocks_come_with_a_notice_about_vectors() {
    let mut client = Client::new();
    client.run("CHAIN SIMILAR [1, 0, 0]", &[]).await.unwrap();
    let [notice] = &client.session.take_notices()[..] else { panic!("not one notice") };
    assert!(notice.message.contains("SET delta") && notice.message.contains("<=>"));
}

#[tokio::test]
async fn a_history_whose_start_has_been_pruned_says_so() {
    let dir = tempfile::tempdir().unwrap();
    let chain = tensor_chain::TensorChain::new(tensor_chain::TensorStore::open(&dir).unwrap(), "node");
    chain.initialize().unwrap();
    (0..4).for_each(|_| _ = chain.put("k", "v").unwrap());
    let mut client = Client::on(chain.into());
    for horizon in [0, 3] {
        client.chain.prune(tensor_chain::Height(horizon), None).unwrap();
        for (sql, is_whole) in [
            ("CHAIN HISTORY 'k'", true),
            ("SELECT * FROM history WHERE key = 'k'", true),
            ("SELECT count(*) FROM history", true),
            ("SELECT * FROM history WHERE height >= 3", false),
        ] {
            client.run(sql, &[]).await.unwrap();
            let says = client.session.take_notices().iter().any(|notice| notice.message.contains("height 3"));
            assert_eq!(says, is_whole && horizon > 0, "{sql}");
        }
    }
}
