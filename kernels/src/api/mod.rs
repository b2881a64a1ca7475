//! The public entry point: [`Kernels`] validates shapes, runs an engine on its threads and reports what ran.
//!
//! Each file adds the methods of one family of operations. A method
//!
//! 1. checks that its inputs fit each other; each one was validated by its constructor;
//! 2. starts the progress and watches for cancellation ([`Kernels::watched`]);
//! 3. offers the work to the accelerator, if there is one ([`dispatch`]);
//! 4. otherwise calls the [`Engine`], in the pool unless the call is small.

mod approximate;
pub(crate) mod batched;
pub(crate) mod bits;
mod check_regions;
mod codebooks;
mod conflict_chunks;
mod conflict_window;
mod conflicts;
#[cfg(test)]
mod control_tests;
mod delegated_search;
mod dense_join;
mod dispatch;
mod formats;
pub(crate) mod groups;
pub(crate) mod hooks;
mod isa_setting;
mod ivf;
mod join_stream;
mod kmeans;
mod kmeans_offload;
mod local_kmeans;
#[cfg(test)]
mod memory_tests;
mod pairs;
#[cfg(test)]
mod progress_tests;
mod query_slices;
mod search;
#[cfg(test)]
mod search_tests;
pub(crate) mod sha256;
pub(crate) mod single;
#[cfg(test)]
mod slice_tests;
mod sparse_join;
mod sparse_search;

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Instant;

use self::dispatch::{Accelerated, Offer};
use crate::accelerator::selector::{Processors, Selector};
use crate::accelerator::{Accelerator, Request};
use crate::backend::Engine;
use crate::platform::cpu_level::CpuLevel;
use crate::platform::isa::Isa;
use crate::platform::pool::install;
use crate::run::{BackendKind, Fallback, Run, RunInfo, Threads};
use crate::sparse::scan::is_small;
use crate::types::{Cancellation, Control, KernelError, MemoryBudget};

/// A backend and its worker threads. Cheap to clone; share one for the whole program.
///
/// ```
/// use tensor_kernels::{ConflictClass, Kernels, SparseBatch, Thresholds};
/// let kernels = Kernels::detect()?;
/// let batch = SparseBatch::view(4, &[0, 2, 4, 6], &[0, 1, 0, 1, 2, 3], &[3.0, 4.0, 4.0, 3.0, 1.0, 1.0])?;
/// let run = kernels.conflict_matrix((&batch).into(), None, &Thresholds::default())?;
/// assert_eq!(run.value.class_of(0, 1), Some(ConflictClass::Conflicting)); // cos = 0.96
/// assert_eq!(run.value.count(ConflictClass::Orthogonal), 2);
/// # Ok::<(), tensor_kernels::KernelError>(())
/// ```
#[derive(Clone)]
pub struct Kernels {
    engine: Engine,
    pool: Arc<rayon::ThreadPool>,
    accelerated: Option<Accelerated>,
    cancellation: Cancellation,
}

impl Kernels {
    /// The fastest level of this machine, or the one that `TENSORCHAIN_ISA` forces, on all cores.
    ///
    /// # Errors
    /// A forced level that does not exist or that this machine lacks; threads that cannot be started.
    pub fn detect() -> Result<Self, KernelError> {
        Self::at_level(CpuLevel::from_env()?.unwrap_or_else(CpuLevel::best), Threads::Auto)
    }

    /// The scalar reference backend on one thread.
    ///
    /// # Errors
    /// The thread cannot be started.
    pub fn scalar() -> Result<Self, KernelError> {
        Self::new(Isa::Scalar, Threads::from_count(1))
    }

    /// A given instruction set and number of threads. `Isa::Scalar` is the reference backend. Otherwise [`Isa::best`]
    /// gives [`CpuLevel::best`], which may use further instructions; [`at_level`](Self::at_level) forces a level
    /// exactly.
    ///
    /// # Errors
    /// [`KernelError::IsaUnavailable`] if this machine lacks the level. There is no fallback to another level.
    pub fn new(isa: Isa, threads: Threads) -> Result<Self, KernelError> {
        Self::at_level(CpuLevel::serving(isa), threads)
    }

    /// A given level and number of threads.
    ///
    /// # Errors
    /// [`KernelError::IsaUnavailable`] or, for a level that is no [`Isa`], [`KernelError::LevelUnavailable`] if this
    /// machine lacks it. There is no fallback to another level.
    pub fn at_level(level: CpuLevel, threads: Threads) -> Result<Self, KernelError> {
        let engine = Engine::open(level).ok_or_else(|| level.unavailable())?;
        let pool = start_pool(threads.count())?;
        Ok(Self { engine, pool, accelerated: None, cancellation: Cancellation::default() })
    }

    /// A handle with as many new threads, whose calls do not wait for those of this one. It shares the accelerator and
    /// the selector.
    ///
    /// # Errors
    /// [`KernelError::Threads`] where the threads cannot be started.
    pub fn with_own_threads(&self) -> Result<Self, KernelError> {
        Ok(Self { pool: start_pool(self.threads())?, ..self.clone() })
    }

    /// Adds an accelerator, which is tried first for the operations that it implements. Each [`RunInfo`] names the side
    /// that computed.
    #[must_use]
    pub fn with_accelerator(self, accelerator: Arc<dyn Accelerator>) -> Self {
        Self { accelerated: Some(Accelerated::new(accelerator)), ..self }
    }

    /// Uses the accelerator only where the selector expects it to be faster; the selector calibrates when that is worth
    /// the time. No effect without an accelerator.
    #[must_use]
    pub fn with_selector(mut self, selector: Selector) -> Self {
        selector.drop_foreign_figures(self.level(), self.threads());
        if let Some(accelerated) = &mut self.accelerated {
            accelerated.selector = Some(Arc::new(selector));
        }
        self
    }

    /// A handle on the same threads whose long calls report their progress to `control`, and return
    /// [`KernelError::Cancelled`] soon after it is cancelled. An output buffer then holds unspecified values.
    ///
    /// Calls that return no `Result` run to their end. So does work that an accelerator has started, except
    /// searches, joins, `quantize` and k-means on f32 rows.
    #[must_use]
    pub fn with_control(&self, control: &Control) -> Self {
        let mut cancellation = Cancellation::of(control);
        cancellation.budget = self.cancellation.budget;
        Self { cancellation, ..self.clone() }
    }

    /// A handle for the next step of some work, with a [`part`](Control::part) of the control if there is one.
    #[must_use]
    pub fn part(&self, share: f64) -> Cow<'_, Self> {
        match self.control() {
            Some(control) if share < 1.0 => Cow::Owned(self.with_control(&control.part(share))),
            _ => Cow::Borrowed(self),
        }
    }

    pub(crate) const fn budget(&self) -> MemoryBudget {
        self.cancellation.budget
    }

    /// The control, if there is one.
    #[must_use]
    pub const fn control(&self) -> Option<&Control> {
        self.cancellation.control()
    }

    /// The selector, if there is one.
    #[must_use]
    pub fn selector(&self) -> Option<&Selector> {
        self.accelerated.as_ref()?.selector.as_deref()
    }

    /// Opens and calibrates the accelerator now instead of on demand, unless this process has already done so. Takes
    /// about 0.4 s plus the driver's compile time. No effect without a selector.
    ///
    /// # Errors
    /// Why calibration is impossible: usually [`Fallback::Absent`], for which the accelerator's
    /// [name](Accelerator::name) gives the reason.
    pub fn calibrate(&self) -> Result<(), Fallback> {
        match &self.accelerated {
            Some(Accelerated { accelerator, selector: Some(selector), .. }) => {
                selector.measure_all(self.processors(&**accelerator))
            }
            _ => Ok(()),
        }
    }

    /// The accelerator, if there is one.
    #[must_use]
    pub fn accelerator(&self) -> Option<&dyn Accelerator> {
        self.accelerated.as_ref().map(|accelerated| &*accelerated.accelerator)
    }

    /// Dispatch counts: how often each operation ran on the accelerator (`None`) or fell back to the CPU, by reason.
    #[must_use]
    pub fn asked(&self) -> BTreeMap<(&'static str, Option<Fallback>), u64> {
        self.accelerated.as_ref().map(Accelerated::asked).unwrap_or_default()
    }

    /// Which kind of backend this runs on the CPU.
    #[must_use]
    pub const fn kind(&self) -> BackendKind {
        self.engine.kind()
    }

    /// The level this runs.
    #[must_use]
    pub fn level(&self) -> CpuLevel {
        self.engine.level()
    }

    /// The instruction set that is nearest to its [`level`](Self::level).
    #[must_use]
    pub fn isa(&self) -> Isa {
        self.engine.isa()
    }

    /// Number of worker threads.
    #[must_use]
    pub fn threads(&self) -> usize {
        self.pool.current_num_threads()
    }

    /// Runs one operation on the accelerator, if there is one that does it, else on the CPU.
    fn run_accelerated<T: Send>(
        &self,
        request: &Request<'_>,
        on_device: impl FnOnce(&dyn Accelerator) -> Result<T, Fallback> + Send,
        on_cpu: impl FnOnce() -> Run<T>,
    ) -> Run<T> {
        self.run_offer(Offer::of(request), |accelerator| self.install(|| on_device(accelerator)), on_cpu)
    }

    /// The same for any offer. `on_device` runs on the caller's thread.
    fn run_offer<T>(
        &self,
        offer: Offer<'_>,
        on_device: impl FnOnce(&dyn Accelerator) -> Result<T, Fallback>,
        on_cpu: impl FnOnce() -> Run<T>,
    ) -> Run<T> {
        match &self.accelerated {
            Some(accelerated) => accelerated.run(self, offer, on_device, on_cpu),
            None => on_cpu(),
        }
    }

    /// Both sides, to be measured.
    pub(crate) fn processors<'a>(&'a self, accelerator: &'a dyn Accelerator) -> Processors<'a> {
        Processors { accelerator, cpu: &self.engine, pool: &self.pool }
    }

    /// Runs something on the worker threads.
    pub(crate) fn install<T: Send>(&self, work: impl FnOnce() -> T + Send) -> T {
        install(&self.pool, work)
    }

    /// As [`run`](Self::run), but on the caller's thread where the rows are so few that the operation asks for no
    /// other.
    fn run_sized<T: Send>(
        &self,
        (left_rows, entries): (usize, usize),
        operation: impl FnOnce(&Engine) -> T + Send,
    ) -> Run<T> {
        if is_small(left_rows, entries) {
            self.run_here(|| operation(&self.engine))
        } else {
            self.run(operation)
        }
    }

    /// Runs one operation on the pool and notes what ran.
    fn run<T: Send>(&self, operation: impl FnOnce(&Engine) -> T + Send) -> Run<T> {
        self.run_here(|| self.install(|| operation(&self.engine)))
    }

    /// Runs an operation on the caller's thread, and reports what ran.
    fn run_here<T>(&self, operation: impl FnOnce() -> T) -> Run<T> {
        let start = Instant::now();
        let value = operation();
        self.ran(value, start)
    }

    /// As [`run`](Self::run), for an operation that can be cancelled.
    pub(crate) fn run_watched<T: Send>(
        &self,
        operation: impl FnOnce(&Engine, &Cancellation) -> T + Send,
    ) -> Result<Run<T>, KernelError> {
        self.watched(|cancellation| self.run(|engine| operation(engine, cancellation)))
    }

    /// Makes a call that can be cancelled, and discards its result if it was.
    pub(crate) fn watched<T>(&self, call: impl FnOnce(&Cancellation) -> T) -> Result<T, KernelError> {
        self.cancellation.check()?;
        self.cancellation.begin(0);
        let value = call(&self.cancellation);
        self.cancellation.finish()?;
        Ok(value)
    }

    /// For a call that succeeded, but whose last steps may not have been needed.
    pub(crate) fn complete_progress(&self) {
        if let Some(control) = self.control() {
            control.finish();
        }
    }

    pub(crate) fn ran<T>(&self, value: T, start: Instant) -> Run<T> {
        let info = RunInfo {
            backend: self.kind(),
            fallback: self.accelerated.as_ref().map(|_| Fallback::NoVersion),
            choice: None,
            isa: self.isa(),
            threads: self.threads(),
            elapsed: start.elapsed(),
        };
        Run { value, info }
    }
}

fn start_pool(threads: usize) -> Result<Arc<rayon::ThreadPool>, KernelError> {
    let pool = rayon::ThreadPoolBuilder::new().num_threads(threads).build();
    pool.map(Arc::new).map_err(|error| KernelError::Threads { threads, reason: error.to_string() })
}

fn same_dim(got: usize, expected: usize) -> Result<(), KernelError> {
    if got == expected { Ok(()) } else { Err(KernelError::DimensionMismatch { got, expected }) }
}

fn same_len(what: &'static str, got: usize, expected: usize) -> Result<(), KernelError> {
    if got == expected { Ok(()) } else { Err(KernelError::LengthMismatch { what, got, expected }) }
}

impl fmt::Debug for Kernels {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Kernels({}, {}, {} threads", self.kind(), self.level(), self.threads())?;
        if let Some(accelerator) = self.accelerator() {
            write!(f, ", {}", accelerator.name())?;
        }
        f.write_str(")")
    }
}
