//! `tensor-bench peers` on generated rows and on the user's files. No Python library is needed.

use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::{Command, Output};

use tensor_bench::record::Record;
use tensor_datasets::files::write_npy;
use tensor_datasets::generate::{Distribution, dense_rows};

use super::sweep::{assert_released_cases, run};
use super::{bench, stderr};

const QUICK: [&str; 8] = ["peers", "--quick", "--seconds", "0", "--runs", "1", "--threads", "1"];

fn peers(folder: &Path, flags: &[&str]) -> Output {
    bench(folder, &[&QUICK[..], flags].concat())
}

/// The input of every case that ran. All must be exact.
fn variants(folder: &Path, flags: &[&str]) -> Vec<String> {
    let output = peers(folder, &[flags, &["--output", "json"]].concat());
    assert!(output.status.success(), "{}", stderr(&output));
    let record: Record = serde_json::from_slice(&output.stdout).unwrap();
    assert!(record.cases.iter().all(|case| case.exact && case.recall == Some(1.0)), "{record:?}");
    record.cases.into_iter().map(|case| case.variant).collect()
}

fn save(path: &Path, rows: usize) {
    let rows = dense_rows(Distribution::Gaussian, rows, 4, 1).unwrap();
    write_npy(&mut std::fs::File::create(path).unwrap(), rows.view()).unwrap();
}

#[test]
fn the_generated_workloads_keep_their_released_names_and_shapes() {
    let folder = tempfile::tempdir().unwrap();
    for command in ["peers", "search", "dense", "sparse", "kmeans", "int8"] {
        let (_, record) = run(folder.path(), &[command, "--threads", "1"]);
        assert_released_cases(command, &record);
    }
}

#[test]
fn the_filter_selects_generated_workloads() {
    let folder = tempfile::tempdir().unwrap();
    assert_eq!(variants(folder.path(), &["--filter", "knn"]).len(), 9);
    assert_eq!(
        variants(folder.path(), &["--filter", "top100/,city"]),
        ["gaussian, cosine, top 100, 200 x 1200 x 16 f32", "city, l2, top 10, 200 x 1200 x 2 f32"]
    );
    assert_eq!(peers(folder.path(), &["--filter", "knn/top7/"]).status.code(), Some(1));
}

#[test]
fn files_replace_the_generated_workloads_unless_both_are_asked_for() {
    let folder = tempfile::tempdir().unwrap();
    save(&folder.path().join("a.npy"), 100);
    save(&folder.path().join("b.npy"), 3);
    assert_eq!(
        variants(folder.path(), &["--data", "a.npy", "--data", "b.npy", "--metric", "l2"]),
        [
            "a.npy, l2, top 10, 50 x 50 x 4 f32",
            "a.npy, l2, top 50, 50 x 50 x 4 f32",
            "b.npy, l2, top 2, 1 x 2 x 4 f32"
        ]
    );
    let both = variants(folder.path(), &["--data", "b.npy", "--with-generated", "--filter", "b.npy,city"]);
    assert!(
        both.len() == 2 && both[0].starts_with("b.npy, cosine") && both[1].starts_with("city"),
        "{both:?}"
    );

    save(&folder.path().join("one.npy"), 1);
    for (file, says) in [("one.npy", "one.npy has fewer than 2 rows"), ("absent.npy", "absent.npy: ")] {
        let output = peers(folder.path(), &["--data", "a.npy", "--data", file]);
        assert_eq!((output.status.code(), output.stdout.len()), (Some(1), 0), "{file}");
        assert!(stderr(&output).contains(says), "{}", stderr(&output));
    }
    for flags in [["--metric", "l2"], ["--column", "x"]] {
        assert_eq!(peers(folder.path(), &flags).status.code(), Some(2), "{flags:?} without --data");
    }
}

#[test]
fn a_column_is_chosen_by_name() {
    let folder = tempfile::tempdir().unwrap();
    let lines = "{\"a\": [1, 2], \"b\": [1, 2, 3]}\n{\"a\": [3, 4], \"b\": [4, 5, 7]}\n";
    std::fs::write(folder.path().join("two.jsonl"), lines).unwrap();
    let got = variants(folder.path(), &["--data", "two.jsonl", "--column", "b"]);
    assert_eq!(got, ["two.jsonl:b, cosine, top 1, 1 x 1 x 3 f32"]);
    let output = bench(folder.path(), &["int8", "--data", "two.jsonl", "--column", "absent"]);
    assert_eq!(output.status.code(), Some(1));
    assert!(stderr(&output).contains("absent"), "{}", stderr(&output));
}

#[test]
fn rows_are_printed_before_the_next_workload_runs() {
    let folder = tempfile::tempdir().unwrap();
    // An interpreter with one peer, which saves what has been printed so far and fails.
    let script = r#"#!/bin/sh
[ "$3" = list ] && exec echo '{"peers": [{"workload": "knn", "peer": "mock", "version": "1", "crew": false}]}'
cp table.txt so-far.txt
echo '{"error": "mock failure"}'
"#;
    let python = folder.path().join("python");
    std::fs::write(&python, script).unwrap();
    std::fs::set_permissions(&python, std::fs::Permissions::from_mode(0o755)).unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_tensor-bench"));
    command.args(QUICK).args(["--filter", "city,unix-time", "--python"]).arg(&python).current_dir(&folder);
    let table = std::fs::File::create(folder.path().join("table.txt")).unwrap();
    assert!(command.stdout(table).status().unwrap().success());
    let so_far = std::fs::read_to_string(folder.path().join("so-far.txt")).unwrap();
    let count = |text: &str| so_far.matches(text).count();
    assert_eq!(
        (count("knn/top10/"), count("mock failure"), count("  tensor-kernels ")),
        (2, 1, 1),
        "{so_far}"
    );
}

#[test]
fn joins_and_kmeans_run_on_texts_and_embeddings() {
    let folder = tempfile::tempdir().unwrap();
    save(&folder.path().join("a.npy"), 100);
    std::fs::write(folder.path().join("names.txt"), "acme\nacme inc\n\nglobex\nAcme\n").unwrap();
    let output = peers(folder.path(), &["--texts", "names.txt", "--embeddings", "a.npy", "--output", "json"]);
    assert!(output.status.success(), "{}", stderr(&output));
    let record: Record = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(
        record.cases.iter().map(|case| (&*case.workload, case.exact)).collect::<Vec<_>>(),
        [
            ("text/join0.8", true),
            ("text/join0.5", true),
            ("text/top10", true),
            ("embeddings/join0.9", true),
            ("embeddings/kmeans", false)
        ]
    );
}
