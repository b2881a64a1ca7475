//! `tensor-bench`: measures the kernels, the chain and this machine.

use std::io::{ErrorKind, Write};
use std::process::ExitCode;

use clap::Parser;
use tensor_bench::cli::{Cli, run};
use tensor_bench::error::BenchError;

/// It asks for huge pages, as `NumPy` does for the inputs of the peers.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    match run(Cli::parse(), &mut std::io::stdout().lock()) {
        Ok(()) => ExitCode::SUCCESS,
        // Whoever read the answer has had enough of it.
        Err(BenchError::Io(error)) if error.kind() == ErrorKind::BrokenPipe => ExitCode::SUCCESS,
        Err(error) => {
            let _ = writeln!(std::io::stderr(), "tensor-bench: {error}");
            ExitCode::FAILURE
        }
    }
}
