//! `tensor-bench sweep`, `peers --everyday` and the workloads' aliases. No Python library is needed.

use std::collections::BTreeSet;
use std::path::Path;

use tensor_bench::record::Record;
use tensor_datasets::files::write_npy;
use tensor_datasets::generate::{Distribution, dense_rows};

use super::{bench, stderr};

const ONCE: [&str; 5] = ["--quick", "--seconds", "0", "--runs", "1"];

/// What a successful run printed, and its record.
pub(super) fn run(folder: &Path, flags: &[&str]) -> (String, Record) {
    let output = bench(folder, &[flags, &ONCE, &["--json", "run.json"]].concat());
    assert!(output.status.success(), "{}", stderr(&output));
    (String::from_utf8(output.stdout).unwrap(), Record::read(&folder.join("run.json")).unwrap())
}

/// One part of each workload's name.
pub(super) fn parts(record: &Record, part: usize) -> BTreeSet<&str> {
    record.cases.iter().map(|case| case.workload.split('/').nth(part).unwrap()).collect()
}

/// Checks that the record has every case that `released-cases.txt` lists for `command`, in that order.
pub(super) fn assert_released_cases(command: &str, record: &Record) {
    let (_, section) = include_str!("released-cases.txt").split_once(&format!("[{command}]\n")).unwrap();
    let mut cases = record.cases.iter();
    for line in section.lines().take_while(|line| !line.is_empty()) {
        let is_found = cases.any(|case| match line.split_once(": ") {
            Some((workload, variant)) => case.workload == workload && case.variant == variant,
            None => case.workload == line,
        });
        assert!(is_found, "`{command}` has lost or moved its case {line}");
    }
}

pub(super) fn save(path: &Path, rows: usize) {
    let rows = dense_rows(Distribution::Gaussian, rows, 4, 1).unwrap();
    write_npy(&mut std::fs::File::create(path).unwrap(), rows.view()).unwrap();
}

#[test]
fn a_sweep_varies_every_property_and_each_curve_is_drawn() {
    let folder = tempfile::tempdir().unwrap();
    let (printed, record) = run(folder.path(), &["sweep", "--threads", "1,2"]);
    assert_released_cases("sweep", &record);
    assert_eq!(parts(&record, 1), ["join", "kmeans", "search"].into());
    let properties = "batch batch-of-points prepared-batch prepared-k \
                      batch-without-index dimension duplicates element filter-per-mille history k metric order \
                      rows threads threshold-partners";
    assert_eq!(parts(&record, 2), properties.split(' ').collect());
    for (curve, label) in
        [("element/generated/l2-without-index", "one-hot"), ("metric/generated/sparse", "l2")]
    {
        let mut cases = record.cases.iter().filter(|case| case.workload == format!("sweep/search/{curve}"));
        assert!(cases.any(|case| case.variant.starts_with(label) && case.exact), "{curve}");
    }
    assert!(
        printed.contains("SKIPPED: Python peers") && printed.contains("neighbours predict: "),
        "{printed}"
    );

    assert!(bench(folder.path(), &["report", "run.json"]).status.success());
    let page = std::fs::read_to_string(folder.path().join("run.html")).unwrap();
    let curves: BTreeSet<_> = record.cases.iter().map(|case| &case.workload).collect();
    assert_eq!(page.matches("</h3>\n<svg").count(), curves.len());
}

#[test]
fn a_sweep_takes_small_files_and_a_filter() {
    let folder = tempfile::tempdir().unwrap();
    for rows in [2, 30] {
        save(&folder.path().join("a.npy"), rows);
        assert_eq!(parts(&run(folder.path(), &["sweep", "--data", "a.npy"]).1, 3), ["a.npy"].into());
    }
    let (_, record) = run(folder.path(), &["sweep", "--filter", "search/k/,join/order"]);
    assert_eq!(parts(&record, 2), ["k", "order"].into());
    for flags in [["--filter", "absent"], ["--dim", "4"]] {
        assert_eq!(bench(folder.path(), &[&["sweep"][..], &ONCE, &flags].concat()).status.code(), Some(1));
    }
}

#[test]
fn every_everyday_case_runs_and_a_missing_file_is_named_first() {
    let folder = tempfile::tempdir().unwrap();
    let flags = ["peers", "--threads", "1", "--everyday", "."];
    for name in ["sentences.npy", "tokens.npy", "places.npy"] {
        save(&folder.path().join(name), 400);
    }
    let output = bench(folder.path(), &[&flags[..], &ONCE].concat());
    assert_eq!((output.status.code(), output.stdout.len()), (Some(1), 0));
    assert!(stderr(&output).contains("short-texts.txt"), "{}", stderr(&output));

    std::fs::write(folder.path().join("short-texts.txt"), "a text editor\na text viewer\na game\n").unwrap();
    let (_, record) = run(folder.path(), &flags);
    assert_released_cases("peers --everyday", &record);
    let groups = "distances filter grown-index many-results narrow-classes neighbours no-index order radius \
                  seeded-kmeans short-texts step";
    assert_eq!(parts(&record, 0), groups.split(' ').collect());
    let own = record.cases.iter().filter(|case| case.params.contains_key("baseline"));
    assert_eq!(own.filter(|case| case.exact && case.implementation.starts_with("ours")).count(), 12);
}

#[test]
fn an_alias_selects_its_workload_and_compares_with_it() {
    let folder = tempfile::tempdir().unwrap();
    for command in ["peers", "kmeans"] {
        let flags = [command, "--threads", "1", "--filter", "w6"];
        let (_, mut record) = run(folder.path(), &flags);
        assert_eq!(parts(&record, 0), ["w6"].into());
        let file = std::fs::read_to_string(folder.path().join("run.json")).unwrap();
        assert!(file.contains(r#""w6""#) && !file.contains("nearest-centroid"), "{file}");
        record.cases.iter_mut().for_each(|case| "nearest-centroid".clone_into(&mut case.workload));
        let now = Record::read(&folder.path().join("run.json")).unwrap();
        assert_eq!(tensor_bench::record::compare::compare(&record, &now).changes.len(), now.cases.len());
    }
}
