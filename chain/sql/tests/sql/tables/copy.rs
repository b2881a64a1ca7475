//! The batches of `COPY ... FROM`.

use tensor_sql::{SqlState, Table, Value};

use super::{Client, numbered};

#[tokio::test]
async fn a_large_copy_commits_in_batches_and_says_so() {
    let mut client = Client::new();
    assert_eq!(client.copy(Table::Kv, numbered(1_001)).await, Ok(1_001));
    assert!(client.session.take_notices()[0].message.contains("1001 rows in 2 transactions"));
    let large = ["a", "b", "c"].map(|key| vec![key.into(), Value::Bytes(vec![0; 400 << 10])]);
    assert_eq!(client.copy(Table::Kv, large.to_vec()).await, Ok(3));
    client.check("SELECT operations FROM blocks => 0 1000 1 2 1").await;
}

#[tokio::test]
async fn a_failed_copy_keeps_only_its_committed_batches() {
    let mut client = Client::new();
    let mut copy = client.session.copy_in(Table::Kv, &[]).unwrap();
    let rows = [numbered(1_001), vec![vec!["last".into(), Value::Null]]].concat();
    let error = client.session.copy_rows(&mut copy, rows).await.unwrap_err();
    assert!(error.message.starts_with("COPY row 1002: null value"), "{error}");
    assert_eq!(copy.committed(), 1_000);
    assert_eq!(client.copy(Table::Kv, numbered(1)).await.unwrap_err().state, SqlState::UNIQUE_VIOLATION);
    client.check("SELECT count(*) FROM kv => 1000").await;
}

#[tokio::test]
async fn a_copy_in_a_transaction_never_commits() {
    let mut client = Client::new();
    client.check("BEGIN => BEGIN").await;
    assert_eq!(client.copy(Table::Vectors, vec![vec!["v".into(), "[1,2,3]".into()]]).await, Ok(1));
    client.check("SELECT * FROM vectors => v|[1,2,3]|NULL").await;
    assert_eq!(
        client.copy(Table::Kv, numbered(1_001)).await.unwrap_err().state,
        SqlState::PROGRAM_LIMIT_EXCEEDED
    );
    client.check("COMMIT => ROLLBACK \n SELECT count(*) FROM history => 0").await;
}
