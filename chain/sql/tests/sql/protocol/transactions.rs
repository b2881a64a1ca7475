//! What begins and ends with a transaction: autocommit, portals, cursors and settings.

use super::*;

impl Client {
    /// Runs lines of the form `script => response`.
    async fn check(&mut self, lines: &str) {
        for (sql, expected) in lines.lines().filter_map(|line| line.trim().split_once(" => ")) {
            assert_eq!(self.query(sql).await, expected, "{sql}");
        }
    }
}

#[tokio::test]
async fn a_write_commits_by_itself_however_late_its_sync_comes() {
    let server = Running::new(Options::default()).await;
    let (mut client, mut other) = (server.client().await, server.client().await);
    let insert =
        [parse("", "INSERT INTO kv VALUES ('a', '') RETURNING height"), bind("", "", 0, &[]), execute("", 0)];
    client.stream.write_all(&insert.concat()).await.unwrap();
    // The server has one thread, so it has read those messages by the time that it answers this.
    other.check("SELECT count(*) FROM kv => T D(0) C(SELECT 1) Z(I)").await;
    assert_eq!(client.exchange(&[sync()]).await, "1 2 D(1) C(INSERT 0 1) Z(I)");
}

#[tokio::test]
async fn a_portal_ends_with_a_rollback_and_a_write_runs_once() {
    let server = Running::new(Options::default()).await;
    let mut client = server.client().await;
    for end in ["ROLLBACK TO s", "ROLLBACK; BEGIN", "COMMIT; BEGIN"] {
        client.query("BEGIN; SAVEPOINT s; INSERT INTO kv VALUES ('a', ''), ('b', '')").await;
        let open = [parse("", "SELECT key FROM kv"), bind("rows", "", 0, &[]), execute("rows", 1), sync()];
        assert_eq!(client.exchange(&open).await, "1 2 D(a) s Z(T)");
        client.query(end).await;
        assert_eq!(client.exchange(&[execute("rows", 1), sync()]).await, "E(34000) Z(E)", "{end}");
        client.query("ROLLBACK").await;
    }
    let put = [parse("", "INSERT INTO kv VALUES ('c', '')"), bind("put", "", 0, &[])].concat();
    let roll_back = [parse("", "ROLLBACK"), bind("", "", 0, &[]), execute("", 0)].concat();
    client.query("BEGIN").await;
    let response = client.exchange(&[put.clone(), roll_back, execute("put", 0), sync()]).await;
    assert_eq!(response, "1 2 1 2 C(ROLLBACK) E(34000) Z(I)");
    let response = client.exchange(&[put, execute("put", 0), execute("put", 0), sync()]).await;
    assert_eq!(response, "1 2 C(INSERT 0 1) E(55000) Z(I)");
}

#[tokio::test]
async fn a_rollback_undoes_settings() {
    let script = "
        BEGIN; SET statement_timeout = '7s'; ROLLBACK; SHOW statement_timeout => C(BEGIN) C(SET) C(ROLLBACK) T D(60s) C(SHOW) Z(I)
        SET statement_timeout = '7s'; SELECT 1 / 0 => C(SET) E(22012) Z(I)
        SHOW statement_timeout => T D(60s) C(SHOW) Z(I)
        BEGIN; SET statement_timeout = '8s'; SAVEPOINT s => C(BEGIN) C(SET) C(SAVEPOINT) Z(T)
        SET statement_timeout = '9s'; SET TRANSACTION READ ONLY; ROLLBACK TO s => C(SET) C(SET) C(ROLLBACK) Z(T)
        DELETE FROM kv; SET LOCAL statement_timeout = '5s'; COMMIT; SHOW statement_timeout => C(DELETE 0) C(SET) C(COMMIT) T D(8s) C(SHOW) Z(I)
        SET idle_in_transaction_session_timeout = 10; BEGIN => C(SET) C(BEGIN) Z(T)";
    let server = Running::new(Options::default()).await;
    let mut client = server.client().await;
    client.check(script).await;
    assert_eq!(client.response().await, "E(25P03) closed");
}

#[tokio::test]
async fn a_cursor_moves_forwards_through_one_state() {
    let script = "
        INSERT INTO kv VALUES ('a', ''), ('b', ''), ('c', ''), ('d', '') => C(INSERT 0 4) Z(I)
        DECLARE c CURSOR FOR SELECT 1 => E(25P01) Z(I)
        DECLARE c CURSOR WITH HOLD FOR SELECT nope => E(42703 at 39) Z(I)
        BEGIN; DECLARE c NO SCROLL CURSOR FOR SELECT key FROM kv => C(BEGIN) C(DECLARE CURSOR) Z(T)
        DECLARE h CURSOR WITH HOLD FOR SELECT key FROM kv; DELETE FROM kv => C(DECLARE CURSOR) C(DELETE 4) Z(T)
        FETCH c; MOVE 1 IN c; SAVEPOINT s; ROLLBACK TO s => T D(a) C(FETCH 1) C(MOVE 1) C(SAVEPOINT) C(ROLLBACK) Z(T)
        FETCH FORWARD 5 FROM c; FETCH ALL c => T D(c) D(d) C(FETCH 2) T C(FETCH 0) Z(T)
        COMMIT; FETCH c => C(COMMIT) E(34000) Z(I)
        FETCH 2 h => T D(a) D(b) C(FETCH 2) Z(I)
        FETCH BACKWARD 1 FROM h => E(0A000) Z(I)
        CLOSE h; CLOSE h => C(CLOSE CURSOR) E(34000) Z(I)";
    Running::new(Options::default()).await.client().await.check(script).await;
}

#[tokio::test]
async fn a_parameter_of_another_type_is_stored_as_postgresql_prints_it() {
    let server = Running::new(Options::default()).await;
    let mut client = server.client().await;
    let uuid = "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11";
    for (oid, format, bytes, text) in [
        (1_700_u32, 0, &b"12345678901234567890.10"[..], "12345678901234567890.10"),
        (1_082, 1, &[0, 0, 0, 1], "2000-01-02"),
        (1_114, 0, b"2026-01-31T12:00:00", "2026-01-31 12:00:00"),
        (2_950, 0, uuid.to_uppercase().as_bytes(), uuid),
    ] {
        let prepare = message(b'P', &[b"\0SELECT '' || $1\0\0\x01", &oid.to_be_bytes()]);
        let response =
            client.exchange(&[prepare, bind("", "", format, &[bytes]), execute("", 0), sync()]).await;
        assert_eq!(response, format!("1 2 D({text}) C(SELECT 1) Z(I)"));
    }
}

#[tokio::test]
async fn a_statement_hears_that_the_server_shuts_down() {
    let server = Running::new(Options::default()).await;
    let mut client = server.client().await;
    // The server cannot finish this before the client reads.
    let rows: Vec<_> = (0..200).map(|key| format!("('{key}', '')")).collect();
    client.query(&format!("INSERT INTO kv VALUES {}", rows.join(","))).await;
    let select = format!("COPY (SELECT '{}' FROM kv) TO STDOUT\0", "a".repeat(100_000));
    client.stream.write_all(&message(b'Q', &[select.as_bytes()])).await.unwrap();
    client.stream.peek(&mut [0]).await.unwrap();
    drop(server);
    assert!(client.response().await.ends_with(") E(57P01) closed"));
}
