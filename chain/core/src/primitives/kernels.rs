//! The default kernel handle, with one thread pool for the whole process, and the tracing span of a kernel call.

use std::sync::OnceLock;

use tensor_kernels::{KernelError, Kernels};
use tracing::span::EnteredSpan;

/// The fastest kernels of this machine, started on first use. Which kernels run never changes a result.
pub(crate) fn shared_kernels() -> Result<Kernels, KernelError> {
    static SHARED: OnceLock<Result<Kernels, KernelError>> = OnceLock::new();
    SHARED.get_or_init(Kernels::detect).clone()
}

/// The span of one call, while it is held. `rows` is how many the call was for.
pub(crate) fn kernel_span(operation: &'static str, rows: usize) -> EnteredSpan {
    tracing::debug_span!("kernel", operation, rows).entered()
}
