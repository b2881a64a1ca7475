//! `tensor-bench scoreboard` on small files, with shell scripts in place of the peers.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use tensor_datasets::files::{write_npy, write_npz};
use tensor_datasets::generate::{Distribution, bernoulli_sparse, dense_rows};

use super::sweep::{assert_released_cases, parts, run, save};
use super::{bench, stderr};

const ONE_CASE: [&str; 3] = ["scoreboard", "--filter", "conflicts/classes/gaussian-128"];

fn script(path: &Path, text: &str) {
    fs::write(path, format!("#!/bin/sh\n{text}\n")).unwrap();
    fs::set_permissions(path, fs::Permissions::from_mode(0o755)).unwrap();
}

fn listed(filter: &str) -> Vec<String> {
    let output = bench(Path::new("."), &["scoreboard", "--list", "--filter", filter]);
    String::from_utf8(output.stdout).unwrap().lines().map(str::to_owned).collect()
}

#[test]
fn every_case_runs_and_missing_files_are_named_first() {
    let folder = tempfile::tempdir().unwrap();
    let dir = folder.path();
    for name in ["sentences", "tokens", "places", "colours", "images", "table"] {
        save(&dir.join(name).with_extension("npy"), 100);
    }
    let output = bench(dir, &["scoreboard", "."]);
    assert_eq!((output.status.code(), output.stdout.len()), (Some(1), 0));
    assert!(stderr(&output).contains("lacks long-texts.txt, molecules.npz, short-texts.txt"), "{output:?}");

    write_npz(
        fs::File::create(dir.join("molecules.npz")).unwrap(),
        &bernoulli_sparse(50, 8, 0.2, 1).unwrap(),
    )
    .unwrap();
    for name in ["short-texts.txt", "long-texts.txt"] {
        fs::write(dir.join(name), "a text editor\na text viewer\na game\n").unwrap();
    }
    let output = bench(dir, &["scoreboard", ".", "--filter", "int8/quantize/table16"]);
    assert!(
        stderr(&output).contains("table.npy has 4 columns, but int8/quantize/table16 needs 16"),
        "{output:?}"
    );

    let wide = dense_rows(Distribution::Gaussian, 100, 128, 1).unwrap();
    for name in ["sentences.npy", "table.npy"] {
        write_npy(&mut fs::File::create(dir.join(name)).unwrap(), wide.view()).unwrap();
    }
    let (printed, record) = run(dir, &["scoreboard", "."]);
    assert_released_cases("scoreboard", &record);
    assert_eq!(parts(&record, 0), ["conflicts", "int8", "kmeans", "search", "sparse"].into());
    assert_eq!(record.cases.iter().map(|case| &*case.workload).collect::<Vec<_>>(), listed("/"));
    assert!(printed.contains("SKIPPED against peers"), "{printed}");
}

#[test]
fn a_whole_name_selects_one_case_and_every_part_must_match() {
    assert_eq!(listed("search/many-results/top100"), ["search/many-results/top100"]);
    assert_eq!(listed("many-results/top100,bm25").len(), 5);
    let output = bench(Path::new("."), &["scoreboard", "--filter", "bm25,absent"]);
    assert!(stderr(&output).contains("no case matches --filter \"absent\""), "{output:?}");
}

#[test]
fn an_earlier_build_is_timed_and_checked_at_each_thread_count() {
    let folder = tempfile::tempdir().unwrap();
    let flags = ["--threads", "1,2", "--earlier", env!("CARGO_BIN_EXE_tensor-bench")];
    let (printed, record) = run(folder.path(), &[&ONE_CASE[..], &flags].concat());
    let earlier = record.cases.iter().filter(|case| case.implementation.ends_with("earlier build"));
    assert_eq!(earlier.map(|case| (case.threads, case.exact)).collect::<Vec<_>>(), [(1, true), (2, true)]);
    assert!(printed.contains("that of the earlier build, 2 threads"), "{printed}");

    let flags = [&ONE_CASE[..], &["--earlier", "./other"]].concat();
    script(&folder.path().join("other"), r#"echo '{"work": "smaller"}'"#);
    assert!(run(folder.path(), &flags).0.contains("SKIPPED: its case of this name is smaller"));
    script(&folder.path().join("other"), "exit 2");
    let output = bench(folder.path(), &[&flags[..], &["--quick"]].concat());
    assert!(output.status.code() == Some(1) && stderr(&output).contains("--earlier ./other"), "{output:?}");
}

#[test]
#[cfg(target_arch = "x86_64")]
fn a_forced_level_reaches_the_peers_and_a_missing_one_is_skipped() {
    let folder = tempfile::tempdir().unwrap();
    let peer = |name, version| {
        format!(r#"{{"workload": "w3/128", "peer": "{name}", "version": {version}, "crew": false}}"#)
    };
    let peers = [peer("mock", "\"1\""), peer("absent", "null")].join(",");
    let text = format!(
        r#"[ "$3" = list ] && exec echo '{{"peers": [{peers}]}}'
echo "{{\"error\": \"at level $FAISS_SIMD_LEVEL\"}}""#
    );
    script(&folder.path().join("python"), &text);
    let (printed, _) =
        run(folder.path(), &[&ONE_CASE[..], &["--python", "./python", "--isa", "scalar"]].concat());
    assert!(
        printed.contains("SKIPPED: absent: not installed\nSKIPPED: mock 1: at level NONE\n"),
        "{printed}"
    );
}
