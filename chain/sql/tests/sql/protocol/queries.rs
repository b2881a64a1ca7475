//! The simple and the extended protocol, and `COPY`.

use super::*;

#[tokio::test]
async fn a_script_is_one_transaction_and_errors_point_into_it() {
    let server = Running::new(Options::default()).await;
    let mut client = server.client().await;
    assert_eq!(client.query(" ; -- nothing").await, "I Z(I)");
    let script = "INSERT INTO kv VALUES ('é', '1'); SELECT nope FROM kv; SELECT 1";
    assert_eq!(client.query(script).await, "C(INSERT 0 1) E(42703 at 42) Z(I)");
    assert_eq!(client.query("SELECT count(*) FROM kv").await, "T D(0) C(SELECT 1) Z(I)");
    assert_eq!(client.query("BEGIN").await, "C(BEGIN) Z(T)");
    assert_eq!(client.query("SHOW nope").await, "E(42704) Z(E)");
    assert_eq!(client.query("SHOW jit").await, "E(25P02) Z(E)");
    assert_eq!(client.query("COMMIT").await, "C(ROLLBACK) Z(I)");
}

#[tokio::test]
async fn the_statements_up_to_a_sync_are_one_transaction() {
    let server = Running::new(Options::default()).await;
    let mut client = server.client().await;
    let insert = |key: &[u8]| [bind("", "put", 0, &[key]), execute("", 0)].concat();
    let prepare = parse("put", "INSERT INTO kv VALUES ($1, 'v')");
    let response = client.exchange(&[prepare, insert(b"a"), insert(b"a"), insert(b"b"), sync()]).await;
    assert_eq!(response, "1 2 C(INSERT 0 1) 2 E(23505) Z(I)");
    let response = client.exchange(&[insert(b"c"), insert(b"d'; --"), sync()]).await;
    assert_eq!(response, "2 C(INSERT 0 1) 2 C(INSERT 0 1) Z(I)");
    assert_eq!(client.query("SELECT key, height FROM kv").await, r"T D(c|1) D(d\'; --|1) C(SELECT 2) Z(I)");
    assert_eq!(client.query("DEALLOCATE put").await, "C(DEALLOCATE) Z(I)");
    assert_eq!(client.exchange(&[insert(b"e"), sync()]).await, "E(26000) Z(I)");
}

#[tokio::test]
async fn a_portal_waits_while_other_statements_run_and_ends_with_its_transaction() {
    let server = Running::new(Options::default()).await;
    let mut client = server.client().await;
    client.query("INSERT INTO kv VALUES ('a', ''), ('b', ''), ('c', ''); BEGIN").await;
    let open = [parse("", "SELECT key FROM kv"), bind("rows", "", 0, &[]), execute("rows", 2), sync()];
    assert_eq!(client.exchange(&open).await, "1 2 D(a) D(b) s Z(T)");
    assert_eq!(client.query("SELECT 1").await, "T D(1) C(SELECT 1) Z(T)");
    assert_eq!(client.exchange(&[execute("rows", 2), sync()]).await, "D(c) C(SELECT 1) Z(T)");
    client.query("COMMIT").await;
    assert_eq!(client.exchange(&[execute("rows", 2), sync()]).await, "E(34000) Z(I)");
}

#[tokio::test]
async fn vectors_travel_in_pgvectors_binary_format() {
    let server = Running::new(Options::default()).await;
    let mut client = server.client().await;
    let prepare = parse("", "INSERT INTO vectors VALUES ('v', $1) RETURNING embedding");
    let described = client.exchange(&[prepare, message(b'D', &[b"S\0"]), sync()]).await;
    assert_eq!(described, r"1 t(\x00\x01\x00\x00@\x00) T Z(I)");
    let vector = b"\0\x02\0\0\x3f\x80\0\0\0\0\0\0";
    assert_eq!(client.exchange(&[bind("", "", 1, &[&vector[..8]]), sync()]).await, "E(22P03) Z(I)");
    let response = client.exchange(&[bind("", "", 1, &[vector]), execute("", 0), sync()]).await;
    assert_eq!(response, format!("2 D({}) C(INSERT 0 1) Z(I)", vector.escape_ascii()));
    assert_eq!(client.query("SELECT embedding FROM vectors").await, "T D([1,0]) C(SELECT 1) Z(I)");
}

#[tokio::test]
async fn copy_goes_both_ways_and_a_failed_one_writes_nothing() {
    let server = Running::new(Options::default()).await;
    let mut client = server.client().await;
    let (data, done) = (|bytes: &[u8]| message(b'd', &[bytes]), || message(b'c', &[]));
    assert_eq!(client.query("COPY kv FROM STDIN CSV HEADER").await, "G");
    assert_eq!(
        client.exchange(&[data(b"key,value\na,\"x,"), data(b"\ty\"\n"), done()]).await,
        "C(COPY 1) Z(I)"
    );
    for (end, state) in
        [([data(b"c\n"), data(b"d\t\n"), done()].concat(), "22P04"), (message(b'f', &[b"no\0"]), "57014")]
    {
        assert_eq!(client.query("COPY kv FROM STDIN").await, "G");
        assert_eq!(client.exchange(&[data(b"b\t1\n"), end]).await, format!("E({state}) Z(I)"));
    }
    assert_eq!(client.query("COPY kv TO STDOUT").await, r"H d(a\tx,\\ty\n) c C(COPY 1) Z(I)");
    let query = "COPY (SELECT\n (height), 'é)' = '' FROM kv) TO STDOUT (DELIMITER '|')";
    assert_eq!(client.query(query).await, r"H d(1|f\n) c C(COPY 1) Z(I)");
    assert_eq!(client.query("COPY (SELECT nope FROM kv) TO STDOUT").await, "E(42703 at 14) Z(I)");
    assert_eq!(client.query("COPY kv TO 'file'").await, "E(0A000) Z(I)");
    assert_eq!(client.query("COPY kv TO STDOUT (FORMAT binary, HEADER)").await, "E(0A000) Z(I)");
}
