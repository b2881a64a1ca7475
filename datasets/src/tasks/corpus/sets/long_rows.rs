//! A few buffers that all workers share for long rows, so that no worker's own buffers outgrow its part of the budget.
//!
//! Freeing a worker's buffers after a long row would not do, because allocators keep such memory for its thread.

use std::sync::{Mutex, MutexGuard, PoisonError};

use super::limits::Limits;

/// So many long rows can be handled at once, and one more of any length.
const SHARED_BUFFERS: usize = 4;

pub(super) struct LongRows<B> {
    /// The most columns for a worker's own buffers.
    own_size: usize,
    /// The most columns for one of the `shared` buffers.
    shared_size: usize,
    shared: [Mutex<B>; SHARED_BUFFERS],
    unlimited: Mutex<B>,
}

impl<B: Default> LongRows<B> {
    pub(super) fn new(limits: &Limits, bytes_per_column: usize) -> Self {
        let columns = limits.row_bytes / bytes_per_column;
        Self {
            own_size: columns / limits.workers,
            shared_size: columns / SHARED_BUFFERS,
            shared: Default::default(),
            unlimited: Mutex::default(),
        }
    }

    /// Waits for buffers, unless the row fits the worker's own. Their holder must not wait for another thread.
    #[inline]
    pub(super) fn borrow_for(&self, size: u32) -> Option<MutexGuard<'_, B>> {
        let size = size as usize;
        if size <= self.own_size {
            return None;
        }
        if size > self.shared_size {
            return Some(self.unlimited.lock().unwrap_or_else(PoisonError::into_inner));
        }

        if let Some(free) = self.shared.iter().find_map(|buffers| buffers.try_lock().ok()) {
            return Some(free);
        }
        let queue = rayon::current_thread_index().unwrap_or(0) % SHARED_BUFFERS;
        Some(self.shared[queue].lock().unwrap_or_else(PoisonError::into_inner))
    }
}
