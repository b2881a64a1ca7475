//! A disk that is full or does not confirm: the exit code says so and nothing acknowledged is lost.
//!
//! Faults are injected into system calls by `strace`; where it cannot trace, the tests say SKIPPED.

use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use tensor_chain::log::LOG_FILE_NAME;

use super::{succeeds, tensorchain};

fn can_trace() -> bool {
    tensor_tests::faults::can_trace(&[], "no disk fault was injected")
}

/// `put KEY VALUE` through `strace`, which concerns itself with calls on these files, or with all of them.
fn traced_put(dir: &Path, options: &[&str], files: &[PathBuf], key: &str) -> Output {
    let plain = tensorchain(dir);
    let mut command = Command::new("strace");
    command.args(["-f", "-qq"]).args(options);
    for file in files {
        command.arg("-P").arg(file);
    }
    command.arg(plain.get_program()).args(plain.get_args()).args(["put", key, "value"]).output().unwrap()
}

/// Injects `error` into every n-th call until a run is not hit any more; checks each outcome. `log`: only into calls on
/// the block log, each of which has to end with `exit`.
fn every_call(calls: &str, error: &str, exit: i32, log: bool) -> u32 {
    let mut hits = 0;
    for when in 1..=200 {
        let dir = tempfile::tempdir().unwrap();
        succeeds(tensorchain(dir.path()).args(["put", "before", "value"]));
        let fault = format!("inject={calls}:error={error}:when={when}");
        let files = if log { vec![dir.path().join(LOG_FILE_NAME)] } else { Vec::new() };
        let output = traced_put(dir.path(), &["-o", "/dev/null", "-e", &fault], &files, "during");
        let acknowledged = output.stdout.ends_with(b"\n");
        assert!(!String::from_utf8_lossy(&output.stderr).contains("panicked"), "{fault}: {output:?}");
        // Whatever happened, the directory opens again and what was acknowledged is there.
        let dir = dir.path();
        assert_eq!(succeeds(tensorchain(dir).args(["get", "before"])).stdout, b"value", "{fault}");
        let during = tensorchain(dir).args(["get", "during"]).output().unwrap();
        if acknowledged {
            assert_eq!(during.stdout, b"value", "{fault}: acknowledged and lost");
        }
        succeeds(tensorchain(dir).arg("verify").arg(dir));
        match output.status.code() {
            Some(code) if code == exit => hits += 1,
            // Some calls are not of the log; a fault there may be harmless or another failure, never silence.
            Some(0) => assert!(acknowledged, "{fault}: success without an answer"),
            _ => assert!(!log && !output.stderr.is_empty(), "{fault}: {output:?}"),
        }
        let untouched = output.status.success() && !traced_calls_reach(dir, calls, &files, when);
        if untouched {
            break;
        }
    }
    hits
}

/// Whether a put makes at least `when` of these calls.
fn traced_calls_reach(dir: &Path, calls: &str, files: &[PathBuf], when: u32) -> bool {
    let trace = dir.join("trace");
    let (calls, to) = (format!("trace={calls}"), trace.display().to_string());
    traced_put(dir, &["-e", &calls, "-o", &to], files, "count");
    let lines = std::fs::read_to_string(&trace).unwrap_or_default();
    lines.lines().filter(|line| line.contains('(')).count() >= when as usize
}

#[test]
#[ignore = "slow tier"]
fn a_failing_fsync_ends_with_its_own_code() {
    if can_trace() {
        for log in [true, false] {
            assert!(every_call("fdatasync,fsync", "EIO", 21, log) > 0, "no fault reached the log");
        }
    }
}

#[test]
#[ignore = "slow tier"]
fn a_full_disk_ends_with_its_own_code() {
    if can_trace() {
        for log in [true, false] {
            let hits = every_call("write,pwrite64,writev,pwritev", "ENOSPC", 22, log);
            assert!(hits > 0, "no fault reached the log");
        }
    }
}
