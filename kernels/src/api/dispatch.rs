//! Sends a request to the accelerator or falls back to the CPU, and counts the outcomes.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Instant;

use super::Kernels;
use crate::accelerator::Accelerator;
use crate::accelerator::selector::{Decision, HostWork, Selector, Work};
use crate::run::{BackendKind, Fallback, Run, RunInfo};

/// How often an accelerator was thought of for an operation, by what came of it.
pub(crate) type DispatchCounts = BTreeMap<(&'static str, Option<Fallback>), u64>;

/// An accelerator with its selector, and counts of its calls and of fallbacks to the CPU.
#[derive(Clone)]
pub(crate) struct Accelerated {
    pub(crate) accelerator: Arc<dyn Accelerator>,
    /// Without a selector, the accelerator is used regardless of cost.
    pub(crate) selector: Option<Arc<Selector>>,
    counts: Arc<Mutex<DispatchCounts>>,
}

impl Accelerated {
    pub(crate) fn new(accelerator: Arc<dyn Accelerator>) -> Self {
        Self { accelerator, selector: None, counts: Arc::default() }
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

    /// Runs a request on the accelerator, and on the CPU where that is not asked or says why not. `work` is why the
    /// accelerator refuses the operation, or else its size; one without a size is never worth a selector's time.
    pub(crate) fn run<T>(
        &self,
        kernels: &Kernels,
        operation: &'static str,
        work: Result<Option<Work>, Fallback>,
        host: &HostWork,
        on_device: impl FnOnce(&dyn Accelerator) -> Result<T, Fallback>,
        on_cpu: impl FnOnce() -> Run<T>,
    ) -> Run<T> {
        let start = Instant::now();
        let accelerator = &*self.accelerator;
        let Decision { offload, choice } = match (work, &self.selector) {
            (Ok(Some(work)), Some(selector)) => selector.decide(kernels.processors(accelerator), &work, host),
            (Ok(None), Some(_)) => Decision { offload: Err(Fallback::Slower), choice: None },
            (accepted, _) => Decision { offload: accepted.map(drop), choice: None },
        };

        let asked_at = Instant::now();
        let answer = offload.and_then(|()| on_device(accelerator));
        let fallback = answer.as_ref().err().copied();
        self.count(operation, fallback);

        let (mut run, took) = match answer {
            Ok(value) => {
                let run = kernels.ran(value, start);
                (Run { info: RunInfo { backend: BackendKind::Gpu, ..run.info }, ..run }, asked_at.elapsed())
            }
            Err(_) => {
                let run = on_cpu();
                let took = run.info.elapsed;
                (run, took)
            }
        };

        // The time of a cancelled call says nothing about its work.
        if let (Ok(Some(work)), Some(selector)) = (work, &self.selector)
            && !kernels.cancellation.is_cancelled()
        {
            let work = selector.with_host(kernels.processors(accelerator), &work, host);
            selector.learn(&work, fallback.is_none(), took);
        }
        run.info = RunInfo { fallback, choice, elapsed: start.elapsed(), ..run.info };
        run
    }

    fn count(&self, operation: &'static str, fallback: Option<Fallback>) {
        let mut counts = self.counts.lock().unwrap_or_else(PoisonError::into_inner);
        *counts.entry((operation, fallback)).or_default() += 1;
    }
}
