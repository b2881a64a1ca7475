//! Chooses between the CPU and the accelerator from measured timings, and explains the choice.
//!
//! [`Calibration`] holds the figures and [picks](Calibration::pick) by them alone. [`Selector`] decides when figures are
//! worth their price: opening a device and compiling kernels take longer than most programs run. So a device is opened
//! once the CPU has spent as much time on what a device might do as opening one takes, and a class of work is measured
//! once it has taken as much time as measuring does. Nobody waits much longer than with the better choice from
//! the start (the ski-rental rule, Karlin et al. 1988), and who does little never pays at all.
//!
//! | file | what it holds |
//! |---|---|
//! | `work.rs` | how much there is to do, from the shape of a request |
//! | `host_work.rs` | how much of it stays on the CPU |
//! | `calibration.rs` | the figures, and the choice that follows from them |
//! | `measure.rs` | how figures are made |

mod calibration;
mod host_work;
mod measure;
#[cfg(test)]
mod tests;
mod work;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

pub use calibration::{Calibration, Key, Line, Rates};
pub(crate) use host_work::HostWork;
pub(crate) use measure::Both;
pub use work::Work;

use crate::accelerator::Opened;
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
    state: Mutex<State>,
}

/// Called with figures to persist.
type OnFigures = dyn Fn(&Calibration) + Send + Sync;

#[derive(Debug, Default)]
struct State {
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
    /// Whether there are figures that nobody was given.
    has_news: bool,
}

#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
enum Device {
    #[default]
    Closed,
    Opening,
    Open,
    Absent,
}

/// What comes of a request.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct Decision {
    /// Whether the accelerator is asked, or why not.
    pub(crate) who: Result<(), Fallback>,
    /// What is expected of both, where that is known.
    pub(crate) choice: Option<Choice>,
}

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
        let state = State { figures, ..State::default() };
        Self { cpu: cpu.into(), on_figures: None, state: Mutex::new(state) }
    }

    /// Drops figures of another CPU, number of threads or version: figures decide whether to open the device.
    pub(crate) fn drop_foreign_figures(&self, isa: CpuLevel, threads: usize) {
        let mut state = self.state();
        if let Some(Key { adapter, driver, kernels, .. }) =
            state.figures.as_ref().map(|earlier| earlier.key.clone())
        {
            let cpu = self.cpu.clone();
            let isa = isa.to_string();
            let version = VERSION.to_owned();
            state.drop_unless_of(&Key { adapter, driver, kernels, cpu, isa, threads, version });
        }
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
            Step::Decided(Decision { who: Err(reason), .. }) => format!("cpu: {}", reason.in_words()),
            Step::Decided(Decision { who: Ok(()), .. }) => "gpu".to_owned(),
            Step::Open | Step::Measure(_) => "cpu or gpu: measured on next use".to_owned(),
        }
    }

    /// Opens the device and measures whatever this process has not: what a busy moment did to the figures of an earlier one
    /// would stay for good, as a device that is never asked shows no better ones.
    pub(crate) fn measure_all(&self, both: Both<'_>) -> Result<(), Fallback> {
        self.open(both);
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
                self.measure(both, class);
            }
        }
        Ok(())
    }

    /// The work with the measured time of the host's share, in the accelerator's units. However fast the device is, it is
    /// then not chosen if that share takes as long as the CPU alone.
    pub(crate) fn with_host(&self, both: Both<'_>, work: &Work, host: &HostWork) -> Work {
        let rate = self
            .state()
            .figures
            .as_ref()
            .and_then(|figures| Some(figures.classes.get(&work.class)?.gpu.rate));
        let Some(rate) = rate else { return *work };
        let seconds = host.seconds(&both.accelerator.host_costs()) / both.pool.current_num_threads() as f64;
        Work { gpu: work.gpu + seconds * rate, ..*work }
    }

    /// Whether the accelerator is to be asked.
    pub(crate) fn decide(&self, both: Both<'_>, work: &Work, host: &HostWork) -> Decision {
        self.state().foresee(work, both.pool.current_num_threads());
        loop {
            let work = self.with_host(both, work, host);
            let step = self.state().step(&work);
            match step {
                Step::Decided(decision) => return decision,
                Step::Open => self.open(both),
                Step::Measure(class) => self.measure(both, class),
            }
        }
    }

    /// Notes what a request took.
    pub(crate) fn learn(&self, work: &Work, on_gpu: bool, took: Duration) {
        let mut state = self.state();
        let state = &mut *state;
        let expected = state.figures.as_ref().and_then(|figures| figures.pick(work, Duration::ZERO));
        let is_warm = state.warm.contains(&work.class);
        if !on_gpu && !is_warm && state.device != Device::Absent {
            // Without figures, everything: a device might take no time.
            let saved = took.saturating_sub(expected.map_or(Duration::ZERO, |choice| choice.gpu()));
            *state.missed.entry(work.class).or_default() += saved;
        }
        // Before the device is open the figures may be those of another; a run that compiled says nothing of the next.
        if let Some(figures) = &mut state.figures
            && state.device == Device::Open
            && figures.classes.contains_key(&work.class)
            && (is_warm || !on_gpu)
        {
            figures.learn(work, on_gpu, took);
            state.has_news = true;
        }
        if on_gpu {
            state.warm.insert(work.class);
        }
    }

    /// Opens the device unless somebody has. Others compute on the CPU meanwhile.
    fn open(&self, both: Both<'_>) {
        {
            let mut state = self.state();
            if state.device != Device::Closed {
                return;
            }
            state.device = Device::Opening;
        }
        let start = Instant::now();
        let opened = install(both.pool, || both.accelerator.open());
        let mut state = self.state();
        let Ok(opened) = opened else {
            state.device = Device::Absent;
            return;
        };
        let Opened { adapter, driver, kernels, link } = opened;
        let isa = both.engine.level().to_string();
        let threads = both.pool.current_num_threads();
        let cpu = self.cpu.clone();
        let version = VERSION.to_owned();
        let open_s = start.elapsed().as_secs_f64();
        let key = Key { adapter, driver, kernels, cpu, isa, threads, version };
        state.device = Device::Open;
        state.drop_unless_of(&key);
        let classes = state.figures.take().map(|kept| kept.classes).unwrap_or_default();
        state.figures = Some(Calibration { key, link, open_s, classes });
    }

    /// Measures a class. Others compute it on the CPU meanwhile.
    fn measure(&self, both: Both<'_>, class: Class) {
        let link = {
            let mut state = self.state();
            let link = state.figures.as_ref().map(|figures| figures.link);
            let (Some(link), true) = (link, state.measuring.insert(class)) else { return };
            link
        };
        let measured = measure::measure(both, &link, class);
        let mut state = self.state();
        state.measuring.remove(&class);
        match measured {
            Ok(rates) => {
                state.warm.insert(class);
                state.has_news = true;
                if let Some(figures) = &mut state.figures {
                    figures.classes.insert(class, rates);
                }
            }
            Err(reason) => _ = state.failed.insert(class, reason),
        }
        drop(state);
        self.hand_on();
    }

    fn hand_on(&self) {
        let mut state = self.state();
        let figures = if std::mem::take(&mut state.has_news) { state.figures.clone() } else { None };
        drop(state);
        if let (Some(keep), Some(figures)) = (&self.on_figures, figures) {
            keep(&figures);
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    /// Drops figures of an earlier process that were made elsewhere, and remembers why.
    fn drop_unless_of(&mut self, key: &Key) {
        let difference = self.figures.as_ref().and_then(|earlier| key.difference(&earlier.key));
        if let Some(part) = difference {
            self.remark = Some(format!("the cached calibration is for another {part}"));
            self.figures = None;
        }
    }

    /// Counts a long call in advance if its class has no figures, because it may be the only call of the program.
    fn foresee(&mut self, work: &Work, threads: usize) {
        let least = crate::accelerator::seconds(work.cpu / FASTEST_RATE / threads as f64);
        if least >= OPENING
            && self.figures.as_ref().is_none_or(|figures| !figures.classes.contains_key(&work.class))
        {
            *self.missed.entry(work.class).or_default() += OPENING;
        }
    }

    /// Whether this process has seen the device at a class, or that it cannot be.
    fn is_settled(&self, class: Class) -> bool {
        self.warm.contains(&class) || self.failed.contains_key(&class)
    }

    /// What opening and compiling still have to be worth.
    fn cold(&self, figures: &Calibration, class: Class) -> Duration {
        if self.warm.contains(&class) {
            return Duration::ZERO;
        }
        let compile = figures.classes.get(&class).map_or(0.0, |rates| rates.compile_s);
        let open = if self.device == Device::Open { 0.0 } else { figures.open_s };
        let missed = self.missed.get(&class).copied().unwrap_or_default();
        crate::accelerator::seconds(open + compile).saturating_sub(missed)
    }

    fn step(&self, work: &Work) -> Step {
        let class = work.class;
        let cpu = |reason| Step::Decided(Decision { who: Err(reason), choice: None });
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
                let who = if choice.on_gpu { Ok(()) } else { Err(Fallback::Slower) };
                Step::Decided(Decision { who, choice: Some(choice) })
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
        self.hand_on();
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
