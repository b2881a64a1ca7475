//! Chooses between the CPU and the accelerator from measured timings, and explains the choice.
//!
//! [`Calibration`] holds the figures and [picks](Calibration::pick) by them alone. [`Selector`] decides when figures are
//! worth their price: opening a device and compiling kernels take longer than most programs run. So a device is opened
//! once the CPU has spent as much time on what a device might do as opening one takes, and a class of work is measured
//! once it has taken as much time as measuring does. Nobody waits much longer than with the better choice from
//! the start (the ski-rental rule, Karlin et al. 1988), and a short program never pays at all.
//!
//! 1. [`work`] estimates the size of a request from its shape, and [`host_work`] the part that stays on the CPU.
//! 2. [`measure`] times both sides on [`samples`], if the class has no figures yet and is worth measuring.
//! 3. [`calibration`] picks a side, and afterwards refines its rate with the time that the call took.

mod calibration;
mod host_work;
mod measure;
mod samples;
#[cfg(test)]
mod tests;
mod work;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

pub use calibration::{Calibration, Key, Line, Rates};
pub(crate) use host_work::HostWork;
pub(crate) use measure::Processors;
pub use work::Work;

use crate::accelerator::{Opened, seconds};
use crate::platform::cpu_level::CpuLevel;
use crate::platform::pool::install;
use crate::run::{Choice, Class, Fallback};

/// CPU time for which it is worth looking whether there is a device: about what opening one takes.
const OPENING: Duration = Duration::from_millis(250);
/// CPU time in one class for which it is worth measuring: about what compiling and measuring take.
const MEASURING: Duration = Duration::from_millis(100);

/// Units of work that one thread does in a second at best. It tells that a call is long before anything is measured.
const FASTEST_RATE: f64 = 2e11;

const VERSION: &str = env!("CARGO_PKG_VERSION");

/// Chooses between the CPU and the accelerator. [`Kernels::with_selector`](crate::Kernels::with_selector) consults it
/// for every request that the accelerator accepts.
pub struct Selector {
    cpu: String,
    on_figures: Option<Box<OnFigures>>,
    state: Mutex<SelectorState>,
}

/// Called with figures to persist.
type OnFigures = dyn Fn(&Calibration) + Send + Sync;

#[derive(Debug, Default)]
struct SelectorState {
    /// An earlier process's until the device is open.
    figures: Option<Calibration>,
    device: Device,
    /// Why figures of an earlier process are not used.
    remark: Option<String>,
    /// What a device would have saved so far.
    missed: BTreeMap<Class, Duration>,
    /// Classes whose kernels are compiled.
    warm: BTreeSet<Class>,
    /// Classes that are being measured.
    measuring: BTreeSet<Class>,
    /// Classes that could not be measured, and why.
    failed: BTreeMap<Class, Fallback>,
    /// Whether the figures have changed since the callback last received them.
    is_dirty: bool,
}

#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
enum Device {
    #[default]
    Closed,
    Opening,
    Open,
    Absent,
}

/// Where a request runs.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct Decision {
    /// `Ok` to run it on the accelerator, or the reason not to.
    pub(crate) offload: Result<(), Fallback>,
    /// The expected times of both sides, if the class is calibrated.
    pub(crate) choice: Option<Choice>,
}

/// A decision, or what has to happen before one can be made.
enum Step {
    Decided(Decision),
    Open,
    Measure(Class),
}

impl Selector {
    /// Starts from an earlier process's calibration, which is used if it matches the device that will be opened. `cpu`
    /// is the CPU's name.
    #[must_use]
    pub fn new(cpu: impl Into<String>, figures: Option<Calibration>) -> Self {
        let state = SelectorState { figures, ..SelectorState::default() };
        Self { cpu: cpu.into(), on_figures: None, state: Mutex::new(state) }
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

    /// Which side would run this work now and why, as text.
    #[must_use]
    pub fn explain(&self, work: &Work) -> String {
        let state = self.state();
        match state.step(work) {
            Step::Decided(Decision { choice: Some(choice), .. }) => choice.to_string(),
            Step::Decided(Decision { offload: Err(reason), .. }) => format!("cpu: {}", reason.in_words()),
            Step::Decided(Decision { offload: Ok(()), .. }) => "gpu".to_owned(),
            Step::Open | Step::Measure(_) => "cpu or gpu: measured on next use".to_owned(),
        }
    }

    /// Opens the device and measures every class that this process has not. Otherwise figures that an earlier process took
    /// on a busy machine would stay for good, because a device that is never chosen is never timed.
    pub(crate) fn measure_all(&self, processors: Processors<'_>) -> Result<(), Fallback> {
        self.open(processors);
        let device = self.state().device;
        match device {
            Device::Open => {}
            Device::Absent => return Err(Fallback::Absent),
            // By another thread.
            Device::Closed | Device::Opening => return Err(Fallback::NotReady),
        }

        for class in Class::ALL {
            let is_settled = self.state().is_settled(class);
            if !is_settled {
                self.measure(processors, class);
            }
        }
        Ok(())
    }

    /// The work with the measured time of the host's share, in the accelerator's units. However fast the device is, it is
    /// then not chosen if that share takes as long as the CPU alone.
    pub(crate) fn with_host(&self, processors: Processors<'_>, work: &Work, host: &HostWork) -> Work {
        let Some(rates) = self.state().rates(work.class) else { return *work };
        let threads = processors.pool.current_num_threads() as f64;
        let host_s = host.seconds(&processors.accelerator.host_costs()) / threads;
        Work { gpu: work.gpu + host_s * rates.gpu.rate, ..*work }
    }

    /// Decides where the work runs. First opens the device and measures the class, if that has become worthwhile.
    pub(crate) fn decide(&self, processors: Processors<'_>, work: &Work, host: &HostWork) -> Decision {
        self.state().count_in_advance(work, processors.pool.current_num_threads());
        loop {
            let work = self.with_host(processors, work, host);
            let step = self.state().step(&work);
            match step {
                Step::Decided(decision) => return decision,
                Step::Open => self.open(processors),
                Step::Measure(class) => self.measure(processors, class),
            }
        }
    }

    /// Records how long a request took.
    pub(crate) fn learn(&self, work: &Work, on_gpu: bool, took: Duration) {
        let mut state = self.state();
        let state = &mut *state;
        let expected = state.figures.as_ref().and_then(|figures| figures.pick(work, Duration::ZERO));
        let is_warm = state.warm.contains(&work.class);

        if !on_gpu && !is_warm && state.device != Device::Absent {
            // Without figures, assume that a device would take no time.
            let on_device = expected.map_or(Duration::ZERO, |choice| choice.gpu());
            let saved = took.saturating_sub(on_device);
            *state.missed.entry(work.class).or_default() += saved;
        }

        // Before the device is open the figures may be those of another; a run that compiled says nothing of the next.
        if let Some(figures) = &mut state.figures
            && state.device == Device::Open
            && figures.classes.contains_key(&work.class)
            && (is_warm || !on_gpu)
        {
            figures.learn(work, on_gpu, took);
            state.is_dirty = true;
        }

        if on_gpu {
            state.warm.insert(work.class);
        }
    }

    /// Opens the device unless another thread has begun to. Other threads compute on the CPU meanwhile.
    fn open(&self, processors: Processors<'_>) {
        {
            let mut state = self.state();
            if state.device != Device::Closed {
                return;
            }
            state.device = Device::Opening;
        }

        let start = Instant::now();
        let opened = install(processors.pool, || processors.accelerator.open());
        let mut state = self.state();
        let Ok(Opened { adapter, driver, kernels, link }) = opened else {
            state.device = Device::Absent;
            return;
        };
        let key = Key {
            adapter,
            driver,
            kernels,
            cpu: self.cpu.clone(),
            isa: processors.engine.level().to_string(),
            threads: processors.pool.current_num_threads(),
            version: VERSION.to_owned(),
        };
        let open_s = start.elapsed().as_secs_f64();

        state.device = Device::Open;
        state.drop_unless_matching(&key);
        let classes = state.figures.take().map(|kept| kept.classes).unwrap_or_default();
        state.figures = Some(Calibration { key, link, open_s, classes });
    }

    /// Measures a class. Others compute it on the CPU meanwhile.
    fn measure(&self, processors: Processors<'_>, class: Class) {
        let link = {
            let mut state = self.state();
            if !state.measuring.insert(class) {
                return;
            }
            let Some(figures) = &state.figures else { return };
            figures.link
        };

        let measured = measure::measure(processors, &link, class);

        let mut state = self.state();
        state.measuring.remove(&class);
        match measured {
            Ok(rates) => {
                state.warm.insert(class);
                state.is_dirty = true;
                if let Some(figures) = &mut state.figures {
                    figures.classes.insert(class, rates);
                }
            }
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

impl SelectorState {
    /// `None` for a class that is not calibrated.
    fn rates(&self, class: Class) -> Option<Rates> {
        let figures = self.figures.as_ref()?;
        figures.classes.get(&class).copied()
    }

    /// Drops figures of an earlier process that were made elsewhere, and remembers why.
    fn drop_unless_matching(&mut self, key: &Key) {
        let difference = self.figures.as_ref().and_then(|earlier| key.difference(&earlier.key));
        if let Some(part) = difference {
            self.remark = Some(format!("the cached calibration is for another {part}"));
            self.figures = None;
        }
    }

    /// Counts a long call in advance if its class has no figures, because it may be the only call of the program.
    fn count_in_advance(&mut self, work: &Work, threads: usize) {
        let at_best = seconds(work.cpu / FASTEST_RATE / threads as f64);
        if at_best >= OPENING && self.rates(work.class).is_none() {
            *self.missed.entry(work.class).or_default() += OPENING;
        }
    }

    /// Whether this process has run the class on the device, or has failed to measure it.
    fn is_settled(&self, class: Class) -> bool {
        self.warm.contains(&class) || self.failed.contains_key(&class)
    }

    /// The time to open the device and compile the class, less the savings that were missed so far.
    fn cold(&self, figures: &Calibration, class: Class) -> Duration {
        if self.warm.contains(&class) {
            return Duration::ZERO;
        }
        let compile = figures.classes.get(&class).map_or(0.0, |rates| rates.compile_s);
        let open = if self.device == Device::Open { 0.0 } else { figures.open_s };
        let missed = self.missed.get(&class).copied().unwrap_or_default();
        seconds(open + compile).saturating_sub(missed)
    }

    fn step(&self, work: &Work) -> Step {
        let class = work.class;
        let cpu = |reason| Step::Decided(Decision { offload: Err(reason), choice: None });
        match self.device {
            Device::Absent => return cpu(Fallback::Absent),
            Device::Opening => return cpu(Fallback::NotReady),
            Device::Closed | Device::Open => {}
        }
        if let Some(&reason) = self.failed.get(&class) {
            return cpu(reason);
        }

        let picked = self.figures.as_ref().and_then(|figures| figures.pick(work, self.cold(figures, class)));
        let missed = self.missed.get(&class).copied().unwrap_or_default();
        let missed_in_all: Duration = self.missed.values().sum();
        match (picked, self.device) {
            (Some(choice), Device::Closed) if choice.on_gpu => Step::Open,
            (Some(choice), _) => {
                let offload = if choice.on_gpu { Ok(()) } else { Err(Fallback::Slower) };
                Step::Decided(Decision { offload, choice: Some(choice) })
            }
            (None, Device::Closed) if missed_in_all >= OPENING => Step::Open,
            (None, Device::Open) if missed >= MEASURING && !self.measuring.contains(&class) => {
                Step::Measure(class)
            }
            (None, _) => cpu(Fallback::NotReady),
        }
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
