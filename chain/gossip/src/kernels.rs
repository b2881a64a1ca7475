//! The kernels that round and search patterns.

use std::sync::OnceLock;

use tensor_kernels::{KernelError, Kernels};

/// The chosen kernels, or else the fastest of this machine, started on first use. Which kernels run never changes a
/// result.
pub(crate) fn or_fastest(chosen: Option<&Kernels>) -> Result<&Kernels, &KernelError> {
    static KERNELS: OnceLock<Result<Kernels, KernelError>> = OnceLock::new();
    chosen.map_or_else(|| KERNELS.get_or_init(Kernels::detect).as_ref(), Ok)
}
