//! Runs the Python peers, in one child process for each library, workload and thread count, so that
//! a crash costs one row and thread pools are pinned before a library loads.
//!
//! The scripts are part of this program and are written out beside the inputs. They answer on stdout, a line of
//! JSON for each line they are sent, and time themselves, so that talking to them costs nothing.

use std::fs::File;
use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin, Command, ExitStatus, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::time::Duration;

use serde::Deserialize;
use tensor_kernels::CpuLevel;

use super::contender::{Contender, Sample};
use super::{exchange, levels};
use crate::error::PeerError;

/// The scripts: name and text.
const SCRIPTS: &[(&str, &str)] = &[
    ("binding.py", include_str!("../../../peers/binding.py")),
    ("bits.py", include_str!("../../../peers/bits.py")),
    ("child.py", include_str!("../../../peers/child.py")),
    ("clusters.py", include_str!("../../../peers/clusters.py")),
    ("crew.py", include_str!("../../../peers/crew.py")),
    ("everyday.py", include_str!("../../../peers/everyday.py")),
    ("gpu_peers.py", include_str!("../../../peers/gpu_peers.py")),
    ("indexes.py", include_str!("../../../peers/indexes.py")),
    ("int8.py", include_str!("../../../peers/int8.py")),
    ("intel.py", include_str!("../../../peers/intel.py")),
    ("isa.py", include_str!("../../../peers/isa.py")),
    ("joins.py", include_str!("../../../peers/joins.py")),
    ("knn.py", include_str!("../../../peers/knn.py")),
    ("large_child.py", include_str!("../../../peers/large_child.py")),
    ("large_peers.py", include_str!("../../../peers/large_peers.py")),
    ("pairs.py", include_str!("../../../peers/pairs.py")),
    ("popcount.py", include_str!("../../../peers/popcount.py")),
    ("registry.py", include_str!("../../../peers/registry.py")),
    ("retrieval.py", include_str!("../../../peers/retrieval.py")),
    ("search.py", include_str!("../../../peers/search.py")),
    ("sparse.py", include_str!("../../../peers/sparse.py")),
    ("topk.py", include_str!("../../../peers/topk.py")),
];

/// Variables by which the libraries take their thread count when they load.
const THREADS: &[&str] = &[
    "OMP_NUM_THREADS",
    "MKL_NUM_THREADS",
    "OPENBLAS_NUM_THREADS",
    "NUMEXPR_NUM_THREADS",
    "NUMBA_NUM_THREADS",
    "RAYON_NUM_THREADS",
];

/// Lets idle workers spin for about a millisecond at most. By default they keep a core busy for up to 200 ms after the
/// peer's run, which is during ours.
const SPIN_LIMITS: [(&str, &str); 3] = [
    ("KMP_BLOCKTIME", "1"),            // milliseconds
    ("GOMP_SPINCOUNT", "10000"),       // iterations
    ("OPENBLAS_THREAD_TIMEOUT", "21"), // the binary logarithm of the cycles
];

/// How long one answer may take before the child counts as hung.
const TIMEOUT: Duration = Duration::from_secs(600);
/// How long a child may take to end by itself.
const GRACE: Duration = Duration::from_secs(2);

/// A Python that the user has filled with libraries, and the scripts on disk.
pub struct Python {
    program: PathBuf,
    scripts: tempfile::TempDir,
}

/// A peer that the scripts know.
#[derive(Debug, Clone, Deserialize)]
pub struct Listed {
    /// The workload it answers.
    pub workload: String,
    /// The library, and its method after a colon.
    pub peer: String,
    /// The installed version; `None` when it is not installed.
    pub version: Option<String>,
    /// Whether it shares the work between workers of its own: then the library gets one thread in each call.
    pub crew: bool,
}

impl Python {
    /// Writes the scripts out.
    pub fn new(program: &Path) -> Result<Self, PeerError> {
        let scripts = tempfile::tempdir()?;
        for (name, text) in SCRIPTS {
            std::fs::write(scripts.path().join(name), text)?;
        }
        Ok(Self { program: program.to_owned(), scripts })
    }

    /// Every peer that the scripts know, installed or not.
    ///
    /// # Errors
    /// The interpreter cannot be started or lacks NumPy.
    pub fn list(&self) -> Result<Vec<Listed>, PeerError> {
        #[derive(Deserialize)]
        struct Listing {
            peers: Vec<Listed>,
        }
        let output =
            self.command("child.py", 1).arg("list").stderr(Stdio::piped()).output().map_err(|error| {
                std::io::Error::new(error.kind(), format!("--python {}: {error}", self.program.display()))
            })?;
        if !output.status.success() {
            return Err(died(output.status, &output.stderr));
        }
        Ok(serde_json::from_slice::<Listing>(&output.stdout)?.peers)
    }

    /// Starts one peer on the inputs in `folder`. It has run once, to warm up, when this returns.
    ///
    /// # Errors
    /// The peer is not installed or fails.
    pub fn start(
        &self,
        peer: &Listed,
        folder: &Path,
        threads: usize,
        level: Option<CpuLevel>,
    ) -> Result<Script, PeerError> {
        if peer.version.is_none() {
            return Err(PeerError::NotInstalled);
        }
        let mut command = self.command("child.py", if peer.crew { 1 } else { threads });
        command.args(["run", &peer.workload, &peer.peer, "--threads", &threads.to_string(), "--input"]);
        command.arg(folder).envs(level.map(levels::environment).unwrap_or_default());
        Script::start(command, folder)
    }

    pub fn command(&self, script: &str, threads: usize) -> Command {
        let mut command = Command::new(&self.program);
        command.arg("-B").arg(self.scripts.path().join(script));
        for variable in THREADS {
            command.env(variable, threads.to_string());
        }
        // Indexes that take minutes to build are kept there until the run ends.
        command.env("PEER_INDEXES", self.scripts.path());
        // Rows on huge pages, as ours are.
        command.env("GLIBC_TUNABLES", "glibc.malloc.hugetlb=1");
        command.envs(SPIN_LIMITS);
        // Wheels of Intel's libraries put shared objects here without telling the loader.
        if let Some(prefix) = self.program.parent().and_then(Path::parent) {
            command.env("LD_LIBRARY_PATH", prefix.join("lib"));
        }
        command
    }
}

/// A running child process. It ends when this is dropped.
pub struct Script {
    child: Child,
    stdin: Option<ChildStdin>,
    lines: Receiver<String>,
    answer: PathBuf,
    /// Where its stderr goes.
    errors: PathBuf,
    isa: String,
    work: String,
}

/// How a child ended, and the last thing that it said of it: of a Python traceback that is the error.
pub fn died(status: ExitStatus, errors: &[u8]) -> PeerError {
    let text = String::from_utf8_lossy(errors);
    let last = text.lines().rfind(|line| !line.trim().is_empty()).map(|line| format!(", {}", line.trim()));
    PeerError::Died { status: format!("{status}{}", last.unwrap_or_default()) }
}

/// One line of a child: which fields are there depends on what was asked.
#[derive(Deserialize)]
struct Reply {
    isa: Option<String>,
    work: Option<String>,
    wall_s: Option<f64>,
    cpu_s: Option<f64>,
    error: Option<String>,
}

impl Script {
    /// Starts a child and waits until it is ready. Its answers and errors go to files in `folder`.
    pub fn start(mut command: Command, folder: &Path) -> Result<Self, PeerError> {
        // A file, because a pipe that nobody reads would stop a talkative library.
        let errors = folder.join("stderr");
        command.stderr(File::create(&errors)?);
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
        let stdin = child.stdin.take();
        let (sender, lines) = channel();
        if let Some(stdout) = child.stdout.take() {
            std::thread::spawn(move || {
                // The thread ends when the receiver is dropped.
                BufReader::new(stdout).lines().map_while(Result::ok).try_for_each(|line| sender.send(line))
            });
        }
        let answer = folder.join("answer.f64");
        let mut script =
            Self { child, stdin, lines, answer, errors, isa: String::new(), work: String::new() };
        let Reply { isa, work, .. } = script.reply()?;
        (script.isa, script.work) = (isa.unwrap_or_else(|| "-".to_owned()), work.unwrap_or_default());
        Ok(script)
    }

    /// How a child that makes its own input describes it.
    pub fn work(&self) -> &str {
        &self.work
    }

    fn ask(&mut self, line: &str) -> Result<Reply, PeerError> {
        if let Some(stdin) = &mut self.stdin {
            // A child that has died is found out by its silence, with its exit status.
            let _ = writeln!(stdin, "{line}").and_then(|()| stdin.flush());
        }
        self.reply()
    }

    fn reply(&mut self) -> Result<Reply, PeerError> {
        let line = self.lines.recv_timeout(TIMEOUT).map_err(|error| match error {
            RecvTimeoutError::Timeout => PeerError::Silent(TIMEOUT),
            RecvTimeoutError::Disconnected => match self.child.wait() {
                Ok(status) => died(status, &std::fs::read(&self.errors).unwrap_or_default()),
                Err(error) => error.into(),
            },
        })?;
        let reply: Reply = serde_json::from_str(&line)?;
        match reply.error {
            Some(error) => Err(PeerError::Refused(error)),
            None => Ok(reply),
        }
    }
}

impl Contender for Script {
    fn sample(&mut self) -> Result<Sample, PeerError> {
        let reply = self.ask("sample")?;
        let seconds = |value: Option<f64>| {
            let value = value.and_then(|value| Duration::try_from_secs_f64(value).ok());
            value.ok_or_else(|| PeerError::Refused("a sample has no times".to_owned()))
        };
        Ok((seconds(reply.wall_s)?, seconds(reply.cpu_s)?))
    }

    fn answer(&mut self) -> Result<Vec<f64>, PeerError> {
        self.ask(&format!("answer {}", self.answer.display()))?;
        Ok(exchange::read(&self.answer)?)
    }

    fn isa(&self) -> String {
        self.isa.clone()
    }
}

impl Drop for Script {
    fn drop(&mut self) {
        drop(self.stdin.take());
        // Then it ends by itself, and with it its output, and leaves nothing behind; one that hangs is ended.
        while self.lines.recv_timeout(GRACE).is_ok() {}
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
