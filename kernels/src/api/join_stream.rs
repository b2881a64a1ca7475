//! Streams a join from the accelerator, and lets the CPU finish it if the device fails.

use std::cell::Cell;
use std::ops::ControlFlow;

use super::Kernels;
use crate::accelerator::JoinChunks;
use crate::run::Fallback;
use crate::types::ScoredPair;

/// Counts the left rows whose pairs the caller has received.
#[derive(Default)]
pub(super) struct JoinStream {
    rows_done: Cell<usize>,
}

impl JoinStream {
    /// Starts a join on the pool, and gives each of its chunks to `sink` on this thread. `pairs_before` counts the
    /// comparisons of the left rows before a given one, for the progress.
    pub(super) fn run<'a>(
        &self,
        kernels: &Kernels,
        start: impl FnOnce() -> Result<JoinChunks<'a>, Fallback> + Send,
        pairs_before: impl Fn(usize) -> u64,
        sink: impl Fn(Vec<ScoredPair>) -> ControlFlow<()>,
    ) -> Result<ControlFlow<()>, Fallback> {
        let cancellation = &kernels.cancellation;
        let mut chunks = kernels.install(|| {
            let _loan = cancellation.lend();
            start()
        })?;

        while let Some(next) = kernels.install(|| chunks.next()) {
            let (end, chunk) = next?;
            let first = self.rows_done.replace(end);
            cancellation.advance(pairs_before(end) - pairs_before(first));
            if cancellation.is_cancelled() || sink(chunk).is_break() {
                return Ok(ControlFlow::Break(()));
            }
        }
        Ok(ControlFlow::Continue(()))
    }

    /// How many of the first pairs of a chunk the caller already has. After a failure, the CPU starts from the first row.
    pub(super) fn repeated(&self, chunk: &[ScoredPair]) -> usize {
        chunk.partition_point(|pair| (pair.left as usize) < self.rows_done.get())
    }
}
