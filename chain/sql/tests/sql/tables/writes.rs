//! `INSERT`, `UPDATE` and `DELETE`.

use tensor_sql::{Table, Value};

use super::{Client, numbered};

#[tokio::test]
async fn rows_are_inserted_updated_and_deleted() {
    let script = "
        INSERT INTO kv (value, key) VALUES (1, 'a'), ('2', 'b') RETURNING * => a|1|1 b|2|1
        INSERT INTO kv VALUES ('c', '3'), ('a', '3') => 23505
        INSERT INTO kv VALUES ('c', '3'), ('c', '4') => 23505
        INSERT INTO kv VALUES ('a', '0'), ('c', '3'), ('c', '4') ON CONFLICT DO NOTHING RETURNING key, value => c|3
        INSERT INTO kv VALUES ('a', '5'), ('d', '4') ON CONFLICT (key) DO UPDATE SET value = kv.value || excluded.value => INSERT 0 2
        INSERT INTO kv AS t VALUES ('b', '1') ON CONFLICT (key) DO UPDATE SET value = '9' WHERE t.value < excluded.value => INSERT 0 0
        INSERT INTO kv VALUES ('e', '1'), ('e', '2') ON CONFLICT (key) DO UPDATE SET value = excluded.value => 21000
        UPDATE kv SET value = value::int + 1 WHERE key < 'c' RETURNING key, value, height => a|16|4 b|3|4
        UPDATE kv SET value = 1 / (value::int - 4) => 22012
        UPDATE kv SET value = '0' RETURNING 1 / value::int => 22012
        UPDATE kv SET value = '0' WHERE key = 'z' => UPDATE 0
        DELETE FROM kv WHERE value = '3' RETURNING * => b|3|4 c|3|2
        SELECT * FROM kv => a|16|4 d|4|3
        SELECT count(*) FROM blocks => 6";
    let mut client = Client::new();
    client.check(script).await;
    assert_eq!(client.chain.get("a").unwrap().unwrap(), b"16");
}

#[tokio::test]
async fn invalid_rows_are_refused() {
    let script = "
        INSERT INTO kv VALUES ('a', '1') => INSERT 0 1
        INSERT INTO kv (key) VALUES ('b') => 23502
        INSERT INTO kv VALUES (NULL, '1') => 23502
        INSERT INTO kv VALUES ('', '1') => 23514
        INSERT INTO kv VALUES ('b', '1', 7) => 42601
        INSERT INTO kv (key, height) VALUES ('b', 7) => 428C9
        INSERT INTO kv (key, key) VALUES ('b', 'c') => 42701
        INSERT INTO kv VALUES ('b', value) => 42703
        INSERT INTO kv VALUES ('_contract:rules', '1') => 42501
        INSERT INTO kv VALUES ('a', '1') ON CONFLICT (value) DO NOTHING => 42P10
        INSERT INTO vectors VALUES ('v', '[1,2]') => 22000
        INSERT INTO vectors VALUES ('v', 7) => 42804
        INSERT INTO vectors VALUES ('a', '[1,2,3]') ON CONFLICT DO NOTHING => 23505
        UPDATE kv SET key = 'b' => 0A000
        DELETE FROM history => 0A000
        DELETE FROM vectors => DELETE 0
        SELECT key, height FROM history => a|1";
    Client::new().check(script).await;
}

#[tokio::test]
async fn binary_values_and_the_chains_own_keys_survive() {
    let mut client = Client::new();
    client.chain.put(format!("_import:{:032x}", 1), b"7".to_vec()).unwrap();
    client.chain.put("raw", vec![0xff, 0]).unwrap();
    let script = r"
        INSERT INTO kv VALUES ('bytes', '\x00'::bytea), ('text', '\x00') => INSERT 0 2
        UPDATE kv SET value = value => UPDATE 3
        SELECT value, value::bytea FROM kv => \x00|\x00 \xff00|\xff00 \x00|\x5c783030
        INSERT INTO kv VALUES ('text', '\xfe'::bytea) ON CONFLICT (key) DO UPDATE SET value = excluded.value RETURNING value::bytea => \xfe
        DELETE FROM kv => DELETE 3";
    client.check(script).await;
    assert!(client.chain.get(&format!("_import:{:032x}", 1)).unwrap().is_some());
}

#[tokio::test]
async fn a_statement_beyond_a_block_writes_nothing() {
    let mut client = Client::new();
    client.copy(Table::Kv, numbered(1_001)).await.unwrap();
    let half = [Value::from("x".repeat(600 << 10))];
    assert_eq!(client.ask("INSERT INTO kv VALUES ('a', $1), ('b', $1)", &half).await, "54000");
    let script = "
        DELETE FROM kv => 54000
        DELETE FROM kv WHERE key > 'k0000' => DELETE 1000
        SELECT key FROM kv => k0000";
    client.check(script).await;
}

#[tokio::test]
async fn concurrent_increments_are_retried_and_none_is_lost() {
    let mut client = Client::new();
    let increment = |mut client: Client| async move {
        for _ in 0..10 {
            let sql =
                "INSERT INTO kv VALUES ('n', 1) ON CONFLICT (key) DO UPDATE SET value = kv.value::int + 1";
            assert_eq!(client.run(sql, &[]).await.unwrap(), "INSERT 0 1");
        }
    };
    futures_util::future::join_all((0..4).map(|_| increment(client.other()))).await;
    client.check("SELECT value FROM kv => 40").await;
}

#[tokio::test]
async fn a_number_keeps_its_digits_in_a_text_column() {
    let script = "
        INSERT INTO kv VALUES ('a', 12345678901234567890123) RETURNING value => 12345678901234567890123
        INSERT INTO kv VALUES ('b', -1.50), ('c', .5), ('d', 007), ('e', -0.0) RETURNING value => -1.50 0.5 7 0.0
        UPDATE kv SET value = 100.00 WHERE key = 'a' RETURNING value => 100.00";
    Client::new().check(script).await;
}

#[tokio::test]
async fn returning_is_limited_and_then_writes_nothing() {
    let mut client = Client::new();
    client.copy(Table::Kv, numbered(100)).await.unwrap();
    assert_eq!(client.ask("DELETE FROM kv RETURNING $1", &["x".repeat(1 << 20).into()]).await, "54000");
    assert_eq!(client.ask("SELECT count(*) FROM kv", &[]).await, "100");
}

#[tokio::test]
async fn no_update_replaces_bytes_by_their_hex_digits() {
    let script = r"
        INSERT INTO kv VALUES ('a', '\xff00'::bytea), ('b', 'text') => INSERT 0 2
        UPDATE kv SET value = coalesce(value, '') => 22021
        UPDATE kv SET value = value || '' => 22021
        INSERT INTO kv VALUES ('a', '') ON CONFLICT (key) DO UPDATE SET value = lower(kv.value) => 22021
        UPDATE kv SET value = coalesce(value::bytea, '') => UPDATE 2
        UPDATE kv SET value = value || '!' WHERE key = 'b' => UPDATE 1
        INSERT INTO kv (height, key, value) VALUES (NULL, 'c', '\x41') => INSERT 0 1
        UPDATE kv SET value = coalesce(value, '')::bytea => UPDATE 3
        SELECT value::bytea FROM kv => \xff00 \x7465787421 \x5c783431";
    Client::new().check(script).await;
}

#[tokio::test]
async fn many_rows_are_deleted_in_steps() {
    let mut client = Client::new();
    client.copy(Table::Kv, numbered(1_003)).await.unwrap();
    let script = "
        TRUNCATE kv => 0A000
        DELETE FROM kv LIMIT -1 => 2201W
        DELETE FROM kv WHERE value::int > 0 LIMIT 1000 => DELETE 1000
        DELETE FROM kv LIMIT 2 RETURNING key => k0000 k1001
        DELETE FROM kv LIMIT 1000 => DELETE 1";
    client.check(script).await;
}

/// A write without a begin height cannot lose against others, however often they write its key.
#[tokio::test]
async fn an_upsert_that_only_sets_the_new_value_meets_no_conflict() {
    let mut client = Client::new();
    let cases =
        [("excluded.value", false), ("kv.value", true), ("excluded.value WHERE kv.value = 'v'", true)];
    for (assigned, can_conflict) in cases {
        let upsert =
            format!("INSERT INTO kv VALUES ('k', 'v') ON CONFLICT (key) DO UPDATE SET value = {assigned}");
        assert_eq!(client.ask(&upsert, &[]).await, "INSERT 0 1");
        let block = client.chain.get_block(client.chain.height()).unwrap().unwrap();
        assert_eq!(block.changesets[0].begin_height().is_some(), can_conflict, "{assigned}");
    }
}
