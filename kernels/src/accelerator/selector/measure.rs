//! Calibrates both sides for one workload class by running the operation on growing inputs for a few milliseconds.

use std::time::{Duration, Instant};

use super::calibration::{Line, Rates};
use super::samples::with_request;
use super::work::Work;
use crate::accelerator::{Accelerator, Link, Request};
use crate::backend::Engine;
use crate::platform::pool::install;
use crate::run::{Class, Fallback};
use crate::types::Cancellation;

/// Rows of the successive samples.
const ROWS: [usize; 5] = [128, 256, 512, 1_024, 2_048];
/// Time for one side: seven classes take less than 50 ms.
const BUDGET: Duration = Duration::from_millis(7);
/// How many times as long the next sample is expected to take: twice the rows make four times the pairs.
const GROWTH: u32 = 4;
/// Transfers may be estimated at more than a whole run took. At least one part in this many counts as computing.
const MIN_COMPUTE_DIVISOR: u32 = 20;

/// The accelerator, the CPU's engine, and the threads that either may use.
#[derive(Clone, Copy)]
pub(crate) struct Processors<'a> {
    pub(crate) accelerator: &'a dyn Accelerator,
    pub(crate) engine: &'a Engine,
    pub(crate) pool: &'a rayon::ThreadPool,
}

/// Measures the speed of both sides for a class.
pub(super) fn measure(processors: Processors<'_>, link: &Link, class: Class) -> Result<Rates, Fallback> {
    let began = Instant::now();
    // The first run compiles and tests the kernels, so it is timed separately.
    processors.with_sample(class, ROWS[0], |request| processors.on_device(request))?;
    let compile_s = began.elapsed().as_secs_f64();

    let gpu = processors.line(class, |request| {
        let took = best_of_two(|| processors.on_device(request))?;
        // After the runs: the second one did not send again what stays on the device.
        let work = Work::of(request);
        let compute = took.saturating_sub(work.transfer_time(link));
        Ok((work.gpu, compute.max(took / MIN_COMPUTE_DIVISOR)))
    })?;

    let cpu = processors.line(class, |request| {
        let took = best_of_two(|| {
            processors.on_cpu(request);
            Ok(())
        })?;
        Ok((Work::of(request).cpu, took))
    })?;

    let measured_in_s = began.elapsed().as_secs_f64() - compile_s;
    Ok(Rates { cpu, gpu, compile_s, measured_in_s, gpu_sizes: 0 })
}

/// The shorter of two runs.
fn best_of_two(run: impl Fn() -> Result<(), Fallback>) -> Result<Duration, Fallback> {
    let mut best = Duration::MAX;
    for _ in 0..2 {
        let start = Instant::now();
        run()?;
        best = best.min(start.elapsed());
    }
    Ok(best)
}

impl Processors<'_> {
    /// Fits the cost model of one side to growing samples. `time` returns the units of a request and how long it took.
    fn line(
        self,
        class: Class,
        time: impl Fn(&Request<'_>) -> Result<(f64, Duration), Fallback>,
    ) -> Result<Line, Fallback> {
        let began = Instant::now();
        let mut runs = Vec::new();
        for rows in ROWS {
            let step = Instant::now();
            let (units, took) = self.with_sample(class, rows, &time)?;
            runs.push((units, took.as_secs_f64()));
            if began.elapsed() + GROWTH * step.elapsed() > BUDGET {
                break;
            }
        }
        Ok(Line::through(&runs))
    }

    /// Runs on the accelerator, which must have a version of it.
    fn on_device(self, request: &Request<'_>) -> Result<(), Fallback> {
        let accelerator = self.accelerator;
        accelerator.accepts(request)?;
        install(self.pool, || match *request {
            Request::ConflictMatrices(inputs, thresholds) => {
                accelerator.conflict_matrices(inputs, thresholds).map(drop)
            }
            Request::CosineConflicts(rows, thresholds) => {
                accelerator.cosine_conflicts(rows, thresholds).map(drop)
            }
            Request::Search(corpus, queries, options) => {
                accelerator.search(corpus, queries, options).map(drop)
            }
            Request::KMeansCodes(codes, dim, options) => {
                accelerator.kmeans_codes(codes, dim, options).map(drop)
            }
            Request::AllPairs(pairs, similarity, at_least) => {
                accelerator.all_pairs(pairs, similarity, at_least).map(drop)
            }
        })
    }

    fn on_cpu(self, request: &Request<'_>) {
        let engine = self.engine;
        let cancellation = Cancellation::NONE;
        install(self.pool, || match *request {
            Request::ConflictMatrices(inputs, thresholds) => {
                for input in inputs {
                    drop(engine.conflict_matrix(input, thresholds, cancellation));
                }
            }
            Request::CosineConflicts(rows, thresholds) => {
                drop(engine.cosine_conflicts(rows, thresholds, cancellation))
            }
            Request::Search(corpus, queries, options) => {
                drop(engine.search(corpus, queries, options, cancellation))
            }
            Request::KMeansCodes(codes, dim, options) => drop(engine.kmeans_codes(codes, dim, options)),
            Request::AllPairs(pairs, similarity, at_least) => {
                drop(engine.all_pairs(pairs, similarity, at_least, cancellation))
            }
        });
    }

    /// Runs a sample request of the class.
    fn with_sample<T>(
        self,
        class: Class,
        rows: usize,
        run: impl FnOnce(&Request<'_>) -> Result<T, Fallback>,
    ) -> Result<T, Fallback> {
        match with_request(self.engine, class, rows, run) {
            Ok(result) => result,
            // Samples are valid by construction.
            Err(_) => Err(Fallback::Refused),
        }
    }
}
