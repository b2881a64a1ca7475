//! Transactions, savepoints, timeouts and cancellation.

use std::time::Duration;

use tensor_sql::{Table, TransactionStatus};

use super::{Client, numbered};

#[tokio::test]
async fn a_transaction_sees_its_snapshot_and_its_own_writes() {
    let mut client = Client::new();
    let mut other = client.other();
    let script = "
        INSERT INTO kv VALUES ('a', '1'), ('c', '3') => INSERT 0 2
        BEGIN CHAIN TRANSACTION => 1|NULL
        INSERT INTO kv VALUES ('b', '2') RETURNING height => NULL
        DELETE FROM kv WHERE key = 'a' => DELETE 1
        UPDATE kv SET value = value || '!' => UPDATE 2";
    client.check(script).await;
    other.check("INSERT INTO kv VALUES ('d', '4') => INSERT 0 1 \n SELECT key FROM kv => a c d").await;
    client
        .check("SELECT * FROM kv => b|2!|NULL c|3!|NULL \n SELECT key FROM kv AS OF HEIGHT 2 => a c d")
        .await;
    assert_eq!(client.ask("COMMIT CHAIN", &[]).await, format!("3|{}|NULL", client.chain.tip_hash()));
    other.check("SELECT * FROM kv => b|2!|3 c|3!|3 d|4|2").await;
}

#[tokio::test]
async fn own_writes_are_merged_into_every_page() {
    let mut client = Client::new();
    client.copy(Table::Kv, numbered(400)).await.unwrap();
    let script = "
        BEGIN => BEGIN
        DELETE FROM kv WHERE value::int % 2 = 0 => DELETE 200
        INSERT INTO kv VALUES ('a', 'first'), ('k0127+', 'between'), ('z', 'last') => INSERT 0 3
        SELECT count(*) FROM kv => 203
        SELECT value FROM kv LIMIT 3 OFFSET 64 => 127 between 129
        SELECT value FROM kv WHERE key >= 'k0399' => 399 last
        SELECT count(*) FROM kv WHERE key LIKE 'k%' => 201";
    client.check(script).await;
}

#[tokio::test]
async fn a_commit_fails_if_what_it_depends_on_has_changed() {
    for (first, outcome) in [
        ("UPDATE kv SET value = '2' WHERE key = 'a'", "40001"),
        ("SELECT * FROM kv WHERE key = 'a'", "40001"),
        ("SELECT * FROM kv WHERE key = 'new'", "40001"),
        ("SELECT * FROM kv FOR UPDATE", "40001"),
        ("SELECT * FROM kv", "COMMIT"),
        ("SELECT * FROM kv WHERE key = 'unrelated'", "COMMIT"),
    ] {
        let mut client = Client::new();
        client.check("INSERT INTO kv VALUES ('a', '1') => INSERT 0 1 \n BEGIN => BEGIN").await;
        client.run(first, &[]).await.unwrap();
        let upsert = "INSERT INTO kv VALUES ('a', '9'), ('new', '9') ON CONFLICT (key) DO UPDATE SET value = '9' => INSERT 0 2";
        client.other().check(upsert).await;
        client.check("INSERT INTO kv VALUES ('mine', '1') => INSERT 0 1").await;
        assert_eq!(client.ask("COMMIT", &[]).await, outcome, "{first}");
        assert_eq!(client.session.status(), TransactionStatus::Idle);
        assert_eq!(client.chain.get("mine").unwrap().is_some(), outcome == "COMMIT");
    }
}

#[tokio::test]
async fn similar_deltas_conflict() {
    let client = Client::new();
    let mut sessions = [client.other(), client.other(), client.other()];
    for (session, (key, delta)) in
        sessions.iter_mut().zip([("a", "[1,0,0]"), ("b", "[2,0,0]"), ("c", "[0,1,0]")])
    {
        session.check(&format!("BEGIN => BEGIN \n SET delta = '{delta}' => SET \n INSERT INTO kv VALUES ('{key}', '') => INSERT 0 1")).await;
    }
    for (session, outcome) in sessions.iter_mut().zip(["COMMIT", "40001", "COMMIT"]) {
        assert_eq!(session.ask("COMMIT", &[]).await, outcome);
    }
    sessions[0]
        .check("SET delta = '[1,0,0]' => 25P01 \n BEGIN => BEGIN \n SET delta TO '[1]' => 22000")
        .await;
}

#[tokio::test]
async fn an_error_fails_the_transaction_until_a_rollback() {
    let script = "
        SAVEPOINT s => 25P01
        START TRANSACTION ISOLATION LEVEL READ COMMITTED, READ WRITE => BEGIN
        INSERT INTO kv VALUES ('a', '1') => INSERT 0 1
        SAVEPOINT s => SAVEPOINT
        UPDATE kv SET value = '2' => UPDATE 1
        SAVEPOINT inner_one => SAVEPOINT
        INSERT INTO kv VALUES ('b', '1'), ('a', '1') => 23505
        SELECT 1 => 25P02
        ROLLBACK TO SAVEPOINT s => ROLLBACK
        RELEASE inner_one => 3B001
        ROLLBACK TO S => ROLLBACK
        RELEASE SAVEPOINT s => RELEASE
        END => COMMIT
        SELECT key, value FROM history => a|1
        BEGIN => BEGIN
        DELETE FROM kv => DELETE 1
        ROLLBACK CHAIN TO 0 => 25001
        COMMIT => ROLLBACK
        BEGIN READ ONLY => BEGIN
        DELETE FROM kv => 25006
        ROLLBACK => ROLLBACK
        BEGIN ISOLATION LEVEL SERIALIZABLE => 0A000
        SELECT key FROM kv => a";
    Client::new().check(script).await;
}

#[tokio::test]
async fn an_implicit_transaction_commits_all_or_nothing() {
    let mut client = Client::new();
    for (second, keys) in [("('a', '2') => 23505", ""), ("('b', '2') => INSERT 0 1", "a|1 b|1")] {
        client.session.begin_implicit();
        client
            .check(&format!(
                "INSERT INTO kv VALUES ('a', '1') => INSERT 0 1 \n INSERT INTO kv VALUES {second}"
            ))
            .await;
        assert_eq!(client.session.status(), TransactionStatus::Idle);
        client.session.end_implicit().await.unwrap();
        assert_eq!(client.ask("SELECT key, height FROM kv", &[]).await, keys);
    }
    client.session.begin_implicit();
    client.check("DELETE FROM kv => DELETE 2 \n BEGIN => BEGIN").await;
    client.session.end_implicit().await.unwrap();
    client.check("ROLLBACK => ROLLBACK \n SELECT count(*) FROM kv => 2").await;
}

#[tokio::test]
async fn an_old_transaction_cannot_go_on_or_commit() {
    for last in ["SELECT 1 => 25P04 \n COMMIT => ROLLBACK", "COMMIT => 25P04"] {
        let mut client = Client::new();
        client.check("BEGIN => BEGIN \n INSERT INTO kv VALUES ('a', '1') => INSERT 0 1").await;
        client.session.limits_mut().transaction_timeout = Duration::from_nanos(1);
        client.check(&format!("{last} \n SELECT count(*) FROM kv => 0")).await;
    }
}

#[test]
fn a_waiting_statement_times_out_or_is_cancelled() {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().max_blocking_threads(1).build();
    runtime.unwrap().block_on(async {
        let (mut client, insert) = (Client::new(), "INSERT INTO kv VALUES ('a', '1')");
        // Reads wait for the only blocking thread.
        let (release, released) = std::sync::mpsc::channel::<()>();
        tokio::task::spawn_blocking(move || released.recv());

        client.session.limits_mut().statement_timeout = Duration::from_millis(1);
        assert!(
            client.run("SELECT * FROM kv", &[]).await.unwrap_err().message.ends_with("statement timeout")
        );
        client.session.limits_mut().statement_timeout = Duration::ZERO;
        let canceller = client.session.canceller();
        let (outcome, ()) = tokio::join!(biased; client.run(insert, &[]), async { canceller.cancel() });
        assert!(outcome.unwrap_err().message.ends_with("user request"));

        drop(release);
        canceller.cancel();
        assert_eq!(client.ask(insert, &[]).await, "INSERT 0 1");
    });
}
