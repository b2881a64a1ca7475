//! What `machine` has found: the steps that it ran, and their results.

use serde::{Deserialize, Serialize};

use super::Record;

/// Version of the JSON layout.
const FORMAT: u32 = 1;

/// The content of the page that `machine` writes.
#[derive(Debug, Serialize)]
pub(crate) struct MachineRecord {
    machine_format: u32,
    /// Whether the inputs were small.
    pub(crate) is_quick: bool,
    /// False until the last step has ended.
    pub(crate) is_complete: bool,
    pub(crate) steps: Vec<Step>,
    pub(crate) gpus: Vec<GpuResults>,
    /// The environment, and the cases of all steps that time the processor.
    pub(crate) processor: Record,
}

/// One check or measurement.
#[derive(Debug, Serialize)]
pub(crate) struct Step {
    pub(crate) name: String,
    pub(crate) outcome: Outcome,
    /// Why it failed or was skipped, or what it left out.
    pub(crate) note: String,
    pub(crate) wall_s: f64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Outcome {
    Passed,
    Failed,
    Skipped,
    /// It is still running, or the run was interrupted during it.
    Unfinished,
}

/// A GPU or a software driver.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Adapter {
    pub(crate) number: usize,
    pub(crate) description: String,
    pub(crate) is_software: bool,
}

#[derive(Debug, Serialize)]
pub(crate) struct GpuResults {
    pub(crate) adapter: Adapter,
    /// The report of `gpu-check`, as it was written.
    pub(crate) gpu_check: serde_json::Value,
}

impl MachineRecord {
    pub(crate) fn new(is_quick: bool) -> Self {
        Self {
            machine_format: FORMAT,
            is_quick,
            is_complete: false,
            steps: Vec::new(),
            gpus: Vec::new(),
            processor: Record::new(),
        }
    }

    pub(crate) fn count(&self, outcome: Outcome) -> usize {
        self.steps.iter().filter(|step| step.outcome == outcome).count()
    }

    /// How many steps ended in each way.
    pub(crate) fn tally(&self) -> String {
        let passed = self.count(Outcome::Passed);
        let failed = self.count(Outcome::Failed);
        let skipped = self.count(Outcome::Skipped);
        format!("{passed} passed, {failed} failed, {skipped} skipped")
    }
}

impl Outcome {
    pub(crate) const fn label(self) -> &'static str {
        match self {
            Self::Passed => "ok",
            Self::Failed => "FAILED",
            Self::Skipped => "SKIPPED",
            Self::Unfinished => "UNFINISHED",
        }
    }
}
