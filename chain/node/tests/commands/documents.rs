//! Collections and documents on a directory: commands, files, rules and SQL.

use serde_json::{Value, json};

use crate::workdir::Workdir;

const NOTES: &str = r#"{"id":"a","body":"east","v":[1,0,0],"year":2020,"author":{"name":"o'n"},"tags":["x","y"]}
{"id":"b","body":"north","v":[0,1,0],"year":2024,"author":{"name":"2024"},"tags":["y"]}
{"id":"c","body":"north east","v":[1,1,0],"year":2022}
"#;

/// The chain has another dimension than the collection.
fn imported() -> Workdir {
    let dir = Workdir::new();
    dir.ok("init --dim 2");
    dir.write("notes.jsonl", NOTES);
    dir.ok("import notes.jsonl --collection notes --key-column id --value-column body --column v");
    dir
}

fn ids(documents: &Value) -> String {
    documents.as_array().unwrap().iter().map(|document| document["id"].as_str().unwrap()).collect()
}

fn sql(dir: &Workdir, text: &str) -> Value {
    let output = dir.command("sql --output json -c").arg(text).output().unwrap();
    assert!(output.status.success(), "{text}: {output:?}");
    serde_json::from_slice::<Value>(&output.stdout).unwrap()["rows"].take()
}

#[test]
fn other_columns_become_metadata_and_an_export_reads_back() {
    let dir = imported();
    let metadata = json!({"year": 2020, "author": {"name": "o'n"}, "tags": ["x", "y"]});
    assert_eq!(dir.json("document get notes a")["metadata"], metadata);
    let found =
        dir.json(r#"document search notes --vector [1,0,0] --vector [0,1,0] --filter {"year":{"$gt":2021}}"#);
    assert_eq!([ids(&found["results"][0]), ids(&found["results"][1])], ["cb", "bc"]);
    for format in ["jsonl", "parquet", "csv"] {
        dir.ok(&format!("export documents --collection notes --out out.{format}"));
        dir.ok(&format!(
            "import out.{format} --collection {format} --key-column id --value-column text --column vector"
        ));
        for id in ["a", "b", "c"] {
            let [original, copy] =
                ["notes", format].map(|name| dir.json(&format!("document get {name} {id}")));
            for field in ["text", "metadata", "vector"] {
                assert_eq!(original[field], copy[field], "{format} {id}");
            }
        }
    }
    dir.ok(r#"document delete notes --filter {"tags":"y"}"#);
    assert_eq!(ids(&dir.json("document list notes")["documents"]), "c");
    dir.ok("collection drop notes");
    dir.fails("document count notes", 1, "no collection");
    dir.ok("verify --full");
}

#[test]
fn a_rule_for_a_collection_has_its_dimension() {
    let dir = imported();
    dir.ok("contract add short --collection notes --max-norm 2");
    dir.ok("document put notes d --vector [1,1,1]");
    dir.fails("document put notes d --vector [2,1,1]", 1, "short");
    dir.fails("contract add near --collection notes --cone [1,0] --min-cosine 0.5", 1, "dimension");
}

#[test]
fn sql_gives_the_same_rows_whether_a_condition_is_pushed_down_or_not() {
    let dir = imported();
    dir.ok(r#"document put notes d --vector [0,0,1] --metadata {"year":"2024","tags":"y"}"#);
    for (condition, expected) in [
        ("metadata->>'year' = '2024'", "bd"),
        ("metadata->'author'->>'name' = 'o''n'", "a"),
        ("(metadata->>'year')::int > 2021", "bcd"),
        ("metadata->>'year' IN ('2020', '2022')", "ac"),
        ("metadata->>'year' <> '2024'", "ac"),
        ("metadata->>'author' IS NULL", "cd"),
        (r#"metadata @> '{"year": 2024}'"#, "b"),
        (r#"metadata @> '{"tags": ["y"]}'"#, "ab"),
        (r#"NOT metadata @> '{"tags": ["x"]}' AND id > 'b'"#, "cd"),
    ] {
        for condition in [condition.to_owned(), format!("({condition}) OR content || '' = 'none'")] {
            let rows = sql(
                &dir,
                &format!("SELECT id FROM documents WHERE collection = 'notes' AND ({condition}) ORDER BY id"),
            );
            let ids: String = rows.as_array().unwrap().iter().map(|row| row[0].as_str().unwrap()).collect();
            assert_eq!(ids, expected, "{condition}");
        }
    }
    for text in [
        "SELECT id FROM documents WHERE metadata->'year' > '9'",
        "SELECT id FROM documents ORDER BY metadata->'year'",
    ] {
        let refused = dir.command("sql -c").arg(text).output().unwrap();
        assert!(
            String::from_utf8_lossy(&refused.stderr).contains("comparing or sorting JSON"),
            "{refused:?}"
        );
    }
    let nearest = r#"SELECT content FROM documents WHERE collection = 'notes' AND metadata @> '{"tags": ["y"]}'
        ORDER BY embedding <=> '[0,1,1]' LIMIT 1"#;
    assert_eq!(sql(&dir, nearest), json!([["north"]]));
}

#[test]
fn a_pruned_chain_exports_what_it_did_before() {
    let dir = imported();
    for command in ["put old 1", "put gone 2", "put changed 3", "put vector --vector [1,2]", "delete gone"] {
        dir.ok(command);
    }
    let horizon = dir.json("document count notes")["at"].clone();
    dir.ok("put changed 4");
    let exported = || {
        ["documents --collection notes", "state", "vectors"].map(|kind| {
            dir.ok(&format!("export {kind} --out out.jsonl"));
            let mut rows: Vec<Value> =
                dir.read("out.jsonl").lines().map(|row| serde_json::from_str(row).unwrap()).collect();
            // The time of a write goes with its block.
            rows.iter_mut().for_each(|row| drop(row.as_object_mut().unwrap().remove("time")));
            rows.sort_by_key(Value::to_string);
            rows
        })
    };
    let before = exported();
    dir.ok(&format!("prune --before {horizon}"));
    assert_eq!(exported(), before);
}

#[test]
fn a_column_that_is_named_in_another_case_is_no_metadata() {
    let dir = Workdir::new();
    dir.write("rows.csv", "ID,TEXT,YEAR,VECTOR\na,hello,2020,\"[1,0]\"\n");
    dir.ok("import rows.csv --collection c --key-column id --value-column text --column vector");
    assert_eq!(dir.json("document get c a")["metadata"], serde_json::json!({"YEAR": 2020}));
}

#[test]
fn an_export_and_an_import_keep_the_metric() {
    let dir = Workdir::new();
    dir.ok("collection create notes --dim 2 --metric l2");
    dir.ok("document put notes a --vector [1,2] --text east");
    let import = |rest: &str| format!("import {rest} --key-column id --value-column text --column vector");
    dir.ok("export documents --collection notes --out out.parquet");
    dir.ok(&import("out.parquet --collection copy"));
    assert_eq!(dir.json("collection list")["collections"][0]["metric"], "l2");
    dir.ok("export documents --collection notes --out out.jsonl");
    dir.ok(&import("out.jsonl --collection another"));
    assert_eq!(dir.json("collection list")["collections"][0]["metric"], "l2");
    dir.fails(&import("out.jsonl --collection copy --metric dot"), 1, "has l2");
}

#[test]
fn people_read_the_text_and_the_metadata_in_a_history() {
    let dir = imported();
    let contents = r#"{"text":"north east","metadata":{"year":2022}}"#;
    for command in
        ["history _document:notes/c", "watch --values --from 1 --prefix _document:notes/c --count 1"]
    {
        assert!(dir.ok(command).0.contains(contents), "{command}");
    }
    let query = "SELECT value FROM history WHERE key = '_document:notes/c'";
    let table = dir.command("sql -c").arg(query).output().unwrap();
    assert!(String::from_utf8_lossy(&table.stdout).contains(contents), "{table:?}");
    assert!(sql(&dir, query)[0][0].as_str().unwrap().starts_with(r"\x"));
    dir.ok(r#"document update notes c --metadata {"year":null,"new":1}"#);
    let last = &dir.json("history _document:notes/c")["changes"][1];
    assert_eq!(last["document"], json!({"text": "north east", "metadata": {"new": 1}}));
    dir.fails("document update notes d --text new", 8, "no document");
}

#[test]
fn a_rollback_across_a_drop_restores_the_other_keys() {
    let dir = imported();
    let then = dir.json("put key old")["height"].take();
    for change in ["collection drop notes", "collection create notes --dim 5"] {
        dir.ok(change);
        dir.ok("put key new");
        sql(&dir, &format!("ROLLBACK CHAIN TO {then}"));
        assert_eq!(sql(&dir, "SELECT key, value FROM kv"), json!([["key", "old"]]));
        assert_eq!(sql(&dir, "SELECT id FROM documents"), json!([]));
    }
}

#[test]
fn leftovers_are_not_proved_and_are_deleted_beside_a_new_collection() {
    let dir = Workdir::new();
    let ok = |args: &str| dir.json(&format!("{args} --data-dir chain"));
    ok("collection create notes --dim 1");
    ok("document put notes old --vector [1]");
    let ledger = tensor_client::Ledger::open(dir.path("chain")).unwrap();
    let chain = ledger.chain().unwrap();
    chain.auto_commit(chain.collection("notes", None).unwrap().drop_operation()).unwrap();
    ledger.close().unwrap();
    ok("collection create notes --dim 1");
    ok("document put notes new --vector [1]");
    for form in ["", " --signed", " --at 3"] {
        dir.fails(
            &format!("prove old --collection notes --data-dir chain{form}"),
            1,
            "collection clean notes",
        );
    }
    assert_eq!(ok("collection leftovers")["leftovers"], json!({"notes": 1}));
    assert_eq!(ok("collection clean notes")["deleted"], 1);
    assert_eq!(ok("collection leftovers")["leftovers"], json!({}));
    assert_eq!(ids(&ok("document list notes")["documents"]), "new");
}
