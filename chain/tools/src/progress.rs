//! Progress bars on stderr, shown only on a terminal.

use std::fmt;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use indicatif::{
    HumanDuration, ProgressBar, ProgressDrawTarget, ProgressState, ProgressStyle, WeakProgressBar,
};
use tensor_kernels::Control;

use crate::config::Config;

/// The width of the bar of a fraction, in characters.
const BAR_CELLS: usize = 24;
/// Before this fraction is done, the pace says little about the time that is left.
const MIN_FRACTION_FOR_TIME: f64 = 0.01;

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

    /// Shows the fraction of the work under `control`, and the time that is left.
    pub fn of_control(config: &Config, what: &'static str, control: &Control) -> Self {
        Self::following(config, what, control, "{msg:<9} {fraction}  {elapsed}{time_left}")
    }

    /// As [`of_control`](Self::of_control), for work that may end at any fraction.
    pub(crate) fn without_time_left(config: &Config, what: &'static str, control: &Control) -> Self {
        Self::following(config, what, control, "{msg:<9} {fraction}  {elapsed}")
    }

    fn following(config: &Config, what: &'static str, control: &Control, template: &str) -> Self {
        let key = |describe: fn(f64, Duration) -> String| {
            let control = control.clone();
            move |state: &ProgressState, out: &mut dyn fmt::Write| {
                // It writes to a string.
                let _ = out.write_str(&describe(control.fraction(), state.elapsed()));
            }
        };
        let progress = Self::start(config, what, None, template);
        let style = progress.0.style().with_key("fraction", key(|fraction, _| bar_with_percentage(fraction)));
        progress.0.set_style(style.with_key("time_left", key(time_left)));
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

fn bar_with_percentage(fraction: f64) -> String {
    let filled = "█".repeat((fraction * BAR_CELLS as f64) as usize);
    format!("{filled:░<BAR_CELLS$} {:.0} %", (100.0 * fraction).floor())
}

/// A clause that follows the elapsed time; empty while nothing can be said.
fn time_left(fraction: f64, elapsed: Duration) -> String {
    if fraction < MIN_FRACTION_FOR_TIME {
        return String::new();
    }
    format!(", {:#} left", HumanDuration(elapsed.mul_f64((1.0 - fraction) / fraction)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fraction_is_shown_with_the_time_that_is_left() {
        assert_eq!(bar_with_percentage(0.259), format!("{}{} 25 %", "█".repeat(6), "░".repeat(18)));
        assert_eq!(time_left(0.25, Duration::from_secs(10)), ", 30s left");
        assert_eq!(time_left(0.0, Duration::from_secs(10)), "");
    }
}
