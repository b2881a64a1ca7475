//! An open device: its limits, and its first fault, which disables it. The modules below know no operation.
//!
//! | modules | what they hold |
//! |---|---|
//! | `adapters`, `visible`, `vulkan`, `matrices`, `options` | finding and configuring a device |
//! | `fault`, `passed` | what disables it, and the self-tests that it has passed |
//! | `memory`, `upload`, `staged`, `pipelines` | buffers and their filling, rows that may not fit, compiled kernels |
//! | `submit`, `stream`, `in_flight`, `wait` | submissions, their readbacks, and timeouts |
//! | `link`, `rate`, `counts` | its measured latency, bandwidth and speed, and what it has done |

pub(super) mod adapters;
pub(super) mod counts;
pub(super) mod fault;
pub(super) mod in_flight;
pub(super) mod link;
mod matrices;
pub(super) mod memory;
pub(super) mod options;
pub(super) mod passed;
pub(super) mod pipelines;
pub(super) mod rate;
pub(super) mod staged;
pub(super) mod stream;
pub(super) mod submit;
mod upload;
mod visible;
mod vulkan;
pub(super) mod wait;

use std::fmt;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;

use tensor_shaders::lists::MatrixShader;
use tensor_shaders::tile::SIDE;
use tensor_shaders::{MAX_BINDINGS, MAX_INVOCATIONS, MAX_SHARED_BYTES};

use self::adapters::{Adapter, AdapterKind, found, instance};
use self::counts::{Counters, ListCounts};
use self::fault::Fault;
use self::matrices::{matrices_of, request_matrices};
use self::memory::Memory;
use self::options::Options;
use self::passed::FirstUse;
use self::pipelines::Pipelines;
use self::rate::PRODUCT_BYTES;
use crate::accelerator::host::Phase;
use crate::run::Fallback;

/// The largest buffer of codes: small enough for every adapter, and for the workgroups of one dimension.
const MAX_PART_BYTES: u64 = 128 << 20;
/// This many transient buffers of the greatest size would fill the memory limit.
const TRANSIENT_BUFFERS: u64 = 16;

/// The limit on memory where the card's is not known, or is that of the CPU.
const DEFAULT_MEMORY_BYTES: u64 = 2 << 30;
/// A software driver compiles a shader within its first submission, so its timeout is this many times as long.
const SOFTWARE_PATIENCE: u32 = 6;

/// A GPU that has passed its self-tests. Share one among all threads.
pub struct Gpu {
    adapter: Adapter,
    device: wgpu::Device,
    queue: wgpu::Queue,
    options: Options,
    timeout: Mutex<Duration>,
    memory: Memory,
    pipelines: Pipelines,
    lost: Arc<AtomicBool>,
    uncaptured: Arc<Mutex<Option<String>>>,
    fault: OnceLock<Fault>,
    /// Whether a software driver has failed to [drain](Self::drain), so that waiting again is pointless.
    hung: AtomicBool,
    submissions: AtomicU64,
    most_passes: AtomicU64,
    counts: Counters,
    first_use: FirstUse,
    /// The scan that suits its matrix units, if it has any.
    matrices: Option<&'static MatrixShader>,
    /// Products of 16 bytes a second, as measured on opening; 0 until then.
    rate: f64,
}

/// Why a device could not be opened.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum OpenError {
    /// No adapter at all; the reason includes wgpu's.
    #[error("no adapter: {reason}")]
    NoAdapter {
        /// The message from wgpu.
        reason: String,
    },
    /// No adapter has the requested number.
    #[error("no adapter gpu:{number}; available: {}", list(adapters))]
    NoSuchAdapter {
        /// The requested number.
        number: usize,
        /// The available adapters.
        adapters: Vec<Adapter>,
    },
    /// There are only software adapters, which are slower than the CPU kernels.
    #[error(
        "only software adapters found, which are slower than the CPU: {}; {}",
        list(adapters),
        adapters::driver_advice()
    )]
    OnlySoftware {
        /// The available adapters.
        adapters: Vec<Adapter>,
    },
    /// The adapter lacks what every kernel needs.
    #[error("{adapter}: {reason}")]
    Refused {
        /// The adapter.
        adapter: Adapter,
        /// The message from wgpu.
        reason: String,
    },
    /// The device failed its self-tests.
    #[error("{adapter}: self-test failed: {fault}")]
    Failed {
        /// The adapter.
        adapter: Adapter,
        /// The failure.
        fault: Fault,
    },
}

fn list(adapters: &[Adapter]) -> String {
    adapters.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}

/// What the kernels use, and buffers as large as the adapter has them. For graphics, whatever it offers will do.
fn required_limits(offered: &wgpu::Limits) -> wgpu::Limits {
    let usual = wgpu::Limits::defaults();
    wgpu::Limits {
        max_buffer_size: offered.max_buffer_size,
        max_storage_buffer_binding_size: offered.max_storage_buffer_binding_size,
        // One binding is the uniform.
        max_storage_buffers_per_shader_stage: MAX_BINDINGS as u32 - 1,
        max_compute_invocations_per_workgroup: MAX_INVOCATIONS,
        max_compute_workgroup_size_x: MAX_INVOCATIONS,
        max_compute_workgroup_storage_size: MAX_SHARED_BYTES,
        max_compute_workgroups_per_dimension: usual.max_compute_workgroups_per_dimension,
        ..usual.or_worse_values_from(offered)
    }
}

impl Gpu {
    pub(super) fn untested(number: usize, options: Options) -> Result<Self, OpenError> {
        let instance = instance();
        let mut found = found(&instance)?;
        if number >= found.len() {
            let adapters = found.into_iter().map(|(adapter, _)| adapter).collect();
            return Err(OpenError::NoSuchAdapter { number, adapters });
        }
        let (described, adapter) = found.swap_remove(number);

        let matrices = matrices_of(&adapter).filter(|_| options.matrices != Some(false));
        let mut descriptor = wgpu::DeviceDescriptor {
            required_limits: required_limits(&adapter.limits()),
            // Otherwise wgpu takes memory in blocks of up to 256 MiB, which no limit of ours counts.
            memory_hints: wgpu::MemoryHints::MemoryUsage,
            ..Default::default()
        };
        if matrices.is_some() {
            request_matrices(&mut descriptor);
        }
        let (device, queue) = pollster::block_on(adapter.request_device(&descriptor))
            .map_err(|error| OpenError::Refused { adapter: described.clone(), reason: error.to_string() })?;

        let own_memory = vulkan::memory_bytes(&adapter).filter(|_| described.kind == AdapterKind::Discrete);
        let memory_bytes =
            options.memory_limit().or(own_memory.map(|bytes| bytes / 2)).unwrap_or(DEFAULT_MEMORY_BYTES);
        Ok(Self { matrices, ..Self::new(described, device, queue, Options { memory_bytes, ..options }) })
    }

    /// Runs the `test`, and measures the rate.
    pub(super) fn self_test(&mut self, test: fn(&Self) -> Result<(), Fault>) -> Result<(), Fault> {
        let measured = test(self).and_then(|()| rate::measure(self));
        self.rate = measured.inspect_err(|_| self.drain(None))?;
        Ok(())
    }

    fn new(adapter: Adapter, device: wgpu::Device, queue: wgpu::Queue, options: Options) -> Self {
        let lost = Arc::new(AtomicBool::new(false));
        let flag = Arc::clone(&lost);
        device.set_device_lost_callback(move |_, _| flag.store(true, Ordering::Release));

        // Without a handler wgpu panics.
        let uncaptured = Arc::new(Mutex::new(None));
        let message = Arc::clone(&uncaptured);
        device.on_uncaptured_error(Arc::new(move |error: wgpu::Error| {
            message.lock().unwrap_or_else(PoisonError::into_inner).get_or_insert_with(|| error.to_string());
        }));

        Self {
            adapter,
            device,
            queue,
            timeout: Mutex::new(options.timeout),
            memory: Memory::new(options.memory_bytes),
            options,
            pipelines: Pipelines::default(),
            lost,
            uncaptured,
            fault: OnceLock::new(),
            hung: AtomicBool::new(false),
            submissions: AtomicU64::new(0),
            most_passes: AtomicU64::new(0),
            counts: Counters::default(),
            first_use: FirstUse::default(),
            matrices: None,
            rate: 0.0,
        }
    }

    /// Which adapter this is.
    #[must_use]
    pub const fn adapter(&self) -> &Adapter {
        &self.adapter
    }

    /// The fault that disabled the device, if any.
    #[must_use]
    pub fn fault(&self) -> Option<&Fault> {
        self.fault.get()
    }

    /// Destroys the device as a driver crash would, for tests of device loss.
    #[doc(hidden)]
    pub fn destroy(&self) {
        self.device.destroy();
    }

    /// Bytes of device memory that batches keep cached between operations.
    #[must_use]
    pub fn kept_bytes(&self) -> u64 {
        self.memory.kept_bytes()
    }

    /// The limit on device memory: that of the options, or less after the driver has run out.
    #[must_use]
    pub fn memory_bytes(&self) -> u64 {
        self.memory.allowed()
    }

    /// Multiply-adds of bytes per second, as measured roughly on opening. Submissions are sized by it.
    #[must_use]
    pub const fn rate(&self) -> f64 {
        PRODUCT_BYTES as f64 * self.rate
    }

    /// Makes the next requests for a buffer fail as if the driver had no memory, for tests.
    #[doc(hidden)]
    pub fn fail_allocations(&self, requests: usize) {
        self.memory.fail(requests);
    }

    /// Sets the timeout of later submissions.
    #[doc(hidden)]
    pub fn set_timeout(&self, timeout: Duration) {
        *self.timeout.lock().unwrap_or_else(PoisonError::into_inner) = timeout;
    }

    /// Sets the limit on the total bytes of all buffers.
    #[doc(hidden)]
    pub fn set_memory(&self, bytes: u64) {
        self.memory.set_allowed(bytes);
    }

    /// How many submissions of dispatches or readbacks there have been, for tests.
    #[doc(hidden)]
    #[must_use]
    pub fn submissions(&self) -> u64 {
        self.submissions.load(Ordering::Relaxed)
    }

    /// The most compute passes that one submission has had, for tests.
    #[doc(hidden)]
    #[must_use]
    pub fn most_passes(&self) -> u64 {
        self.most_passes.load(Ordering::Relaxed)
    }

    /// What the lists of candidates have cost so far, for tests and benchmarks.
    #[doc(hidden)]
    #[must_use]
    pub fn list_counts(&self) -> ListCounts {
        self.counts.read()
    }

    /// The shader that multiplies dense rows, with its multiply-adds per second. It is chosen on its first use.
    #[doc(hidden)]
    #[must_use]
    pub fn tile(&self) -> Option<(&'static str, f64)> {
        self.first_use.tile.get().map(|tile| (tile.shader.name, tile.rate))
    }

    pub(super) const fn matrices(&self) -> Option<&'static MatrixShader> {
        self.matrices
    }

    pub(super) const fn counts(&self) -> &Counters {
        &self.counts
    }

    pub(super) fn count_passes(&self, passes: u64) {
        self.most_passes.fetch_max(passes, Ordering::Relaxed);
    }

    /// Counts a submission, or refuses it if another thread's fault has disabled the device.
    pub(super) fn admit_submission(&self) -> Result<(), Fault> {
        if let Some(fault) = self.fault() {
            return Err(fault.clone());
        }
        self.submissions.fetch_add(1, Ordering::Relaxed);
        Ok(())
    }

    pub(super) fn is_hung(&self) -> bool {
        self.hung.load(Ordering::Relaxed)
    }

    pub(super) fn set_hung(&self) {
        self.hung.store(true, Ordering::Relaxed);
    }

    pub(super) fn timeout(&self) -> Duration {
        let patience = if self.adapter.kind == AdapterKind::Software { SOFTWARE_PATIENCE } else { 1 };
        self.timeout.lock().unwrap_or_else(PoisonError::into_inner).saturating_mul(patience)
    }

    /// The fault of a submission that took too long. Dropping a queue waits for its work without a limit, so this one is
    /// never dropped.
    pub(super) fn timed_out(&self, timeout: Duration) -> Fault {
        std::mem::forget(self.queue.clone());
        Fault::Timeout(timeout)
    }

    pub(super) const fn options(&self) -> &Options {
        &self.options
    }

    pub(super) const fn memory(&self) -> &Memory {
        &self.memory
    }

    pub(super) const fn pipelines(&self) -> &Pipelines {
        &self.pipelines
    }

    pub(super) const fn first_use(&self) -> &FirstUse {
        &self.first_use
    }

    pub(super) const fn queue(&self) -> &wgpu::Queue {
        &self.queue
    }

    /// Bytes that a buffer may have for a kernel to use it.
    pub(super) fn bindable_bytes(&self) -> u64 {
        let limits = self.device.limits();
        limits.max_storage_buffer_binding_size.min(limits.max_buffer_size)
    }

    /// Bytes of rows that one buffer may hold.
    pub(super) fn max_buffer_bytes(&self) -> u64 {
        self.bindable_bytes().min(self.options.buffer_bytes)
    }

    /// Bytes of codes in one of the parts that stay on the device.
    pub(super) fn part_bytes(&self) -> usize {
        self.max_buffer_bytes().min(MAX_PART_BYTES) as usize
    }

    /// Bytes of a buffer that is needed only for a submission. Several of them fit beside all that may be kept.
    pub(super) fn transient_bytes(&self) -> usize {
        usize::try_from(self.memory_bytes() / TRANSIENT_BUFFERS).unwrap_or(usize::MAX).min(self.part_bytes())
    }

    /// Products of 16 bytes that one submission may make.
    pub(super) fn work(&self) -> u64 {
        self.options.work.unwrap_or_else(|| rate::work(self.rate))
    }

    /// Tiles of rows of so many bytes that may meet `others` such rows in one submission.
    pub(super) fn max_tiles(&self, others: usize, row_bytes: usize) -> usize {
        let pair_work = row_bytes.div_ceil(PRODUCT_BYTES) as u64;
        let tile_work = (SIDE as u64).saturating_mul(others as u64).saturating_mul(pair_work);
        usize::try_from(self.work() / tile_work.max(1)).unwrap_or(usize::MAX)
    }

    /// Runs `work` with the device, and turns any error of wgpu into a fault.
    pub(super) fn checked<T>(&self, work: impl FnOnce(&wgpu::Device) -> T) -> Result<T, Fault> {
        Phase::Driver.run(|| self.in_error_scopes(work))
    }

    fn in_error_scopes<T>(&self, work: impl FnOnce(&wgpu::Device) -> T) -> Result<T, Fault> {
        let scope = |filter| self.device.push_error_scope(filter);
        let memory = scope(wgpu::ErrorFilter::OutOfMemory);
        let internal = scope(wgpu::ErrorFilter::Internal);
        let validation = scope(wgpu::ErrorFilter::Validation);
        let value = work(&self.device);

        // The last pushed is the first to be popped.
        let errors = [validation.pop(), internal.pop(), memory.pop()].map(pollster::block_on);
        match errors.into_iter().flatten().next() {
            None => self.check_alive().map(|()| value),
            Some(wgpu::Error::OutOfMemory { source }) => Err(Fault::OutOfMemory(source.to_string())),
            Some(error) => Err(Fault::Refused(error.to_string())),
        }
    }

    /// The same with the queue.
    pub(super) fn checked_queue<T>(&self, work: impl FnOnce(&wgpu::Queue) -> T) -> Result<T, Fault> {
        self.checked(|_| work(&self.queue))
    }

    /// Reports what only wgpu's callbacks have seen: a lost device, or an error outside all scopes.
    pub(super) fn check_alive(&self) -> Result<(), Fault> {
        if self.lost.load(Ordering::Acquire) {
            return Err(Fault::Lost(self.adapter.name.clone()));
        }
        match self.uncaptured.lock().unwrap_or_else(PoisonError::into_inner).as_ref() {
            Some(message) => Err(Fault::Refused(message.clone())),
            None => Ok(()),
        }
    }

    /// Runs an operation unless the device is disabled. A fault becomes the reason to fall back to the CPU.
    pub(super) fn guarded<T>(&self, compute: impl FnOnce(&Self) -> Result<T, Fault>) -> Result<T, Fallback> {
        if self.memory.is_inherited() {
            return Err(Fallback::Absent);
        }
        if self.fault.get().is_some() {
            return Err(Fallback::Quarantined);
        }

        let result = compute(self);
        self.memory.trim();
        result.map_err(|fault| {
            let reason = fault.fallback();
            self.handle_fault(fault);
            reason
        })
    }

    /// Disables the device and reports that once, unless it can recover from the fault.
    pub(super) fn handle_fault(&self, fault: Fault) {
        // Other programs share the device's memory, so one shortage is no reason to give it up.
        let has_recovered = matches!(fault, Fault::OutOfMemory(_)) && self.memory.shrink();
        if has_recovered || !fault.is_final() {
            return;
        }

        let line = format!("{}: {fault}; the CPU computes from now on", self.adapter);
        let is_first = self.fault.set(fault).is_ok();

        // The callback may exit, and so may the caller.
        self.drain(None);
        if is_first && let Some(on_fault) = &self.options.on_fault {
            on_fault(&line);
        }
    }
}

impl fmt::Debug for Gpu {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Gpu({})", self.adapter)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_adapter_needs_only_what_the_kernels_use() {
        let small = wgpu::Limits {
            max_texture_dimension_2d: 1_024,
            max_color_attachments: 1,
            min_storage_buffer_offset_alignment: 1_024,
            max_storage_buffers_per_shader_stage: 7,
            ..wgpu::Limits::defaults()
        };
        assert!(required_limits(&small).check_limits(&small));
        let too_small = wgpu::Limits { max_compute_invocations_per_workgroup: 128, ..small };
        assert!(!required_limits(&too_small).check_limits(&too_small));
    }
}
