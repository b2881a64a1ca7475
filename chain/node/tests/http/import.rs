//! `import` and `export` with `--endpoint`.

use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};

use rustix::process::{Pid, Signal, kill_process};
use tensor_chain::Height;

use crate::command_line::run;
use crate::solo::Mood;
use crate::{Node, until};

/// Writes `rows.jsonl`: rows of the node's dimension.
fn write_rows(dir: &Path, count: usize) {
    let row = |row: usize| {
        let vector: Vec<f32> = (0..128).map(|at| (row * 128 + at) as f32 * 0.013 - 9.0).collect();
        format!("{{\"key\": \"k{row}\", \"note\": \"n{row}\", \"vector\": {vector:?}}}\n")
    };
    fs::write(dir.join("rows.jsonl"), (0..count).map(row).collect::<String>()).unwrap();
}

fn ok(dir: &Path, args: &str) -> String {
    let (code, _, stderr) = run(dir, &args.split(' ').collect::<Vec<_>>());
    assert_eq!(code, 0, "{args}: {stderr}");
    stderr
}

#[test]
fn a_cluster_imports_and_exports_what_a_directory_does() {
    let (node, dir) = (Node::start(), tempfile::tempdir().unwrap());
    let dir = dir.path();
    write_rows(dir, 10);
    let exports = [format!("--endpoint {}", node.url()), "--data-dir c".to_owned()].map(|target| {
        for flags in ["--prefix v/", "--prefix d/ --as deltas", "--prefix s/ --series", "--prefix v/"] {
            ok(dir, &format!("import rows.jsonl --key-column key --value-column note {flags} {target}"));
        }
        ["state", "history", "vectors"].map(|kind| {
            ok(dir, &format!("export {kind} --out out.jsonl {target}"));
            let row = |line: &str| {
                let mut row: serde_json::Map<_, _> = serde_json::from_str(line).unwrap();
                // Deltas share blocks in different ways.
                row.retain(|name, _| name != "time" && name != "height");
                row
            };
            fs::read_to_string(dir.join("out.jsonl")).unwrap().lines().map(row).collect::<Vec<_>>()
        })
    });
    assert_eq!(exports[0], exports[1]);
    assert_eq!(exports[0].each_ref().map(Vec::len), [50, 50, 20]);

    fs::write(dir.join("short.csv"), "x,y\n1.5,2.5\n").unwrap();
    let (code, _, stderr) = run(dir, &["import", "short.csv", "--endpoint", &node.url()]);
    assert!(code == 1 && stderr.contains("dimension 2, but the chain has dimension 128"), "{stderr}");
}

#[test]
fn an_import_that_is_interrupted_after_a_lost_response_continues() {
    let (node, dir) = (Node::start(), tempfile::tempdir().unwrap());
    write_rows(dir.path(), 5);
    let args = format!("import rows.jsonl --series --key-column key --endpoint {}", node.url());
    node.solo.set_mood(Mood::Forgets);
    let mut command = Command::new(env!("CARGO_BIN_EXE_tensorchain"));
    command.env_clear().args(args.split(' ')).current_dir(dir.path()).stderr(Stdio::piped());
    let child = command.spawn().unwrap();
    until(|| node.solo.the_chain().height() >= Height(1));
    kill_process(Pid::from_child(&child), Signal::INT).unwrap();
    let output = child.wait_with_output().unwrap();
    let stderr = String::from_utf8(output.stderr).unwrap();
    assert_eq!(output.status.code(), Some(130), "{stderr}");
    assert!(stderr.contains("at least 0 of 5 rows are imported"), "{stderr}");

    node.solo.set_mood(Mood::Leads);
    assert!(ok(dir.path(), &args).contains("resuming at row 1"));
    let chain = node.solo.the_chain();
    assert_eq!(chain.height(), Height(5));
    let keys = ["k0", "k1", "k2", "k3", "k4"];
    assert_eq!(keys.map(|key| chain.history(key).unwrap().len()), [1; 5]);
    assert_eq!(chain.list("", None, 9).unwrap(), keys);
}
