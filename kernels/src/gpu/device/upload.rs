//! Fills buffers on the device.
//!
//! wgpu takes a failure to allocate its own staging memory for the loss of the device. So large uploads go through
//! staging buffers from our pool, where a shortage is an ordinary error. Those are also reused, which is faster.

use std::ops::Range;
use std::sync::mpsc;

use wgpu::{BufferUsages, WriteOnly};

use super::Gpu;
use super::fault::Fault;
use super::memory::Lease;
use crate::accelerator::host::Phase;

/// Smaller uploads travel with the next submission.
const MIN_STAGED_BYTES: usize = 512 << 10;
/// The most bytes of a staging buffer. The host fills one while the device copies the other.
const STAGING_BYTES: usize = 16 << 20;

impl Lease {
    /// Copies bytes into the buffer, from the byte `at` on.
    pub(in crate::gpu) fn write(&self, gpu: &Gpu, at: usize, bytes: &[u8]) -> Result<(), Fault> {
        self.fill(gpu, at..at + bytes.len(), wgpu::COPY_BUFFER_ALIGNMENT as usize, |range, mut staging| {
            Phase::Copying.run(|| staging.copy_from_slice(&bytes[range.start - at..range.end - at]));
        })
    }

    /// Lets `write` produce a range of the buffer's bytes in order, in parts that are multiples of `unit`.
    pub(in crate::gpu) fn fill(
        &self,
        gpu: &Gpu,
        bytes: Range<usize>,
        unit: usize,
        mut write: impl FnMut(Range<usize>, WriteOnly<'_, [u8]>),
    ) -> Result<(), Fault> {
        let Some(size) = wgpu::BufferSize::new(bytes.len() as u64) else { return Ok(()) };
        if bytes.len() < MIN_STAGED_BYTES {
            let view = gpu.checked_queue(|queue| queue.write_buffer_with(self, bytes.start as u64, size))?;
            let mut view = view.ok_or_else(|| gpu.lost_or_refused(&"no staging memory"))?;
            write(bytes, view.slice(..));
            return gpu.checked_queue(|_| drop(view));
        }

        let part_bytes = (STAGING_BYTES.min(gpu.transient_bytes()) / unit).max(1) * unit;
        let mut stagings: Vec<(Lease, Option<wgpu::SubmissionIndex>)> = Vec::new();
        for (number, first) in bytes.clone().step_by(part_bytes).enumerate() {
            let part = first..bytes.end.min(first + part_bytes);
            if number < 2 {
                let usage = BufferUsages::MAP_WRITE | BufferUsages::COPY_SRC;
                stagings.push((gpu.memory().lease(gpu, part.len() as u64, usage)?, None));
            }
            let (staging, last_copy) = &mut stagings[number % 2];
            let length = part.len() as u64;

            let mut view = gpu.map_for_writing(staging, length, last_copy.take())?;
            write(part, view.slice(..));
            *last_copy = gpu.checked(|device| {
                drop(view);
                staging.unmap();
                let mut encoder = device.create_command_encoder(&wgpu::CommandEncoderDescriptor::default());
                encoder.copy_buffer_to_buffer(staging, 0, self, first as u64, length);
                gpu.queue().submit([encoder.finish()])
            })?;
        }
        Ok(())
    }
}

impl Gpu {
    /// Maps a staging buffer once the device is done with it, which is after `last_copy` if that is known.
    fn map_for_writing(
        &self,
        staging: &Lease,
        bytes: u64,
        last_copy: Option<wgpu::SubmissionIndex>,
    ) -> Result<wgpu::BufferViewMut, Fault> {
        let (done, mapped) = mpsc::channel();
        // The receiver is gone only after a fault.
        self.checked(|_| {
            staging.map_async(wgpu::MapMode::Write, ..bytes, move |result| _ = done.send(result))
        })?;

        self.run_callbacks()?;
        let result = match mapped.try_recv() {
            Ok(result) => result,
            Err(_) => {
                self.wait_for(last_copy)?;
                // Another thread's poll may still be about to run the callback.
                mapped.recv_timeout(self.timeout()).map_err(|_| self.timed_out(self.timeout()))?
            }
        };
        result.map_err(|error| self.lost_or_refused(&error))?;
        staging.get_mapped_range_mut(..bytes).map_err(|error| Fault::Refused(error.to_string()))
    }
}
