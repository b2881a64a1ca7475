//! What goes in comes out. Every way to write is crossed with every way to read, and with an export and an import in each
//! format. Each gives back what was written, within the stated precision, or is refused and changes nothing.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};
use tempfile::TempDir;
use tensor_client::Ledger;
use tensor_client::text::hex;
use tensor_client::wire::{DocumentSelection, NewCollection, NewDocument};
use tensor_kernels::Metric;

use crate::http::send;
use crate::process::{Cluster, Setup, tensorchain};

type Vector = [f32; 3];

/// Each with whether every ledger must take it.
const VECTORS: [(Vector, bool); 7] = [
    ([0.25, -0.031, 0.7], true),
    ([175.0, 0.001, -3.0], true),
    ([16_000.0, 1.0, 0.0], true),
    ([2e9, 1e9, 0.0], true),
    ([450_000.0, 3.0, 0.031], false),
    ([40_001.0, 7.0, 0.0], false),
    ([-2e9, 0.0, 1e-9], false),
];
const IDS: [&str; 10] =
    ["plain", "@ada", "=1+1", "-x", "+49 30", " padded ", "'quoted", "007", "NA", "a,\"b\"\nc"];
const FORMATS: [&str; 5] = ["csv", "tsv", "jsonl", "parquet", "xlsx"];

/// The precision that the manual states.
fn is_close(read: &[f32], written: &[f32]) -> bool {
    let largest = written.iter().fold(0.0_f32, |most, value| most.max(value.abs()));
    let bound = |value: f32| (largest / 16_319.0).min((0.01 * value.abs()).max(0.5));
    read.len() == written.len()
        && read.iter().zip(written).all(|(read, &value)| (read - value).abs() <= bound(value))
}

struct Bench {
    cluster: Cluster,
    ledger: Ledger,
    dir: TempDir,
}

impl Bench {
    fn new() -> Self {
        let cluster = Cluster::initialized_with(&["--dim", "3"], 1, Setup::default());
        Self {
            ledger: Ledger::connect(cluster.endpoints()).unwrap(),
            cluster,
            dir: tempfile::tempdir().unwrap(),
        }
    }

    fn path(&self, name: &str) -> String {
        self.dir.path().join(name).to_str().unwrap().to_owned()
    }

    fn command(&self, args: &[&str]) -> bool {
        self.cluster.try_run(args).is_ok()
    }

    fn http(&self, method: &str, path: &str, body: &Value) -> Option<Value> {
        let body = if body.is_null() { String::new() } else { body.to_string() };
        let headers = [("content-type", "application/json")];
        let (status, response) = send(&self.cluster.nodes[0].http, method, path, &headers, &body);
        assert!(status < 500, "{path}: {response}");
        (status == 200).then_some(response)
    }

    /// The first cell of the result, or null.
    fn sql(&self, sql: &str, params: Value) -> Option<Value> {
        let response = self.http("POST", "/v1/sql", &json!({ "sql": sql, "params": params }))?;
        Some(response["results"][0]["rows"][0][0].clone())
    }

    fn import(&self, name: &str, content: &str, flags: &[&str]) -> bool {
        fs::write(self.path(name), content).unwrap();
        self.command(&[&["import", &self.path(name)], flags].concat())
    }

    /// Returns whether the write was taken. One that is refused must leave the chain as it was.
    fn attempt(&self, write: impl FnOnce() -> bool) -> bool {
        let before = self.ledger.height().unwrap();
        let is_taken = write();
        assert!(is_taken || self.ledger.height().unwrap() == before, "a refused write has made a block");
        is_taken
    }

    /// Exports, imports into a new directory, and returns that. `None` if the export is refused.
    fn copy(&self, format: &str, export: &[&str], import: &[&str]) -> Option<Ledger> {
        let dir: PathBuf = tempfile::tempdir_in(&self.dir).unwrap().keep();
        let file = dir.with_added_extension(format).to_str().unwrap().to_owned();
        if !self.command(&[&["export", "--out", &file], export].concat()) {
            assert!(
                ["csv", "tsv", "xlsx"].contains(&format) && !Path::new(&file).exists(),
                "{format}: {export:?}"
            );
            return None;
        }
        let output =
            tensorchain(&["import", &file]).args(import).arg("--data-dir").arg(&dir).output().unwrap();
        assert!(output.status.success(), "{format}: {export:?}: {output:?}");
        Some(Ledger::open(&dir).unwrap())
    }
}

fn numbers(value: &Value) -> Vec<f32> {
    match value {
        Value::String(text) => serde_json::from_str(text).unwrap(),
        _ => serde_json::from_value(value.clone()).unwrap(),
    }
}

type Writer = fn(&Bench, &str, Vector) -> bool;

const VECTOR_WRITERS: [(&str, Writer); 10] = [
    ("put", |bench, key, vector| bench.command(&["put", key, "--vector", &format!("{vector:?}")])),
    ("add", |bench, key, vector| bench.command(&["add", key, "--vector", &format!("{vector:?}")])),
    ("rust", |bench, key, vector| bench.ledger.put_vector(key, &vector).is_ok()),
    ("http", |bench, key, vector| {
        bench.http("PUT", &format!("/v1/vectors/{key}"), &json!({ "vector": vector })).is_some()
    }),
    ("http-add", |bench, key, vector| {
        bench.http("POST", &format!("/v1/add/{key}"), &json!({ "vector": vector })).is_some()
    }),
    ("batch", |bench, key, vector| {
        let ops = json!({ "ops": [{ "op": "embed", "key": key, "vector": vector }] });
        bench.http("POST", "/v1/batch", &ops).is_some()
    }),
    ("sql", |bench, key, vector| {
        bench.sql("INSERT INTO vectors VALUES ($1, $2)", json!([key, vector])).is_some()
    }),
    ("csv", |bench, key, [x, y, z]| {
        bench.import("rows.csv", &format!("key,x,y,z\n{key},{x},{y},{z}\n"), &["--key-column", "key"])
    }),
    ("reordered-csv", |bench, key, [x, y, z]| {
        bench.import("rows.csv", &format!("z,key,x,y\n{z},{key},{x},{y}\n"), &["--key-column", "key"])
    }),
    ("jsonl", |bench, key, vector| {
        bench.import(
            "rows.jsonl",
            &json!({ "key": key, "vector": vector }).to_string(),
            &["--key-column", "key"],
        )
    }),
];

#[test]
#[ignore = "slow tier"]
fn a_vector_comes_out_as_it_went_in_or_is_refused() {
    let bench = Bench::new();
    let mut written = Vec::new();
    for (way, write) in VECTOR_WRITERS {
        for (number, (vector, is_ordinary)) in VECTORS.into_iter().enumerate() {
            let key = format!("{way}-{number}");
            let is_taken = bench.attempt(|| write(&bench, &key, vector));
            assert!(is_taken || !is_ordinary, "{way} refuses {vector:?}");
            written.extend(is_taken.then_some((key, vector)));
        }
    }

    let copies = FORMATS.map(|format| bench.copy(format, &["vectors"], &["--key-column", "key"]).unwrap());
    for (key, vector) in written {
        let by_command: Value = serde_json::from_str(&bench.cluster.run(&["get", &key])).unwrap();
        let by_http = bench.http("GET", &format!("/v1/vectors/{key}"), &Value::Null).unwrap();
        let by_sql = bench.sql("SELECT embedding FROM vectors WHERE key = $1", json!([key])).unwrap();
        let by_rust = copies
            .iter()
            .chain([&bench.ledger])
            .map(|ledger| ledger.get_vector(&key, None).unwrap().unwrap());
        for read in [&by_command, &by_http["vector"], &by_sql].map(numbers).into_iter().chain(by_rust) {
            assert!(is_close(&read, &vector), "{key}: {vector:?} is read as {read:?}");
        }
    }
}

#[test]
#[ignore = "slow tier"]
fn a_sum_has_every_addition_that_was_taken() {
    let bench = Bench::new();
    let additions = VECTOR_WRITERS.into_iter().filter(|(way, _)| way.contains("add"));
    for (way, add) in additions {
        for (start, step) in [(10.0, 1.0), (32_635.0, 1.0), (40_000.0, 1.0), (40_000.0, 4.0), (1.0, 1e-6)] {
            let key = format!("{way}-{start}-{step}");
            assert!(add(&bench, &key, [start, 0.0, 0.0]));
            let taken = (0..8).filter(|_| bench.attempt(|| add(&bench, &key, [step, 0.0, 0.0]))).count();
            assert_eq!(
                bench.ledger.get_vector(&key, None).unwrap().unwrap()[0],
                start + taken as f32 * step,
                "{key}"
            );
            assert!(taken == 8 || start != 10.0);
        }
    }
}

#[test]
#[ignore = "slow tier"]
fn bytes_and_keys_come_out_as_they_went_in_or_are_refused() {
    let bench = Bench::new();
    let values =
        [Vec::from_iter(0..=255), b"\\xff0001".to_vec(), b"=SUM(A1)".to_vec(), b" a \r\n".to_vec(), vec![]];
    for (number, value) in values.iter().enumerate() {
        let keys = ["rust", "batch", "sql"].map(|way| format!("bytes-{number}-{way}"));
        bench.ledger.put(&keys[0], value).unwrap();
        let ops = json!({ "ops": [{ "op": "put", "key": keys[1], "value": { "hex": hex(value) } }] });
        bench.http("POST", "/v1/batch", &ops).unwrap();
        let spelled = format!("\\x{}", hex(value));
        bench.sql("INSERT INTO kv VALUES ($1, $2::bytea)", json!([keys[2], spelled])).unwrap();

        for key in &keys {
            assert_eq!(bench.ledger.get(key).unwrap().as_ref(), Some(value), "{key}");
            assert_eq!(
                bench.sql("SELECT value::bytea FROM kv WHERE key = $1", json!([key])).unwrap(),
                spelled
            );
        }
    }

    bench.cluster.run(&["export", "state", "--out", &bench.path("state.jsonl")]);
    let exported = fs::read_to_string(bench.path("state.jsonl")).unwrap();
    assert_eq!(exported.lines().count(), 3 * values.len());
    for (row, value) in exported.lines().zip(values.iter().flat_map(|value| [value; 3])) {
        let row: Value = serde_json::from_str(row).unwrap();
        let text =
            if row["encoding"] == "hex" { hex(value) } else { String::from_utf8(value.clone()).unwrap() };
        assert_eq!(row["value"], text);
    }

    for id in IDS {
        bench.ledger.put_vector(id, &[1.0, 2.0, 3.0]).unwrap();
        let prefix = format!("--prefix={id}");
        for format in FORMATS {
            let Some(copy) = bench.copy(format, &["vectors", &prefix], &["--key-column", "key"]) else {
                continue;
            };
            assert_eq!(copy.keys("", None).unwrap().keys, [id], "{format}");
        }
    }
}

#[test]
#[ignore = "slow tier"]
fn a_collection_comes_out_as_it_went_in_or_is_refused() {
    let bench = Bench::new();
    let metrics = [Metric::Cosine, Metric::Dot, Metric::L2].into_iter().cycle();
    for (number, (id, metric)) in IDS.into_iter().zip(metrics).enumerate() {
        let name = format!("c{number}");
        bench.ledger.create_collection(&name, NewCollection::new(3, metric.into())).unwrap();
        let metadata = json!({ "id": id, "nested": { "list": [1, 2.5, "3"] } });
        let put = |vector: &Vector| {
            let document = NewDocument::new(vector, id, metadata.clone());
            bench.ledger.put_documents(&name, vec![(id.to_owned(), document)]).is_ok()
        };
        let taken = VECTORS.iter().map(|(vector, _)| vector).filter(|vector| bench.attempt(|| put(vector)));
        let vector = Vec::from_iter(taken).pop().unwrap();

        let import =
            ["--collection", "copy", "--key-column", "id", "--value-column", "text", "--column", "vector"];
        for format in FORMATS {
            let Some(copy) = bench.copy(format, &["documents", "--collection", &name], &import) else {
                continue;
            };
            assert_eq!(Metric::from(copy.collection("copy", None).unwrap().metric), metric, "{format}");
            let mut everything = DocumentSelection::new(Value::Null);
            everything.with_vectors = true;
            let document = copy.list_documents("copy", &everything).unwrap().documents.remove(0);
            assert_eq!(document.id, id, "{format}");
            assert_eq!((&*document.text, Value::from(document.metadata)), (id, metadata.clone()), "{format}");
            assert!(is_close(&document.vector.unwrap(), vector), "{format}: {vector:?}");
        }
    }
}

#[test]
#[ignore = "slow tier"]
fn no_imported_row_takes_the_place_of_another() {
    let bench = Bench::new();
    let (january, february) = ("x,y,z\n1,2,3\n4,5,6\n", "x,y,z\n7,8,9\n");
    for target in [&[][..], &["--collection", "rows", "--columns", "x,y,z"]] {
        let import = |content, flags: &[&str]| {
            bench.attempt(|| bench.import("a.csv", content, &[target, flags].concat()))
        };
        assert!(import(january, &[]) && import(january, &[]) && import(january, &["--again"]));
        assert!(!import(february, &[]));
        assert!(import(february, &["--prefix", "february/"]) && import(february, &["--replace"]));

        assert!(!import("url,x,y,z\npage,1,2,3\npage,4,5,6\n", &["--key-column", "url"]));
        assert!(import("url,x,y,z\npage,1,2,3\npage,1,2,3\n", &["--key-column", "url"]));
    }

    let other_names = |flags| bench.attempt(|| bench.import("a.csv", "u,v,w\n3,2,1\n", flags));
    assert!(!other_names(&["--prefix", "other/"]));
    assert!(other_names(&["--prefix", "other/", "--by-position"]));

    assert!(bench.import("a.csv", "x,y,z\n1234568.01,20000003,1.10\n", &["--series", "--prefix", "series/"]));
    for (key, cell) in [("series/x", "1234568.01"), ("series/y", "20000003"), ("series/z", "1.10")] {
        assert_eq!(bench.ledger.get(key).unwrap().unwrap(), cell.as_bytes());
    }
}

#[test]
#[ignore = "slow tier"]
fn the_proof_of_a_row_has_no_other_row_unless_that_is_asked_for() {
    let bench = Bench::new();
    let rows = "name,salary,x,y,z\nada,high,1,2,3\nbob,low,4,5,6\n";
    let flags = ["--key-column", "name", "--value-column", "salary"];
    assert!(bench.import("a.csv", rows, &flags));
    assert!(bench.cluster.try_run(&["prove", "ada", "--write", "1"]).unwrap_err().contains("--at 1"));
    assert!(bench.http("GET", "/v1/audit/proof/ada?write=1", &Value::Null).is_none());
    assert!(bench.command(&["prove", "ada", "--write", "1", "--whole-transaction"]));

    assert!(bench.import(
        "a.csv",
        rows,
        &[&flags[..], &["--prefix", "own/", "--transaction-per-row"]].concat()
    ));
    assert!(bench.command(&["prove", "own/ada", "--write", "2"]));
    assert!(bench.command(&["prove", "value/own/ada", "--write", "2"]));
}
