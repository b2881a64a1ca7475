//! A pool of device buffers with a memory limit.

use std::ops::Deref;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::{mem, process};

use super::device::Gpu;
use super::fault::Fault;
use crate::accelerator::host::Phase;

/// The least size of a buffer; sizes are powers of two, so that few of them serve all.
const LEAST_BYTES: u64 = 256;
/// Bytes that are sent off at once: until then the driver holds them a second time.
const MANY_BYTES: usize = 512 << 10;
/// The limit is not lowered below this when the driver runs out of memory.
const LEAST_LIMIT: u64 = 64 << 20;

/// Buffers that nobody uses at the moment, and how many bytes all buffers take.
#[derive(Debug)]
pub(super) struct Memory(Arc<Pool>);

#[derive(Debug)]
struct Pool {
    /// The process that opened the device.
    process: u32,
    state: Mutex<State>,
}

impl Pool {
    /// The state, for giving something back. A forked child must not touch its parent's device, nor a lock that another
    /// thread may have held at the fork. There the pool is leaked instead, so that its buffers are never destroyed.
    fn lock_or_leak(self: &Arc<Self>) -> Option<MutexGuard<'_, State>> {
        if self.process == process::id() {
            return Some(lock(self));
        }
        mem::forget(Arc::clone(self));
        None
    }
}

#[derive(Debug)]
struct State {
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

impl State {
    /// What nobody uses makes room.
    fn free_unused(&mut self) {
        self.bytes -= self.free.iter().map(wgpu::Buffer::size).sum::<u64>();
        self.free.clear();
    }
}

/// A buffer for the time of one operation.
#[derive(Debug)]
pub(super) struct Lease {
    buffer: wgpu::Buffer,
    state: Arc<Pool>,
}

/// A share of the memory, in bytes, for buffers that outlive an operation.
#[derive(Debug)]
pub(super) struct Kept {
    bytes: u64,
    state: Arc<Pool>,
}

impl Memory {
    pub(super) fn new(allowed: u64) -> Self {
        let state = State { free: Vec::new(), bytes: 0, allowed, kept: 0, has_shrunk: false, failures: 0 };
        Self(Arc::new(Pool { process: process::id(), state: Mutex::new(state) }))
    }

    /// Whether the device belongs to a process from which this one was forked.
    pub(super) fn is_inherited(&self) -> bool {
        self.0.process != process::id()
    }

    /// Leave to keep buffers of so many bytes. All that is kept takes half of what is allowed at most, so that the
    /// other half is there to work with.
    ///
    /// # Errors
    /// [`Fault::OverCap`].
    pub(super) fn keep(&self, bytes: u64) -> Result<Kept, Fault> {
        let mut state = lock(&self.0);
        let wanted = state.kept.saturating_add(bytes);
        let allowed = state.allowed / 2;
        if wanted > allowed {
            return Err(Fault::OverCap { wanted, allowed });
        }
        state.kept = wanted;
        Ok(Kept { bytes, state: Arc::clone(&self.0) })
    }

    /// Bytes of all buffers that are kept.
    pub(super) fn kept_bytes(&self) -> u64 {
        lock(&self.0).kept
    }

    /// Allows another number of bytes from now on.
    pub(super) fn set_allowed(&self, bytes: u64) {
        let mut state = lock(&self.0);
        state.allowed = bytes;
        state.free_unused();
    }

    /// After the driver ran out of memory: lowers the limit to what it did grant, and releases idle buffers. Returns
    /// `false`, and does nothing, the second time.
    pub(super) fn shrink(&self) -> bool {
        let mut state = lock(&self.0);
        if mem::replace(&mut state.has_shrunk, true) {
            return false;
        }
        state.allowed = state.allowed.min(state.bytes.max(LEAST_LIMIT));
        state.free_unused();
        true
    }

    /// The limit on the bytes of all buffers.
    pub(super) fn allowed(&self) -> u64 {
        lock(&self.0).allowed
    }

    /// Makes the next requests for a buffer fail.
    pub(super) fn fail(&self, requests: usize) {
        lock(&self.0).failures = requests;
    }

    /// Whether what is kept is kept on this device.
    pub(super) fn keeps(&self, kept: &Kept) -> bool {
        Arc::ptr_eq(&self.0, &kept.state)
    }

    /// A buffer of at least so many bytes, whose contents are what they are.
    pub(super) fn lease(&self, gpu: &Gpu, bytes: u64, usage: wgpu::BufferUsages) -> Result<Lease, Fault> {
        let size = buffer_size(bytes);
        {
            let mut state = lock(&self.0);
            if let Some(left) = state.failures.checked_sub(1) {
                state.failures = left;
                return Err(Fault::OutOfMemory("injected".to_owned()));
            }
            if let Some(at) = state.free.iter().position(|free| free.size() == size && free.usage() == usage)
            {
                let buffer = state.free.swap_remove(at);
                return Ok(Lease { buffer, state: Arc::clone(&self.0) });
            }
            if state.bytes.saturating_add(size) > state.allowed {
                state.free_unused();
            }
            let wanted = state.bytes.saturating_add(size);
            if wanted > state.allowed {
                return Err(Fault::OverCap { wanted, allowed: state.allowed });
            }
            state.bytes = wanted;
        }
        let descriptor = wgpu::BufferDescriptor { label: None, size, usage, mapped_at_creation: false };
        match gpu.checked(|device| device.create_buffer(&descriptor)) {
            Ok(buffer) => Ok(Lease { buffer, state: Arc::clone(&self.0) }),
            Err(fault) => {
                lock(&self.0).bytes -= size;
                Err(fault)
            }
        }
    }

    /// Whether a buffer is this device's.
    pub(super) fn lent(&self, lease: &Lease) -> bool {
        Arc::ptr_eq(&self.0, &lease.state)
    }

    /// A buffer with these words in it, read by kernels.
    pub(super) fn upload(&self, gpu: &Gpu, bytes: &[u8], usage: wgpu::BufferUsages) -> Result<Lease, Fault> {
        let lease = self.lease(gpu, bytes.len() as u64, usage | wgpu::BufferUsages::COPY_DST)?;
        lease.write(gpu, 0, bytes)?;
        Ok(lease)
    }
}

impl Lease {
    /// Copies bytes into the buffer, from the byte `at` on.
    pub(super) fn write(&self, gpu: &Gpu, at: usize, bytes: &[u8]) -> Result<(), Fault> {
        gpu.checked_queue(|queue| {
            let size = wgpu::BufferSize::new(bytes.len() as u64);
            // If wgpu gives no staging memory, it reports an error.
            if let Some(mut staging) = size.and_then(|size| queue.write_buffer_with(self, at as u64, size)) {
                Phase::Copying.run(|| staging.copy_from_slice(bytes));
            }
            if bytes.len() >= MANY_BYTES {
                queue.submit([]);
            }
        })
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
        match self.state.lock_or_leak() {
            Some(mut state) => state.free.push(self.buffer.clone()),
            None => mem::forget(self.buffer.clone()),
        }
    }
}

impl Drop for Kept {
    fn drop(&mut self) {
        if let Some(mut state) = self.state.lock_or_leak() {
            state.kept -= self.bytes;
        }
    }
}

/// Bytes of the buffer that is lent where so many are asked for.
pub(super) const fn buffer_size(bytes: u64) -> u64 {
    if bytes < LEAST_BYTES { LEAST_BYTES } else { bytes.next_power_of_two() }
}

fn lock(pool: &Pool) -> MutexGuard<'_, State> {
    pool.state.lock().unwrap_or_else(PoisonError::into_inner)
}
