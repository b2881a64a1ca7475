//! Progress bars on stderr, shown only on a terminal.

use std::fmt;
use std::sync::{Mutex, PoisonError};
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

    /// Starts a spinner, for work whose length is not known.
    pub fn spinner(config: &Config, what: &'static str) -> Self {
        Self::start(config, what, None, "{msg:<9} {spinner} {elapsed}")
    }

    /// Starts a spinner with the percentage that the kernel call under `control` has done.
    pub fn of_kernel(config: &Config, what: &'static str, control: &Control) -> Self {
        let control = control.clone();
        let done = move |_: &ProgressState, out: &mut dyn fmt::Write| {
            // It writes to a string.
            let _ = write!(out, "{:.0} %", 100.0 * control.progress().fraction());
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
