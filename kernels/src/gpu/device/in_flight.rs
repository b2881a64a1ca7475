//! A submission whose readbacks are collected later, so that its caller can work or queue another first.

use super::Gpu;
use super::fault::Fault;
use super::submit::{Download, Stage};
use crate::accelerator::host::Phase;

/// Work that the device may not have finished. Dropping it discards the results.
pub(in crate::gpu) struct InFlight<'a> {
    gpu: &'a Gpu,
    download: Download,
    submission: wgpu::SubmissionIndex,
    /// The device's submissions up to this one.
    number: u64,
    is_awaited: bool,
}

impl<'a> InFlight<'a> {
    pub(in crate::gpu) fn start(gpu: &'a Gpu, stages: &[Stage<'_>]) -> Result<Self, Fault> {
        let download = Download::new(gpu, stages.iter().flat_map(|stage| stage.reads))?;
        let submission = gpu.start(stages, Some(&download))?;
        Ok(Self { gpu, download, submission, number: gpu.submissions(), is_awaited: false })
    }

    /// Waits for the readbacks of all stages. Each has the length that was asked for.
    pub(in crate::gpu) fn finish(self) -> Result<Vec<Vec<u32>>, Fault> {
        self.read(|readbacks| Phase::Copying.run(|| readbacks.iter().map(|words| words.to_vec()).collect()))
    }

    /// The same without a copy: `read` gets them where the driver has mapped them.
    pub(in crate::gpu) fn read<R>(mut self, read: impl FnOnce(&[&[u32]]) -> R) -> Result<R, Fault> {
        self.is_awaited = true;
        self.gpu.read(&self.download, self.submission.clone(), |readbacks| {
            if self.gpu.submissions() == self.number {
                self.gpu.counts().add_idle_wait();
            }
            read(readbacks)
        })
    }
}

impl Drop for InFlight<'_> {
    fn drop(&mut self) {
        if !self.is_awaited {
            self.gpu.drain(Some(&self.submission));
        }
    }
}
