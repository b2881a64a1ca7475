//! Streams a join on which the accelerator and the CPU may take turns: for a slice each, or because the device fails.
//!
//! The device always starts with the first left row. Pairs that the caller already has are dropped.

use std::cell::{Cell, RefCell};
use std::ops::ControlFlow;
use std::time::Duration;

use super::Kernels;
use crate::accelerator::selector::{Clock, Side, SliceSize, Slices};
use crate::accelerator::{FIRST_CHUNK_ROWS, JoinChunks, seconds};
use crate::run::Fallback;
use crate::types::ScoredPair;

/// Given a left row, computes the chunk that starts there or a little earlier, and returns it as [`JoinChunks`] do.
pub(super) type CpuChunks<'a> = Box<dyn FnMut(usize) -> (usize, Vec<ScoredPair>) + 'a>;

/// What differs between dense and sparse joins.
pub(super) struct Join<'a, 'c> {
    pub(super) left_rows: usize,
    /// The comparisons of the left rows before a given one.
    pub(super) pairs_before: &'a dyn Fn(usize) -> u64,
    pub(super) start_device: &'a (dyn Fn() -> Result<JoinChunks<'c>, Fallback> + Sync),
    /// `None` for a method whose first chunks do not show its pace. The chunks report no progress.
    pub(super) start_cpu: &'a dyn Fn() -> Option<CpuChunks<'c>>,
    pub(super) cpu_preparation_ns: f64,
    pub(super) sink: &'a dyn Fn(Vec<ScoredPair>) -> ControlFlow<()>,
}

pub(super) struct JoinStream<'a, 'c> {
    kernels: &'a Kernels,
    join: Join<'a, 'c>,
    device: RefCell<Option<JoinChunks<'c>>>,
    cpu: RefCell<Option<CpuChunks<'c>>>,
    /// The left rows whose pairs the caller has received, and those that the device has compared.
    rows_done: Cell<usize>,
    device_rows_done: Cell<usize>,
    /// Whether the sink has broken off, or the call was cancelled.
    is_stopped: Cell<bool>,
}

impl<'a, 'c> JoinStream<'a, 'c> {
    pub(super) fn new(kernels: &'a Kernels, join: Join<'a, 'c>) -> Self {
        Self {
            kernels,
            join,
            device: RefCell::default(),
            cpu: RefCell::default(),
            rows_done: Cell::default(),
            device_rows_done: Cell::default(),
            is_stopped: Cell::default(),
        }
    }

    /// Gives the remaining pairs to the sink, on this thread.
    pub(super) fn finish_on_device(&self) -> Result<ControlFlow<()>, Fallback> {
        self.start(Side::Device)?;
        self.finish(Side::Device)
    }

    /// The same on the CPU. If that has had no slice, `whole` runs the join from the first row, and has to drop the
    /// [`repeated`](Self::repeated) pairs.
    pub(super) fn finish_on_cpu(&self, whole: impl FnOnce() -> ControlFlow<()>) -> ControlFlow<()> {
        self.device.take();
        if self.is_stopped.get() {
            ControlFlow::Break(())
        } else if self.cpu.borrow().is_some() {
            // The CPU's chunks never fail.
            self.finish(Side::Cpu).unwrap_or(ControlFlow::Break(()))
        } else {
            whole()
        }
    }

    fn finish(&self, side: Side) -> Result<ControlFlow<()>, Fallback> {
        while !self.is_over() {
            let Some(chunk) = self.next_chunk(side)? else { break };
            self.pass_on(chunk);
        }
        Ok(if self.is_stopped.get() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) })
    }

    /// Prepares a side unless it has been. Returns whether it works in chunks.
    fn start(&self, side: Side) -> Result<bool, Fallback> {
        let cancellation = &self.kernels.cancellation;
        if self.device.borrow().is_none() && self.cpu.borrow().is_none() {
            cancellation.begin((self.join.pairs_before)(self.join.left_rows));
        }

        match side {
            Side::Device if self.device.borrow().is_none() => {
                let chunks = self.kernels.install(self.join.start_device)?;
                self.device.replace(Some(chunks));
            }
            Side::Cpu if self.cpu.borrow().is_none() => _ = self.cpu.replace((self.join.start_cpu)()),
            _ => {}
        }
        Ok(side == Side::Device || self.cpu.borrow().is_some())
    }

    fn next_chunk(&self, side: Side) -> Result<Option<(usize, Vec<ScoredPair>)>, Fallback> {
        if side == Side::Cpu {
            return Ok(self.cpu.borrow_mut().as_mut().map(|chunks| chunks(self.rows_done.get())));
        }

        let mut device = self.device.borrow_mut();
        let Some(chunks) = device.as_mut() else { return Ok(None) };
        let chunk = self.kernels.install(|| chunks.next()).transpose()?;
        if let Some((end, _)) = chunk {
            self.device_rows_done.set(end);
        }
        Ok(chunk)
    }

    fn pass_on(&self, (end, mut pairs): (usize, Vec<ScoredPair>)) {
        let cancellation = &self.kernels.cancellation;
        let first = self.rows_done.get();
        if end > first {
            pairs.drain(..self.repeated(&pairs));
            self.rows_done.set(end);
            cancellation.advance(self.pairs_between(first, end));
        } else {
            pairs.clear();
        }
        self.is_stopped.set(cancellation.is_cancelled() || (self.join.sink)(pairs).is_break());
    }

    /// The left rows whose pairs the caller already has.
    pub(super) const fn rows_done(&self) -> usize {
        self.rows_done.get()
    }

    /// How many of the first pairs of a chunk the caller already has.
    pub(super) fn repeated(&self, chunk: &[ScoredPair]) -> usize {
        chunk.partition_point(|pair| (pair.left as usize) < self.rows_done.get())
    }

    fn is_over(&self) -> bool {
        self.is_stopped.get() || self.rows_done.get() >= self.join.left_rows
    }

    /// The left row with which a side goes on.
    fn next_row(&self, side: Side) -> usize {
        match side {
            Side::Cpu => self.rows_done.get(),
            Side::Device => self.device_rows_done.get(),
        }
    }

    fn pairs_between(&self, first: usize, end: usize) -> u64 {
        (self.join.pairs_before)(end) - (self.join.pairs_before)(first)
    }
}

impl Slices for JoinStream<'_, '_> {
    fn cpu_preparation_ns(&self) -> f64 {
        self.join.cpu_preparation_ns
    }

    fn least_device_share(&self) -> f64 {
        let rows = self.join.left_rows;
        self.pairs_between(0, rows.min(FIRST_CHUNK_ROWS)) as f64 / self.pairs_between(0, rows).max(1) as f64
    }

    fn run(&self, side: Side, size: SliceSize, clock: &Clock) -> Result<Option<Duration>, Fallback> {
        if !self.start(side)? {
            return Ok(None);
        }

        // The sink takes as long after either side, so its time does not count.
        let first = self.next_row(side);
        let mut worked = Duration::ZERO;
        while worked < size.time && !self.is_over() {
            let (chunk, took) = clock.time(|| self.next_chunk(side));
            let Some(chunk) = chunk? else { return Ok(Some(Duration::ZERO)) };
            worked += took;
            self.pass_on(chunk);
        }
        if self.is_over() {
            return Ok(Some(Duration::ZERO));
        }

        let end = self.next_row(side);
        let slices_left = self.pairs_between(end, self.join.left_rows) as f64
            / self.pairs_between(first, end).max(1) as f64;
        Ok(Some(seconds(worked.as_secs_f64() * slices_left)))
    }
}
