//! What `tensor-tools` does by itself. Its commands are tested in depth through `tensorchain`.
#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

use std::fs;
use std::path::Path;
use std::process::Command;

/// The exit code, stdout and stderr.
fn run(dir: &Path, line: &str) -> (i32, String, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_tensor-tools"));
    let output = command.env_clear().args(line.split(' ')).current_dir(dir).output().unwrap();
    let [stdout, stderr] = [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
    (output.status.code().unwrap(), stdout, stderr)
}

#[test]
fn the_demo_has_the_hash_that_the_readme_states() {
    let dir = tempfile::tempdir().unwrap();
    let hash =
        include_str!("../../../README.md").lines().find_map(|line| line.strip_prefix("tip_hash")).unwrap();
    let (code, stdout, stderr) = run(dir.path(), "demo");
    assert!(code == 0 && stdout.contains(hash.trim()), "{stdout}{stderr}");
    assert!(dir.path().join("tensorchain-report.html").exists());
}

#[test]
fn a_search_runs_on_simd_with_the_configuration_file_of_a_node() {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("rows.csv"), "x,y\n1,0\n0,1\n2,0.5\n").unwrap();
    fs::write(dir.path().join("node.toml"), "timing = 'wan'\nthreads = 3").unwrap();
    let (code, stdout, stderr) =
        run(dir.path(), "search rows.csv -k 1 --config node.toml --out found.csv -v");
    let said = stdout + &stderr;
    assert!(code == 0 && said.contains("simd") && said.contains("3 threads"), "{said}");
    let found = fs::read_to_string(dir.path().join("found.csv")).unwrap();
    let rows: Vec<_> = found.lines().map(|line| line.split(',').nth(2).unwrap()).collect();
    assert_eq!(rows, ["row", "2", "2", "0"]);
}

#[test]
fn errors_and_examples_name_this_program() {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("typo.toml"), "thraeds = 3").unwrap();
    for (line, expected, says) in [
        ("search absent.npy", 1, "tensor-tools: absent.npy"),
        ("search absent.npy --recall 0.9", 2, "`tensor-tools index build`"),
        ("caps --config typo.toml", 10, "did you mean \"threads\""),
        ("caps --endpoint http://node.invalid", 2, "only the program tensorchain"),
        ("index build --help", 0, "  tensor-tools search docs.index"),
    ] {
        let (code, stdout, stderr) = run(dir.path(), line);
        assert!(
            code == expected && [&stdout, &stderr].iter().any(|text| text.contains(says)),
            "{line}: {stdout}{stderr}"
        );
    }
}
