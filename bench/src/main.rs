//! `tensor-bench`: measures the kernels, the chain and this machine.

use std::io::{ErrorKind, Write};
use std::process::ExitCode;

use clap::Parser;
use tensor_bench::cli::{Cli, run};
use tensor_bench::error::BenchError;

/// The allocator of `tensorchain`, so that what is measured is what is shipped.
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

fn main() -> ExitCode {
    match run(Cli::parse(), &mut std::io::stdout().lock()) {
        Ok(()) => ExitCode::SUCCESS,
        // The reader closed the pipe.
        Err(BenchError::Io(error)) if error.kind() == ErrorKind::BrokenPipe => ExitCode::SUCCESS,
        Err(error) => {
            let _ = writeln!(std::io::stderr(), "tensor-bench: {error}");
            ExitCode::FAILURE
        }
    }
}
