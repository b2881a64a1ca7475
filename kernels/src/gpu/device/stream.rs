//! A long run of dispatches, cut into submissions of bounded time. The host stays a little ahead of the device.

use std::collections::VecDeque;
use std::mem;

use bytemuck::Pod;
use wgpu::BufferUsages;

use super::Gpu;
use super::fault::Fault;
use super::in_flight::InFlight;
use super::memory::Lease;
use super::submit::{Dispatch, Readback, Stage};

/// Submissions in flight: enough that the device never waits, and so few that other threads' do not time out behind them.
const MAX_IN_FLIGHT: usize = 2;
const MAX_DISPATCHES: usize = 128;

struct Queued {
    pipeline: wgpu::ComputePipeline,
    job: Lease,
    buffers: Vec<wgpu::Buffer>,
    workgroups: (u32, u32),
}

/// A buffer that a dispatch uses must stay leased until that is submitted.
pub(in crate::gpu) struct Stream<'a> {
    gpu: &'a Gpu,
    most_work: u64,
    queued: Vec<Queued>,
    queued_work: u64,
    in_flight: VecDeque<wgpu::SubmissionIndex>,
}

impl<'a> Stream<'a> {
    /// A submission has at most `most_work`, unless a single dispatch has more.
    pub(in crate::gpu) const fn new(gpu: &'a Gpu, most_work: u64) -> Self {
        Self { gpu, most_work, queued: Vec::new(), queued_work: 0, in_flight: VecDeque::new() }
    }

    pub(in crate::gpu) const fn most_work(&self) -> u64 {
        self.most_work
    }

    /// Adds a dispatch. `job` is its uniform, and `buffers` are its other bindings.
    pub(in crate::gpu) fn push(
        &mut self,
        pipeline: &wgpu::ComputePipeline,
        job: &impl Pod,
        buffers: &[&wgpu::Buffer],
        workgroups: (u32, u32),
        work: u64,
    ) -> Result<(), Fault> {
        if self.queued_work.saturating_add(work) > self.most_work || self.queued.len() == MAX_DISPATCHES {
            self.submit()?;
        }

        let job = self.gpu.memory().upload(self.gpu, bytemuck::bytes_of(job), BufferUsages::UNIFORM)?;
        let buffers = buffers.iter().copied().cloned().collect();
        self.queued.push(Queued { pipeline: pipeline.clone(), job, buffers, workgroups });
        self.queued_work = self.queued_work.saturating_add(work);
        Ok(())
    }

    /// Submits the dispatches so far, and waits if the host is too far ahead.
    pub(in crate::gpu) fn submit(&mut self) -> Result<(), Fault> {
        if self.queued.is_empty() {
            return Ok(());
        }
        let gpu = self.gpu;
        let submission =
            self.with_queued(|dispatches| gpu.start(&[Stage { dispatches, reads: &[] }], None))?;
        self.in_flight.push_back(submission);
        if self.in_flight.len() > MAX_IN_FLIGHT
            && let Some(oldest) = self.in_flight.pop_front()
        {
            gpu.wait(oldest)?;
        }
        Ok(())
    }

    /// Submits the dispatches so far, with copies for the host after them.
    pub(in crate::gpu) fn read(&mut self, reads: &[Readback<'_>]) -> Result<InFlight<'a>, Fault> {
        let gpu = self.gpu;
        self.with_queued(|dispatches| InFlight::start(gpu, &[Stage { dispatches, reads }]))
    }

    fn with_queued<T>(&mut self, start: impl FnOnce(&[Dispatch<'_>]) -> T) -> T {
        self.queued_work = 0;
        let queued = mem::take(&mut self.queued);
        let bindings = Vec::from_iter(
            queued.iter().map(|one| Vec::from_iter([&*one.job].into_iter().chain(&one.buffers))),
        );
        let dispatches = queued.iter().zip(&bindings).map(|(one, bindings)| Dispatch {
            pipeline: &one.pipeline,
            bindings,
            workgroups: one.workgroups,
            cleared: &[],
        });
        start(&Vec::from_iter(dispatches))
    }
}

impl Drop for Stream<'_> {
    fn drop(&mut self) {
        if let Some(last) = self.in_flight.back() {
            self.gpu.drain(Some(last));
        }
    }
}
