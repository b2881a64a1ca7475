//! The process that runs one job on one device.

use std::collections::BTreeMap;
use std::io::Write;
use std::path::PathBuf;

use tensor_kernels::{Fallback, Kernels};

use super::{Device, calls};
use crate::error::BenchError;
use crate::harness::gpu;
use crate::record::large::AnswerReport;
use crate::suites::large::protocol::{self, Message, Request};

/// The arguments of the child process.
#[derive(Debug, clap::Args)]
pub(crate) struct GpuChildOptions {
    device: Device,
    folder: PathBuf,
}

/// A GPU that is named is opened before the clock starts. `auto` opens and measures it within the call, as for a user.
pub(crate) fn run_child(options: &GpuChildOptions, out: &mut impl Write) -> Result<(), BenchError> {
    let GpuChildOptions { device, folder } = options;
    let request: Request = protocol::read_json(&folder.join(protocol::REQUEST))?;
    let rows = protocol::read_rows(&folder.join(protocol::DENSE_ROWS))?;
    let kernels = match *device {
        Device::Cpu => Kernels::detect()?,
        Device::Gpu(number) => gpu::open(number)?,
        Device::Auto => gpu::where_faster()?,
    };
    let call = calls::prepare(&kernels, &rows, request.task)?;

    let version = env!("CARGO_PKG_VERSION").to_owned();
    let settings = format!("{device}, {}", kernels.level());
    Message::Ready { version, settings }.send(out)?;
    let answer = call()?;
    Message::Done.send(out)?;

    let report = AnswerReport { sha256: answer.digest().to_string(), device: who_computed(&kernels) };
    protocol::write_json(&folder.join(protocol::ANSWER), &report)?;
    Ok(answer.save(&request.sample, folder)?)
}

/// How many of the kernel calls each side has computed, so that a CPU's time is never taken for a GPU's.
fn who_computed(kernels: &Kernels) -> String {
    let mut calls: BTreeMap<Option<Fallback>, u64> = BTreeMap::new();
    for ((_, fallback), count) in kernels.asked() {
        *calls.entry(fallback).or_default() += count;
    }
    let Some(gpu) = kernels.accelerator().filter(|_| !calls.is_empty()) else {
        return "on the CPU".to_owned();
    };

    let describe = |(fallback, count): (Option<Fallback>, u64)| {
        let calls = if count == 1 { "call" } else { "calls" };
        match fallback {
            None => format!("{count} {calls} on {}", gpu.name()),
            Some(reason) => format!("{count} {calls} on the CPU ({reason})"),
        }
    };
    calls.into_iter().map(describe).collect::<Vec<_>>().join(", ")
}
