//! A pool of device buffers with a memory limit.

use std::ops::Deref;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::{mem, process};

use super::Gpu;
use super::fault::Fault;

/// The least size of a buffer; sizes are powers of two, so that few of them serve all.
const MIN_BYTES: u64 = 256;
/// Idle buffers beyond this many bytes are released after an operation, since other programs share the device.
const MAX_IDLE_BYTES: u64 = 512 << 20;
/// The limit is not lowered below this when the driver runs out of memory.
const MIN_LIMIT: u64 = 64 << 20;

/// The idle buffers of a device, and the count of the bytes in all its buffers.
#[derive(Debug)]
pub(in crate::gpu) struct Memory(Arc<Pool>);

#[derive(Debug)]
struct Pool {
    /// The process that opened the device.
    process: u32,
    state: Mutex<PoolState>,
}

impl Pool {
    /// The state, for giving something back. A forked child must not touch its parent's device, nor a lock that another
    /// thread may have held at the fork. There the pool is leaked instead, so that its buffers are never destroyed.
    fn lock_or_leak(self: &Arc<Self>) -> Option<MutexGuard<'_, PoolState>> {
        if self.process == process::id() {
            return Some(lock(self));
        }
        mem::forget(Arc::clone(self));
        None
    }
}

#[derive(Debug)]
struct PoolState {
    free: Vec<wgpu::Buffer>,
    bytes: u64,
    allowed: u64,
    /// Bytes of all buffers that batches keep.
    kept: u64,
    /// Whether the driver has run out of memory before.
    has_shrunk: bool,
    /// Requests that are to fail as if the driver had no memory, for tests.
    failures: usize,
}

impl PoolState {
    /// Releases the idle buffers.
    fn free_unused(&mut self) {
        self.bytes -= self.free.iter().map(wgpu::Buffer::size).sum::<u64>();
        self.free.clear();
    }

    /// Takes an idle buffer of this size and usage, if there is one.
    fn take_free(&mut self, size: u64, usage: wgpu::BufferUsages) -> Option<wgpu::Buffer> {
        let at = self.free.iter().position(|free| free.size() == size && free.usage() == usage)?;
        Some(self.free.swap_remove(at))
    }

    /// Counts a new buffer against the limit. Releases the idle ones if it would not fit beside them.
    fn charge(&mut self, size: u64) -> Result<(), Fault> {
        if self.bytes.saturating_add(size) > self.allowed {
            self.free_unused();
        }
        let wanted = self.bytes.saturating_add(size);
        if wanted > self.allowed {
            return Err(Fault::OverCap { wanted, allowed: self.allowed });
        }
        self.bytes = wanted;
        Ok(())
    }
}

/// A buffer for the time of one operation.
#[derive(Debug)]
pub(in crate::gpu) struct Lease {
    buffer: wgpu::Buffer,
    pool: Arc<Pool>,
}

/// A share of the memory, in bytes, for buffers that outlive an operation.
#[derive(Debug)]
pub(in crate::gpu) struct Reservation {
    bytes: u64,
    pool: Arc<Pool>,
}

impl Memory {
    pub(in crate::gpu) fn new(allowed: u64) -> Self {
        let state =
            PoolState { free: Vec::new(), bytes: 0, allowed, kept: 0, has_shrunk: false, failures: 0 };
        Self(Arc::new(Pool { process: process::id(), state: Mutex::new(state) }))
    }

    /// Whether the device belongs to a process from which this one was forked.
    pub(in crate::gpu) fn is_inherited(&self) -> bool {
        self.0.process != process::id()
    }

    /// Reserves bytes for buffers that stay on the device. Reservations take at most half of the limit, which leaves the
    /// other half to work with.
    ///
    /// # Errors
    /// [`Fault::OverCap`].
    pub(in crate::gpu) fn reserve(&self, bytes: u64) -> Result<Reservation, Fault> {
        let mut state = lock(&self.0);
        let wanted = state.kept.saturating_add(bytes);
        let allowed = state.allowed / 2;
        if wanted > allowed {
            return Err(Fault::OverCap { wanted, allowed });
        }
        state.kept = wanted;
        Ok(Reservation { bytes, pool: Arc::clone(&self.0) })
    }

    /// Bytes of all buffers that are kept.
    pub(in crate::gpu) fn kept_bytes(&self) -> u64 {
        lock(&self.0).kept
    }

    /// Changes the limit, and releases the idle buffers.
    pub(in crate::gpu) fn set_allowed(&self, bytes: u64) {
        let mut state = lock(&self.0);
        state.allowed = bytes;
        state.free_unused();
    }

    /// Releases the largest idle buffers until few bytes are idle.
    pub(in crate::gpu) fn trim(&self) {
        let mut state = lock(&self.0);
        let mut idle: u64 = state.free.iter().map(wgpu::Buffer::size).sum();
        if idle > MAX_IDLE_BYTES {
            state.free.sort_unstable_by_key(wgpu::Buffer::size);
        }
        while idle > MAX_IDLE_BYTES
            && let Some(largest) = state.free.pop()
        {
            idle -= largest.size();
            state.bytes -= largest.size();
        }
    }

    /// After the driver ran out of memory: lowers the limit to what it did grant, and releases idle buffers. Returns
    /// `false`, and does nothing, the second time.
    pub(in crate::gpu) fn shrink(&self) -> bool {
        let mut state = lock(&self.0);
        if mem::replace(&mut state.has_shrunk, true) {
            return false;
        }
        state.allowed = state.allowed.min(state.bytes.max(MIN_LIMIT));
        state.free_unused();
        true
    }

    /// The limit on the bytes of all buffers.
    pub(in crate::gpu) fn allowed(&self) -> u64 {
        lock(&self.0).allowed
    }

    /// Makes the next requests for a buffer fail.
    pub(in crate::gpu) fn fail(&self, requests: usize) {
        lock(&self.0).failures = requests;
    }

    /// Whether a reservation is this device's.
    pub(in crate::gpu) fn keeps(&self, kept: &Reservation) -> bool {
        Arc::ptr_eq(&self.0, &kept.pool)
    }

    /// A buffer of at least `bytes` bytes, with arbitrary contents.
    pub(in crate::gpu) fn lease(
        &self,
        gpu: &Gpu,
        bytes: u64,
        usage: wgpu::BufferUsages,
    ) -> Result<Lease, Fault> {
        let size = buffer_size(bytes);
        {
            let mut state = lock(&self.0);
            if let Some(left) = state.failures.checked_sub(1) {
                state.failures = left;
                return Err(Fault::OutOfMemory("injected".to_owned()));
            }
            if let Some(buffer) = state.take_free(size, usage) {
                return Ok(Lease { buffer, pool: Arc::clone(&self.0) });
            }
            state.charge(size)?;
        }

        let descriptor = wgpu::BufferDescriptor { label: None, size, usage, mapped_at_creation: false };
        match gpu.checked(|device| device.create_buffer(&descriptor)) {
            Ok(buffer) => Ok(Lease { buffer, pool: Arc::clone(&self.0) }),
            Err(fault) => {
                lock(&self.0).bytes -= size;
                Err(fault)
            }
        }
    }

    /// Whether a buffer is this device's.
    pub(in crate::gpu) fn owns(&self, lease: &Lease) -> bool {
        Arc::ptr_eq(&self.0, &lease.pool)
    }

    /// A buffer with these words in it, read by kernels.
    pub(in crate::gpu) fn upload(
        &self,
        gpu: &Gpu,
        bytes: &[u8],
        usage: wgpu::BufferUsages,
    ) -> Result<Lease, Fault> {
        let lease = self.lease(gpu, bytes.len() as u64, usage | wgpu::BufferUsages::COPY_DST)?;
        lease.write(gpu, 0, bytes)?;
        Ok(lease)
    }
}

impl Deref for Lease {
    type Target = wgpu::Buffer;

    fn deref(&self) -> &wgpu::Buffer {
        &self.buffer
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        match self.pool.lock_or_leak() {
            Some(mut state) => state.free.push(self.buffer.clone()),
            None => mem::forget(self.buffer.clone()),
        }
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        if let Some(mut state) = self.pool.lock_or_leak() {
            state.kept -= self.bytes;
        }
    }
}

/// The size of the buffer that serves a request for `bytes` bytes.
pub(in crate::gpu) const fn buffer_size(bytes: u64) -> u64 {
    if bytes < MIN_BYTES { MIN_BYTES } else { bytes.next_power_of_two() }
}

fn lock(pool: &Pool) -> MutexGuard<'_, PoolState> {
    pool.state.lock().unwrap_or_else(PoisonError::into_inner)
}
