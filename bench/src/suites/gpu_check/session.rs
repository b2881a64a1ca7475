//! Runs checks on one adapter, prints a line for each, and keeps the report on disk up to date.

use std::hint::black_box;
use std::io::Write;
use std::sync::Arc;
use std::time::Instant;

use tensor_kernels::gpu::{Gpu, OpenError, adapters};
use tensor_kernels::{Accelerator, Fallback, KernelError, Kernels, Run, Threads};

use super::GpuCheckOptions;
use super::ceiling::Ceiling;
use super::report::{Check, Device, Outcome, Report};
use crate::error::BenchError;
use crate::harness::gpu;
use crate::record::timing::{Budget, interleaved, median};

/// Runs of each side for the ceiling of a large job. The first one sends the rows that the device keeps.
const CEILING_RUNS: usize = 5;
const CEILING_NOTE: &str = "A ceiling is the most that any GPU could gain, not a speed: the time of the CPU path over the\n\
    host's own work beside the GPU (coding, checksums, copying and ranking), both on one thread.";

/// What a check does.
#[derive(Clone, Copy)]
pub(super) enum Stage {
    /// It compares with the scalar reference.
    Agreement,
    /// It compares with the fastest CPU code, times both sides, and measures the ceiling.
    Timing(Budget),
    /// The same without the timing.
    Ceilings,
}

pub(super) struct Session<'a> {
    options: &'a GpuCheckOptions,
    out: &'a mut dyn Write,
    report: Report,
    gpu: Arc<Gpu>,
    cpu: Kernels,
    stage: Stage,
}

impl<'a> Session<'a> {
    /// Opens the adapter, which runs the known answers. If that fails, the report says why.
    pub(super) fn open(options: &'a GpuCheckOptions, out: &'a mut dyn Write) -> Result<Self, BenchError> {
        let mut report = Report::new();
        report.write(&options.out)?;
        report.adapters = adapters().unwrap_or_default().iter().map(ToString::to_string).collect();
        let began = Instant::now();
        let gpu = match open(options) {
            Ok(gpu) => gpu,
            Err(error) => {
                (report.error, report.passed) = (Some(error.to_string()), Some(false));
                report.write(&options.out)?;
                return Err(failure(&error.to_string(), options));
            }
        };
        let open_s = began.elapsed().as_secs_f64();
        let link = gpu.open().ok().map(|opened| opened.link);
        let (adapter, memory_bytes, multiply_adds_per_s) = (gpu.name(), gpu.memory_bytes(), gpu.rate());
        let _ = writeln!(out, "{adapter}\nopened and passed its known answers in {open_s:.2} s");
        report.device = Some(Device { adapter, open_s, memory_bytes, multiply_adds_per_s, link });
        report.write(&options.out)?;
        Ok(Self { options, out, report, gpu, cpu: Kernels::detect()?, stage: Stage::Agreement })
    }

    pub(super) fn start(&mut self, stage: Stage) {
        self.stage = stage;
        let (isa, threads) = (self.cpu.isa(), self.cpu.threads());
        self.print(&match stage {
            Stage::Agreement => "\nAgainst the scalar reference:".to_owned(),
            Stage::Timing(_) => {
                format!("\n{CEILING_NOTE}\n\nAgainst the CPU ({isa}, {threads} threads), with transfers:")
            }
            Stage::Ceilings => format!("\n{CEILING_NOTE}\n\nCeilings ({isa}):"),
        });
    }

    /// Compares one operation on the GPU with the reference.
    pub(super) fn check<T: PartialEq + Send>(
        &mut self,
        operation: &'static str,
        input: &str,
        run: impl Fn(&Kernels) -> Result<Run<T>, KernelError> + Sync,
    ) -> Result<(), BenchError> {
        let filter = &self.options.filter;
        if !filter.is_empty() && !filter.iter().any(|text| operation.contains(text)) {
            return Ok(());
        }
        // A fault disables a device. The other operations deserve a fresh one; if there is none, they fail too.
        if self.gpu.fault().is_some()
            && let Ok(gpu) = open(self.options)
        {
            self.gpu = gpu;
        }
        let one_thread = Kernels::at_level(self.cpu.level(), Threads::from_count(1))?;
        let [kernels, profiled] =
            [&self.cpu, &one_thread].map(|cpu| cpu.clone().with_accelerator(Arc::clone(&self.gpu) as _));
        let mut check = Check::new(operation, input);
        let mut measure_ceiling = |runs| {
            check.ceiling = Ceiling::measure(&one_thread, &profiled, runs, &run)?;
            Ok::<_, KernelError>(check.ceiling.is_some())
        };
        let is_equal = match self.stage {
            Stage::Agreement => run(&kernels)?.value == run(&Kernels::scalar()?)?.value,
            Stage::Timing(budget) => {
                run(&kernels)?.value == run(&self.cpu)?.value && measure_ceiling(budget.runs)?
            }
            Stage::Ceilings => measure_ceiling(CEILING_RUNS)?,
        };
        // Of all runs, so that no time of the CPU is reported as the GPU's.
        let fallback = || {
            let outcomes = kernels.asked().into_keys().chain(profiled.asked().into_keys());
            outcomes.map(|(_, fallback)| fallback).max().unwrap_or(Some(Fallback::NoVersion))
        };
        if let (Stage::Timing(budget), true, None) = (self.stage, is_equal, fallback()) {
            let mut on_cpu = || drop(black_box(run(&self.cpu)));
            let mut on_gpu = || drop(black_box(run(&kernels)));
            let mut walls =
                interleaved(budget, &mut [&mut on_cpu, &mut on_gpu]).into_iter().map(|(wall, _)| wall);
            (check.cpu_s, check.gpu_s) = (walls.next().unwrap_or_default(), walls.next().unwrap_or_default());
        }
        let (outcome, text) = match (self.gpu.fault(), fallback()) {
            (Some(fault), _) => (Outcome::Failed, fault.to_string()),
            _ if !is_equal => (Outcome::Failed, "the result differs from the reference".to_owned()),
            (None, Some(reason)) => (Outcome::Skipped, reason.in_words().to_owned()),
            (None, None) => (Outcome::Passed, times(&check)),
        };
        self.print(format!("  {operation:<23} {input:<37} {:<7} {text}", outcome.label()).trim_end());
        if let (Outcome::Passed, Some(ceiling)) = (outcome, &check.ceiling) {
            self.print(&format!("    {ceiling}"));
        }
        self.report.checks.push(match outcome {
            Outcome::Passed => check,
            _ => Check { outcome, reason: Some(text), ..Check::new(operation, input) },
        });
        self.report.write(&self.options.out)
    }

    /// Completes the report, and fails if a check did or none ran on the GPU.
    pub(super) fn finish(mut self) -> Result<(), BenchError> {
        let count = |outcome| self.report.checks.iter().filter(|check| check.outcome == outcome).count();
        let [passed, failed, skipped] = [Outcome::Passed, Outcome::Failed, Outcome::Skipped].map(count);
        let (summary, is_ok) =
            (format!("{passed} passed, {failed} failed, {skipped} skipped"), failed == 0 && passed > 0);
        self.report.passed = Some(is_ok);
        self.report.write(&self.options.out)?;
        if self.report.checks.is_empty() {
            return Err(failure("--filter matches no operation; try search or join", self.options));
        } else if !is_ok {
            return Err(failure(&summary, self.options));
        }
        self.print(&format!("\n{summary}; the report is in {}", self.options.out.display()));
        Ok(())
    }

    /// The file is the result, so a closed pipe does not stop the run.
    fn print(&mut self, line: &str) {
        let _ = writeln!(self.out, "{line}").and_then(|()| self.out.flush());
    }
}

fn open(options: &GpuCheckOptions) -> Result<Arc<Gpu>, OpenError> {
    Gpu::open(options.device, gpu::options(options.memory.gpu_memory_mib)).map(Arc::new)
}

fn failure(what: &str, options: &GpuCheckOptions) -> BenchError {
    BenchError::NoGpu { reason: format!("{what}; the report is in {}", options.out.display()) }
}

/// The median times and the GPU's speed-up, if the check was timed.
fn times(check: &Check) -> String {
    if check.gpu_s.is_empty() {
        return String::new();
    }
    let (cpu, gpu) = (1e3 * median(&check.cpu_s), 1e3 * median(&check.gpu_s));
    format!("CPU {cpu:9.2} ms  GPU {gpu:9.2} ms  {:6.2}x", cpu / gpu)
}
