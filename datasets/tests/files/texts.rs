//! Columns of texts, for matching.

use std::path::Path;

use proptest::prelude::*;
use tensor_datasets::files::{LoadError, TextOptions, Texts, load_texts};

use crate::Folder;

fn read(path: &Path, column: Option<&str>, id_column: Option<&str>) -> Result<Texts, LoadError> {
    let mut options = TextOptions::default();
    (options.column, options.id_column) = (column.map(str::to_owned), id_column.map(str::to_owned));
    load_texts(path, &options)
}

#[test]
fn tables_give_their_texts_and_ids() {
    let folder = Folder::new();
    let files: [(&str, &[u8]); 5] = [
        ("comma.csv", "\u{feff}id,Name\r\n1,\"Müller, AG\"\r\n2,\r\n".as_bytes()),
        ("excel.csv", "sep=;\nname;id\nMüller, AG;1\n;2".as_bytes()),
        ("tabs.tsv", "id\tname\n1\tMüller, AG\n\n2\t\n".as_bytes()),
        ("table.txt", "id|name\n1|Müller, AG\n2|\n".as_bytes()),
        (
            "rows.jsonl",
            br#"{"id": 1, "name": "M\u00fcller, AG"}
{"name": null, "id": "2"}"#,
        ),
    ];
    for (name, bytes) in files {
        for column in [Some("name"), None] {
            let found = read(&folder.write(name, bytes), column, Some("id")).unwrap();
            assert_eq!(found.texts, ["Müller, AG", ""], "{name}");
            assert_eq!(found.ids.unwrap(), ["1", "2"], "{name}");
            assert!(found.warnings.is_empty(), "{name}");
        }
    }
}

#[test]
fn every_line_is_a_row() {
    let found = read(&Folder::new().write("names.txt", b"a, \"b\r\n\nc"), None, None).unwrap();
    assert_eq!(found.texts, ["a, \"b", "", "c"]);
}

#[cfg(feature = "parquet")]
#[test]
fn parquet_parts_are_appended() {
    let (folder, bytes) = (Folder::new(), std::fs::read(crate::fixture("text.parquet")).unwrap());
    folder.write("0.parquet", &bytes);
    let last = folder.write("1.parquet", &bytes);
    let found = read(last.parent().unwrap(), Some("id"), Some("id")).unwrap();
    assert_eq!(found.texts, ["a", "b", "a", "b"]);
    assert_eq!(found.ids.unwrap(), found.texts);
}

#[test]
fn refusals_say_where_and_why() {
    for (name, text, column, message) in [
        ("a.csv", "id,name\n1,x\n", None, "name the column of texts; the file has id, name"),
        ("a.csv", "id,name\n1,x\n", Some("title"), "no column `title`; the file has id, name"),
        ("a.csv", "name\nAcme\nAcme, Inc\n", None, "line 3: the row has 2 cells"),
        ("a.csv", "id,name\n1\n", Some("name"), "line 2: the row has 1 cells"),
        ("a.csv", "name\n\"Acme\n", None, "a quote is never closed"),
        ("a.csv", "name\n", None, "no rows"),
        ("a.jsonl", "{\"a\": \"x\", \"a\": \"y\"}", None, "line 1: the key `a` appears twice"),
        ("a.npy", "", None, "--text reads .csv"),
    ] {
        let error = read(&Folder::new().write(name, text.as_bytes()), column, None).unwrap_err().to_string();
        assert!(error.contains(message), "{error}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, rng_seed: prop::test_runner::RngSeed::Fixed(1), ..ProptestConfig::default() })]
    #[test]
    fn any_file_is_refused_or_has_an_id_for_each_text(text in "(id,v\n|\\{\"id\":1\\}\n)?([,;\t \"{}:\r\né]|id|sep=|\"v\":){0,30}") {
        let folder = Folder::new();
        for name in ["a.csv", "a.jsonl", "a.txt"] {
            for id_column in [None, Some("id")] {
                if let Ok(found) = read(&folder.write(name, text.as_bytes()), None, id_column) {
                    prop_assert_eq!(found.ids.map(|ids| ids.len()), id_column.map(|_| found.texts.len()));
                }
            }
        }
    }
}

#[test]
fn only_compared_texts_are_unescaped() {
    let values = [r#""a\nb\ud83d""#, r#"["\u00e9\n\u0022"]"#];
    let lines = values.map(|value| format!(r#"{{"id": {value}, "text": {value}}}"#));
    let folder = Folder::new();
    let path = folder.write("a.jsonl", lines.join("\n").as_bytes());
    let mut options = TextOptions::default();
    options.id_column = Some("id".to_owned());

    let compared = load_texts(&path, &options).unwrap();
    assert_eq!(compared.texts, ["a\nb\u{fffd}", "[\"é\n\\\"\"]"]);
    assert_eq!(compared.ids.unwrap(), values);

    options.as_stored = true;
    assert_eq!(load_texts(&path, &options).unwrap().texts, values);
}
