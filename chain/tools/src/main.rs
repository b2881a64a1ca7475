//! `tensor-tools`: the commands of `tensorchain` that need no cluster, in a program that builds quickly.
#![forbid(unsafe_code)]

use std::alloc::System;
use std::process::ExitCode;

use tensor_kernels::internal::allocator::Watched;

#[global_allocator]
static ALLOCATOR: Watched<System> = Watched(System);

fn main() -> ExitCode {
    tensor_tools::program::main(std::env::args_os().collect()).into()
}
