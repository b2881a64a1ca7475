//! `pairs --text` and `search --text`.

use serde_json::{Value, json};
use tensor_datasets::{Terms, tfidf};

use crate::workdir::Workdir;

fn lists() -> Workdir {
    let dir = Workdir::new();
    dir.write("customers.csv", "id,name\nc1,\"Acme, Inc.\"\nc2,Globex Corporation\nc3,\nc4,=Initech\n");
    dir.write("suppliers.csv", "company;city\nGlobex Corporaton;Oslo\n?;Rome\nINC ACME;Bern\n");
    dir
}

fn cells(found: &Value, columns: &[&str]) -> Value {
    let row = |row: &Value| columns.iter().map(|&name| row[name].clone()).collect::<Value>();
    found["results"].as_array().unwrap().iter().map(row).collect()
}

#[test]
fn two_lists_of_names_are_matched() {
    let dir = lists();
    let pairs =
        "pairs customers.csv suppliers.csv --text name --query-text company --id-column id --threshold 0.6";
    for metric in ["cosine", "jaccard"] {
        assert_eq!(
            cells(
                &dir.json(&format!("{pairs} --metric {metric}")),
                &["left_id", "right", "left_text", "right_text"]
            ),
            json!([
                ["c1", 2, "Acme, Inc.", "INC ACME"],
                ["c2", 0, "Globex Corporation", "Globex Corporaton"]
            ])
        );
    }
    let (_, notes) = dir.ok(&format!("{pairs} --out matches.csv"));
    assert!(notes.contains("TF-IDF of trigrams") && notes.contains("1 empty text (first: row 2)"), "{notes}");
    assert!(dir.read("matches.csv").starts_with("left,right,score,left_id,left_text,right_text\n0,2,1"));
    assert_eq!(dir.columns(&format!("{pairs} --terms words"), ["left", "right"]), [[0, 2]]);
}

#[test]
fn search_leaves_out_texts_that_share_nothing() {
    let dir = lists();
    dir.write("wanted.txt", "initek\nzzz\nglobe\n");
    let search = "search customers.csv wanted.txt --text name --id-column id -k 3";
    assert_eq!(
        cells(&dir.json(search), &["query", "query_text", "row_id"]),
        json!([[0, "initek", "c4"], [0, "initek", "c1"], [2, "globe", "c2"]])
    );
    dir.ok(&format!("{search} --out found.csv"));
    assert!(dir.read("found.csv").contains(",initek,'=Initech\n"));
}

#[test]
fn groups_show_their_texts() {
    let dir = Workdir::new();
    dir.write("names.txt", "Ann Lee\n\nBob\nlee, ann\n\n");
    let found = dir.json("pairs names.txt --text --threshold 1 --groups");
    assert_eq!(cells(&found, &["row", "group", "text"]), json!([[0, 0, "Ann Lee"], [3, 0, "lee, ann"]]));
}

#[test]
fn pairs_of_real_text_equal_brute_force() {
    let (dir, text) = (Workdir::new(), include_str!("../../../../docs/concepts.md"));
    let words: Vec<&str> = text.split_whitespace().take(600).collect();
    dir.write("words.txt", words.join("\n"));
    let rows = tfidf(&[&words], Terms::Trigrams).unwrap().remove(0);
    let dot = |a: usize, b: usize| -> f64 {
        let ((columns, values), (other_columns, others)) = (rows.row(a), rows.row(b));
        let other = |column| other_columns.binary_search(column).map_or(0.0, |at| f64::from(others[at]));
        columns.iter().zip(values).map(|(column, &value)| f64::from(value) * other(column)).sum()
    };
    let norms: Vec<f64> = (0..words.len()).map(|row| dot(row, row).sqrt()).collect();
    let all = (0..words.len()).flat_map(|a| (a + 1..words.len()).map(move |b| (a, b)));
    let scored: Vec<_> =
        all.map(|(a, b)| ([a as u64, b as u64], dot(a, b) / (norms[a] * norms[b]))).collect();
    // The lowest threshold is below the range of the join kernel, and runs as a search.
    for threshold in [0.8, 0.37, 0.000_01] {
        let expected: Vec<_> = scored.iter().filter(|pair| pair.1 >= threshold).map(|pair| pair.0).collect();
        let found =
            dir.columns(&format!("pairs words.txt --text --threshold {threshold}"), ["left", "right"]);
        assert!(!found.is_empty() && found == expected, "{threshold}");
    }
}

#[test]
fn wrong_columns_are_refused_with_a_remedy() {
    let dir = lists();
    for (args, message) in [
        ("customers.csv --text", "the file has id, name"),
        ("customers.csv suppliers.csv --text name", "--query-text names this file's column"),
        ("customers.csv --text name --column id", "cannot be used with"),
        ("customers.csv --terms words", "--text"),
    ] {
        dir.fails(&format!("search {args}"), 2, message);
    }
}
