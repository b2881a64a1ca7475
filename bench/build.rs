//! Records the compiler, the profile and, in a release build, the commit and whether the sources differ from it.
//!
//! Keeping the commit current means rerunning after every edit and every commit, which recompiles this crate. Only
//! release builds give figures worth tracing, so other builds record `unknown`, as does a source archive.

use std::process::Command;

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    let profile = std::env::var("PROFILE").unwrap_or_else(|_| "unknown".to_owned());
    let commit = (profile == "release").then(commit).flatten().unwrap_or_else(|| "unknown".to_owned());
    let compiler = std::env::var("RUSTC").unwrap_or_else(|_| "rustc".to_owned());
    let rustc = output(&compiler, &["--version"]).unwrap_or_else(|| "unknown".to_owned());
    println!("cargo::rustc-env=BENCH_COMMIT={commit}");
    println!("cargo::rustc-env=BENCH_RUSTC={rustc}");
    println!("cargo::rustc-env=BENCH_PROFILE={profile}");
}

fn commit() -> Option<String> {
    for part in ["../bench", "../kernels", "../shaders", "../datasets", "../chain", "../Cargo.lock"] {
        println!("cargo::rerun-if-changed={part}");
    }
    if let Some(log) = output("git", &["rev-parse", "--git-path", "logs/HEAD"]) {
        println!("cargo::rerun-if-changed={log}");
    }
    let commit = output("git", &["rev-parse", "HEAD"])?;
    let changed =
        output("git", &["status", "--porcelain", "--untracked-files=no"]).is_some_and(|s| !s.is_empty());
    Some(if changed { commit + " and changes" } else { commit })
}

/// The trimmed stdout of a program; `None` if it is missing or fails.
fn output(program: &str, arguments: &[&str]) -> Option<String> {
    let output =
        Command::new(program).args(arguments).output().ok().filter(|output| output.status.success())?;
    Some(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}
