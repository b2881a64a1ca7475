//! Progress, warnings and cancellation. All phases move one position through the corpus's bytes.

use std::ops::Range;
use std::sync::{Mutex, PoisonError};

use super::sets::{BudgetWarning, SetObserver};
use super::{Corpus, CorpusError};

/// The usual share of each phase in the time of the whole job.
pub(super) const HASHING: Range<f64> = 0.0..0.55;
pub(super) const COMPARING: Range<f64> = HASHING.end..0.75;
pub(super) const WRITING: Range<f64> = COMPARING.end..1.0;
/// For a phase that is the whole job.
pub(super) const WHOLE: Range<f64> = 0.0..1.0;
/// For a phase that does not move the position.
pub(super) const UNREPORTED: Range<f64> = 0.0..0.0;

/// Watches a job. Any thread may call it.
pub trait Observer: Sync {
    /// It is asked often, and must stay true once it is.
    fn is_cancelled(&self) -> bool;

    /// The position of the whole job, which rises to [`Corpus::bytes`].
    fn progress(&self, bytes: u64);

    fn warn(&self, warning: BudgetWarning);
}

/// Reports the progress of one phase as a part of the whole.
pub(super) struct Phase<'a> {
    observer: &'a dyn Observer,
    share: Range<f64>,
    total_bytes: u64,
    /// Locked during a report, so that reports arrive in order.
    done_bytes: Mutex<u64>,
}

impl<'a> Phase<'a> {
    pub(super) fn new(corpus: &Corpus, share: Range<f64>, observer: &'a dyn Observer) -> Self {
        Self { observer, share, total_bytes: corpus.bytes(), done_bytes: Mutex::new(0) }
    }

    pub(super) fn check_cancelled(&self) -> Result<(), CorpusError> {
        if self.is_cancelled() { Err(CorpusError::Cancelled) } else { Ok(()) }
    }

    pub(super) fn advance(&self, bytes: u64) {
        self.report(|done| done + bytes);
    }

    fn report(&self, update: impl FnOnce(u64) -> u64) {
        let mut done = self.done_bytes.lock().unwrap_or_else(PoisonError::into_inner);
        let updated = update(*done).min(self.total_bytes);
        if updated <= *done || self.share.is_empty() {
            return;
        }

        *done = updated;
        let left = self.total_bytes - updated;
        self.observer.progress((self.share.start * left as f64 + self.share.end * updated as f64) as u64);
    }
}

impl SetObserver for Phase<'_> {
    fn is_cancelled(&self) -> bool {
        self.observer.is_cancelled()
    }

    fn progress(&self, fraction: f64) {
        self.report(|_| (fraction * self.total_bytes as f64) as u64);
    }

    fn warn(&self, warning: BudgetWarning) {
        self.observer.warn(warning);
    }
}
