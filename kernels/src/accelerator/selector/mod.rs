//! Chooses between the CPU and the accelerator from measured timings, and explains the choice.
//!
//! [`Calibration`] holds the figures and [picks](Calibration::pick) by them alone. [`Selector`] decides when figures are
//! worth their price: opening a device and compiling kernels take longer than most programs run. So a device is opened
//! once the CPU has spent as much time on what a device might do as opening one takes, and a class of work is measured
//! once it has taken as much time as measuring does. Nobody waits much longer than with the better choice from
//! the start (the ski-rental rule, Karlin et al. 1988), and a short program never pays at all.
//!
//! 1. [`work`] estimates the size of a call from its shape. Its [`workload`] adds the host's share, which for a
//!    conflict matrix includes the [`listed`] pairs, and what the CPU's planner expects.
//! 2. The [`state`] says whether the class is worth measuring. If so, [`measure`] times both [`processors`] on
//!    [`samples`].
//! 3. [`calibration`] picks a side. The device's time is the sum of latency, transfers, the [`host_model`] and
//!    arithmetic.
//! 4. A long call checks that choice with [`slices`].
//! 5. The time that the call took refines the figures.
//!
//! Without a selector nothing is chosen, but a [`forced`] device that is far slower gets a warning.

mod calibration;
mod clock;
mod forced;
mod host_model;
mod listed;
mod measure;
mod processors;
mod samples;
mod slices;
mod state;
#[cfg(test)]
pub(crate) mod tests;
mod work;
mod workload;

use std::fmt;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

pub use calibration::{Calibration, Key, Line, Rates};
pub(crate) use clock::Clock;
pub(crate) use forced::slowdown_warning;
pub(crate) use processors::Processors;
pub(crate) use slices::{Checked, Side, SliceSize, Slices};
pub use work::Work;
pub(crate) use workload::Workload;

use self::host_model::HostModel;
use self::measure::Measurement;
use self::state::{Device, SelectorState, Step};
use crate::accelerator::Opened;
use crate::platform::cpu_level::CpuLevel;
use crate::run::{Choice, Class, Fallback};

/// A call that takes this long can afford to check a choice.
const LONG_CALL: Duration = Duration::from_secs(1);

const VERSION: &str = env!("CARGO_PKG_VERSION");

/// Chooses between the CPU and the accelerator. [`Kernels::with_selector`](crate::Kernels::with_selector) consults it
/// for every request that the accelerator accepts.
pub struct Selector {
    cpu: String,
    on_figures: Option<Box<OnFigures>>,
    clock: Clock,
    state: Mutex<SelectorState>,
}

/// Called with figures to persist.
type OnFigures = dyn Fn(&Calibration) + Send + Sync;

/// Where a request runs.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct Decision {
    /// `Ok` to run it on the accelerator, or the reason not to.
    pub(crate) offload: Result<(), Fallback>,
    /// The expected times of both sides, if the class is calibrated.
    pub(crate) choice: Option<Choice>,
}

impl From<Choice> for Decision {
    fn from(choice: Choice) -> Self {
        Self { offload: if choice.on_gpu { Ok(()) } else { Err(Fallback::Slower) }, choice: Some(choice) }
    }
}

/// Which figures of an earlier process a measurement keeps.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Keep {
    Nothing,
    /// What real calls have taught, unless the device contradicts it.
    Learnt,
}

impl Selector {
    /// Starts from an earlier process's calibration, which is used if it matches the device that will be opened. `cpu`
    /// is the CPU's name.
    #[must_use]
    pub fn new(cpu: impl Into<String>, figures: Option<Calibration>) -> Self {
        let state = Mutex::new(SelectorState::starting_from(figures));
        Self { cpu: cpu.into(), on_figures: None, clock: Clock::monotonic(), state }
    }

    #[cfg(test)]
    pub(crate) fn with_clock(mut self, clock: Clock) -> Self {
        self.clock = clock;
        self
    }

    /// As if it had opened the device and measured these figures.
    #[cfg(test)]
    pub(crate) fn warm_with(self, figures: Calibration) -> Self {
        let mut state = self.state();
        state.device = Device::Open;
        // Only now is it known how much the device can keep.
        state.has_host_costs = false;
        state.warm = figures.classes.keys().copied().collect();
        state.figures = Some(figures);
        drop(state);
        self
    }

    pub(crate) const fn clock(&self) -> &Clock {
        &self.clock
    }

    /// Drops figures of another CPU, number of threads or version: figures decide whether to open the device.
    pub(crate) fn drop_foreign_figures(&self, isa: CpuLevel, threads: usize) {
        let mut state = self.state();
        let Some(earlier) = &state.figures else { return };
        let key = Key {
            cpu: self.cpu.clone(),
            isa: isa.to_string(),
            threads,
            version: VERSION.to_owned(),
            ..earlier.key.clone()
        };
        state.drop_unless_matching(&key);
    }

    /// Sets a callback that receives the calibration after each measurement, and on drop if runs have refined it since.
    #[must_use]
    pub fn on_figures(mut self, keep: impl Fn(&Calibration) + Send + Sync + 'static) -> Self {
        self.on_figures = Some(Box::new(keep));
        self
    }

    /// The current calibration.
    #[must_use]
    pub fn figures(&self) -> Option<Calibration> {
        self.state().figures.clone()
    }

    /// Why an earlier process's calibration was discarded, if it was.
    #[must_use]
    pub fn remark(&self) -> Option<String> {
        self.state().remark.clone()
    }

    /// Whether the device is open.
    pub(crate) fn is_open(&self) -> bool {
        self.state().device == Device::Open
    }

    /// Whether it has looked for a device in vain.
    pub(crate) fn is_absent(&self) -> bool {
        self.state().device == Device::Absent
    }

    /// Which side would run this work now and why, as text.
    #[must_use]
    pub fn explain(&self, work: &Work) -> String {
        let state = self.state();
        match state.step(&Workload::from(*work)) {
            Step::Decided(Decision { choice: Some(choice), .. }) => choice.to_string(),
            Step::Decided(Decision { offload: Err(reason), .. }) => format!("cpu: {}", reason.in_words()),
            Step::Decided(Decision { offload: Ok(()), .. }) => "gpu".to_owned(),
            Step::Open | Step::Measure(_) => "cpu or gpu: measured on next use".to_owned(),
        }
    }

    /// Opens the device and measures every class that this process has not, whatever an earlier process found.
    pub(crate) fn measure_all(&self, processors: Processors<'_>) -> Result<(), Fallback> {
        self.open(processors)?;
        for class in Class::ALL {
            self.measure(processors, class, Keep::Nothing);
        }
        Ok(())
    }

    /// Decides where a call runs. First opens the device and measures the class, if that has become worthwhile.
    pub(crate) fn decide(&self, processors: Processors<'_>, workload: &Workload) -> Decision {
        self.state().count_in_advance(workload.work.class, workload.nominal_cpu_time(processors));
        loop {
            self.time_host(processors);
            let step = self.state().step(workload);
            match step {
                Step::Decided(decision) => return decision,
                // The next step gives the reason.
                Step::Open => _ = self.open(processors),
                Step::Measure(class) => self.measure(processors, class, Keep::Learnt),
            }
        }
    }

    /// Records how long a call took.
    pub(crate) fn learn(&self, workload: &Workload, on_gpu: bool, took: Duration) {
        self.state().learn(workload, on_gpu, took);
    }

    /// Makes the device ready for a class.
    fn warm_up(&self, processors: Processors<'_>, class: Class) -> Result<(), Fallback> {
        self.open(processors)?;
        self.measure(processors, class, Keep::Learnt);

        let state = self.state();
        if state.warm.contains(&class) {
            return Ok(());
        }
        Err(state.failed.get(&class).copied().unwrap_or(Fallback::NotReady))
    }

    /// Times the host's own loops, once there are figures to add them to.
    fn time_host(&self, processors: Processors<'_>) {
        let mut state = self.state();
        if state.figures.is_some() && !state.has_host_costs {
            state.host = HostModel::new(processors.accelerator.host_costs(), processors.threads());
            state.has_host_costs = true;
        }
    }

    /// Opens the device unless another thread has begun to. Other threads compute on the CPU meanwhile.
    fn open(&self, processors: Processors<'_>) -> Result<(), Fallback> {
        {
            let mut state = self.state();
            match state.device {
                Device::Closed => state.device = Device::Opening,
                Device::Opening => return Err(Fallback::NotReady),
                Device::Open => return Ok(()),
                Device::Absent => return Err(Fallback::Absent),
            }
        }

        let (opened, opening) = self.clock.time(|| processors.install(|| processors.accelerator.open()));
        let mut state = self.state();
        let Ok(Opened { adapter, driver, kernels, link }) = opened else {
            state.device = Device::Absent;
            return Err(Fallback::Absent);
        };
        let key = Key {
            adapter,
            driver,
            kernels,
            cpu: self.cpu.clone(),
            isa: processors.cpu.level().to_string(),
            threads: processors.threads(),
            version: VERSION.to_owned(),
        };

        state.device = Device::Open;
        state.drop_unless_matching(&key);
        let classes = state.figures.take().map(|kept| kept.classes).unwrap_or_default();
        state.figures = Some(Calibration { key, link, open_s: opening.as_secs_f64(), classes });
        Ok(())
    }

    /// Measures a class on the open device, once in a process. Others compute it on the CPU meanwhile.
    fn measure(&self, processors: Processors<'_>, class: Class, keep: Keep) {
        self.time_host(processors);
        let (measurement, earlier) = {
            let mut state = self.state();
            let Some(link) = state.figures.as_ref().map(|figures| figures.link) else { return };
            if state.is_settled(class) || !state.measuring.insert(class) {
                return;
            }
            let host = state.host.clone();
            let earlier = state.rates(class).filter(|_| keep == Keep::Learnt);
            (Measurement { processors, clock: &self.clock, link, host, class }, earlier)
        };

        let measured = measurement.run(earlier);

        let mut state = self.state();
        state.measuring.remove(&class);
        match measured {
            Ok(measured) => state.record(class, &measured),
            Err(reason) => _ = state.failed.insert(class, reason),
        }
        drop(state);
        self.publish_figures();
    }

    /// Passes changed figures to the callback, outside the lock.
    fn publish_figures(&self) {
        let mut state = self.state();
        let figures = if std::mem::take(&mut state.is_dirty) { state.figures.clone() } else { None };
        drop(state);
        if let (Some(keep), Some(figures)) = (&self.on_figures, figures) {
            keep(&figures);
        }
    }

    fn state(&self) -> MutexGuard<'_, SelectorState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Selector {
    fn drop(&mut self) {
        self.publish_figures();
    }
}

impl fmt::Debug for Selector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Selector")
            .field("cpu", &self.cpu)
            .field("state", &*self.state())
            .finish_non_exhaustive()
    }
}
