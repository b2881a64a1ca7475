//! What this project's programs attach to a handle: a warning, a memory budget and a profile.

use std::sync::Arc;
use std::time::Duration;

use super::Kernels;
use super::dispatch::SlowdownReport;
use crate::accelerator::host::{self, HostTimes};
use crate::types::{AvailableMemory, MemoryBudget};

/// Warns once, before the work, if an accelerator without a selector is expected to take many times as long as the
/// CPU. No effect without an accelerator.
#[must_use]
pub fn on_slow_accelerator(mut kernels: Kernels, warn: impl Fn(&str) + Send + Sync + 'static) -> Kernels {
    if let Some(accelerated) = &mut kernels.accelerated {
        accelerated.slowdown = Some(Arc::new(SlowdownReport::new(warn)));
    }
    kernels
}

/// Makes calls check their memory against what is `available`.
///
/// They do without what only saves time, and return [`OverBudget`](crate::KernelError::OverBudget) before work that
/// cannot fit. No answer changes.
#[must_use]
pub fn with_memory_budget(mut kernels: Kernels, available: fn() -> AvailableMemory) -> Kernels {
    kernels.cancellation.budget = MemoryBudget::new(available);
    kernels
}

/// Makes a call on a worker thread, and reports where that thread spent the time that `clock` counts. With one
/// thread, that is all of the host's work.
pub fn profile_host<T: Send>(
    kernels: &Kernels,
    clock: fn() -> Duration,
    call: impl FnOnce() -> T + Send,
) -> (T, HostTimes) {
    kernels.install(|| host::profile(clock, call))
}
