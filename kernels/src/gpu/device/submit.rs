//! Submissions: clear the outputs, run the kernels, copy the results and wait with a timeout.

use std::sync::mpsc;
use std::time::{Duration, Instant};

use super::Gpu;
use super::fault::Fault;
use super::in_flight::InFlight;
use super::memory::Lease;
use crate::accelerator::host::Phase;

/// A kernel with its buffers.
#[derive(Clone, Copy)]
pub(in crate::gpu) struct Dispatch<'a> {
    pub(in crate::gpu) pipeline: &'a wgpu::ComputePipeline,
    /// Buffers in the order of their binding numbers.
    pub(in crate::gpu) bindings: &'a [&'a wgpu::Buffer],
    /// Along x and y.
    pub(in crate::gpu) workgroups: (u32, u32),
    /// Buffers that begin as zeros, up to so many words.
    pub(in crate::gpu) cleared: &'a [(&'a wgpu::Buffer, usize)],
}

/// Consecutive words of a buffer that are copied to the host.
#[derive(Clone, Copy)]
pub(in crate::gpu) struct Readback<'a> {
    pub(in crate::gpu) buffer: &'a wgpu::Buffer,
    pub(in crate::gpu) first: usize,
    pub(in crate::gpu) words: usize,
}

impl<'a> Readback<'a> {
    /// The first `words` words.
    pub(in crate::gpu) const fn prefix(buffer: &'a wgpu::Buffer, words: usize) -> Self {
        Self { buffer, first: 0, words }
    }

    /// The single word at `index`.
    pub(in crate::gpu) const fn word(buffer: &'a wgpu::Buffer, index: usize) -> Self {
        Self { buffer, first: index, words: 1 }
    }
}

/// A part of a submission: dispatches, and what is copied for the host before the next part runs.
pub(in crate::gpu) struct Stage<'a> {
    pub(in crate::gpu) dispatches: &'a [Dispatch<'a>],
    pub(in crate::gpu) reads: &'a [Readback<'a>],
}

/// The buffer that receives the readbacks of a submission, and that the host then maps.
pub(in crate::gpu) struct Download {
    staging: Lease,
    /// Words of each readback.
    lengths: Vec<usize>,
}

impl Download {
    pub(in crate::gpu) fn new<'a>(
        gpu: &Gpu,
        reads: impl IntoIterator<Item = &'a Readback<'a>>,
    ) -> Result<Self, Fault> {
        gpu.check_alive()?;
        let lengths: Vec<_> = reads.into_iter().map(|read| read.words).collect();
        let usage = wgpu::BufferUsages::MAP_READ | wgpu::BufferUsages::COPY_DST;
        let staging = gpu.memory().lease(gpu, bytes(lengths.iter().sum()), usage)?;
        Ok(Self { staging, lengths })
    }
}

impl Gpu {
    /// Runs dispatches one after the other and gives what is read after them. Waits as long as the options allow.
    pub(in crate::gpu) fn submit(
        &self,
        dispatches: &[Dispatch<'_>],
        reads: &[Readback<'_>],
    ) -> Result<Vec<Vec<u32>>, Fault> {
        InFlight::start(self, &[Stage { dispatches, reads }])?.finish()
    }

    /// Runs a dispatch twice, and returns the shorter time.
    pub(in crate::gpu) fn best_time(&self, dispatch: Dispatch<'_>) -> Result<Duration, Fault> {
        let time = || {
            let began = Instant::now();
            let submission = self.start(&[Stage { dispatches: &[dispatch], reads: &[] }], None)?;
            self.wait(submission).map(|()| began.elapsed())
        };
        Ok(time()?.min(time()?))
    }

    /// Waits for a submission, and lends its readbacks to `read`.
    pub(in crate::gpu) fn read<R>(
        &self,
        download: &Download,
        submission: wgpu::SubmissionIndex,
        read: impl FnOnce(&[&[u32]]) -> R,
    ) -> Result<R, Fault> {
        self.check_alive()?;
        let Download { staging, lengths } = download;
        let view = Phase::Driver.run(|| self.map(staging, lengths.iter().sum(), submission))?;
        let result = Phase::Checksums.run(|| self.split(&view, lengths, read));
        Phase::Driver.run(|| {
            drop(view);
            staging.unmap();
        });
        result
    }

    /// Divides mapped bytes into the readbacks. Each one that reaches `read` has the length that was asked for.
    fn split<R>(
        &self,
        mapped: &[u8],
        lengths: &[usize],
        read: impl FnOnce(&[&[u32]]) -> R,
    ) -> Result<R, Fault> {
        let lengths = || lengths.iter().copied();
        let mut rest: &[u32] = bytemuck::try_cast_slice(mapped).unwrap_or_default();
        let mut tampered: Vec<Vec<u32>>;
        let mut readbacks: Vec<_> = lengths().map_while(|words| rest.split_off(..words)).collect();
        if let Some(tamper) = &self.options().tamper {
            tampered = readbacks.into_iter().map(<[u32]>::to_vec).collect();
            tamper(&mut tampered);
            readbacks = tampered.iter().map(Vec::as_slice).collect();
        }

        let is_whole = readbacks.iter().map(|readback| readback.len()).eq(lengths());
        if is_whole { Ok(read(&readbacks)) } else { Err(Fault::Mismatch("a truncated readback")) }
    }

    /// Submits stages, with their copies if there is a download.
    pub(in crate::gpu) fn start(
        &self,
        stages: &[Stage<'_>],
        download: Option<&Download>,
    ) -> Result<wgpu::SubmissionIndex, Fault> {
        self.admit_submission()?;
        let submission = self.checked(|device| {
            let mut encoder = device.create_command_encoder(&wgpu::CommandEncoderDescriptor::default());
            let mut at = 0;
            let mut passes = 0;
            for stage in stages {
                // Buffers are cleared between passes.
                for dispatches in stage.dispatches.chunk_by(|_, next| next.cleared.is_empty()) {
                    encode_pass(device, &mut encoder, dispatches);
                    passes += 1;
                }

                let Some(Download { staging, .. }) = download else { continue };
                for &Readback { buffer, first, words } in stage.reads {
                    encoder.copy_buffer_to_buffer(buffer, bytes(first), staging, at, bytes(words));
                    at += bytes(words);
                }
            }
            self.count_passes(passes);
            self.queue().submit([encoder.finish()])
        })?;
        submission.ok_or_else(|| self.lost_or_refused(&"the submission did not start"))
    }

    fn map(
        &self,
        staging: &Lease,
        words: usize,
        copied: wgpu::SubmissionIndex,
    ) -> Result<wgpu::BufferView, Fault> {
        let timeout = self.timeout();
        let began = Instant::now();
        let (done, mapped) = mpsc::channel();
        let slice = staging.slice(..bytes(words));
        self.checked(|_| {
            slice.map_async(wgpu::MapMode::Read, move |result| {
                // The receiver is gone only after a timeout.
                let _ = done.send(result);
            });
        })?;

        self.wait(copied)?;
        // Another thread's poll may still be about to run the callback.
        let rest = timeout.saturating_sub(began.elapsed());
        match mapped.recv_timeout(rest) {
            Ok(Ok(())) => {}
            Ok(Err(error)) => {
                return Err(self.lost_or_refused(&error));
            }
            Err(_) => return Err(self.timed_out(timeout)),
        }
        slice.get_mapped_range().map_err(|error| Fault::Refused(error.to_string()))
    }
}

/// Encodes dispatches of which only the first may clear buffers. wgpu orders the dispatches of a pass as it does passes,
/// and makes two command buffers for each pass. Metal loses the device if all threads together have 4,096 of those.
fn encode_pass(device: &wgpu::Device, encoder: &mut wgpu::CommandEncoder, dispatches: &[Dispatch<'_>]) {
    for &(buffer, words) in dispatches.iter().flat_map(|dispatch| dispatch.cleared) {
        encoder.clear_buffer(buffer, 0, Some(bytes(words)));
    }

    let mut pass = encoder.begin_compute_pass(&wgpu::ComputePassDescriptor::default());
    for Dispatch { pipeline, bindings, workgroups, .. } in dispatches {
        let entries: Vec<_> = (0..)
            .zip(*bindings)
            .map(|(binding, buffer)| wgpu::BindGroupEntry { binding, resource: buffer.as_entire_binding() })
            .collect();
        let layout = &pipeline.get_bind_group_layout(0);
        let group =
            device.create_bind_group(&wgpu::BindGroupDescriptor { label: None, layout, entries: &entries });

        pass.set_pipeline(pipeline);
        pass.set_bind_group(0, &group, &[]);
        pass.dispatch_workgroups(workgroups.0, workgroups.1, 1);
    }
}

const fn bytes(words: usize) -> u64 {
    words as u64 * 4
}
