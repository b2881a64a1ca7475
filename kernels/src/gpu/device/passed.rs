//! Which known-answer tests of `checks/first_use.rs` a device has passed.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering::Acquire, Ordering::Release};

use tensor_shaders::{Entry, Shader};

use super::fault::Fault;

/// Which operations have passed.
#[derive(Debug, Default)]
pub(in crate::gpu) struct FirstUse {
    pub(in crate::gpu) tile: OnceLock<Tile>,
    pub(in crate::gpu) kmeans: SelfTest,
    pub(in crate::gpu) int8: SelfTest,
    pub(in crate::gpu) jaccard_pairs: SelfTest,
    pub(in crate::gpu) cosine_pairs: SelfTest,
}

/// A way to multiply rows of float16 that has passed its tests.
#[derive(Debug, Clone, Copy)]
pub(in crate::gpu) struct Tile {
    pub(in crate::gpu) shader: &'static Shader,
    pub(in crate::gpu) entry: Entry,
    /// Multiply-adds in a second, and in one submission.
    pub(in crate::gpu) rate: f64,
    pub(in crate::gpu) submission_products: u64,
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
