//! Which files of a folder are read, also where its writer keeps a list of them.

use serde_json::json;
use tensor_datasets::files::{TextOptions, files_of, load_texts};

use crate::{Folder, refusal};

const ROW: &str = "{\"text\":\"a\",\"id\":1}\n";

fn folder_of(files: &[(&str, &str)]) -> Folder {
    let folder = Folder::new();
    for (name, content) in files {
        folder.write(name, content.as_bytes());
    }
    folder
}

/// The names of the files that are read, and the warnings.
fn listed(folder: &Folder) -> (Vec<String>, String) {
    let files = files_of(folder.0.path()).unwrap();
    let names = files.paths.iter().map(|path| path.file_name().unwrap().to_string_lossy().into_owned());
    (names.collect(), files.warnings.concat())
}

fn state(shards: &[&str]) -> String {
    json!({"_data_files": Vec::from_iter(shards.iter().map(|name| json!({"filename": name})))}).to_string()
}

#[test]
fn only_the_shards_that_hugging_face_lists_are_read() {
    let live = ["data-00000-of-00002.arrow", "data-00001-of-00002.arrow"];
    let folder = folder_of(&[
        ("state.json", &state(&live)),
        ("dataset_info.json", "{}"),
        ("cache-33047de8.arrow", ""),
        (live[0], ""),
        (live[1], ""),
    ]);
    assert_eq!(listed(&folder), (live.map(String::from).to_vec(), String::new()));

    folder.write("data-00000-of-00003.arrow", b"");
    folder.write("export.parquet", b"");
    let (names, warning) = listed(&folder);
    assert_eq!(names, live);
    assert!(warning.ends_with("left out: data-00000-of-00003.arrow, export.parquet"), "{warning}");

    std::fs::remove_file(folder.0.path().join(live[1])).unwrap();
    assert!(
        refusal(folder.0.path()).contains("`state.json` lists data-00001-of-00002.arrow, which is missing")
    );
    folder.write("state.json", b"{\"_data_files\": [");
    assert!(refusal(folder.0.path()).contains("cannot read the list of parts in `state.json`"));
}

#[test]
fn only_the_split_that_a_dataset_dict_lists_is_read() {
    let folder = folder_of(&[
        ("dataset_dict.json", r#"{"splits": ["train"]}"#),
        ("train/state.json", &state(&["a.arrow"])),
        ("train/a.arrow", ""),
        ("test/state.json", &state(&["b.arrow"])),
        ("test/b.arrow", ""),
    ]);
    assert_eq!(listed(&folder), (vec!["a.arrow".to_owned()], String::new()));

    for (splits, cause) in
        [(r#"["train","test"]"#, "name the folder of one"), (r#"["dev"]"#, "dev, which is missing")]
    {
        folder.write("dataset_dict.json", format!(r#"{{"splits": {splits}}}"#).as_bytes());
        assert!(refusal(folder.0.path()).contains(cause), "{splits}");
    }
}

#[test]
fn only_the_files_that_a_stream_of_spark_has_committed_are_read() {
    let log = |changes: &[(&str, &str)]| {
        let line =
            |(name, action): &(&str, &str)| json!({"path": format!("file:///old/{name}"), "action": action});
        changes.iter().fold("v1".to_owned(), |log, change| format!("{log}\n{}", line(change)))
    };
    let folder = folder_of(&[
        ("_spark_metadata/8", &log(&[("expired.json", "add")])),
        ("_spark_metadata/9.compact", &log(&[("day=1/a.json", "add"), ("b.json", "add")])),
        ("_spark_metadata/10", &log(&[("b.json", "delete"), ("day=2/c.json", "add")])),
        ("_spark_metadata/.11.tmp", ""),
        ("expired.json", ROW),
        ("b.json", ROW),
        ("day=1/a.json", ROW),
        ("day=2/c.json", ROW),
        ("day=2/retried.json", ROW),
    ]);
    assert_eq!(listed(&folder).0, ["a.json", "c.json"]);

    folder.write("_spark_metadata/12", b"v1");
    assert!(refusal(folder.0.path()).contains("`_spark_metadata/11`"));
}

#[test]
fn a_table_format_is_refused_from_above_and_from_within() {
    for (sign, format) in [
        ("_delta_log/0.json", "Delta Lake"),
        (".hoodie/hoodie.properties", "Hudi"),
        ("metadata/snap-1-0-a.avro", "Iceberg"),
        ("_versions/1.manifest", "Lance"),
        ("manifest/manifest-list-a-0", "Paimon"),
        ("data/day=1/ducklake-01990a7e-5a3b-7c3d-8e4f-0123456789ab.parquet", "DuckLake"),
        ("data/day=1/delta_0000001_0000001_0000/000000_0", "Hive"),
    ] {
        let folder = folder_of(&[(&format!("table/{sign}"), ""), ("table/data/day=1/a.jsonl", ROW)]);
        for inner in ["", "table", "table/data", "table/data/day=1"] {
            let message = refusal(&folder.0.path().join(inner));
            assert!(message.contains(format) && message.contains("deleted and replaced rows"), "{message}");
        }
    }

    let ordinary = ["metadata/notes.txt", "manifest/list.txt", "state.json", "base_2024/a.jsonl"];
    assert_eq!(listed(&folder_of(&ordinary.map(|name| (name, ROW)))).0, ["a.jsonl", "state.json"]);
}

#[test]
fn json_beside_json_lines_is_read_if_it_has_their_columns() {
    let folder = folder_of(&[
        ("a.jsonl", ROW),
        ("a.json", ROW),
        ("b.json", r#"[{"id": 2, "text": "b"}]"#),
        ("c.json", "{\"text\":\"c\"}\n{\"text\":\"d\",\"id\":4,\"rare\":1}\n"),
        ("config.json", r#"{"text": "the column of texts"}"#),
        ("sizes.json", "{\"shard\":\"a\",\"rows\":1}\n{\"shard\":\"b\",\"rows\":1}\n"),
    ]);
    let mut options = TextOptions::default();
    options.column = Some("text".to_owned());
    let found = load_texts(folder.0.path(), &options).unwrap();

    assert_eq!(found.texts, ["a", "b", "c", "d"]);
    assert!(found.warnings[0].ends_with("Not read: a.json, config.json, sizes.json"), "{:?}", found.warnings);
}

#[test]
fn a_shard_in_another_compression_is_refused_until_it_is_decompressed() {
    let folder = folder_of(&[("a.jsonl", ROW), ("b.jsonl.xz", "")]);
    let mut options = TextOptions::default();
    options.column = Some("text".to_owned());
    for path in [folder.0.path(), &folder.0.path().join("b.jsonl.xz")] {
        let message = load_texts(path, &options).unwrap_err().to_string();
        assert!(message.contains("b.jsonl.xz") && message.contains("compressed with xz"), "{message}");
    }

    folder.write("b.jsonl", ROW.as_bytes());
    assert_eq!(listed(&folder).0, ["a.jsonl", "b.jsonl"]);
}
