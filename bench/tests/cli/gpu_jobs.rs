//! `gpu-jobs` on tiny data, with whatever adapter the machine has.

use std::fs::{self, File};
use std::path::Path;

use serde_json::Value;
use tensor_datasets::files::write_npy;
use tensor_datasets::generate::{Distribution, dense_rows};

use super::{bench, skipped, stderr};

/// The output of a run, or `None` if the machine has no adapter and needs none.
fn gpu_jobs(folder: &Path, flags: &[&str]) -> Option<(bool, String)> {
    let output = bench(folder, &[&["gpu-jobs"], flags].concat());
    let text = String::from_utf8_lossy(&output.stdout).into_owned() + &stderr(&output);
    let is_absent = text.contains("no adapter:") && std::env::var_os("REQUIRE_GPU").is_none();
    (!is_absent).then_some((output.status.success(), text))
}

/// Runs the jobs, and checks that the GPU has computed each, with the same answer as the CPU and `auto`.
fn agree_on_every_device(flags: &[&str], expected_jobs: usize) {
    let folder = tempfile::tempdir().unwrap();
    let Some((has_passed, text)) = gpu_jobs(folder.path(), flags) else { return skipped() };
    assert!(has_passed, "{text}");

    let record: Value =
        serde_json::from_slice(&fs::read(folder.path().join("gpu-jobs.json")).unwrap()).unwrap();
    let jobs = record["jobs"].as_array().unwrap();
    assert_eq!(jobs.len(), expected_jobs);
    for job in jobs {
        let [cpu, gpu, auto] = [0, 1, 2].map(|contender| &job["contenders"][contender]["answer"]);
        assert!(cpu["sha256"].is_string(), "{job}");
        assert_eq!(gpu["sha256"], cpu["sha256"], "{job}");
        assert_eq!(auto["sha256"], cpu["sha256"], "{job}");
        assert_eq!(cpu["device"], "on the CPU");
        assert!(gpu["device"].as_str().unwrap().contains("on gpu:0"), "{job}");
    }
}

#[test]
fn a_join_has_one_answer_on_every_device() {
    agree_on_every_device(&["--quick", "--filter=pairs"], 1);
}

#[test]
#[ignore = "slow tier"]
fn every_job_has_one_answer_on_every_device() {
    agree_on_every_device(&["--quick"], 9);
}

#[test]
fn mistakes_are_named_before_anything_is_measured() {
    let folder = tempfile::tempdir().unwrap();
    let rows = dense_rows(Distribution::Gaussian, 100, 8, 1).unwrap();
    write_npy(&mut File::create(folder.path().join("few.npy")).unwrap(), rows.view()).unwrap();

    for (flag, expected) in [
        ("--device=gpu:99", "no adapter"),
        ("--device=cpu", "expected gpu or gpu:N"),
        ("--python=./absent", "--python ./absent"),
        ("--data=few.npy", "few.npy has 100 rows, but the jobs need 2000"),
        ("--filter=nothing", "--filter \"nothing\""),
    ] {
        let Some((has_passed, text)) = gpu_jobs(folder.path(), &["--quick", flag]) else { return skipped() };
        assert!(!has_passed && text.contains(expected), "{flag}: {text}");
    }
    assert!(!folder.path().join("gpu-jobs.json").exists());
}
