//! The steps of `machine` that no other subcommand offers. Each runs in a child process.

// The tests' own inputs and digests, compiled in so that the program needs no checkout.
#[path = "../../../../tests/harness/golden.rs"]
mod golden;

use std::io::Write;

use clap::Subcommand;
use tensor_kernels::{CpuLevel, Fallback, Kernels, Threads};

use crate::error::BenchError;
use crate::record::RecordError;
use crate::record::machine::Adapter;

#[derive(Debug, Subcommand)]
pub(crate) enum Probe {
    /// Check the golden digests at one CPU level, on one thread and on all cores.
    Level { level: CpuLevel },
    /// Check the golden digests on one adapter.
    Gpu { number: usize },
    /// List the adapters as JSON.
    Adapters,
}

pub(crate) fn run(probe: &Probe, out: &mut impl Write) -> Result<(), BenchError> {
    match *probe {
        Probe::Level { level } => {
            check_digests(&Kernels::at_level(level, Threads::from_count(1))?)?;
            check_digests(&Kernels::at_level(level, Threads::Auto)?)
        }
        Probe::Gpu { number } => check_gpu(number),
        Probe::Adapters => Ok(serde_json::to_writer(out, &adapters()).map_err(RecordError::Unwritable)?),
    }
}

fn check_digests(kernels: &Kernels) -> Result<(), BenchError> {
    let differences = golden::differences(kernels)?;
    if differences.is_empty() {
        return Ok(());
    }

    let lines: Vec<&str> = differences.lines().collect();
    let message = format!("wrong digests (operation, seed, digest): {}", lines.join(", "));
    Err(super::failure(message))
}

/// The CPU replaces a device that fails, so right digests alone would prove nothing about it.
fn check_gpu(number: usize) -> Result<(), BenchError> {
    let kernels = crate::harness::gpu::open(number)?;
    check_digests(&kernels)?;

    let calls = kernels.asked();
    let mut problems = Vec::new();
    for &(operation, fallback) in calls.keys() {
        if let Some(fallback) = fallback.filter(|&fallback| fallback != Fallback::NoVersion) {
            problems.push(format!("{operation}: {}", fallback.in_words()));
        }
    }
    if calls.keys().all(|(_, fallback)| fallback.is_some()) {
        problems.push("the device computed nothing".to_owned());
    }
    if problems.is_empty() { Ok(()) } else { Err(BenchError::NoGpu { reason: problems.join("; ") }) }
}

#[cfg(feature = "gpu")]
fn adapters() -> Vec<Adapter> {
    use tensor_kernels::gpu::{self, AdapterKind};

    // The only error is that there is none.
    let found = gpu::adapters().unwrap_or_default();
    let describe = |adapter: &gpu::Adapter| Adapter {
        number: adapter.number,
        description: adapter.to_string(),
        is_software: adapter.kind == AdapterKind::Software,
    };
    found.iter().map(describe).collect()
}

#[cfg(not(feature = "gpu"))]
fn adapters() -> Vec<Adapter> {
    Vec::new()
}
