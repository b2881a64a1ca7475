//! Progress bars on stderr, shown only on a terminal.

use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use indicatif::{ProgressBar, ProgressDrawTarget, ProgressState, ProgressStyle, WeakProgressBar};
use tensor_kernels::Control;

use crate::config::Config;

/// The latest visible bar.
static VISIBLE: Mutex<Option<WeakProgressBar>> = Mutex::new(None);

/// Hides the bar while `print` writes a line to stderr, from any thread.
pub(crate) fn suspend(print: impl FnOnce()) {
    let bar =
        VISIBLE.lock().unwrap_or_else(PoisonError::into_inner).as_ref().and_then(WeakProgressBar::upgrade);
    match bar {
        Some(bar) => bar.suspend(print),
        None => print(),
    }
}

/// A bar for `total` steps of something; invisible off a terminal and with `-q`.
#[derive(Debug)]
pub struct Progress(ProgressBar);

impl Progress {
    /// Starts a bar that says what is being done.
    #[must_use]
    pub fn new(config: &Config, what: &'static str, total: usize) -> Self {
        Self::start(config, what, Some(total as u64), "{msg:<9} {bar:40} {pos}/{len}  {elapsed}, {eta} left")
    }

    /// Starts a bar for work on `total` bytes.
    pub(crate) fn of_bytes(config: &Config, what: &'static str, total: u64) -> Self {
        Self::start(
            config,
            what,
            Some(total),
            "{msg:<9} {bar:24} {bytes}/{total_bytes}  {elapsed}, {eta} left",
        )
    }

    /// Starts a spinner, for work whose length is not known.
    pub fn spinner(config: &Config, what: &'static str) -> Self {
        Self::start(config, what, None, "{msg:<9} {spinner} {elapsed}")
    }

    /// Starts a spinner with the percentage that the kernel call under `control` has done.
    pub fn of_kernel(config: &Config, what: &'static str, control: &Control) -> Self {
        let control = control.clone();
        Self::of_fraction(config, what, move || control.progress().fraction())
    }

    fn of_fraction(
        config: &Config,
        what: &'static str,
        fraction: impl Fn() -> f64 + Clone + Send + Sync + 'static,
    ) -> Self {
        let done = move |_: &ProgressState, out: &mut dyn fmt::Write| {
            // It writes to a string.
            let _ = write!(out, "{:.0} %", 100.0 * fraction());
        };
        let progress = Self::start(config, what, None, "{msg:<9} {spinner} {done}  {elapsed}");
        progress.0.set_style(progress.0.style().with_key("done", done));
        progress
    }

    /// A bar that is never shown.
    pub fn hidden() -> Self {
        Self(ProgressBar::hidden())
    }

    fn start(config: &Config, what: &'static str, total: Option<u64>, template: &str) -> Self {
        let bar = if config.verbosity < 0 {
            ProgressBar::hidden()
        } else {
            // The target hides itself if stderr is not a terminal.
            ProgressBar::with_draw_target(total, ProgressDrawTarget::stderr())
        };
        if let Ok(style) = ProgressStyle::with_template(template) {
            bar.set_style(style);
        }
        bar.set_message(what);
        // This starts a thread, which panics under a tight memory limit.
        if !bar.is_hidden() {
            bar.enable_steady_tick(Duration::from_millis(200));
            *VISIBLE.lock().unwrap_or_else(PoisonError::into_inner) = Some(bar.downgrade());
        }
        Self(bar)
    }

    /// One step is done.
    pub fn step(&self) {
        self.0.inc(1);
    }

    /// So many steps or bytes are done in all.
    pub(crate) fn set_position(&self, position: u64) {
        self.0.set_position(position);
    }

    /// Several steps are done.
    pub fn advance(&self, steps: usize) {
        self.0.inc(steps as u64);
    }
}

impl Drop for Progress {
    /// Leaves no trace of the bar, whether the work succeeded or not.
    fn drop(&mut self) {
        self.0.finish_and_clear();
    }
}

/// One percentage for several passes, each of which counts its own progress from zero.
pub(crate) struct Passes {
    state: Arc<Mutex<PassState>>,
    _bar: Progress,
}

#[derive(Default)]
struct PassState {
    /// The shares of the passes that have ended.
    finished: f64,
    /// The share of the current pass.
    share: f64,
    /// How much of the current pass is done.
    fraction: Option<Box<dyn Fn() -> f64 + Send>>,
    /// The most that was shown, since a kernel may count again for its next stage.
    shown: f64,
}

impl PassState {
    fn begin(&mut self, share: f64) {
        self.finished += self.share;
        self.share = share;
        self.fraction = None;
    }

    fn done(&mut self) -> f64 {
        let fraction = self.fraction.as_ref().map_or(0.0, |fraction| fraction());
        self.shown = self.shown.max(self.finished + self.share * fraction);
        self.shown
    }
}

impl Passes {
    /// Starts the display. The shares of all passes add up to `total`.
    pub(crate) fn new(config: &Config, what: &'static str, total: f64) -> Self {
        let state = Arc::default();
        let shared = Arc::clone(&state);
        Self { state, _bar: Progress::of_fraction(config, what, move || lock(&shared).done() / total) }
    }

    /// Ends the current pass, and begins one with this share of the work.
    pub(crate) fn begin(&self, share: f64) {
        lock(&self.state).begin(share);
    }

    /// The current pass is the kernel call under `control`.
    pub(crate) fn follow_kernel(&self, control: &Control) {
        let control = control.clone();
        lock(&self.state).fraction = Some(Box::new(move || control.progress().fraction()));
    }

    /// The current pass has so many steps, which the caller counts on the returned, hidden bar.
    pub(crate) fn follow_steps(&self, steps: usize) -> Progress {
        let counter = Progress::hidden();
        let bar = counter.0.clone();
        lock(&self.state).fraction = Some(Box::new(move || bar.position() as f64 / steps.max(1) as f64));
        counter
    }
}

fn lock(state: &Mutex<PassState>) -> MutexGuard<'_, PassState> {
    state.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passes_add_up_and_never_go_back() {
        let passes = Passes { state: Arc::default(), _bar: Progress::hidden() };
        let percent = || (100.0 * lock(&passes.state).done()) as u32;

        passes.begin(0.25);
        passes.begin(0.5);
        assert_eq!(percent(), 25);

        let steps = passes.follow_steps(10);
        steps.advance(5);
        assert_eq!(percent(), 50);
        steps.set_position(0);
        assert_eq!(percent(), 50);

        passes.begin(0.25);
        assert_eq!(percent(), 75);
    }
}
