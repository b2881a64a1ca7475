//! The demos that start a cluster. The one in a single process is [`tensor_tools::demo`].

mod bank;
pub mod nodes;

use std::path::Path;

use tensor_kernels::Kernels;
pub use tensor_tools::demo::{
    Chain, Codebook, Conflicts, Data, Demo, DeviceLine, Drift, Neighbour, Similar, Stage, Timing,
    Verification, report,
};
use tensor_tools::demo::{content, round};

use crate::config::Config;
use crate::exit::Failure;

/// See [`tensor_tools::demo::run`].
pub fn run(config: &Config, kernels: &Kernels, threshold: f64, report: &Path) -> Result<Demo, Failure> {
    Ok(tensor_tools::demo::run(&config.local(), kernels, threshold, report)?)
}
