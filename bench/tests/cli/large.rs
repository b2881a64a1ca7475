//! `scoreboard --large` on tiny data. Shell scripts stand in for Python and for the `dedupe` command.

use std::fs::{self, File};
use std::path::Path;
use std::process::{Command, Output};

use rustix::process::{Pid, test_kill_process};
use serde_json::{Value, json};
use tempfile::TempDir;
use tensor_datasets::files::write_npy;
use tensor_datasets::generate::{Distribution, dense_rows};
use tensor_kernels::DenseView;

use super::{bench, stderr};

const QUICK: [&str; 5] = ["scoreboard", ".", "--large", "--quick", "--json=large.json"];
/// What `--quick` needs, with the held-out rows.
const ROWS: usize = 2_100;
/// The fewest that the local method of k-means takes.
const CODEBOOK_COLUMNS: usize = 32;
/// Our contenders in `codebook/1024`.
const OUR_METHODS: usize = 3;
const FIXTURE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/fixtures/large-v1.json");

/// A peer's messages. Each waits for its acknowledgement.
const READY: &str = r#"echo '{"event":"ready","version":"1.0","settings":"mock"}'; read _"#;
const COMPILING: &str = r#"echo '{"event":"compiling"}'; read _"#;
const DONE: &str = r#"echo '{"event":"done"}'; read _"#;
const HANG: &str = "exec tail -f /dev/null";

/// Random rows, of which every second is a near duplicate of the one before it.
fn write_rows(path: &Path, rows: usize, dim: usize) {
    let mut values = Vec::new();
    for row in dense_rows(Distribution::Gaussian, rows / 2, dim, 1).unwrap().view().iter() {
        values.extend(row);
        values.extend(row.iter().map(|value| value + 0.1));
    }
    write_npy(&mut File::create(path).unwrap(), DenseView::new(&values, rows, dim).unwrap()).unwrap();
}

/// A folder with the data of the codebook jobs, which are the fastest.
fn codebook_data() -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    write_rows(&folder.path().join("sift.npy"), ROWS, CODEBOOK_COLUMNS);
    folder
}

/// Writes the program `mock`. Another process creates it, since a file that is open in ours may fail to execute.
fn write_mock(folder: &Path, body: &str) {
    let script = format!("#!/bin/sh\n[ \"$1\" = -V ] && exec echo mock 1.0\n{body}\n");
    fs::write(folder.join("mock.sh"), script).unwrap();
    assert!(
        Command::new("install").args(["mock.sh", "mock"]).current_dir(folder).status().unwrap().success()
    );
}

fn large(folder: &Path, flags: &[&str]) -> Output {
    bench(folder, &[&QUICK, flags].concat())
}

fn stdout(output: &Output) -> String {
    String::from_utf8_lossy(&output.stdout).into_owned()
}

#[track_caller]
fn succeeded(output: &Output) -> String {
    assert!(output.status.success(), "{}{}", stdout(output), stderr(output));
    stdout(output)
}

fn saved_jobs(folder: &Path) -> Vec<Value> {
    let record: Value = serde_json::from_slice(&fs::read(folder.join("large.json")).unwrap()).unwrap();
    record["jobs"].as_array().unwrap().clone()
}

/// Whether the mock that wrote the file `pid` is still there.
fn mock_is_running(folder: &Path) -> bool {
    let pid = fs::read_to_string(folder.join("pid")).unwrap().trim().parse().unwrap();
    test_kill_process(Pid::from_raw(pid).unwrap()).is_ok()
}

#[test]
fn our_kernels_finish_every_job_and_what_is_missing_is_skipped() {
    let folder = codebook_data();
    let folder = folder.path();
    write_rows(&folder.join("sift-pca.npy"), ROWS, 50);
    write_rows(&folder.join("lines.npy"), ROWS, 256);
    write_rows(&folder.join("sentences.npy"), ROWS, 64);
    let lines: String = (0..ROWS).map(|row| format!("{} road {}\n", row / 2 * 7_919, row % 2)).collect();
    fs::write(folder.join("names.txt"), &lines).unwrap();
    fs::write(folder.join("generated-addresses.txt"), &lines).unwrap();

    let text = succeeded(&large(folder, &[]));
    assert_eq!(text.matches("recall 1.0000").count(), 15, "{text}");
    assert!(text.contains("25 times the") && text.contains("of the first 400 rows"), "{text}");
    assert!(text.contains("SKIPPED: pynndescent: needs --python"), "{text}");
    assert!(text.contains("duplicates/documents: SKIPPED: ./code is missing"), "{text}");

    let jobs = saved_jobs(folder);
    let ours = |name: &str| &jobs.iter().find(|job| job["job"] == name).unwrap()["contenders"][0];
    let error = |name| ours(name)["quality"]["held_out_error"].as_f64().unwrap();
    assert!(error("codebook/65536") < error("codebook/1024"));
    assert!(text.contains(&format!("error {:.4}", error("codebook/sentences"))), "{text}");

    let bytes = |field: &str| ours("neighbours/256")["usage"][field].as_u64().unwrap();
    assert!(bytes("peak_bytes") - bytes("added_bytes") > 2_000 * 256 * 4, "the input is loaded first");
}

#[test]
fn our_methods_can_run_alone() {
    let folder = codebook_data();
    succeeded(&large(folder.path(), &["--filter=1024", "--peer=none"]));
    assert_eq!(saved_jobs(folder.path())[0]["contenders"].as_array().unwrap().len(), OUR_METHODS);
}

#[test]
fn lloyds_method_is_never_timed_as_the_local_one() {
    let folder = tempfile::tempdir().unwrap();
    write_rows(&folder.path().join("sift.npy"), ROWS, 2);

    let output = large(folder.path(), &["--filter=1024", "--peer=none"]);
    assert_eq!(output.status.code(), Some(1));
    assert!(stdout(&output).contains("Lloyd's method ran instead"), "{}", stdout(&output));
}

#[test]
fn a_later_run_replaces_only_its_own_results() {
    let folder = codebook_data();
    succeeded(&large(folder.path(), &["--filter=codebook", "--threads=1,2"]));
    let before = saved_jobs(folder.path());
    assert_eq!(before.len(), 4);

    let printed = succeeded(&large(folder.path(), &["--filter=1024", "--time-limit=77", "--output=json"]));
    let after = saved_jobs(folder.path());
    assert_eq!(after[0]["limit_s"], 77);
    assert_eq!(after[1..], before[1..]);
    assert_eq!(serde_json::from_str::<Value>(&printed).unwrap()["jobs"], Value::from(&after[..1]));
}

#[test]
fn the_run_goes_on_after_a_crash_and_stops_a_slow_peer() {
    let folder = codebook_data();
    let crash = "echo out of memory >&2; exit 3";
    write_mock(folder.path(), &format!("echo $$ > pid; {READY}; [ $3 = faiss-cpu ] || {HANG}; {crash}"));

    let text = succeeded(&large(folder.path(), &["--filter=1024", "--python=./mock", "--time-limit=1"]));
    assert!(text.contains("FAILED: faiss-cpu") && text.contains("3, out of memory"), "{text}");
    assert!(text.lines().any(|line| line.contains("superkmeans") && line.contains("over 1 s")), "{text}");
    assert!(!mock_is_running(folder.path()));
}

#[test]
fn a_call_that_compiles_is_measured_again() {
    let folder = codebook_data();
    write_rows(&folder.path().join("centroids.npy"), 2, CODEBOOK_COLUMNS);
    write_mock(folder.path(), &format!("{READY}; {COMPILING}; {READY}; {DONE}; cp centroids.npy \"$4/out\""));

    succeeded(&large(folder.path(), &["--filter=1024", "--python=./mock", "--peer=faiss"]));
    let jobs = saved_jobs(folder.path());
    let contenders = jobs[0]["contenders"].as_array().unwrap();
    let errors: Vec<_> =
        contenders.iter().map(|one| one["quality"]["held_out_error"].as_f64().unwrap()).collect();
    assert_eq!(errors.len(), OUR_METHODS + 1);
    assert!(errors[0] < errors[OUR_METHODS], "arbitrary centroids are worse than ours: {errors:?}");
}

#[test]
fn an_interrupt_leaves_the_ended_jobs_and_nothing_else() {
    let folder = codebook_data();
    let folder = folder.path();
    let skip_first_job = r#"[ -e large.json ] || exec echo '{"event":"skipped","reason":"mock"}'"#;
    let leave_traces = r#"echo $$ > pid; printf %s "$4" > scratch"#;
    write_mock(folder, &format!("{skip_first_job}; {leave_traces}; {READY}; kill -INT $PPID; {HANG}"));

    let output = large(folder, &["--filter=codebook", "--python=./mock"]);
    assert_eq!(output.status.code(), Some(1));
    assert!(stderr(&output).contains("interrupted"), "{}", stderr(&output));
    assert_eq!(saved_jobs(folder).len(), 1);
    assert!(!mock_is_running(folder));
    assert!(!Path::new(&fs::read_to_string(folder.join("scratch")).unwrap()).exists());
}

#[test]
fn a_contender_dies_with_a_killed_harness() {
    let folder = codebook_data();
    let folder = folder.path();
    let hold_lock = "exec 9> lock; flock 9";
    // The output is redirected, since `tail` would exit by itself once its pipe is closed.
    write_mock(
        folder,
        &format!(r#"{hold_lock}; printf %s "$4" > scratch; {READY}; kill -KILL $PPID; {HANG} > out"#),
    );

    let output = large(folder, &["--filter=1024", "--python=./mock"]);
    assert_eq!(output.status.code(), None);
    let scratch = fs::read_to_string(folder.join("scratch")).unwrap();
    fs::remove_dir_all(&scratch).unwrap();

    let locked = Command::new("flock").args(["--timeout=30", "lock", "true"]).current_dir(folder).status();
    assert!(locked.unwrap().success(), "the contender still holds its lock");
    assert!(scratch.contains("/tensor-bench-"), "{scratch}");
}

#[test]
fn other_commands_do_not_overwrite_the_saved_jobs() {
    let folder = tempfile::tempdir().unwrap();
    let saved = folder.path().join("large.json");
    fs::copy(FIXTURE, &saved).unwrap();

    for flag in ["--json=large.json", "--csv=large.json"] {
        let output = bench(folder.path(), &["int8", "--quick", "--seconds=0", "--runs=1", flag]);
        assert!(stderr(&output).contains("results of scoreboard --large"), "{flag}: {}", stderr(&output));
        assert_eq!(fs::read(&saved).unwrap(), fs::read(FIXTURE).unwrap());
    }
}

#[test]
fn a_full_disk_leaves_the_record_and_no_partial_file() {
    let folder = codebook_data();
    let saved = folder.path().join("large.json");
    let partial = folder.path().join("large.json.partial");
    fs::copy(FIXTURE, &saved).unwrap();
    std::os::unix::fs::symlink("/dev/full", &partial).unwrap();

    let output = large(folder.path(), &["--filter=1024"]);
    assert!(stderr(&output).contains("No space left"), "{}", stderr(&output));
    assert_eq!(fs::read(&saved).unwrap(), fs::read(FIXTURE).unwrap());
    assert!(!partial.exists());
}

#[test]
fn a_damaged_shard_is_named_in_the_users_folder() {
    let folder = tempfile::tempdir().unwrap();
    fs::create_dir(folder.path().join("code")).unwrap();
    fs::write(folder.path().join("code/part-00.jsonl"), "{\"text\":").unwrap();

    let text = stdout(&large(folder.path(), &["--filter=documents"]));
    assert!(text.contains("FAILED: ./code") && text.contains("part-00.jsonl"), "{text}");
}

#[test]
fn the_command_must_drop_exactly_the_duplicates() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let documents =
        ["a b c d e f", "g h i j k l", "A b c d e f."].map(|text| format!("{{\"text\":\"{text}\"}}\n"));
    fs::create_dir(folder.join("code")).unwrap();
    fs::write(folder.join("code/part-00.jsonl"), documents.concat()).unwrap();

    for (dropped, code, expected) in [
        ("2", 0, "recall 1.0000"),
        ("1", 1, "wrong result: recall 0"),
        ("1 2", 1, "wrong result: 1 false matches"),
    ] {
        write_mock(folder, &format!(r#"printf '{{"row":%s}}\n' {dropped} > "$2/../out/removed.jsonl""#));
        let output = large(folder, &["--filter=documents", "--tools=./mock"]);
        assert!(stdout(&output).contains(expected), "{}{}", stdout(&output), stderr(&output));
        assert_eq!(output.status.code(), Some(code));
    }
}

#[test]
fn mistakes_are_named_and_destroy_nothing() {
    let folder = codebook_data();
    let other_record = r#"{"format":2}"#;
    fs::write(folder.path().join("other.json"), other_record).unwrap();
    fs::write(folder.path().join("newer.json"), r#"{"kind":"large","format":9}"#).unwrap();

    for (flags, expected) in [
        ("--large --runs=3", "--runs"),
        ("--large --csv=a.csv", "--csv"),
        ("--large --tenth --quick", "--quick"),
        ("--tenth", "--large"),
        ("--tenth --runs=3", "--runs"),
        ("--large --filter=names,nothing", "--filter \"nothing\""),
        ("--large --peer=nobody", "--peer \"nobody\""),
        ("--large --python=./absent", "--python ./absent"),
        ("--large --tools=./absent", "--tools ./absent"),
        ("--large --json=other.json", "not a record of scoreboard --large"),
        ("--large --json=newer.json", "format version 9"),
        ("--large --filter=names", "every job was skipped"),
        ("--large --tenth", "has 2100 rows, but the job needs 110000"),
    ] {
        let arguments: Vec<_> = ["scoreboard", "."].into_iter().chain(flags.split(' ')).collect();
        let output = bench(folder.path(), &arguments);
        let text = stdout(&output) + &stderr(&output);
        assert!(!output.status.success() && text.contains(expected), "{flags}: {text}");
    }
    assert_eq!(fs::read_to_string(folder.path().join("other.json")).unwrap(), other_record);
}

#[test]
fn a_record_of_format_1_is_rendered() {
    let folder = tempfile::tempdir().unwrap();
    let markdown = succeeded(&bench(folder.path(), &["report", FIXTURE, "--markdown"]));
    assert_eq!(markdown, fs::read_to_string(Path::new(FIXTURE).with_extension("md")).unwrap());

    succeeded(&bench(folder.path(), &["report", FIXTURE, "--out=page.html"]));
    let page = fs::read_to_string(folder.path().join("page.html")).unwrap();
    for expected in ["<h2>codebook/1024</h2>", "over 1 s", "SKIPPED", "FAILED", "not a release build"] {
        assert!(page.contains(expected), "{expected}");
    }
}

#[test]
fn a_record_of_format_2_is_rendered() {
    let record = Path::new(FIXTURE).with_file_name("large-v2.json");
    let markdown = succeeded(&bench(Path::new("."), &["report", record.to_str().unwrap(), "--markdown"]));
    assert_eq!(markdown, fs::read_to_string(record.with_extension("md")).unwrap());
}

/// The saved result of one of our methods.
fn finished(settings: &str, seconds: f64) -> Value {
    let usage = json!({"wall_s": seconds, "cpu_s": seconds, "peak_bytes": 0, "added_bytes": 0});
    json!({"name": "ours", "settings": settings, "ours": true, "status": "finished", "usage": usage, "quality": {}})
}

/// A saved job on one thread.
fn saved_job(scale: &str, contenders: &[Value]) -> Value {
    let fixture: Value = serde_json::from_slice(&fs::read(FIXTURE).unwrap()).unwrap();
    let mut job = fixture["jobs"][1].clone();
    job["scale"] = scale.into();
    job["contenders"] = contenders.into();
    job
}

fn markdown_of(jobs: &[&Value]) -> String {
    let folder = tempfile::tempdir().unwrap();
    let record = json!({"kind": "large", "format": 1, "jobs": jobs});
    fs::write(folder.path().join("large.json"), record.to_string()).unwrap();
    succeeded(&bench(folder.path(), &["report", "large.json", "--markdown"]))
}

#[test]
fn growth_compares_the_same_method_at_the_same_commit() {
    let mut tenth = saved_job("tenth", &[finished("exact", 8.0), finished("approximate", 2.0)]);
    let full = saved_job("full", &[finished("approximate", 24.0)]);
    let table = markdown_of(&[&tenth, &full]);
    assert!(table.contains("| 24.00 s | 1.00× | 12× |"), "{table}");

    tenth["environment"]["commit"] = "another".into();
    let table = markdown_of(&[&tenth, &full]);
    assert!(table.contains("| 24.00 s | 1.00× | - |"), "{table}");
}

#[test]
fn a_scaled_time_is_marked_and_is_never_the_divisor() {
    let mut scaled = finished("exact", 16.0);
    scaled["status"] = "scaled".into();
    scaled["rows"] = 200.into();
    scaled["factor"] = 25.into();

    let table = markdown_of(&[&saved_job("full", &[finished("approximate", 20.0), scaled])]);
    assert!(table.contains("| ~400 s | ~20× |"), "{table}");
    assert!(table.contains("25 times the 16.00 s of the first 200 rows"), "{table}");
}
