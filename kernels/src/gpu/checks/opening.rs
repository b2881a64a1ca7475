//! Opens a device, and tests it before anything else may use it.

use super::known_answers;
use crate::gpu::device::fault::Fault;
use crate::gpu::device::options::Options;
use crate::gpu::device::{Gpu, OpenError};

impl Gpu {
    /// Opens an adapter by its number and runs known-answer tests on it.
    ///
    /// # Errors
    /// No such adapter, one that lacks what the kernels need, or one that gives a wrong answer or none in time.
    pub fn open(number: usize, options: Options) -> Result<Self, OpenError> {
        let mut gpu = Self::untested(number, options)?;
        match gpu.self_test(known_answers::check) {
            Ok(()) => Ok(gpu),
            Err(fault) => Err(OpenError::Failed { adapter: gpu.adapter().clone(), fault }),
        }
    }

    /// As [`open`](Self::open), but treats a timeout like one in a later call, since a busy machine can cause it. The
    /// device is returned with its [`fault`](Self::fault), [`Options::on_fault`] is called, and the CPU computes.
    ///
    /// # Errors
    /// All others of `open`.
    pub fn open_or_disable(number: usize, options: Options) -> Result<Self, OpenError> {
        let mut gpu = Self::untested(number, options)?;
        match gpu.self_test(known_answers::check) {
            Ok(()) => {}
            Err(fault @ Fault::Timeout(_)) => gpu.handle_fault(fault),
            Err(fault) => return Err(OpenError::Failed { adapter: gpu.adapter().clone(), fault }),
        }
        Ok(gpu)
    }
}
