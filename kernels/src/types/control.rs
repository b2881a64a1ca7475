//! Cancellation and progress: the caller holds a [`Control`], and a call's loops read it through a [`Cancellation`].

use std::cell::Cell;
use std::sync::Arc;
use std::sync::atomic::Ordering::{Acquire, Relaxed, Release};
use std::sync::atomic::{AtomicBool, AtomicU64};

use super::KernelError;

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
#[derive(Debug, Clone, Default)]
pub struct Control(Arc<State>);

#[derive(Debug, Default)]
struct State {
    cancelled: AtomicBool,
    done: AtomicU64,
    total: AtomicU64,
    /// The totals of all phases before the current one.
    earlier: AtomicU64,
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

impl Control {
    /// A control that is not cancelled.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Makes running and later calls return [`KernelError::Cancelled`]. It cannot be undone: use a new control for
    /// new work. It only stores a flag, so a signal handler may call it.
    pub fn cancel(&self) {
        self.0.cancelled.store(true, Relaxed);
    }

    /// Whether [`cancel`](Self::cancel) was called.
    #[must_use]
    pub fn is_cancelled(&self) -> bool {
        self.0.cancelled.load(Relaxed)
    }

    /// The progress of the latest call. Each call starts again from 0, so concurrent calls need a control each.
    #[must_use]
    pub fn progress(&self) -> Progress {
        let total = self.0.total.load(Relaxed);
        Progress { done: self.0.done.load(Relaxed).min(total), total }
    }

    /// The sum of the totals before the latest restart of the [`progress`](Self::progress), which each call and each of
    /// its phases makes. It wraps around. Read it before the progress, so that no phase counts twice.
    #[doc(hidden)]
    #[must_use]
    pub fn earlier_work(&self) -> u64 {
        self.0.earlier.load(Acquire)
    }
}

/// A call's view of its control, if it has one. The default has none.
///
/// A loop that sees [`is_cancelled`](Self::is_cancelled) skips its remaining work and returns anything. The flag is
/// never cleared, so the [`check`](Self::check) after the call discards that result. Nothing partial may be cached.
#[derive(Debug, Clone, Default)]
pub(crate) struct Cancellation {
    control: Option<Control>,
    reports_progress: bool,
}

thread_local! {
    static LENT: Cell<Cancellation> = const { Cell::new(Cancellation { control: None, reports_progress: false }) };
}

impl Cancellation {
    /// For work that must run to its end, or that is a part of a call and must not restart its progress.
    pub(crate) const NONE: &Self = &Self { control: None, reports_progress: false };

    pub(crate) fn of(control: &Control) -> Self {
        Self { control: Some(control.clone()), reports_progress: true }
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
    pub(crate) fn is_cancelled(&self) -> bool {
        self.control.as_ref().is_some_and(Control::is_cancelled)
    }

    pub(crate) fn check(&self) -> Result<(), KernelError> {
        if self.is_cancelled() { Err(KernelError::Cancelled) } else { Ok(()) }
    }

    /// Restarts the progress at 0 of `total` units.
    pub(crate) fn begin(&self, total: u64) {
        if let Some(Control(state)) = self.watcher() {
            state.done.store(0, Relaxed);
            let ended = state.total.swap(total, Relaxed);
            state.earlier.fetch_add(ended, Release);
        }
    }

    /// Counts finished units. All threads write one counter, so call it for a task, not for a pair.
    #[inline]
    pub(crate) fn advance(&self, units: u64) {
        if let Some(Control(state)) = self.watcher() {
            state.done.fetch_add(units, Relaxed);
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
        if let Some(Control(state)) = self.watcher() {
            let total = state.total.fetch_max(1, Relaxed).max(1);
            state.done.store(total, Relaxed);
        }
        Ok(())
    }

    /// Passes it to a method of a custom [`Backend`](crate::Backend) or of an accelerator, which has no
    /// parameter for it, until the result is dropped.
    ///
    /// The method must [`claim`](Self::claim) it before it starts parallel work: a waiting pool thread runs the jobs of
    /// other calls, and they must not find it.
    #[must_use]
    pub(crate) fn lend(&self) -> Option<impl Drop> {
        /// Takes the cancellation back from a backend that did not claim it, even one that panics.
        struct Loan;
        impl Drop for Loan {
            fn drop(&mut self) {
                LENT.take();
            }
        }

        if self.control.is_some() {
            LENT.set(self.clone());
            Some(Loan)
        } else {
            None
        }
    }

    /// The one that was [lent](Self::lend) to this call, or one that is never cancelled.
    pub(crate) fn claim() -> Self {
        LENT.take()
    }
}
