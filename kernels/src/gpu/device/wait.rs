//! Waits for submissions: for a result until the timeout, and for abandoned work until the process may exit.

use std::fmt::Display;
use std::panic::{self, AssertUnwindSafe};
use std::time::Duration;

use wgpu::{PollError, PollStatus, SubmissionIndex};

use super::Gpu;
use super::adapters::AdapterKind;
use super::fault::Fault;

/// Draining takes at most two minutes. They are counted in steps, of which a suspended process loses only one.
const DRAIN_STEP: Duration = Duration::from_secs(1);
const DRAIN_STEPS: usize = 120;

impl Gpu {
    /// Waits for a submission as long as the options allow.
    pub(in crate::gpu) fn wait(&self, submission: SubmissionIndex) -> Result<(), Fault> {
        self.wait_for(Some(submission))
    }

    /// Runs the callbacks of whatever has finished, without waiting.
    pub(super) fn run_callbacks(&self) -> Result<(), Fault> {
        self.poll(None, Duration::ZERO).map(drop)
    }

    /// The same as [`wait`](Self::wait), or without a submission for all of them.
    pub(super) fn wait_for(&self, submission: Option<SubmissionIndex>) -> Result<(), Fault> {
        let timeout = self.timeout();
        match self.poll(submission, timeout)? {
            Ok(_) => Ok(()),
            Err(PollError::Timeout) => Err(self.timed_out(timeout)),
            Err(error @ (PollError::WrongSubmissionIndex(..) | PollError::CantWait)) => {
                Err(self.lost_or_refused(&error))
            }
        }
    }

    /// The fault behind an error. A lost device drops requests silently, and reports its loss only in a poll for all
    /// the submissions that it took.
    pub(in crate::gpu) fn lost_or_refused(&self, error: &dyn Display) -> Fault {
        match self.poll(None, self.timeout()) {
            Ok(_) => Fault::Refused(error.to_string()),
            Err(fault) => fault,
        }
    }

    /// Lets a software driver finish work that nobody wants any more: up to a submission, or all of it.
    ///
    /// Such a driver compiles and runs shaders on threads of this process, and cannot be interrupted. If the process
    /// exited meanwhile, it would destroy LLVM's global objects under those threads, and abort. An exit handler of ours
    /// could not prevent that: LLVM registers its own as it goes, and the latest run first.
    pub(in crate::gpu) fn drain(&self, submission: Option<&SubmissionIndex>) {
        if self.adapter().kind != AdapterKind::Software || self.memory().is_inherited() {
            return;
        }

        for _ in 0..DRAIN_STEPS {
            let is_busy = matches!(self.poll(submission.cloned(), DRAIN_STEP), Ok(Err(PollError::Timeout)));
            if !is_busy || self.is_hung() {
                return;
            }
        }
        self.set_hung();
    }

    /// Whether the device has finished all its submissions, for tests.
    #[doc(hidden)]
    #[must_use]
    pub fn is_idle(&self) -> bool {
        matches!(self.poll(None, Duration::ZERO), Ok(Ok(_)))
    }

    fn poll(
        &self,
        submission_index: Option<SubmissionIndex>,
        timeout: Duration,
    ) -> Result<Result<PollStatus, PollError>, Fault> {
        let wait = wgpu::PollType::Wait { submission_index, timeout: Some(timeout) };
        // Where the driver says meanwhile that the device is lost, wgpu panics: it has no error for that.
        let waited = self.checked(|device| panic::catch_unwind(AssertUnwindSafe(|| device.poll(wait))))?;
        waited.map_err(|_| Fault::Lost("while waiting for a submission".to_owned()))
    }
}
