//! Calibrates both sides for one workload class.
//!
//! The CPU runs growing samples. No sample that is quick to make shows the arithmetic of a fast device, because latency
//! and the host's work hide it. So that comes from the rate that the device states, and the samples give the rest.

use std::time::Duration;

use super::calibration::{Line, Rates};
use super::clock::Clock;
use super::host_model::HostModel;
use super::processors::Processors;
use super::samples::{Sample, with_request};
use super::work::products_per_unit;
use super::workload::Workload;
use crate::accelerator::{Link, Request};
use crate::run::{Class, Fallback};

/// Time for the growing samples of one side.
const BUDGET: Duration = Duration::from_millis(60);
/// How many times as long the next sample is expected to take: twice the rows make four times the pairs.
const GROWTH: u32 = 4;
/// Transfers may be estimated at more than a whole run took. At least one part in this many counts as the rest.
const MIN_REST_DIVISOR: f64 = 20.0;
/// If the arithmetic of the largest sample for the host takes longer than this many seconds, it hides the host's work.
const MAX_HIDING_ARITHMETIC_S: f64 = 10e-3;

pub(super) struct Measured {
    pub(super) rates: Rates,
    /// The host's seconds for each item, if they could be told from the arithmetic.
    pub(super) item_s: Option<f64>,
}

pub(super) struct Measurement<'a> {
    pub(super) processors: Processors<'a>,
    pub(super) clock: &'a Clock,
    pub(super) link: Link,
    pub(super) host: HostModel,
    pub(super) class: Class,
}

impl Measurement<'_> {
    /// Of the `earlier` rates of another process, those that real calls have refined are kept: the CPU's, and the
    /// device's arithmetic unless it is far from what the device now states.
    pub(super) fn run(&self, earlier: Option<Rates>) -> Result<Measured, Fallback> {
        // The first run compiles and tests the kernels, so it is timed separately.
        let [smallest, _] = Sample::FOR_HOST;
        let (first, compiling) =
            self.clock.time(|| self.with_sample(smallest, |request| self.processors.on_device(request)));
        first?;

        let began = self.clock.now();
        let (gpu, item_s) = self.device()?;
        let (cpu, gpu, gpu_sizes) = match earlier {
            Some(earlier) => (earlier.cpu, gpu.with_rate_if_near(earlier.gpu.rate), earlier.gpu_sizes),
            None => (self.cpu()?, gpu, 0),
        };

        let compile_s = compiling.as_secs_f64();
        let measured_in_s = self.clock.since(began).as_secs_f64();
        Ok(Measured { rates: Rates { cpu, gpu, compile_s, measured_in_s, gpu_sizes }, item_s })
    }

    fn cpu(&self) -> Result<Line, Fallback> {
        let cpu = self.processors.cpu;
        self.line_through_growing_samples(|request| {
            let seconds = self.best_of_two(|| {
                self.processors.on_cpu(request);
                Ok(())
            })?;
            let workload = workload_of(request)?;
            let planned = self.processors.install(|| cpu.planned_ns(request));
            Ok((planned.map_or(workload, |ns| workload.planned(cpu.level(), ns)).work.cpu, seconds))
        })
    }

    /// The device's arithmetic with what a call costs whatever its size, and [`Measured::item_s`].
    fn device(&self) -> Result<(Line, Option<f64>), Fallback> {
        let Some(products) = self.processors.accelerator.products_per_second(self.class) else {
            // The host's work then counts as arithmetic, which errs towards the CPU.
            let line = self.line_through_growing_samples(|request| {
                let (workload, seconds) = self.time_on_device(request, f64::INFINITY)?;
                Ok((workload.work.gpu, seconds))
            })?;
            return Ok((line, Some(0.0)));
        };

        let rate = products / products_per_unit(self.class);
        Ok(match self.host_line(rate)? {
            Some(host) => (Line { fixed_s: host.fixed_s, rate }, Some(host.rate.recip())),
            None => (Line { fixed_s: 0.0, rate }, None),
        })
    }

    /// The host's time by the items of a call, beside a device that does `rate` units in a second.
    fn host_line(&self, rate: f64) -> Result<Option<Line>, Fallback> {
        let mut runs = Vec::new();
        for sample in Sample::FOR_HOST.into_iter().rev() {
            let run = self.with_sample(sample, |request| {
                if workload_of(request)?.work.gpu / rate > MAX_HIDING_ARITHMETIC_S {
                    return Ok(None);
                }
                let (workload, seconds) = self.time_on_device(request, rate)?;
                Ok(Some((workload.host.items, seconds)))
            })?;
            let Some(run) = run else { return Ok(None) };
            runs.insert(0, run);
        }
        Ok(Some(Line::through(&runs)))
    }

    /// The seconds of a request beyond its transfers, its arithmetic at `rate`, and what is timed without a device.
    fn time_on_device(&self, request: &Request<'_>, rate: f64) -> Result<(Workload, f64), Fallback> {
        let seconds = self.best_of_two(|| self.processors.on_device(request))?;
        // After the runs: the second one did not send again what stays on the device.
        let workload = workload_of(request)?;
        let known_s = workload.work.transfer_time(&self.link).as_secs_f64()
            + workload.work.gpu / rate
            + self.host.seconds_without_items(&workload);
        Ok((workload, (seconds - known_s).max(seconds / MIN_REST_DIVISOR)))
    }

    /// `time` returns the units of a request and its seconds.
    fn line_through_growing_samples(
        &self,
        time: impl Fn(&Request<'_>) -> Result<(f64, f64), Fallback>,
    ) -> Result<Line, Fallback> {
        let began = self.clock.now();
        let mut runs = Vec::new();
        for sample in Sample::growing() {
            let (run, took) = self.clock.time(|| self.with_sample(sample, &time));
            runs.push(run?);
            if self.clock.since(began) + GROWTH * took > BUDGET {
                break;
            }
        }
        Ok(Line::through(&runs))
    }

    /// The seconds of the shorter of two runs.
    fn best_of_two(&self, run: impl Fn() -> Result<(), Fallback>) -> Result<f64, Fallback> {
        let mut best = Duration::MAX;
        for _ in 0..2 {
            let (result, took) = self.clock.time(&run);
            result?;
            best = best.min(took);
        }
        Ok(best.as_secs_f64())
    }

    /// Runs a sample request of the class.
    fn with_sample<T>(
        &self,
        sample: Sample,
        run: impl FnOnce(&Request<'_>) -> Result<T, Fallback>,
    ) -> Result<T, Fallback> {
        match with_request(self.processors, self.class, sample, run) {
            Ok(result) => result,
            // Samples are valid by construction.
            Err(_) => Err(Fallback::Refused),
        }
    }
}

/// Every sample has one.
fn workload_of(request: &Request<'_>) -> Result<Workload, Fallback> {
    Workload::of(request).ok_or(Fallback::NoVersion)
}
