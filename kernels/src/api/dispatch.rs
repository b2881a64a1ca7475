//! Sends a call to the accelerator or falls back to the CPU, and counts the outcomes.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Instant;

use super::Kernels;
use crate::accelerator::selector::{Checked, Decision, Selector, Slices, Workload, slowdown_warning};
use crate::accelerator::{Accelerator, Request};
use crate::run::{BackendKind, Fallback, Run, RunInfo};

/// How often an accelerator was thought of for an operation, by what came of it.
pub(crate) type DispatchCounts = BTreeMap<(&'static str, Option<Fallback>), u64>;

/// A call that an accelerator may take.
#[derive(Clone, Copy)]
pub(super) struct Offer<'a> {
    request: &'a Request<'a>,
    planner: Option<&'a dyn Fn() -> Option<f64>>,
    slices: Option<&'a dyn Slices>,
}

impl<'a> Offer<'a> {
    pub(super) const fn of(request: &'a Request<'a>) -> Self {
        Self { request, planner: None, slices: None }
    }

    /// `planner` gives the CPU's nanoseconds on one thread, if it knows them better than the shape does.
    pub(super) const fn planned_by(self, planner: &'a dyn Fn() -> Option<f64>) -> Self {
        Self { planner: Some(planner), ..self }
    }

    /// Both sides may work on `slices` before one of them finishes the call.
    pub(super) const fn in_slices(self, slices: Option<&'a dyn Slices>) -> Self {
        Self { slices, ..self }
    }

    /// Why the accelerator refuses the call, or else its size. One without a size is always faster on the CPU.
    fn workload(&self, accelerator: &dyn Accelerator) -> Result<Option<Workload>, Fallback> {
        accelerator.accepts(self.request).map(|()| Workload::of(self.request))
    }

    fn planned(&self, kernels: &Kernels, workload: Workload) -> Workload {
        match self.planner.and_then(|planner| planner()) {
            Some(cpu_ns) => workload.planned(kernels.level(), cpu_ns),
            None => workload,
        }
    }
}

/// The CPU's plan for a call. It is made once, if a selector or the CPU asks for it.
pub(super) struct LazyPlan<P, F> {
    plan: RefCell<Option<P>>,
    make: F,
}

impl<P, F: Fn() -> P> LazyPlan<P, F> {
    pub(super) const fn new(make: F) -> Self {
        Self { plan: RefCell::new(None), make }
    }

    pub(super) fn inspect<T>(&self, read: impl FnOnce(&P) -> T) -> T {
        read(self.plan.borrow_mut().get_or_insert_with(&self.make))
    }

    pub(super) fn take(&self) -> P {
        self.plan.take().unwrap_or_else(&self.make)
    }
}

/// An accelerator with its selector, and counts of its calls and of fallbacks to the CPU.
#[derive(Clone)]
pub(crate) struct Accelerated {
    pub(crate) accelerator: Arc<dyn Accelerator>,
    /// Without a selector, the accelerator is used regardless of cost.
    pub(crate) selector: Option<Arc<Selector>>,
    pub(crate) slowdown: Option<Arc<SlowdownReport>>,
    counts: Arc<Mutex<DispatchCounts>>,
}

/// Receives one warning that an accelerator without a selector will be far slower than the CPU.
pub(crate) struct SlowdownReport {
    report: Box<dyn Fn(&str) + Send + Sync>,
    is_made: AtomicBool,
}

impl SlowdownReport {
    pub(crate) fn new(report: impl Fn(&str) + Send + Sync + 'static) -> Self {
        Self { report: Box::new(report), is_made: AtomicBool::new(false) }
    }

    fn make_once(&self, warning: impl FnOnce() -> Option<String>) {
        if !self.is_made.load(Relaxed)
            && let Some(warning) = warning()
            && !self.is_made.swap(true, Relaxed)
        {
            (self.report)(&warning);
        }
    }
}

impl Accelerated {
    pub(crate) fn new(accelerator: Arc<dyn Accelerator>) -> Self {
        Self { accelerator, selector: None, slowdown: None, counts: Arc::default() }
    }

    pub(crate) fn asked(&self) -> DispatchCounts {
        self.counts.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Whether the accelerator may be asked at present.
    pub(crate) fn may_be_asked(&self) -> bool {
        self.selector.as_ref().is_none_or(|selector| selector.is_open())
    }

    /// A number that handles have in common if and only if they share this one.
    pub(crate) fn id(&self) -> usize {
        Arc::as_ptr(&self.counts).addr()
    }

    /// Runs a call on the accelerator, and on the CPU where that is not asked or says why not.
    pub(super) fn run<T>(
        &self,
        kernels: &Kernels,
        offer: Offer<'_>,
        on_device: impl FnOnce(&dyn Accelerator) -> Result<T, Fallback>,
        on_cpu: impl FnOnce() -> Run<T>,
    ) -> Run<T> {
        let start = Instant::now();
        let finish = |Decision { offload, choice }| {
            let answer = offload.and_then(|()| on_device(&*self.accelerator));
            let fallback = answer.as_ref().err().copied();
            self.count(offer.request.operation(), fallback);

            let run = match answer {
                Ok(value) => {
                    let run = kernels.ran(value, start);
                    Run { info: RunInfo { backend: BackendKind::Gpu, ..run.info }, ..run }
                }
                Err(_) => on_cpu(),
            };
            Run { info: RunInfo { fallback, choice, elapsed: start.elapsed(), ..run.info }, ..run }
        };

        let offload = match (offer.workload(&*self.accelerator), &self.selector) {
            (Err(reason), _) => Err(reason),
            (Ok(None), Some(_)) => Err(Fallback::Slower),
            (Ok(Some(_)), Some(selector)) if selector.is_absent() => Err(Fallback::Absent),
            (Ok(Some(workload)), Some(selector)) => {
                return self.select(kernels, selector, offer, offer.planned(kernels, workload), finish);
            }
            (Ok(workload), None) => {
                if let (Some(workload), Some(slowdown)) = (workload, &self.slowdown) {
                    let processors = kernels.processors(&*self.accelerator);
                    let planned = || offer.planned(kernels, workload);
                    slowdown.make_once(|| slowdown_warning(processors, &workload, planned));
                }
                Ok(())
            }
        };
        finish(Decision { offload, choice: None })
    }

    /// Lets the selector choose the side that will `finish` a call, and tells it how long that took.
    fn select<T>(
        &self,
        kernels: &Kernels,
        selector: &Selector,
        offer: Offer<'_>,
        mut workload: Workload,
        finish: impl FnOnce(Decision) -> Run<T>,
    ) -> Run<T> {
        let processors = kernels.processors(&*self.accelerator);
        let mut decision = selector.decide(processors, &workload);
        if decision.offload.is_ok()
            && let Some(with_pairs) = workload.with_listed_pairs(offer.request)
        {
            workload = with_pairs;
            decision = selector.decide(processors, &workload);
        }

        let began = selector.clock().now();
        let Checked { decision, is_divided } = match offer.slices {
            Some(slices) => selector.check(processors, &workload, decision, slices),
            None => Checked { decision, is_divided: false },
        };
        let run = finish(decision);

        // The time of a call says nothing about a side if the other has worked too, or if it was cancelled.
        let has_failed = decision.offload.is_ok() && run.info.fallback.is_some();
        if !is_divided && !has_failed && !kernels.cancellation.is_cancelled() {
            selector.learn(&workload, decision.offload.is_ok(), selector.clock().since(began));
        }
        run
    }

    fn count(&self, operation: &'static str, fallback: Option<Fallback>) {
        let mut counts = self.counts.lock().unwrap_or_else(PoisonError::into_inner);
        *counts.entry((operation, fallback)).or_default() += 1;
    }
}
