//! A semaphore that limits the memory of all workers that handle long rows at the same time.

use std::sync::{Condvar, Mutex, PoisonError};

use super::limits::Limits;

/// The most that a column takes in a worker's buffers: in two sets, and in the hash table of one.
const BYTES_PER_COLUMN: usize = 32;

/// All sizes are in columns.
pub(super) struct LongRows {
    ordinary_size: usize,
    capacity: usize,
    in_use: Mutex<usize>,
    released: Condvar,
}

/// Its holder frees the row's buffers before dropping it, and waits for no other thread meanwhile.
pub(super) struct Permit<'a> {
    rows: &'a LongRows,
    size: usize,
}

impl LongRows {
    pub(super) fn new(limits: &Limits) -> Self {
        let capacity = limits.row_bytes / BYTES_PER_COLUMN;
        Self {
            ordinary_size: capacity / limits.workers,
            capacity,
            in_use: Mutex::new(0),
            released: Condvar::new(),
        }
    }

    /// Waits until a long row fits, or is the only one. An ordinary row needs no permit.
    pub(super) fn admit(&self, size: u32) -> Option<Permit<'_>> {
        let size = size as usize;
        if size <= self.ordinary_size {
            return None;
        }

        let mut in_use = self.in_use.lock().unwrap_or_else(PoisonError::into_inner);
        while *in_use > 0 && *in_use + size > self.capacity {
            in_use = self.released.wait(in_use).unwrap_or_else(PoisonError::into_inner);
        }
        *in_use += size;
        Some(Permit { rows: self, size })
    }
}

impl Drop for Permit<'_> {
    fn drop(&mut self) {
        *self.rows.in_use.lock().unwrap_or_else(PoisonError::into_inner) -= self.size;
        self.rows.released.notify_all();
    }
}
