//! One fraction for a call that consists of several steps, each of which counts its own progress from zero.

pub(crate) mod gauges;

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use pyo3::prelude::*;
use tensor_kernels::Control;

use self::gauges::{Gauge, Reading};

/// The worker announces the steps of a call, and the caller's thread reports them. A silent meter ignores them.
#[derive(Default)]
pub(crate) struct Meter(Option<Watch>);

struct Watch {
    /// The Python function that receives the fraction.
    report: Py<PyAny>,
    control: Control,
    step: Mutex<Step>,
}

struct Step {
    /// The shares of the steps that have ended.
    start: f64,
    share: f64,
    /// The work that the control had counted when the gauge was set.
    work_before: u64,
    gauge: Box<dyn Gauge>,
}

/// Counts work that no kernel reports. The default is read by nobody.
#[derive(Default)]
pub(crate) struct Counter(Option<Arc<AtomicU64>>);

impl Counter {
    pub(crate) fn add(&self, units: usize) {
        if let Some(done) = &self.0 {
            done.fetch_add(units as u64, Relaxed);
        }
    }

    pub(crate) fn set(&self, units: u64) {
        if let Some(done) = &self.0 {
            done.store(units, Relaxed);
        }
    }
}

impl Meter {
    pub(crate) fn new(report: Py<PyAny>) -> Self {
        let step = Step { start: 0.0, share: 0.0, work_before: 0, gauge: Box::new(gauges::phase) };
        Self(Some(Watch { report, control: Control::new(), step: step.into() }))
    }

    /// The control that the kernels of the call must have.
    pub(crate) fn control(&self) -> Control {
        self.0.as_ref().map_or_else(Control::new, |watch| watch.control.clone())
    }

    /// Ends the current step, and begins one with this share of the call. It is read by [`gauges::phase`].
    pub(crate) fn begin_step(&self, share: f64) {
        let Some(watch) = &self.0 else { return };
        let mut step = watch.step();
        *step = Step {
            start: step.start + step.share,
            share,
            work_before: watch.work(),
            gauge: Box::new(gauges::phase),
        };
    }

    /// Reads the current step, whose work has not begun, by another gauge.
    pub(crate) fn read_by(&self, gauge: impl Gauge) {
        if let Some(watch) = &self.0 {
            watch.step().gauge = Box::new(gauge);
        }
    }

    /// Reads the current step by a counter that rises to `total`.
    pub(crate) fn counter(&self, total: u64) -> Counter {
        if self.0.is_none() {
            return Counter::default();
        }

        let done = Arc::<AtomicU64>::default();
        let counter = Counter(Some(Arc::clone(&done)));
        self.read_by(move |_: Reading| done.load(Relaxed) as f64 / total.max(1) as f64);
        counter
    }

    /// Calls the Python function. It holds no lock meanwhile, so the worker goes on whatever the function waits for.
    pub(crate) fn report(&self, py: Python<'_>) -> PyResult<()> {
        if let Some(watch) = &self.0 {
            watch.report.call1(py, (watch.fraction(),))?;
        }
        Ok(())
    }
}

impl Watch {
    fn step(&self) -> MutexGuard<'_, Step> {
        self.step.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The work of all phases so far. No kernel may be running.
    fn work(&self) -> u64 {
        self.control.earlier_work().wrapping_add(self.control.progress().total)
    }

    fn fraction(&self) -> f64 {
        let mut step = self.step();
        let earlier = self.control.earlier_work().wrapping_sub(step.work_before);
        let phase = self.control.progress();

        // Until a kernel of this step has started, the control shows the last phase of an earlier step.
        let is_stale = earlier.cast_signed() < 0;
        let reading = if is_stale {
            Reading::default()
        } else {
            Reading { earlier, done: phase.done, total: phase.total }
        };
        let fraction = (step.gauge)(reading).min(1.0);
        step.start + step.share * fraction
    }
}
