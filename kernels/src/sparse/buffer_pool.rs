//! Buffers that threads borrow and give back.

use std::sync::{Mutex, PoisonError};

/// Idle buffers, kept so that a call does not pay for clearing them.
pub(super) struct BufferPool<B>(Mutex<Vec<B>>);

impl<B> Default for BufferPool<B> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<B> BufferPool<B> {
    /// Lends one, which `work` must leave ready for the next use.
    pub(super) fn lend<T>(&self, new: impl FnOnce() -> B, work: impl FnOnce(&mut B) -> T) -> T {
        let idle = || self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let reused = idle().pop();
        let mut buffer = reused.unwrap_or_else(new);
        let result = work(&mut buffer);
        idle().push(buffer);
        result
    }
}
