//! Which known-answer tests of `first_use.rs` a device has passed.

use std::sync::atomic::{AtomicBool, Ordering::Acquire, Ordering::Release};

use super::fault::Fault;

/// Which operations have passed.
#[derive(Debug, Default)]
pub(super) struct FirstUse {
    pub(super) search: SelfTest,
    pub(super) kmeans: SelfTest,
    pub(super) nearest: SelfTest,
    pub(super) int8: SelfTest,
    pub(super) jaccard_pairs: SelfTest,
    pub(super) cosine_pairs: SelfTest,
    pub(super) dense_pairs: SelfTest,
}

/// Whether one operation has passed.
#[derive(Debug, Default)]
pub(super) struct SelfTest(AtomicBool);

impl SelfTest {
    /// Runs the test unless it has passed before.
    pub(super) fn pass(&self, test: impl FnOnce() -> Result<bool, Fault>) -> Result<(), Fault> {
        if self.0.load(Acquire) {
            return Ok(());
        }
        if !test()? {
            return Err(Fault::Mismatch("a known answer"));
        }
        self.0.store(true, Release);
        Ok(())
    }
}
