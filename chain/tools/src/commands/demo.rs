//! `demo`: its flags and entry point.

use std::path::{Path, PathBuf};

use clap::Args;
use tensor_datasets::EcbFx;

use crate::config::Config;
use crate::exit::Failure;
use crate::{demo, device};

/// Flags of the demo in one process.
#[derive(Debug, Args)]
pub struct LocalDemoArgs {
    /// Where to write the HTML report; an existing file is replaced [default: tensorchain-report.html].
    #[arg(long, value_name = "FILE")]
    report: Option<PathBuf>,
    /// Keep only log returns above this magnitude in a day's delta [default: 0.002].
    #[arg(long, value_name = "RETURN", value_parser = threshold)]
    threshold: Option<f64>,
}

impl LocalDemoArgs {
    /// The least magnitude of a log return in a delta.
    #[must_use]
    pub fn threshold(&self) -> f64 {
        self.threshold.unwrap_or(EcbFx::DEFAULT_THRESHOLD)
    }
}

/// Runs the demo and prints its summary.
pub fn run(config: &Config, args: &LocalDemoArgs) -> Result<(), Failure> {
    let kernels = device::open(config)?;
    let report = args.report.as_deref().unwrap_or(Path::new("tensorchain-report.html"));
    demo::print(config, &demo::run(config, &kernels, args.threshold(), report)?)
}

/// A magnitude: what is not one would make every return, or none, part of a delta.
fn threshold(text: &str) -> Result<f64, String> {
    let magnitude = text.parse().ok().filter(|value: &f64| value.is_finite() && *value >= 0.0);
    magnitude.ok_or_else(|| "expected a number of at least 0".to_owned())
}
