//! `scoreboard --large`: the jobs that people wait for, each run once beside its peers.
//!
//! 1. [`jobs`] lists the task, the data and the contenders of each job.
//! 2. [`input`] writes the rows to a temporary folder, and finds the exact answers of a sample.
//! 3. [`contest`] starts each contender, [`ours`] too, in a [`process`] of its own. So it can be stopped at the time
//!    limit, and its memory and CPU time are its own.
//! 4. [`quality`] scores each answer, and the job is saved.

mod contest;
mod input;
mod jobs;
mod launcher;
mod ours;
mod process;
mod protocol;
mod quality;

use std::io::{self, Write};
use std::path::PathBuf;
use std::time::Duration;

use tokio::signal::unix::{SignalKind, signal};

use super::peers::PeerOptions;
use super::peers::scoreboard::ScoreboardOptions;
use crate::error::BenchError;
use crate::harness::disk_folder::disk_folder;
use crate::harness::options::{Options, Output};
use crate::harness::progress::Progress;
use crate::record::environment::Environment;
use crate::record::large::{JobResult, LargeRecord, Outcome, Scale};
use crate::report::{self, text};
use contest::{Contest, Programs};
use input::Source;
use jobs::Job;
pub(crate) use launcher::{LaunchOptions, launch};
pub(crate) use ours::{ChildOptions, run_child};

const DEFAULT_RECORD: &str = "target/tensor-bench/scoreboard-large.json";
const HELP_HEADING: &str = "Large jobs";
/// The value of `--peer` that runs only our methods.
const NO_PEER: &str = "none";

/// The flags of `scoreboard` that do not apply. Each flag below names them, because clap waives `requires = "large"`
/// if a flag that conflicts with `--large` is present.
const UNSUPPORTED: [&str; 18] = [
    "earlier",
    "serve",
    "dim",
    "density",
    "n",
    "queries",
    "data",
    "column",
    "isa",
    "device",
    "gpu_memory_mib",
    "seconds",
    "runs",
    "csv",
    "save",
    "compare",
    "fail_on_regression",
    "saved_in",
];

/// The flags that `--large` adds to `scoreboard`.
#[derive(Debug, clap::Args)]
pub(crate) struct LargeOptions {
    /// Run the jobs of a million rows instead, once each. Each is added to the --json file when it ends, by default to
    /// target/tensor-bench/scoreboard-large.json.
    #[arg(long, conflicts_with_all = UNSUPPORTED, help_heading = HELP_HEADING)]
    pub large: bool,
    /// Take a tenth of the rows and of a codebook's entries.
    #[arg(long, conflicts_with = "quick")]
    #[arg(requires = "large", conflicts_with_all = UNSUPPORTED, help_heading = HELP_HEADING)]
    tenth: bool,
    /// Stop a contender after this time [default: 600, or 60 with --tenth or --quick].
    #[arg(long, value_name = "SECONDS", value_parser = clap::value_parser!(u32).range(1..))]
    #[arg(requires = "large", conflicts_with_all = UNSUPPORTED, help_heading = HELP_HEADING)]
    time_limit: Option<u32>,
    /// The program whose `dedupe` is timed [default: tensor-tools or tensorchain, beside this program].
    #[arg(long, value_name = "PROGRAM")]
    #[arg(requires = "large", conflicts_with_all = UNSUPPORTED, help_heading = HELP_HEADING)]
    tools: Option<PathBuf>,
}

/// Measures each job that matches the filter, and prints and saves it as soon as it ends.
pub(crate) fn run(
    large: &LargeOptions,
    board: &ScoreboardOptions,
    peers: &PeerOptions,
    options: &Options,
    out: &mut dyn Write,
) -> Result<(), BenchError> {
    let scale = if options.quick {
        Scale::Quick
    } else if large.tenth {
        Scale::Tenth
    } else {
        Scale::Full
    };
    let mut jobs = jobs::selected(scale, options.filter.as_deref())?;
    if board.list {
        return Ok(jobs.iter().try_for_each(|job| writeln!(out, "{}", job.name))?);
    }
    keep_peers(&mut jobs, &peers.peer)?;

    let record_path = options.json.clone().unwrap_or_else(|| DEFAULT_RECORD.into());
    let earlier = LargeRecord::read_or_empty(&record_path)?;
    LargeRecord::check_writable(&record_path)?;
    let mut run = Run {
        options,
        data: board.folder.clone(),
        scale,
        limit: large.time_limit.map_or(scale.time_limit(), |seconds| Duration::from_secs(seconds.into())),
        programs: Programs::find(peers.python.as_deref(), large.tools.as_deref())?,
        record_path,
        earlier,
        record: LargeRecord::default(),
        failed_jobs: Vec::new(),
        progress: Progress::new(),
        out,
    };

    let ended = until_interrupted(run.measure_all(&jobs));
    if options.output == Output::Json {
        drop(run.progress);
        run.out.write_all(run.record.to_json()?.as_bytes())?;
    }
    ended
}

/// Applies `--peer`.
fn keep_peers(jobs: &mut [Job], wanted: &str) -> io::Result<()> {
    for job in jobs.iter_mut() {
        job.contenders.retain(|contender| contender.package().is_none_or(|package| package.contains(wanted)));
    }

    let mut remaining = jobs.iter().flat_map(|job| &job.contenders);
    if wanted != NO_PEER && !remaining.any(|contender| contender.package().is_some()) {
        return Err(io::Error::other(format!("no peer of these jobs matches --peer {wanted:?}")));
    }
    Ok(())
}

/// A signal drops `work`, which kills its child process and deletes its temporary files.
fn until_interrupted(work: impl Future<Output = Result<(), BenchError>>) -> Result<(), BenchError> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let ended = runtime.block_on(async {
        let mut interrupted = signal(SignalKind::interrupt())?;
        let mut terminated = signal(SignalKind::terminate())?;
        tokio::select! {
            // Ctrl-C also reaches the child, whose death must not be saved as a result.
            biased;
            _ = interrupted.recv() => {}
            _ = terminated.recv() => {}
            ended = work => return ended,
        }
        Err(io::Error::other("interrupted; the jobs that had ended are saved").into())
    });

    // Does not wait for an input that is still being prepared.
    runtime.shutdown_background();
    ended
}

struct Run<'a> {
    options: &'a Options,
    data: PathBuf,
    scale: Scale,
    limit: Duration,
    programs: Programs,
    record_path: PathBuf,
    /// What the file held before this run.
    earlier: LargeRecord,
    /// The jobs of this run.
    record: LargeRecord,
    /// The jobs whose data are unusable, or in which a method of ours has failed.
    failed_jobs: Vec<&'static str>,
    progress: Progress,
    out: &'a mut dyn Write,
}

impl Run<'_> {
    async fn measure_all(&mut self, jobs: &[Job]) -> Result<(), BenchError> {
        self.print(&text::machine(&Environment::here()))?;
        if self.scale == Scale::Quick {
            self.print("NOTE: --quick uses small inputs, so these ratios are not representative\n")?;
        }

        for job in jobs {
            self.measure_job(job).await?;
        }

        if !self.record.jobs.is_empty() {
            self.print(&format!("\n{}\nSaved in {}\n", report::large::LEGEND, self.record_path.display()))?;
        }
        if !self.failed_jobs.is_empty() {
            self.failed_jobs.dedup();
            return Err(io::Error::other(format!("failed: {}", self.failed_jobs.join(", "))).into());
        }
        if self.record.jobs.is_empty() {
            return Err(io::Error::other("every job was skipped").into());
        }
        Ok(())
    }

    async fn measure_job(&mut self, job: &Job) -> Result<(), BenchError> {
        let data = self.data.join(job.data);
        if !data.exists() {
            let wanted = if job.data == jobs::SENTENCES { job.data } else { "--large" };
            let remedy = format!("python bench/peers/real_data.py {} {wanted}", self.data.display());
            return self.print(&format!(
                "\n{}: SKIPPED: {} is missing; run: {remedy}\n",
                job.name,
                data.display()
            ));
        }

        self.progress.begin(&format!("{}, input and exact answers", job.name));
        let folder = disk_folder()?;
        let source = Source { data, scale: self.scale, folder: folder.path().to_owned() };
        let task = job.task;
        let prepared = tokio::task::spawn_blocking(move || source.prepare(task)).await;
        let input = match prepared.map_err(io::Error::other)? {
            Ok(input) => input,
            Err(error) => {
                self.failed_jobs.push(job.name);
                return self.print(&format!("\n{}: FAILED: {error}\n", job.name));
            }
        };

        for threads in self.options.thread_counts() {
            let contest = Contest {
                programs: &self.programs,
                job,
                scale: self.scale,
                input: &input,
                folder: folder.path(),
                threads,
                limit: self.limit,
            };
            let result = self.measure_contenders(&contest).await?;
            if result.contenders.iter().any(|one| one.ours && matches!(one.outcome, Outcome::Failed { .. })) {
                self.failed_jobs.push(job.name);
            }
            self.print_and_save(result)?;
        }
        Ok(())
    }

    async fn measure_contenders(&self, contest: &Contest<'_>) -> Result<JobResult, BenchError> {
        let Contest { job, input, threads, .. } = *contest;
        let mut environment = Environment::here();
        environment.data.insert(job.data.to_owned(), input.sha256.to_string());

        let mut contenders = Vec::new();
        for contender in &job.contenders {
            self.progress.begin(&format!("{}, {}", job.name, contest.name_of(contender)));
            contenders.push(contest.run(contender).await?);
        }

        Ok(JobResult {
            job: job.name.to_owned(),
            scale: self.scale,
            input: format!("{}, {}", job.data, input.description),
            threads,
            limit_s: self.limit.as_secs(),
            contenders,
            environment,
        })
    }

    /// Tries both, so that neither a closed pipe nor a full disk loses the result.
    fn print_and_save(&mut self, result: JobResult) -> Result<(), BenchError> {
        let printed = self.print(&report::large::text(&result, &self.earlier));
        if result.contenders.iter().any(|one| !matches!(one.outcome, Outcome::Skipped { .. })) {
            self.record.jobs.push(result.clone());
            LargeRecord::add_to_file(&self.record_path, result)?;
        }
        printed
    }

    /// With `--output json`, stdout carries only the record.
    fn print(&mut self, text: &str) -> Result<(), BenchError> {
        let mut printed = Ok(());
        self.progress.suspend(|| {
            printed = match self.options.output {
                Output::Table => self.out.write_all(text.as_bytes()).and_then(|()| self.out.flush()),
                Output::Json => io::stderr().write_all(text.as_bytes()),
            };
        });
        Ok(printed?)
    }
}
