//! Opens a GPU by number and detects the cases in which it falls back to the CPU.

use std::collections::BTreeMap;

use clap::Args;
use tensor_kernels::{Fallback, Kernels};

use crate::error::BenchError;

/// What stands in place of an instruction-set level.
pub const NAME: &str = "gpu";

/// What [`Kernels::asked`] returns.
pub(crate) type CallCounts = BTreeMap<(&'static str, Option<Fallback>), u64>;

// The flag that limits a GPU's memory. No doc comment: clap would take it for the command's.
#[derive(Debug, Clone, Copy, Args)]
pub(crate) struct MemoryOption {
    /// GPU memory to use at most, in MiB [default: half of the card's].
    #[arg(long, value_name = "MIB", value_parser = clap::value_parser!(u32).range(16..=1 << 20))]
    pub(crate) gpu_memory_mib: Option<u32>,
}

/// Parses the name of an adapter into its number.
pub(crate) fn adapter(text: &str) -> Result<usize, &'static str> {
    let number = if text == "gpu" { Some("0") } else { text.strip_prefix("gpu:") };
    number.and_then(|number| number.parse().ok()).ok_or("expected gpu or gpu:N")
}

/// Kernels that ask this GPU first, with all cores beside it.
///
/// # Errors
/// No such adapter, or one that fails its tests, in its own words; a build without GPU backend.
pub fn open(number: usize) -> Result<Kernels, BenchError> {
    open_with(number, None)
}

/// As [`open`], with another limit on its memory.
#[cfg(feature = "gpu")]
pub(crate) fn open_with(number: usize, memory_mib: Option<u32>) -> Result<Kernels, BenchError> {
    let gpu = tensor_kernels::gpu::Gpu::open(number, options(memory_mib));
    let gpu = gpu.map_err(|error| BenchError::NoGpu { reason: error.to_string() })?;
    Ok(Kernels::detect()?.with_accelerator(std::sync::Arc::new(gpu)))
}

/// Refused: there is no backend for it.
#[cfg(not(feature = "gpu"))]
pub(crate) fn open_with(_: usize, _: Option<u32>) -> Result<Kernels, BenchError> {
    Err(BenchError::NoGpu { reason: "this build has no GPU backend: build with --features gpu".to_owned() })
}

/// Kernels that use a GPU where it is faster, as `--device auto` does on its first run.
#[cfg(feature = "gpu")]
pub(crate) fn where_faster() -> Result<Kernels, BenchError> {
    let gpu = tensor_kernels::gpu::LazyGpu::new(tensor_kernels::gpu::Options::default(), false);
    let selector = tensor_kernels::Selector::new("this processor", None);
    Ok(Kernels::detect()?.with_accelerator(std::sync::Arc::new(gpu)).with_selector(selector))
}

/// Without a GPU backend, the CPU is always faster.
#[cfg(not(feature = "gpu"))]
pub(crate) fn where_faster() -> Result<Kernels, BenchError> {
    Ok(Kernels::detect()?)
}

/// Options under which nothing is too small to be measured.
#[cfg(feature = "gpu")]
pub(crate) fn options(memory_mib: Option<u32>) -> tensor_kernels::gpu::Options {
    let default = tensor_kernels::gpu::Options::default();
    let memory_bytes = memory_mib.map_or(default.memory_bytes, |mib| u64::from(mib) << 20);
    tensor_kernels::gpu::Options { least_pairs: 0, memory_bytes, ..default }
}

/// Why what ran since `before` was not all the GPU's own work; `None` where it was, or there is no GPU.
pub(crate) fn left_to_the_cpu(handle: &Kernels, before: &CallCounts) -> Option<&'static str> {
    handle.accelerator()?;
    let after = handle.asked();
    let mut ran = after.iter().filter(|(what, times)| before.get(*what) != Some(*times));
    match ran.next() {
        None => Some(Fallback::NoVersion.in_words()),
        Some(((_, first), _)) => {
            let fallback = ran.find_map(|((_, fallback), _)| *fallback);
            first.or(fallback).map(Fallback::in_words)
        }
    }
}
