//! Starts the log of [`tensor_tools::logging`], and keeps the output of libraries in order.

use std::io::{self, BufRead, BufReader, PipeReader};
use std::os::fd::{AsFd, OwnedFd};
use std::thread::JoinHandle;

use nix::unistd::dup2_stderr;
use tensor_cluster::{LIBRARY_NOISE, LIBRARY_TARGET};
use tensor_tools::logging::is_json;
pub use tensor_tools::logging::{in_term, of_node};
use tensor_tools::stderr;
use tracing::level_filters::LevelFilter;

use crate::config::Config;

/// Starts logging at the level that `-v` and `-q` ask for: warnings by default.
pub fn start(config: &Config) {
    let mut quieter = Vec::new();
    // The consensus library reports an unreachable member ten times a second. A node reports it once.
    if config.verbosity < 2 {
        quieter.push((LIBRARY_TARGET, LevelFilter::ERROR));
        quieter.extend(LIBRARY_NOISE.map(|target| (target, LevelFilter::OFF)));
    }
    tensor_tools::logging::start(&config.local(), quieter);
}

/// While this exists, whatever a library prints to stderr goes through the log.
///
/// It is not kept for a node's whole life, because the last words of a process that aborts would be lost in the pipe.
pub(crate) struct Capture {
    stderr: OwnedFd,
    reader: Option<JoinHandle<()>>,
}

/// Starts a [`Capture`] if a library's own writes would break the JSON log, or could block.
pub(crate) fn capture_stderr() -> Option<Capture> {
    if !is_json() && !stderr::is_queued() {
        return None;
    }

    let started = Capture::start();
    started.inspect_err(|error| tracing::warn!(%error, "libraries may print plain lines into this log")).ok()
}

impl Capture {
    fn start() -> io::Result<Self> {
        let stderr = io::stderr().as_fd().try_clone_to_owned()?;
        let (printed, pipe) = io::pipe()?;
        let reader = std::thread::Builder::new().name("stderr".to_owned()).spawn(|| relay(printed))?;
        dup2_stderr(pipe)?;
        Ok(Self { stderr, reader: Some(reader) })
    }
}

fn relay(printed: PipeReader) {
    for line in BufReader::new(printed).split(b'\n').map_while(Result::ok) {
        let line = String::from_utf8_lossy(&line);
        if is_json() {
            tracing::warn!(target: "stderr", "{line}");
        } else {
            stderr::print_line(line);
        }
    }
}

impl Drop for Capture {
    fn drop(&mut self) {
        // This closes the pipe, so the reader ends after its last line.
        if dup2_stderr(&self.stderr).is_ok()
            && let Some(reader) = self.reader.take()
        {
            let _ = reader.join();
        }
    }
}
