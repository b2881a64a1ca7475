//! The kernels that round and search patterns.

use std::sync::OnceLock;

use tensor_kernels::{KernelError, Kernels};

/// The fastest kernels of this machine, started on first use. Which kernels run never changes a result.
pub(crate) fn shared() -> Result<&'static Kernels, &'static KernelError> {
    static KERNELS: OnceLock<Result<Kernels, KernelError>> = OnceLock::new();
    KERNELS.get_or_init(Kernels::detect).as_ref()
}
