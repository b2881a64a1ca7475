//! Vector search on the index, compared with a sort of the whole table.

use tensor_sql::{Table, Value};

use super::Client;

/// Vectors with small integer components, so that there are ties, and some zero vectors.
async fn with_vectors(count: usize) -> Client {
    let mut client = Client::new();
    let row = |n: usize| {
        let components = [5, 7, 3].map(|period| (n % period) as f32 - 1.0);
        vec![format!("{}/{n:05}", n % 4).into(), Value::Vector(components.to_vec())]
    };
    client.copy(Table::Vectors, (0..count).map(row).collect()).await.unwrap();
    client
}

/// Adding zero to the distance hides it from the index.
async fn assert_same_as_a_sort(client: &mut Client, filter: &str, operator: &str, rest: &str) -> String {
    let distance = format!("embedding {operator} '[0.3,-1.1,0.72]'");
    let query = |order| format!("SELECT {distance} FROM vectors WHERE {filter} ORDER BY {order} {rest}");
    let (indexed, sorted) = (query(distance.clone()), query(format!("({distance}) + 0")));
    assert!(
        client.ask(&format!("EXPLAIN {indexed}"), &[]).await.contains("Vector Index Search"),
        "{indexed}"
    );
    assert!(client.ask(&format!("EXPLAIN {sorted}"), &[]).await.contains("Sort in Memory"), "{sorted}");
    let found = client.run(&indexed, &[]).await.unwrap();
    assert_eq!(found, client.run(&sorted, &[]).await.unwrap(), "{indexed}");
    found
}

#[tokio::test]
async fn a_filtered_search_returns_all_k_rows() {
    let mut client = with_vectors(300).await;
    for operator in ["<=>", "<->", "<#>"] {
        for (filter, rest, count) in [
            ("true", "LIMIT 10", 10),
            ("true", "LIMIT 250 OFFSET 45", 250),
            ("key LIKE '2/%'", "LIMIT 10", 10),
            ("key LIKE '%7'", "LIMIT 25", 25),
            ("key LIKE '%77'", "LIMIT 10", 3),
            ("key > '3/00280'", "LIMIT 4", 4),
        ] {
            let found = assert_same_as_a_sort(&mut client, filter, operator, rest).await;
            assert_eq!(found.split(' ').count(), count, "{filter} {operator}");
        }
    }
    let near = "embedding <-> '[0.3,-1.1,0.72]' < 0.5";
    assert_eq!(assert_same_as_a_sort(&mut client, near, "<->", "LIMIT 20").await.split(' ').count(), 3);
}

#[tokio::test]
async fn further_sort_keys_decide_among_all_ties() {
    let script = "
        SELECT key FROM vectors ORDER BY embedding <-> '[0,0,0]' LIMIT 2 => 0/00316 1/00001
        SELECT key FROM vectors ORDER BY embedding <-> '[0,0,0]', key DESC LIMIT 1 => 3/00211
        SELECT key, embedding <-> '[0,0,0]' AS d FROM vectors WHERE key IN ('0/00000', '1/00001') ORDER BY d LIMIT 1 => 1/00001|0
        SELECT key FROM vectors ORDER BY embedding <-> '[0,0]' LIMIT 1 => 22000";
    with_vectors(400).await.check(script).await;
}

#[tokio::test]
async fn a_search_sees_its_transaction_and_earlier_states() {
    let script = "
        INSERT INTO vectors VALUES ('a', '[1,0,0]'), ('b', '[2,0,0]'), ('c', '[3,0,0]'), ('d', '[4,0,0]') => INSERT 0 4
        BEGIN => BEGIN
        DELETE FROM vectors WHERE key = 'a' => DELETE 1
        UPDATE vectors SET embedding = '[9,0,0]' WHERE key = 'b' => UPDATE 1
        INSERT INTO vectors VALUES ('e', ARRAY[3.5, 0, 0]) => INSERT 0 1
        SELECT key FROM vectors ORDER BY embedding <-> '[0,0,0]' LIMIT 2 => c e
        COMMIT => COMMIT
        SELECT key FROM vectors ORDER BY embedding <-> '[0,0,0]' LIMIT 9 => c e d b
        SELECT key FROM vectors AS OF HEIGHT 1 ORDER BY embedding <-> '[0,0,0]' LIMIT 2 => a b";
    let mut client = Client::new();
    client.check(script).await;
    let plan = client
        .ask("EXPLAIN SELECT key FROM vectors ORDER BY embedding <=> $1 LIMIT 1", &["[1,0,0]".into()])
        .await;
    assert!(plan.contains("Kernel: ") && plan.contains("Device: "), "{plan}");
}

#[tokio::test]
async fn rows_beyond_the_largest_k_are_found_by_a_scan() {
    let mut client = with_vectors(tensor_chain::MAX_NEAREST).await;
    let script = "
        INSERT INTO vectors VALUES ('far', '[90,0,0]'), ('farther', '[99,0,0]') => INSERT 0 2
        SELECT key FROM vectors WHERE key > 'a' ORDER BY embedding <-> '[0,0,0]' LIMIT 5000 => far farther";
    client.check(script).await;
}
