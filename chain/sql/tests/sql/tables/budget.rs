//! The time and the memory that statements may take.

use std::time::Duration;

use tensor_sql::{MemoryBudget, Table};

use super::*;

/// A statement that compares characters for minutes, all within one row.
fn slow() -> String {
    let test = format!("$1 LIKE '%{}b'", "a".repeat(2_000));
    format!("SELECT {}", vec![test; 200].join(" OR "))
}

fn long_text() -> [Value; 1] {
    ["a".repeat(20_000).into()]
}

#[tokio::test]
async fn a_timeout_stops_a_computation() {
    let mut client = Client::new();
    client.session.limits_mut().statement_timeout = Duration::from_millis(100);
    assert!(client.run(&slow(), &long_text()).await.unwrap_err().message.ends_with("statement timeout"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn other_tasks_run_beside_a_computation_and_can_cancel_it() {
    let mut client = Client::new();
    let (canceller, prepared) = (client.session.canceller(), client.session.prepare(&slow(), &[]).unwrap());
    let running = tokio::spawn(async move {
        // This needs the only worker, and the statement never waits.
        tokio::spawn(async move { canceller.cancel() });
        client.session.execute(&prepared, &long_text()).await
    });
    assert!(running.await.unwrap().unwrap_err().message.ends_with("user request"));
}

fn within(memory: &MemoryBudget, client: &Client) -> Client {
    let mut limits = Limits::default();
    limits.memory = memory.clone();
    Client {
        session: Session::new(Arc::new(Embedded::new(client.chain.clone())), limits),
        chain: client.chain.clone(),
    }
}

#[tokio::test]
async fn folded_constants_count_against_the_statement() {
    let memory = MemoryBudget::new(8 << 20);
    let mut client = within(&memory, &Client::new());
    let large = format!("{}'\"'{}", "ARRAY[".repeat(15), "]::text".repeat(15));
    let list = |copies| format!("SELECT 'a' IN ({})", vec![large.as_str(); copies].join(","));
    assert_eq!(client.ask(&list(1), &[]).await, "f");
    let error = client.run(&list(60), &[]).await.unwrap_err();
    assert_eq!((error.message.as_str(), memory.used()), ("the statement needs more than 3 MiB of memory", 0));
    // Here no operator has them all as operands.
    let tests = vec![format!("key = {large}"); 60].join(" OR ");
    assert_eq!(client.ask(&format!("SELECT key FROM kv WHERE {tests}"), &[]).await, "54000");
}

#[tokio::test]
async fn waiting_results_count_against_their_session_and_the_total() {
    let (memory, mut first) = (MemoryBudget::new(8 << 20), Client::new());
    first.copy(Table::Kv, numbered(100)).await.unwrap();
    let (mut held, mut errors) = (Vec::new(), Vec::new());
    for _ in 0..3 {
        let mut client = within(&memory, &first);
        let error = loop {
            match client.session.run("SELECT $1 FROM kv ORDER BY value", &["a".repeat(10_000).into()]).await {
                Ok(rows) if held.len() < 20 => held.push(rows),
                other => break other.unwrap_err(),
            }
        };
        errors.push(error.to_string());
        assert_eq!(client.ask("SELECT value FROM kv WHERE key = 'k0007'", &[]).await, "7");
    }
    assert_eq!(errors[0], "the connection needs more than 4 MiB of memory");
    assert_eq!(errors[2], "all connections together need more than 8 MiB of memory");
    drop(held);
    assert_eq!(memory.used(), 0);
}

#[tokio::test]
async fn large_values_are_read_and_deleted_a_page_at_a_time() {
    let mut first = Client::new();
    let rows = (0..20).map(|key| vec![key.to_string().into(), "a".repeat(400_000).into()]);
    first.copy(Table::Kv, rows.collect()).await.unwrap();
    let script = "SELECT count(*) FROM kv => 20 \n DELETE FROM kv RETURNING key => 54000 \n DELETE FROM kv => DELETE 20";
    within(&MemoryBudget::new(8 << 20), &first).check(script).await;
}

#[tokio::test]
async fn large_sorts_share_a_reserve_beside_the_default_total() {
    let (memory, mut client) = (MemoryBudget::default(), Client::new());
    client.copy(Table::Kv, numbered(140)).await.unwrap();
    let (sql, one_mib) = ("SELECT $1 FROM kv ORDER BY value", ["a".repeat(1 << 20).into()]);
    let (mut first, mut second) = (within(&memory, &client), within(&memory, &client));
    let held = first.session.run(sql, &one_mib).await.unwrap();
    assert!(memory.used() < 8 << 20);
    assert_eq!(second.ask(sql, &one_mib).await, "53200");
    drop(held);
    assert!(second.session.run(sql, &one_mib).await.is_ok());
}
