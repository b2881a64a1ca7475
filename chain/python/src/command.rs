//! The command `tensor-tools`. It shares this module's code, so that a wheel holds the kernels only once.

use std::alloc::System;
use std::ffi::OsString;

use pyo3::{Python, pyfunction};
use tensor_kernels::internal::allocator::Watched;

/// Lets the command end with a message when memory runs out. Until it runs, this is just the system's allocator.
#[global_allocator]
static ALLOCATOR: Watched<System> = Watched(System);

/// Runs a command line and returns its exit code. The command takes over the process, including Ctrl-C.
#[pyfunction]
pub(crate) fn run_command(py: Python<'_>, arguments: Vec<OsString>) -> u8 {
    py.detach(|| tensor_tools::program::main(arguments).code())
}
