//! The compute device of a command, and its calibration in a node.

use std::thread::JoinHandle;

use tensor_kernels::Kernels;
pub use tensor_tools::device::{gpu_in_use, why_not};

use crate::config::Config;
use crate::exit::Failure;

/// See [`tensor_tools::device::open`].
pub fn open(config: &Config) -> Result<Kernels, Failure> {
    Ok(tensor_tools::device::open(&config.local())?)
}

/// Measures the GPU in the background, if the kernels choose their device. `then` runs after the measurement, and is
/// dropped if there is none.
pub(crate) fn measure_and_then(
    kernels: &Kernels,
    then: impl FnOnce() + Send + 'static,
) -> Option<JoinHandle<()>> {
    kernels.selector()?;
    // On threads of its own, so that the first requests do not wait behind its samples.
    let kernels = kernels.with_own_threads().unwrap_or_else(|_| kernels.clone());
    let measure = move || {
        match kernels.calibrate() {
            Ok(()) => tracing::info!("device auto: {}", gpu_in_use(&kernels)),
            Err(reason) => tracing::info!("device auto: using the CPU: {}", why_not(&kernels, reason)),
        }
        then();
    };
    // Without a thread it is measured when that is first worth it.
    std::thread::Builder::new().name("gpu calibration".to_owned()).spawn(measure).ok()
}
