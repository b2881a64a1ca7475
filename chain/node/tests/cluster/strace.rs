//! Uses `strace` to make a node's system calls fail, run slowly or hang.

use std::fs;
use std::path::PathBuf;
use std::process::{Child, Command};
use std::time::Duration;

use crate::process::await_that;

pub fn can_trace() -> bool {
    tensor_tests::faults::can_trace(&["-D"], "no disk fault was injected into a node")
}

/// What a system call does instead of what it should.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fault {
    /// It says that the disk fails.
    Eio,
    /// It says that the disk is full.
    Enospc,
    /// The process dies when it makes it.
    Kill,
}

/// Calls that make data durable.
pub const SYNCS: &str = "fdatasync,fsync";
/// Calls that write files.
pub const WRITES: &str = "write,pwrite64,writev,pwritev";

/// The program to start a node through so that in each of its threads the `nth` of some calls fails; of writes only
/// those to the given files. The node stays the child that was started.
pub fn injecting(fault: Fault, calls: &str, nth: u32, files: &[PathBuf]) -> Vec<String> {
    let effect = match fault {
        Fault::Eio => "error=EIO",
        Fault::Enospc => "error=ENOSPC",
        Fault::Kill => "signal=SIGKILL",
    };
    // No signal is delivered with it (strace 6.1).
    let filter = (fault != Fault::Kill).then_some(FILTER.to_owned());
    let paths = files.iter().flat_map(|file| ["-P".to_owned(), file.display().to_string()]);
    strace(calls, &format!("{effect}:when={nth}")).into_iter().chain(filter).chain(paths).collect()
}

/// As [`injecting`], so that in each of its threads some calls take longer, from the `nth` on.
pub fn delaying(delay: Duration, calls: &str, nth: usize) -> Vec<String> {
    let effect = format!("delay_enter={}:when={nth}+", delay.as_micros());
    strace(calls, &effect).into_iter().chain([FILTER.to_owned()]).collect()
}

/// Has a running process killed when one of its threads makes the `nth` of some calls from now on. Returns the tracer,
/// which ends with the process, or `None` if it may not attach.
pub fn kill_at(process: u32, calls: &str, nth: u32) -> Option<Child> {
    let inject = format!("inject={calls}:signal=SIGKILL:when={nth}");
    let args = ["-f", "-qq", "-o", "/dev/null", "-e", &inject, "-p", &process.to_string()];
    let mut tracer = Command::new("strace").args(args).spawn().unwrap();

    let is_traced = |thread: PathBuf| {
        !fs::read_to_string(thread.join("status")).is_ok_and(|status| status.contains("TracerPid:\t0\n"))
    };
    let threads = || fs::read_dir(format!("/proc/{process}/task")).unwrap().flatten();
    await_that("strace has attached or ended", || {
        tracer.try_wait().unwrap().is_some() || threads().all(|thread| is_traced(thread.path()))
    });
    tracer.try_wait().unwrap().is_none_or(|status| status.success()).then_some(tracer)
}

/// With it no other calls are slowed down.
const FILTER: &str = "--seccomp-bpf";

fn strace(calls: &str, effect: &str) -> Vec<String> {
    let (trace, inject) = (format!("trace={calls}"), format!("inject={calls}:{effect}"));
    let fixed = ["strace", "-D", "-f", "-qq", "-o", "/dev/null", "-e", &trace, "-e", &inject];
    fixed.map(str::to_owned).to_vec()
}
