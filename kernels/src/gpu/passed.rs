//! Which known-answer tests of `first_use.rs` a device has passed.

use std::sync::atomic::{AtomicBool, Ordering::Acquire, Ordering::Release};

use super::fault::Fault;

/// Which operations have passed.
#[derive(Debug, Default)]
pub(super) struct FirstUse {
    pub(super) search: Once,
    pub(super) kmeans: Once,
    pub(super) nearest: Once,
    pub(super) int8: Once,
    pub(super) jaccard_pairs: Once,
    pub(super) cosine_pairs: Once,
    pub(super) dense_pairs: Once,
}

/// Whether one operation has passed.
#[derive(Debug, Default)]
pub(super) struct Once(AtomicBool);

impl Once {
    /// Makes the test unless it has been passed before.
    pub(super) fn pass(&self, test: impl FnOnce() -> Result<bool, Fault>) -> Result<(), Fault> {
        if !self.0.load(Acquire) {
            test()?.then_some(()).ok_or(Fault::Mismatch("a known answer"))?;
            self.0.store(true, Release);
        }
        Ok(())
    }
}
