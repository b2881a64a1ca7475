//! The SQL examples of docs/reference/sql.md run in order, and give the rows in the comments below them.

use super::Fixture;

#[tokio::test]
async fn the_examples_of_the_manual_hold() {
    let page =
        std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/reference/sql.md")).unwrap();
    let examples = page.split("```sql\n").skip(1).map(|rest| rest.split_once("```").unwrap().0);
    let mut lines = examples.flat_map(str::lines).peekable();
    let (mut db, mut compared) = (Fixture::new(), 0);
    while let Some(sql) = lines.next() {
        let rows: Vec<_> =
            db.ask(sql).await.rows.iter().map(|row| format!("-- {}", row.join(" | "))).collect();
        let shown: Vec<_> = std::iter::from_fn(|| lines.next_if(|line| line.starts_with("--"))).collect();
        if !shown.is_empty() {
            assert_eq!(rows, shown, "{sql}");
            compared += 1;
        }
    }
    assert!(compared > 5);
}
