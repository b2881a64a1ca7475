//! Runs one contender on a prepared job, and turns whatever happens into its result.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;
use std::{env, fs, io};

use super::input::Input;
use super::jobs::{Contender, JOIN_RECALL, Job, Task};
use super::launcher;
use super::process::{Ending, Process};
use super::protocol::{self, ExactAnswer, Request};
use crate::error::BenchError;
use crate::record::large::{ContenderResult, Outcome, Quality, Scale, Usage};
use crate::record::names::KERNELS;
use crate::suites::peers::child::Python;

/// The programs that have the command `dedupe`, the preferred one first.
const TOOLS: [&str; 2] = ["tensor-tools", "tensorchain"];

/// The programs that contenders run in.
pub(super) struct Programs {
    bench: PathBuf,
    python: Option<Python>,
    tools: Option<Tools>,
}

struct Tools {
    path: PathBuf,
    /// Its name and version.
    name: String,
}

impl Programs {
    /// Tries each program, so that a mistyped path is an error now and not after minutes.
    pub fn find(python: Option<&Path>, tools: Option<&Path>) -> Result<Self, BenchError> {
        let mut programs = Self { bench: env::current_exe()?, python: None, tools: None };
        if let Some(path) = python {
            version_of(path, "--python")?;
            programs.python = Some(Python::new(path)?);
        }

        let beside = TOOLS.iter().map(|name| programs.bench.with_file_name(name)).find(|path| path.exists());
        if let Some(path) = tools.map(Path::to_owned).or(beside) {
            let name = version_of(&path, "--tools")?;
            programs.tools = Some(Tools { path, name });
        }
        Ok(programs)
    }
}

fn version_of(program: &Path, flag: &str) -> io::Result<String> {
    match Command::new(program).arg("-V").output() {
        Ok(output) => Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned()),
        Err(error) => Err(io::Error::other(format!("{flag} {}: {error}", program.display()))),
    }
}

/// One job at one thread count.
pub(super) struct Contest<'a> {
    pub programs: &'a Programs,
    pub job: &'a Job,
    pub scale: Scale,
    pub input: &'a Input,
    pub folder: &'a Path,
    pub threads: usize,
    pub limit: Duration,
}

impl Contest<'_> {
    pub fn name_of(&self, contender: &Contender) -> &str {
        match contender {
            Contender::Kernel(_) | Contender::ScaledJoin { .. } | Contender::OnDevice(_) => KERNELS,
            Contender::DedupeCommand { .. } => {
                self.programs.tools.as_ref().map_or(TOOLS[0], |tools| &tools.name)
            }
            Contender::Peer { package, .. } | Contender::SampledPeer { package, .. } => package,
        }
    }

    /// A contender's failure is part of its result. Errors are those of the harness, such as a full disk.
    pub async fn run(&self, contender: &Contender) -> Result<ContenderResult, BenchError> {
        let name = self.name_of(contender).to_owned();
        let ours = contender.package().is_none();
        let command = match self.command(contender) {
            Ok(command) => launcher::wrap(&self.programs.bench, &command),
            Err(reason) => {
                let outcome = Outcome::Skipped { reason: reason.to_owned() };
                return Ok(ContenderResult {
                    name,
                    version: None,
                    settings: None,
                    ours,
                    answer: None,
                    outcome,
                });
            }
        };

        let request = self.request(contender);
        protocol::write_json(&self.folder.join(protocol::REQUEST), &request)?;
        fs::create_dir(self.folder.join(protocol::OUT))?;
        let mut process = Process::start(command, self.folder)?;
        let ending = match contender {
            Contender::DedupeCommand { .. } => process.measure_command(self.limit).await,
            _ => process.measure_call(self.limit).await,
        };
        let version = process.version.take();
        let settings = process.settings.take();
        drop(process);

        let outcome = match ending {
            Ok(Ending::Finished(usage)) => match self.check(contender, &request.sample) {
                Ok(quality) => self.finished(contender, usage, quality),
                Err(error) => Outcome::Failed { reason: format!("wrong result: {error}") },
            },
            Ok(Ending::OverLimit(usage)) => Outcome::OverLimit { usage },
            Ok(Ending::Skipped { reason }) => Outcome::Skipped { reason },
            Err(error) => Outcome::Failed { reason: error.to_string() },
        };
        let answer = match (contender, &outcome) {
            (Contender::OnDevice(_), Outcome::Finished { .. }) => {
                Some(protocol::read_json(&self.folder.join(protocol::ANSWER))?)
            }
            _ => None,
        };
        fs::remove_dir_all(self.folder.join(protocol::OUT))?;
        Ok(ContenderResult { name, version, settings, ours, answer, outcome })
    }

    fn finished(&self, contender: &Contender, usage: Usage, quality: Quality) -> Outcome {
        match *contender {
            Contender::ScaledJoin { rows, .. } => {
                let factor = (self.scale.rows() as f64 / rows as f64).powi(2);
                Outcome::Scaled { usage, quality, rows, factor }
            }
            Contender::SampledPeer { rows, total, .. } if rows < total => {
                Outcome::Scaled { usage, quality, rows, factor: total as f64 / rows as f64 }
            }
            _ => Outcome::Finished { usage, quality },
        }
    }

    /// The contender's command line, or why it is skipped.
    fn command(&self, contender: &Contender) -> Result<Command, &'static str> {
        match contender {
            Contender::Kernel(method) | Contender::ScaledJoin { method, .. } => {
                let mut command = Command::new(&self.programs.bench);
                command.args(["large-child", self.job.name, method.name]).arg(self.folder);
                Ok(command)
            }
            Contender::OnDevice(device) => {
                let mut command = Command::new(&self.programs.bench);
                command.args(["gpu-child", &device.to_string()]).arg(self.folder);
                Ok(command)
            }
            Contender::DedupeCommand { .. } => self.dedupe_command(),
            Contender::Peer { package, .. } | Contender::SampledPeer { package, .. } => {
                let Some(python) = &self.programs.python else { return Err("needs --python") };
                let mut command = python.command("large_child.py", self.threads);
                command.arg(package).arg(self.folder);
                Ok(command)
            }
        }
    }

    fn dedupe_command(&self) -> Result<Command, &'static str> {
        let Some(tools) = &self.programs.tools else {
            return Err("neither it nor tensorchain is beside tensor-bench; name one with --tools");
        };

        let mut command = Command::new(&tools.path);
        command.arg("dedupe").arg(self.folder.join(protocol::SHARDS));
        match self.job.task {
            Task::Documents { shingle_words, threshold } => {
                command.args(["--text", protocol::TEXT_FIELD]);
                command.args(["--shingles", &shingle_words.to_string()]);
                command.args(["--threshold", &threshold.to_string()]);
                command.arg("--out").arg(self.folder.join(protocol::KEPT));
            }
            Task::Shards { threshold, memory_mib } => {
                command.args(["--threshold", &threshold.to_string()]);
                command.args(["--recall", &JOIN_RECALL.to_string()]);
                command.args(["--memory", &format!("{memory_mib}MiB")]);
                command.arg("--out").arg(self.folder.join(protocol::KEPT_SHARDS));
            }
            _ => return Err("the job has no shards"),
        }
        command.args(["--threads", &self.threads.to_string()]);
        command.arg("--removed").arg(self.folder.join(protocol::REMOVED));
        // A command that is stopped cannot delete its temporary files.
        command.env("TMPDIR", self.folder.join(protocol::OUT));
        Ok(command)
    }

    fn request(&self, contender: &Contender) -> Request {
        let mut request = Request {
            task: self.job.task,
            threads: self.threads,
            first_rows: None,
            tuning: BTreeMap::new(),
            sample: self.input.sample.clone(),
        };

        match contender {
            Contender::Peer { tuning, .. } => {
                request.tuning.extend(tuning.iter().map(|&(setting, value)| (setting.to_owned(), value)));
            }
            Contender::ScaledJoin { rows, .. } => {
                request.first_rows = Some(*rows);
                request.sample = request.sample.iter().filter_map(|exact| exact.among_first(*rows)).collect();
            }
            Contender::SampledPeer { rows, .. } => {
                request.first_rows = Some(*rows);
                request.sample.retain(|exact| exact.row < *rows);
            }
            Contender::Kernel(_) | Contender::OnDevice(_) | Contender::DedupeCommand { .. } => {}
        }
        request
    }

    /// Scores the answer. A peer may be inaccurate, but our methods must keep their promises.
    fn check(&self, contender: &Contender, sample: &[ExactAnswer]) -> Result<Quality, BenchError> {
        let quality = self.input.check.score(sample, self.folder)?;
        let min_recall = match contender {
            Contender::Kernel(method) | Contender::ScaledJoin { method, .. } => method.min_recall,
            Contender::OnDevice(_) => 1.0,
            Contender::DedupeCommand { min_recall } => *min_recall,
            Contender::Peer { .. } | Contender::SampledPeer { .. } => return Ok(quality),
        };

        if let Some(recall) = quality.recall
            && recall < min_recall
        {
            return Err(io::Error::other(format!("recall {recall}, expected at least {min_recall}")).into());
        }
        if let Some(count @ 1..) = quality.false_matches {
            return Err(io::Error::other(format!("{count} false matches")).into());
        }
        Ok(quality)
    }
}
