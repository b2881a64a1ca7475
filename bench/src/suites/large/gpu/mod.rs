//! `gpu-jobs`: the large jobs of a GPU, as whole calls from and to host memory.
//!
//! All [`jobs`] share one table of [`rows`]. Each runs in a [`child`] process on every [`Device`], and the answers must
//! be the same bytes. [`calls`] has the timed code.

mod calls;
mod child;
mod jobs;
mod rows;

use std::fmt;
use std::io::Write;
use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

use tensor_kernels::Threads;

pub(crate) use self::child::{GpuChildOptions, run_child};
use super::contest::Programs;
use super::input::Table;
use super::jobs::selected;
use super::session::{Session, Settings};
use crate::error::BenchError;
use crate::harness::disk_folder::disk_folder;
use crate::harness::gpu;
use crate::harness::options::Output;
use crate::record::large::Scale;

/// Flags of `gpu-jobs`.
#[derive(Debug, clap::Args)]
pub(crate) struct GpuJobsOptions {
    /// The adapter: gpu or gpu:N.
    #[arg(long, default_value = "gpu", value_parser = gpu::adapter)]
    device: usize,
    /// Use up to a million dense rows of this file or data set [default: generated rows of 384 columns].
    #[arg(long, value_name = "FILE")]
    data: Option<String>,
    /// The column or array of the --data file that holds the vectors.
    #[arg(long, value_name = "NAME", requires = "data")]
    column: Option<String>,
    /// A Python in which PyTorch or FlashLib is installed. They then run the same jobs.
    #[arg(long, value_name = "PROGRAM")]
    python: Option<PathBuf>,
    /// Run only these jobs: names or parts of names, separated by commas.
    #[arg(long)]
    filter: Option<String>,
    /// Take a tenth of the rows.
    #[arg(long, conflicts_with = "quick")]
    tenth: bool,
    /// Use small inputs, as a smoke test; the times are not representative.
    #[arg(long)]
    quick: bool,
    /// Stop a contender after this time.
    #[arg(long, value_name = "SECONDS", default_value_t = 120, value_parser = clap::value_parser!(u32).range(1..))]
    time_limit: u32,
    /// The record, to which each job is added when it ends.
    #[arg(long, value_name = "FILE", default_value = "gpu-jobs.json")]
    json: PathBuf,
    /// Output format.
    #[arg(long, value_enum, default_value_t = Output::Table)]
    output: Output,
}

/// Where one of our contenders computes.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Device {
    Cpu,
    /// The adapter of this number.
    Gpu(usize),
    /// Whichever the selector expects to be faster.
    Auto,
}

impl fmt::Display for Device {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Cpu => f.write_str("cpu"),
            Self::Gpu(number) => write!(f, "gpu:{number}"),
            Self::Auto => f.write_str("auto"),
        }
    }
}

impl FromStr for Device {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text {
            "cpu" => Ok(Self::Cpu),
            "auto" => Ok(Self::Auto),
            _ => gpu::adapter(text).map(Self::Gpu),
        }
    }
}

/// Measures each job that matches the filter, and prints and saves it as soon as it ends.
pub(crate) fn run(options: &GpuJobsOptions, out: &mut dyn Write) -> Result<(), BenchError> {
    let scale = Scale::from_flags(options.quick, options.tenth);
    let settings = Settings {
        scale,
        limit: Duration::from_secs(options.time_limit.into()),
        thread_counts: vec![Threads::Auto.count()],
        programs: Programs::find(options.python.as_deref(), None)?,
        record_path: options.json.clone(),
        output: options.output,
    };
    // A missing adapter is an error now, and not after the CPU's first job.
    let adapter = gpu::open(options.device)?.accelerator().map(|adapter| adapter.name()).unwrap_or_default();

    let (name, rows) = match &options.data {
        Some(path) => rows::read(path, options.column.as_deref(), scale.rows())?,
        None => rows::generate(scale)?,
    };
    let all = jobs::all(rows.rows(), rows.dim(), options.device, options.python.is_some());
    let jobs = selected(all, options.filter.as_deref())?;

    Session::run(settings, out, async |session| {
        session.print(&format!("{adapter}\n"))?;
        let folder = disk_folder()?;
        let table = Table::write(rows, folder.path())?;
        for job in &jobs {
            let table = table.clone();
            let task = job.task;
            session.measure(job, &name, folder.path(), move || table.input(task)).await?;
        }
        Ok(())
    })
}
