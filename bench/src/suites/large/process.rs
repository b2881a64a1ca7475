//! Measures a contender's process from outside, through `/proc`, and stops it at the time limit.

use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};
use tokio::time::timeout;

use super::protocol::{self, Message};
use crate::record::environment::{field, kib};
use crate::record::large::Usage;
use crate::suites::cluster::process::processor_s;
use crate::suites::peers::child::died;

/// How long loading, tuning, compiling or saving may take before the process counts as hung.
const UNTIMED_LIMIT: Duration = Duration::from_secs(1_800);
/// Linux forgets the peak memory of a process when it ends, so it is read this often.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

pub(super) enum Ending {
    Finished(Usage),
    OverLimit(Usage),
    Skipped { reason: String },
}

/// A child process, which is killed when this is dropped.
pub(super) struct Process {
    child: Child,
    lines: UnboundedReceiver<String>,
    stderr: PathBuf,
    /// The version that it has reported.
    pub version: Option<String>,
    /// The settings that it has reported.
    pub settings: Option<String>,
}

/// What ends a wait during the measurement.
enum Event {
    Line(String),
    Exited,
    TimeUp,
}

impl Process {
    pub fn start(mut command: Command, folder: &Path) -> io::Result<Self> {
        let stderr = folder.join(protocol::STDERR);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(File::create(&stderr)?);
        let mut child = command.spawn()?;

        let (sender, lines) = unbounded_channel();
        if let Some(stdout) = child.stdout.take() {
            std::thread::spawn(move || {
                BufReader::new(stdout).lines().map_while(Result::ok).try_for_each(|line| sender.send(line))
            });
        }
        Ok(Self { child, lines, stderr, version: None, settings: None })
    }

    /// Measures an ordinary command, from its start to its exit.
    pub async fn measure_command(&mut self, limit: Duration) -> io::Result<Ending> {
        let mut meter = Meter::of_whole_process(self.child.id());
        loop {
            match self.watch(&mut meter, limit).await {
                Event::Line(_) => {}
                Event::TimeUp => return Ok(Ending::OverLimit(meter.usage()?)),
                Event::Exited => return self.finish(meter.usage()?).await,
            }
        }
    }

    /// Measures a process that follows the [`protocol`], from `Ready` to `Done`.
    pub async fn measure_call(&mut self, limit: Duration) -> io::Result<Ending> {
        loop {
            let Some(line) = self.untimed_line().await? else { return Err(self.failure()) };
            match serde_json::from_str(&line) {
                Ok(Message::Ready { version, settings }) => {
                    self.version = Some(version);
                    self.settings = Some(settings);
                }
                Ok(Message::Skipped { reason }) => return Ok(Ending::Skipped { reason }),
                _ => return Err(unexpected(&line)),
            }

            let mut meter = Meter::from_now(self.child.id())?;
            self.acknowledge();
            let line = match self.watch(&mut meter, limit).await {
                Event::Line(line) => line,
                Event::TimeUp => return Ok(Ending::OverLimit(meter.usage()?)),
                Event::Exited => return Err(self.failure()),
            };
            let usage = meter.usage()?;
            self.acknowledge();

            match serde_json::from_str(&line) {
                Ok(Message::Done) => return self.finish(usage).await,
                Ok(Message::Compiling) => {}
                _ => return Err(unexpected(&line)),
            }
        }
    }

    async fn watch(&mut self, meter: &mut Meter, limit: Duration) -> Event {
        loop {
            let received = timeout(POLL_INTERVAL, self.lines.recv()).await;
            meter.update_peak();
            if meter.started.elapsed() > limit {
                return Event::TimeUp;
            }
            if let Ok(line) = received {
                return line.map_or(Event::Exited, Event::Line);
            }
        }
    }

    /// The next line, or `None` once the process has exited.
    async fn untimed_line(&mut self) -> io::Result<Option<String>> {
        let line = timeout(UNTIMED_LIMIT, self.lines.recv()).await;
        line.map_err(|_| io::Error::other(format!("no response for {} s", UNTIMED_LIMIT.as_secs())))
    }

    fn acknowledge(&mut self) {
        if let Some(stdin) = &mut self.child.stdin {
            // If the process has died, the next read finds that out, along with the reason.
            let _ = writeln!(stdin);
        }
    }

    /// Waits until the process has saved its answer and exited.
    async fn finish(&mut self, usage: Usage) -> io::Result<Ending> {
        while self.untimed_line().await?.is_some() {}
        if self.child.wait()?.success() { Ok(Ending::Finished(usage)) } else { Err(self.failure()) }
    }

    /// Why the process has exited.
    fn failure(&mut self) -> io::Error {
        match self.child.wait() {
            Ok(status) => io::Error::other(died(status, &fs::read(&self.stderr).unwrap_or_default())),
            Err(error) => error,
        }
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // These fail only if it has already ended.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn unexpected(line: &str) -> io::Error {
    io::Error::other(format!("unexpected output: {line}"))
}

/// The clocks and the memory of a process. They can be read until it has been waited for.
struct Meter {
    pid: u32,
    started: Instant,
    initial_cpu_s: f64,
    initial_bytes: u64,
    peak_bytes: u64,
}

impl Meter {
    fn of_whole_process(pid: u32) -> Self {
        Self { pid, started: Instant::now(), initial_cpu_s: 0.0, initial_bytes: 0, peak_bytes: 0 }
    }

    fn from_now(pid: u32) -> io::Result<Self> {
        /// The command that lowers the recorded peak to the memory in use.
        const RESET_PEAK: &str = "5";

        let path = format!("/proc/{pid}/clear_refs");
        fs::write(&path, RESET_PEAK).map_err(|error| io::Error::other(format!("{path}: {error}")))?;
        let initial_bytes = peak_bytes(pid).ok_or_else(|| io::Error::other("cannot read the peak memory"))?;
        let initial_cpu_s = processor_s(pid).map_err(io::Error::other)?;
        Ok(Self { pid, started: Instant::now(), initial_cpu_s, initial_bytes, peak_bytes: initial_bytes })
    }

    fn update_peak(&mut self) {
        if let Some(bytes) = peak_bytes(self.pid) {
            self.peak_bytes = self.peak_bytes.max(bytes);
        }
    }

    fn usage(&self) -> io::Result<Usage> {
        Ok(Usage {
            wall_s: self.started.elapsed().as_secs_f64(),
            cpu_s: processor_s(self.pid).map_err(io::Error::other)? - self.initial_cpu_s,
            peak_bytes: self.peak_bytes,
            added_bytes: self.peak_bytes - self.initial_bytes,
        })
    }
}

fn peak_bytes(pid: u32) -> Option<u64> {
    kib(&field(&format!("/proc/{pid}/status"), "VmHWM")?)
}
