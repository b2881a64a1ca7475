//! Shared test helpers: the available backends, adversarial values, allocation counting, fault injection, reserved
//! ports and a linearizability checker.
#![deny(unsafe_code)]

pub mod allocation;
pub mod faults;
pub mod golden;
pub mod ports;
pub mod register;
pub mod values;

use std::io::Write;
use std::sync::OnceLock;

use tensor_kernels::{CpuLevel, KernelError, Kernels, Threads};
// Only the simulation uses them, but a dev-dependency cannot be optional.
#[cfg(feature = "simulation")]
use {tensor_gossip as _, tensor_shards as _};

/// The oracle, then each SIMD level of this machine on 3 threads, and on 1 unless only its tile sets it apart.
///
/// The levels come from the machine, not from the environment, so one run covers all of them; the
/// levels that this machine lacks are named once on stderr, because what did not run was not tested.
///
/// # Errors
/// Threads that cannot be started.
pub fn every_backend() -> Result<&'static [Kernels], KernelError> {
    every_backend_and_portable().map(|backends| &backends[..backends.len() - 1])
}

/// [`every_backend`], then the portable level: for the operations in which that is not the oracle.
///
/// # Errors
/// Threads that cannot be started.
pub fn every_backend_and_portable() -> Result<&'static [Kernels], KernelError> {
    static BACKENDS: OnceLock<Vec<Kernels>> = OnceLock::new();
    if let Some(backends) = BACKENDS.get() {
        return Ok(backends);
    }
    let mut backends = vec![Kernels::scalar()?];
    for &level in CpuLevel::ALL.iter().filter(|&&level| level > CpuLevel::Portable) {
        if !level.is_available() {
            tell(&format!("SKIPPED: this machine has no {level}; nothing was tested at that level"));
            continue;
        }
        if level == level.isa().into() {
            backends.push(Kernels::at_level(level, Threads::from_count(1))?);
        }
        backends.push(Kernels::at_level(level, Threads::from_count(3))?);
    }
    backends.push(Kernels::at_level(CpuLevel::Portable, Threads::from_count(3))?);
    Ok(BACKENDS.get_or_init(|| backends))
}

/// Says something that has to be seen: a test runner keeps to itself what tests that pass print by macros.
pub fn tell(line: &str) {
    let _ = writeln!(std::io::stderr(), "{line}");
}
