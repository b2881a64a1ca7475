//! Collections and documents through the routes, and the commands that use them.

use serde_json::{Value, json};

use crate::Node;
use crate::command_line::run;

#[test]
fn documents_are_written_paged_deleted_in_steps_and_dropped() {
    let (node, dir) = (Node::start(), tempfile::tempdir().unwrap());
    let url = node.url();
    let ask = |line: &str| run(dir.path(), &[line.split(' ').collect(), vec!["--endpoint", &url]].concat());
    let says = |line: &str| {
        let (code, stdout, stderr) = ask(line);
        assert_eq!(code, 0, "{line}: {stderr}");
        stdout
    };
    let count = |at: &Value| node.post("/v1/collections/notes/count", &json!({"at": at}).to_string()).json();

    // Each half takes two steps of a deletion.
    let row = |n: usize| json!({"id": format!("{n:04}"), "v": [1, n], "odd": n % 2 == 1}).to_string() + "\n";
    std::fs::write(dir.path().join("notes.jsonl"), (0..1_200).map(row).collect::<String>()).unwrap();
    says("import notes.jsonl --collection notes --key-column id --column v");
    let put = |body: Value| {
        node.ask(
            "PUT",
            "/v1/documents/notes/0001",
            "Content-Type: application/json\r\n",
            body.to_string().as_bytes(),
        )
    };
    assert_eq!(put(json!({"vector": [0, 1], "text": "replaced", "metadata": {"odd": true}})).status, 200);
    assert_eq!(put(json!({"vector": [0, 1, 2]})).status / 100, 4);
    let page = json!({"filter": {"odd": true}, "after": "0000", "limit": 2});
    let page = node.post("/v1/collections/notes/list", &page.to_string()).json();
    let [first, second] = [0, 1].map(|at| &page["documents"][at]);
    assert_eq!((&first["text"], &second["id"]), (&json!("replaced"), &json!("0003")), "{page}");

    says(r#"document delete notes --filter {"odd":true}"#);
    assert_eq!([&count(&Value::Null)["count"], &count(&page["at"])["count"]], [600, 1_200]);

    says("collection drop notes");
    assert_eq!(node.get("/v1/collections/notes").status, 404);
    assert_eq!(node.solo.the_chain().list("_document:", None, 1).unwrap(), [""; 0]);
}
