//! The file that `gpu-check` writes. It describes hardware and software, and names no user, host or path.

use std::path::Path;

use serde::Serialize;
use tensor_kernels::devices::Link;

use super::ceiling::Ceiling;
use crate::error::BenchError;
use crate::record::RecordError;
use crate::record::environment::Environment;

/// Version of the JSON layout.
const FORMAT: u32 = 1;

#[derive(Debug, Serialize)]
pub(super) struct Report {
    gpu_check_format: u32,
    /// `None` until the run ends, so also after a driver has crashed it.
    pub(super) passed: Option<bool>,
    environment: Environment,
    /// All adapters of the machine.
    pub(super) adapters: Vec<String>,
    /// Why the adapter could not be opened.
    pub(super) error: Option<String>,
    pub(super) device: Option<Device>,
    pub(super) checks: Vec<Check>,
}

/// An adapter that has passed its known answers.
#[derive(Debug, Serialize)]
pub(super) struct Device {
    pub(super) adapter: String,
    pub(super) open_s: f64,
    pub(super) memory_bytes: u64,
    pub(super) multiply_adds_per_s: f64,
    pub(super) link: Option<Link>,
}

/// One operation on one input.
#[derive(Debug, Serialize)]
pub(super) struct Check {
    pub(super) operation: &'static str,
    pub(super) input: String,
    pub(super) outcome: Outcome,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) reason: Option<String>,
    /// Wall-clock seconds of each timed run.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) cpu_s: Vec<f64>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) gpu_s: Vec<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) ceiling: Option<Ceiling>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Outcome {
    /// The GPU computed the reference's result.
    Passed,
    /// A fault, or another result.
    Failed,
    /// The GPU left the work to the CPU.
    Skipped,
}

impl Report {
    pub(super) fn new() -> Self {
        Self {
            gpu_check_format: FORMAT,
            passed: None,
            environment: Environment::here(),
            adapters: Vec::new(),
            error: None,
            device: None,
            checks: Vec::new(),
        }
    }

    pub(super) fn write(&self, path: &Path) -> Result<(), BenchError> {
        let text = serde_json::to_string_pretty(self).map_err(RecordError::Unwritable)? + "\n";
        let folder = path.parent().map_or(Ok(()), std::fs::create_dir_all);
        let written = folder.and_then(|()| std::fs::write(path, text));
        written.map_err(|source| BenchError::Write { path: path.to_owned(), source })
    }
}

impl Check {
    /// Passed, and not timed.
    pub(super) fn new(operation: &'static str, input: &str) -> Self {
        let (input, outcome) = (input.to_owned(), Outcome::Passed);
        Self { operation, input, outcome, reason: None, cpu_s: Vec::new(), gpu_s: Vec::new(), ceiling: None }
    }
}

impl Outcome {
    pub(super) const fn label(self) -> &'static str {
        match self {
            Self::Passed => "ok",
            Self::Failed => "FAILED",
            Self::Skipped => "SKIPPED",
        }
    }
}
