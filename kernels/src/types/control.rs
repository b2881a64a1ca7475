//! Cancellation and progress: the caller holds a [`Control`], and a call's loops read it through a [`Cancellation`].

use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::{KernelError, MemoryBudget};

/// Cancels long calls and reads their progress, from any thread. Clones share one state.
///
/// Attach it with [`Kernels::with_control`](crate::Kernels::with_control).
///
/// ```
/// use tensor_kernels::{Control, DenseView, KernelError, Kernels, Metric, Wanted};
/// let control = Control::new();
/// let kernels = Kernels::detect()?.with_control(&control);
/// let rows = DenseView::new(&[1.0, 0.0, 0.6, 0.8], 2, 2)?;
/// control.cancel(); // usually from another thread
/// assert_eq!(kernels.search(rows, rows, Metric::Cosine, Wanted::Top(1)), Err(KernelError::Cancelled));
/// # Ok::<(), KernelError>(())
/// ```
#[derive(Debug, Clone)]
pub struct Control {
    state: Arc<State>,
    /// The fraction at which the work under this control is complete: 1, or less for a [part](Self::part).
    end: f64,
}

#[derive(Debug, Default)]
struct State {
    cancelled: AtomicBool,
    done: AtomicU64,
    total: AtomicU64,
    /// Locked by readers and between stages. The loops only add to `done`.
    stage: Mutex<Stage>,
    /// The fraction at which each phase with any work began.
    #[cfg(test)]
    phase_starts: Mutex<Vec<f64>>,
}

/// Some units of work, over which the fraction rises evenly. Each stage starts at the fraction that the last one
/// reached, so the fraction never decreases.
#[derive(Debug, Clone, Copy, Default)]
struct Stage {
    start: f64,
    end: f64,
    /// The units that were done before it, and its own.
    first_unit: u64,
    units: u64,
}

impl Stage {
    fn fraction_at(self, done: u64) -> f64 {
        let share = done.saturating_sub(self.first_unit).min(self.units) as f64 / self.units.max(1) as f64;
        (self.start + share * (self.end - self.start)).min(self.end)
    }
}

/// The progress of a call. The unit of work depends on the operation, so show the [`fraction`](Self::fraction).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[non_exhaustive]
pub struct Progress {
    /// Work finished; at most `total`.
    pub done: u64,
    /// Work in all; 0 until a call has counted it.
    pub total: u64,
}

impl Progress {
    /// `done / total`, or 0 while the total is unknown.
    #[must_use]
    pub fn fraction(self) -> f64 {
        self.done as f64 / self.total.max(1) as f64
    }
}

impl Default for Control {
    fn default() -> Self {
        Self { state: Arc::default(), end: 1.0 }
    }
}

impl Control {
    /// A control that is not cancelled.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Makes running and later calls return [`KernelError::Cancelled`]. It cannot be undone: use a new control for
    /// new work. It only stores a flag, so a signal handler may call it.
    pub fn cancel(&self) {
        self.state.cancelled.store(true, Relaxed);
    }

    /// Whether [`cancel`](Self::cancel) was called.
    #[must_use]
    pub fn is_cancelled(&self) -> bool {
        self.state.cancelled.load(Relaxed)
    }

    /// The progress of the latest call. Each call, and each phase of some calls, starts again from 0, so concurrent
    /// calls need a control each. For a progress bar, use [`fraction`](Self::fraction).
    #[must_use]
    pub fn progress(&self) -> Progress {
        let total = self.state.total.load(Relaxed);
        Progress { done: self.state.done.load(Relaxed).min(total), total }
    }

    /// How much of the whole work is done, from 0 to 1. It never decreases, and is 1 once a call has succeeded. For
    /// work of several calls, give each a [`part`](Self::part).
    #[must_use]
    pub fn fraction(&self) -> f64 {
        self.fraction_in(&self.stage())
    }

    /// A control for the next step, which takes this `share` of the work that this control has left. Both are
    /// cancelled together, and both report the fraction of the whole work.
    ///
    /// ```
    /// use tensor_kernels::{Control, DenseView, Kernels, Metric, Wanted};
    /// let kernels = Kernels::detect()?;
    /// let rows = DenseView::new(&[1.0, 0.0, 0.6, 0.8], 2, 2)?;
    /// let control = Control::new();
    /// kernels.with_control(&control.part(0.25)).search(rows, rows, Metric::Cosine, Wanted::Top(1))?;
    /// assert_eq!(control.fraction(), 0.25);
    /// kernels.with_control(&control).search(rows, rows, Metric::L2, Wanted::Top(1))?;
    /// assert_eq!(control.fraction(), 1.0);
    /// # Ok::<(), tensor_kernels::KernelError>(())
    /// ```
    #[must_use]
    pub fn part(&self, share: f64) -> Self {
        let start = self.fraction();
        let end = if share >= 1.0 { self.end } else { start + share.max(0.0) * (self.end - start) };
        Self { state: Arc::clone(&self.state), end: end.min(self.end) }
    }

    /// Starts a phase of `total` units, which takes all that this control has left.
    #[doc(hidden)]
    pub fn begin(&self, total: u64) {
        let mut stage = self.stage();
        let start = self.fraction_in(&stage);
        *stage = Stage { start, end: self.end.max(start), first_unit: 0, units: total };
        self.state.done.store(0, Relaxed);
        self.state.total.store(total, Relaxed);

        #[cfg(test)]
        self.state.phase_starts.lock().unwrap().extend((total > 0).then_some(start));
    }

    /// Counts finished units. All threads write one counter, so call it for a task, not for a pair.
    #[doc(hidden)]
    #[inline]
    pub fn advance(&self, units: u64) {
        self.state.done.fetch_add(units, Relaxed);
    }

    /// Marks the work under this control as complete.
    #[doc(hidden)]
    pub fn finish(&self) {
        let mut stage = self.stage();
        let end = self.end.max(self.fraction_in(&stage));
        *stage = Stage { start: end, end, first_unit: 0, units: 0 };
        let total = self.state.total.fetch_max(1, Relaxed).max(1);
        self.state.done.store(total, Relaxed);
    }

    /// Lets the next `units` of the current phase take all that this control has left.
    fn begin_stage(&self, units: u64) {
        let mut stage = self.stage();
        let first_unit = self.state.done.load(Relaxed);
        let start = stage.fraction_at(first_unit);
        *stage = Stage { start, end: self.end.max(start), first_unit, units };
    }

    fn stage(&self) -> MutexGuard<'_, Stage> {
        self.state.stage.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn fraction_in(&self, stage: &MutexGuard<'_, Stage>) -> f64 {
        stage.fraction_at(self.state.done.load(Relaxed))
    }

    #[cfg(test)]
    pub(crate) fn phase_starts(&self) -> Vec<f64> {
        self.state.phase_starts.lock().unwrap().clone()
    }
}

/// A call's view of its control and of its memory budget. The default has neither.
///
/// A loop that sees [`is_cancelled`](Self::is_cancelled) skips its remaining work and returns anything. The flag is
/// never cleared, so the check after the call discards that result. Nothing partial may be cached.
#[derive(Debug, Clone, Default)]
pub struct Cancellation {
    control: Option<Control>,
    reports_progress: bool,
    pub(crate) budget: MemoryBudget,
}

impl Cancellation {
    /// For work that must run to its end, or that is a part of a call and must not restart its progress.
    pub(crate) const NONE: &Self =
        &Self { control: None, reports_progress: false, budget: MemoryBudget::NONE };

    pub(crate) fn of(control: &Control) -> Self {
        Self { control: Some(control.clone()), reports_progress: true, budget: MemoryBudget::NONE }
    }

    /// For the next step of a call, which takes this `share` of the progress that is left.
    pub(crate) fn part(&self, share: f64) -> Self {
        Self { control: self.control().map(|control| control.part(share)), ..*self }
    }

    /// For a long part of a call, which can be cancelled but must not restart the call's progress.
    pub(crate) fn without_progress(&self) -> Self {
        Self { reports_progress: false, ..self.clone() }
    }

    /// The control to which progress is reported.
    #[inline]
    fn watcher(&self) -> Option<&Control> {
        self.control().filter(|_| self.reports_progress)
    }

    pub(crate) const fn control(&self) -> Option<&Control> {
        self.control.as_ref()
    }

    /// One relaxed load. Ask at least every few milliseconds of work.
    #[inline]
    #[must_use]
    pub fn is_cancelled(&self) -> bool {
        self.control.as_ref().is_some_and(Control::is_cancelled)
    }

    pub(crate) fn check(&self) -> Result<(), KernelError> {
        if self.is_cancelled() { Err(KernelError::Cancelled) } else { Ok(()) }
    }

    /// [`Control::begin`]. If another phase follows, begin this one on a [`part`](Self::part).
    pub(crate) fn begin(&self, total: u64) {
        if let Some(control) = self.watcher() {
            control.begin(total);
        }
    }

    /// For a phase whose units do not take equally long: the next `units` take this `share` of the progress that is
    /// left.
    pub(crate) fn begin_stage(&self, share: f64, units: u64) {
        if let Some(control) = self.watcher() {
            control.part(share).begin_stage(units);
        }
    }

    /// [`Control::advance`].
    #[inline]
    pub(crate) fn advance(&self, units: u64) {
        if let Some(control) = self.watcher() {
            control.advance(units);
        }
    }

    /// `0..rows` for a loop on one thread: reports each row as progress, and ends early if the call is cancelled.
    pub(crate) fn rows(&self, rows: usize) -> impl Iterator<Item = usize> {
        self.begin(rows as u64);
        (0..rows).take_while(move |&row| {
            self.advance(u64::from(row > 0));
            !self.is_cancelled()
        })
    }

    /// Ends a call: its work is complete unless it was cancelled.
    pub(crate) fn finish(&self) -> Result<(), KernelError> {
        self.check()?;
        if let Some(control) = self.watcher() {
            control.finish();
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_part_takes_its_share_of_what_is_left() {
        let control = Control::new();
        control.part(0.5).finish();

        let second = control.part(0.5);
        second.part(0.5).begin(10);
        second.advance(5);
        assert_eq!(control.fraction(), 0.5625);

        // The unfinished half of that phase falls to the next.
        second.begin(3);
        second.advance(1);
        assert_eq!(control.fraction(), 0.625);
        second.advance(100);
        assert_eq!((control.fraction(), control.progress().fraction()), (0.75, 1.0));
    }

    #[test]
    fn no_share_and_no_earlier_part_lowers_the_fraction() {
        let control = Control::new();
        let early = control.part(0.25);
        control.part(0.5).finish();
        for part in [early.part(0.5), early, control.part(-1.0), control.part(f64::NAN)] {
            part.begin(1);
            part.advance(1);
            assert_eq!(control.fraction(), 0.5);
            part.finish();
            assert_eq!(control.fraction(), 0.5);
        }
        control.part(f64::INFINITY).finish();
        assert_eq!(control.fraction(), 1.0);
    }

    #[test]
    fn a_stage_changes_the_fraction_and_not_the_progress() {
        let control = Control::new();
        let cancellation = Cancellation::of(&control);
        cancellation.begin(100);
        cancellation.begin_stage(0.5, 10);
        cancellation.advance(10);
        assert_eq!((control.fraction(), control.progress().fraction()), (0.5, 0.1));
    }
}
