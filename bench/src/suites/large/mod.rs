//! `scoreboard --large`: the jobs that people wait for, each run once beside its peers.
//!
//! 1. [`jobs`] lists the task, the data and the contenders of each job.
//! 2. [`input`] writes the rows to a temporary folder, and finds the exact answers of a sample.
//! 3. [`contest`] starts each contender, [`ours`] too, in a [`process`] of its own. So it can be stopped at the time
//!    limit, and its memory and CPU time are its own.
//! 4. [`quality`] scores each answer, and the [`session`] saves the job.
//!
//! The command `gpu-jobs` takes the same steps with the jobs in [`gpu`].

mod answer;
mod contest;
pub(crate) mod gpu;
mod input;
mod jobs;
mod launcher;
mod ours;
mod process;
mod protocol;
mod quality;
mod session;

use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::peers::PeerOptions;
use super::peers::scoreboard::ScoreboardOptions;
use crate::error::BenchError;
use crate::harness::disk_folder::disk_folder;
use crate::harness::options::Options;
use crate::record::large::Scale;
use contest::Programs;
use input::Source;
use jobs::Job;
pub(crate) use launcher::{LaunchOptions, launch};
pub(crate) use ours::{ChildOptions, run_child};
use session::{Session, Settings};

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
    let scale = Scale::from_flags(options.quick, large.tenth);
    let mut jobs = jobs::selected(jobs::all(scale), options.filter.as_deref())?;
    if board.list {
        return Ok(jobs.iter().try_for_each(|job| writeln!(out, "{}", job.name))?);
    }
    keep_peers(&mut jobs, &peers.peer)?;

    let settings = Settings {
        scale,
        limit: large.time_limit.map_or(scale.time_limit(), |seconds| Duration::from_secs(seconds.into())),
        thread_counts: options.thread_counts(),
        programs: Programs::find(peers.python.as_deref(), large.tools.as_deref())?,
        record_path: options.json.clone().unwrap_or_else(|| DEFAULT_RECORD.into()),
        output: options.output,
    };
    Session::run(settings, out, async |session| {
        for job in &jobs {
            measure_job(session, job, &board.folder, scale).await?;
        }
        Ok(())
    })
}

async fn measure_job(
    session: &mut Session<'_>,
    job: &Job,
    data_folder: &Path,
    scale: Scale,
) -> Result<(), BenchError> {
    let data = data_folder.join(job.data);
    if !data.exists() {
        let wanted = if job.data == jobs::SENTENCES { job.data } else { "--large" };
        let remedy = format!("python bench/peers/real_data.py {} {wanted}", data_folder.display());
        return session.print(&format!(
            "\n{}: SKIPPED: {} is missing; run: {remedy}\n",
            job.name,
            data.display()
        ));
    }

    let folder = disk_folder()?;
    let source = Source { data, scale, folder: folder.path().to_owned() };
    let task = job.task;
    session.measure(job, job.data, folder.path(), move || source.prepare(task)).await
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
