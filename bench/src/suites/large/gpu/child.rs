//! The process that runs one job on one device.

use std::collections::BTreeMap;
use std::io::Write;
use std::path::PathBuf;
use std::time::Instant;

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

/// Beside a GPU the job runs once before it is timed, as for the peers. That first run includes opening the device and
/// preparing the call, and its time is in the report.
pub(crate) fn run_child(options: &GpuChildOptions, out: &mut impl Write) -> Result<(), BenchError> {
    let GpuChildOptions { device, folder } = options;
    let request: Request = protocol::read_json(&folder.join(protocol::REQUEST))?;
    let rows = protocol::read_rows(&folder.join(protocol::DENSE_ROWS))?;

    let start = Instant::now();
    let kernels = match *device {
        Device::Cpu => Kernels::detect()?,
        Device::Gpu(number) => gpu::open(number)?,
        Device::Auto => gpu::where_faster()?,
    };
    let mut first_run = String::new();
    if kernels.accelerator().is_some() {
        calls::prepare(&kernels, &rows, request.task)?()?;
        first_run = format!("; first run {:.2} s", start.elapsed().as_secs_f64());
    }
    let call = calls::prepare(&kernels, &rows, request.task)?;
    let earlier = kernels.asked();

    let version = env!("CARGO_PKG_VERSION").to_owned();
    let settings = format!("{device}, {}", kernels.level());
    Message::Ready { version, settings }.send(out)?;
    let answer = call()?;
    Message::Done.send(out)?;

    let device = who_computed(&kernels, &earlier) + &first_run;
    let report = AnswerReport { sha256: answer.digest().to_string(), device };
    protocol::write_json(&folder.join(protocol::ANSWER), &report)?;
    Ok(answer.save(&request.sample, folder)?)
}

/// How many kernel calls each side has computed since the `earlier` ones, so that a CPU's time is never taken for a GPU's.
fn who_computed(kernels: &Kernels, earlier: &gpu::CallCounts) -> String {
    let mut calls: BTreeMap<Option<Fallback>, u64> = BTreeMap::new();
    for (key @ (_, fallback), count) in kernels.asked() {
        *calls.entry(fallback).or_default() += count - earlier.get(&key).unwrap_or(&0);
    }
    calls.retain(|_, count| *count > 0);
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
