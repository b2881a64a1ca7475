//! Which known-answer tests of `checks/first_use.rs` a device has passed.

use std::sync::atomic::{AtomicBool, Ordering::Acquire, Ordering::Release};

use super::fault::Fault;

/// Which operations have passed.
#[derive(Debug, Default)]
pub(in crate::gpu) struct FirstUse {
    pub(in crate::gpu) search: SelfTest,
    pub(in crate::gpu) kmeans: SelfTest,
    pub(in crate::gpu) nearest: SelfTest,
    pub(in crate::gpu) int8: SelfTest,
    pub(in crate::gpu) jaccard_pairs: SelfTest,
    pub(in crate::gpu) cosine_pairs: SelfTest,
    pub(in crate::gpu) dense_pairs: SelfTest,
    pub(in crate::gpu) pairs_by_magnitude: SelfTest,
}

/// Whether one operation has passed.
#[derive(Debug, Default)]
pub(in crate::gpu) struct SelfTest(AtomicBool);

impl SelfTest {
    /// Runs the test unless it has passed before.
    pub(in crate::gpu) fn pass(&self, test: impl FnOnce() -> Result<bool, Fault>) -> Result<(), Fault> {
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
