//! Runs kernels without the GIL, stops them on Ctrl-C, reports their progress, and remembers what ran.

use std::cell::Cell;
use std::sync::Arc;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::time::Duration;
use std::{io, panic, thread};

use pyo3::prelude::*;
use tensor_datasets::tasks::Device;
use tensor_kernels::{Control, CpuLevel, Kernels, Run, RunInfo, Threads};

use crate::error::{Error, Result};
use crate::gpu::{DeviceWarnings, with_gpu, with_gpu_where_faster};
use crate::pools::Pools;
use crate::recall_hint::RecallHint;

/// Calls of fewer multiply-adds end too soon to need interrupting, so they do not pay for starting a thread.
const SHORT: usize = 1 << 27;
/// A call that is expected to take less time than this does not pay for that either.
const SHORT_TIME: Duration = Duration::from_millis(25);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

thread_local! {
    static LAST_RUN: Cell<Option<RunInfo>> = const { Cell::new(None) };
}

/// A device and its thread pools. Only the process that created it can use it.
#[pyclass(frozen, module = "tensorchain._native")]
pub(crate) struct Engine {
    pub(crate) pools: Arc<Pools>,
    /// The Python function that receives the fraction of a long call.
    report: Option<Py<PyAny>>,
    warnings: DeviceWarnings,
}

#[pymethods]
impl Engine {
    /// `threads` is 0 for all cores. `device` and `gpu` are those of [`parse_device`].
    #[new]
    fn new(py: Python<'_>, threads: usize, device: &str, gpu: Option<usize>) -> Result<Self> {
        let warnings = DeviceWarnings::default();
        let level = if device == "scalar" { CpuLevel::Scalar } else { default_level()? };
        let cpu = Kernels::at_level(level, Threads::from_count(threads))?;
        let kernels = match device {
            "gpu" => with_gpu(py, cpu, gpu, &warnings)?,
            "auto" => with_gpu_where_faster(cpu, &warnings)?,
            _ => cpu,
        };
        warnings.issue(py)?;
        Ok(Self { pools: Arc::new(Pools::new(kernels)), report: None, warnings })
    }

    /// The same pools for one call, which passes its fraction to `report` while it runs, unless it is short.
    fn reporting_to(&self, report: Py<PyAny>) -> Self {
        Self { pools: Arc::clone(&self.pools), report: Some(report), warnings: self.warnings.clone() }
    }
}

impl Engine {
    /// For work outside the kernels.
    pub(crate) fn threads(&self) -> Threads {
        Threads::from_count(self.pools.settings().threads())
    }

    /// Runs `call` without the GIL. `work` is an upper estimate of its multiply-adds.
    pub(crate) fn run<T: Send>(
        &self,
        py: Python<'_>,
        work: usize,
        call: impl FnOnce(&Kernels) -> Result<Run<T>> + Send,
    ) -> Result<T> {
        self.run_any(py, work, |kernels| call(kernels).map(|run| (run.value, Some(run.info))))
    }

    /// As [`run`](Self::run), for a call that may need no kernel.
    pub(crate) fn run_any<T: Send>(
        &self,
        py: Python<'_>,
        work: usize,
        call: impl FnOnce(&Kernels) -> Result<(T, Option<RunInfo>)> + Send,
    ) -> Result<T> {
        let is_short = work < SHORT;
        let run =
            |kernels: &Kernels| if is_short { call(kernels) } else { self.interruptible(kernels, call) };
        let result = py.detach(|| self.pools.lend(is_short, run));
        self.warnings.issue(py)?;
        let (value, info) = result?;
        LAST_RUN.set(info.or(LAST_RUN.get()));
        Ok(value)
    }

    /// As [`run_any`](Self::run_any), for a call whose `time` can be estimated. `None` stands for a long one.
    pub(crate) fn run_estimated<T: Send>(
        &self,
        py: Python<'_>,
        time: Option<Duration>,
        call: impl FnOnce(&Kernels) -> Result<(T, Option<RunInfo>)> + Send,
    ) -> Result<T> {
        self.run_any(py, if time.is_some_and(|time| time < SHORT_TIME) { 0 } else { usize::MAX }, call)
    }

    /// Python runs signal handlers only on its main thread, so the call moves to another and the caller polls.
    fn interruptible<T: Send>(
        &self,
        kernels: &Kernels,
        call: impl FnOnce(&Kernels) -> Result<T> + Send,
    ) -> Result<T> {
        let control = Control::new();
        let kernels = kernels.with_control(&control);
        let (running, finished) = mpsc::channel::<()>();
        let mut hint = RecallHint::new();
        let listen = hint.listener();
        thread::scope(|scope| {
            let worker = thread::Builder::new().spawn_scoped(scope, move || {
                let _running = running;
                listen();
                call(&kernels)
            });
            let worker = worker.map_err(no_thread)?;
            let signal = wait(&finished, |py| {
                self.warnings.issue(py)?;
                hint.poll(py, control.fraction())?;
                match &self.report {
                    Some(report) => report.call1(py, (control.fraction(),)).map(drop),
                    None => Ok(()),
                }
            });
            if signal.is_err() {
                control.cancel();
            }
            let result = worker.join().unwrap_or_else(|payload| panic::resume_unwind(payload));
            signal?;
            result
        })
    }
}

/// Runs a call that cannot be cancelled, without the GIL. After Ctrl-C it finishes in the background.
pub(crate) fn abandonable<T: Send + 'static>(
    py: Python<'_>,
    call: impl FnOnce() -> T + Send + 'static,
) -> Result<T> {
    py.detach(|| {
        let (running, finished) = mpsc::channel::<()>();
        let worker = thread::Builder::new().spawn(move || {
            let _running = running;
            call()
        });
        let worker = worker.map_err(no_thread)?;
        wait(&finished, |_| Ok(()))?;
        Ok(worker.join().unwrap_or_else(|payload| panic::resume_unwind(payload)))
    })
}

/// Waits until the sender is dropped, or a signal handler or `report` raises an exception.
fn wait(finished: &Receiver<()>, mut report: impl FnMut(Python<'_>) -> PyResult<()>) -> PyResult<()> {
    while finished.recv_timeout(POLL_INTERVAL) == Err(RecvTimeoutError::Timeout) {
        // There is no interpreter to ask if it is shutting down under a daemon thread.
        Python::try_attach(|py| py.check_signals().and_then(|()| report(py))).transpose()?;
    }
    Ok(())
}

fn no_thread(error: io::Error) -> Error {
    Error::runtime(format!("cannot start a thread: {error}"))
}

fn default_level() -> Result<CpuLevel> {
    Ok(CpuLevel::from_env()?.unwrap_or_else(CpuLevel::best))
}

/// The kind of the device with this name, and the number of its adapter if it names one; `None` if there is no such name.
#[pyfunction]
pub(crate) fn parse_device(name: &str) -> Option<(&'static str, Option<u32>)> {
    Some(match name.parse().ok()? {
        Device::Auto => ("auto", None),
        Device::Scalar => ("scalar", None),
        Device::Simd => ("cpu", None),
        Device::Gpu(number) => ("gpu", name.contains(':').then_some(number)),
    })
}

/// The control of a long call. A short one has none, and gets one that nobody reads.
pub(crate) fn control_of(kernels: &Kernels) -> Control {
    kernels.control().cloned().unwrap_or_default()
}

/// The default level, the available levels, and whether the build has a GPU backend and is optimised.
#[pyfunction]
pub(crate) fn build_info() -> Result<(String, Vec<String>, bool, bool)> {
    let levels = CpuLevel::available().iter().map(CpuLevel::to_string).collect();
    let (gpu, optimised) = (cfg!(feature = "gpu"), !cfg!(debug_assertions));
    Ok((default_level()?.to_string(), levels, gpu, optimised))
}

/// The cores that the operating system grants.
#[pyfunction]
pub(crate) fn cores() -> usize {
    Threads::Auto.count()
}

/// Backend, level, threads, seconds and the reason for a fallback, of this thread's latest call.
#[pyfunction]
pub(crate) fn last_run() -> Option<(String, String, usize, f64, Option<&'static str>)> {
    let RunInfo { backend, isa, threads, elapsed, fallback, .. } = LAST_RUN.get()?;
    let fallback = fallback.map(|reason| reason.in_words());
    Some((backend.to_string(), isa.to_string(), threads, elapsed.as_secs_f64(), fallback))
}
