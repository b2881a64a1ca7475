//! Runs `all_pairs.wgsl` over two sets of rows and returns the pairs that it lists, a chunk of left rows at a time.
//!
//! Rows are kept in [`strips`](mod@strips), and a dispatch compares a region of two of them. The [`schedule`] fills each
//! [`submission`] with regions. Two submissions are in flight, also while the host checks a list by its [`rule`] and
//! while the caller scores a chunk. A list that overflows is never cut short: the regions that did not fit run again.

mod rule;
mod schedule;
mod strips;
mod submission;
pub(super) mod unit_rows;

use std::collections::VecDeque;

use rayon::prelude::*;
use tensor_shaders::tile::SIDE;

pub(super) use self::rule::Rule;
use self::schedule::{Band, Budget, Schedule};
pub(super) use self::strips::{TileStrip, strips};
use self::submission::{Counted, Submission, Tally};
use super::device::Gpu;
use super::device::fault::Fault;
use super::rows::tile_rows::WORD_BYTES;
use crate::accelerator::host::Phase;
use crate::types::Cancellation;

/// With fewer, the device would wait for the host. With more, other threads' submissions could time out behind them.
const IN_FLIGHT: usize = 2;
/// The share of its list that a submission is planned to fill at most.
const PLANNED_FILL: f64 = 0.5;

/// All listed pairs of some consecutive left rows.
pub(super) struct Chunk {
    /// The left row after its last.
    pub(super) end: usize,
    /// Ascending.
    pub(super) pairs: Vec<(u32, u32)>,
}

/// A comparison in progress.
pub(super) struct PairLists<'a> {
    gpu: &'a Gpu,
    rule: Rule,
    /// The left strips, and then the right ones if those are others.
    strips: Vec<TileStrip>,
    schedule: Schedule,
    /// The oldest first.
    in_flight: VecDeque<Submission<'a>>,
    max_entries: usize,
    /// The pairs that a workgroup of the latest submission found, on average.
    density: f64,
}

impl<'a> PairLists<'a> {
    /// Without `right`, compares the pairs i < j of the left rows.
    pub(super) fn new(gpu: &'a Gpu, rule: Rule, left: Vec<TileStrip>, right: Option<Vec<TileStrip>>) -> Self {
        let right_strips = match &right {
            Some(right) => left.len()..left.len() + right.len(),
            None => 0..left.len(),
        };
        let schedule = Schedule::new(&left, right_strips);

        let mut strips = left;
        strips.extend(right.unwrap_or_default());
        let max_entries = submission::max_entries(gpu);
        Self { gpu, rule, strips, schedule, in_flight: VecDeque::new(), max_entries, density: 0.0 }
    }

    /// The next chunk, or `None` after the last left row or if the call is cancelled.
    pub(super) fn next_chunk(&mut self, cancellation: &Cancellation) -> Result<Option<Chunk>, Fault> {
        while !cancellation.is_cancelled() {
            if let Some(band) = self.schedule.pop_complete() {
                return self.chunk_of(band).map(Some);
            }

            self.fill_queue()?;
            let Some(oldest) = self.in_flight.pop_front() else { break };
            self.collect(oldest, cancellation)?;
        }
        Ok(None)
    }

    /// Submits until enough is in flight, or no region is left.
    fn fill_queue(&mut self) -> Result<(), Fault> {
        let budget = self.budget();
        while self.in_flight.len() < IN_FLIGHT {
            let regions = self.schedule.next_regions(&self.strips, &budget);
            if regions.is_empty() {
                break;
            }
            let submission = Submission::start(self.gpu, self.rule, &self.strips, regions, self.max_entries)?;
            self.in_flight.push_back(submission);
        }
        Ok(())
    }

    fn budget(&self) -> Budget {
        let row_words = self.strips.first().map_or(0, |strip| strip.rows.words());
        let by_time = self.gpu.max_tiles(SIDE, WORD_BYTES * row_words);
        // Unlimited while nothing is found.
        let by_list = (PLANNED_FILL * self.max_entries as f64 / self.density) as usize;
        Budget { workgroups: by_time.min(by_list), upload_bytes: self.gpu.transient_bytes() as u64 }
    }

    /// Waits for a submission, and gives its checked pairs to the schedule.
    fn collect(&mut self, submission: Submission<'a>, cancellation: &Cancellation) -> Result<(), Fault> {
        let counted = submission.finish(self.gpu)?;
        if cancellation.is_cancelled() {
            return Ok(());
        }

        self.density = counted.density();
        let Counted { listed, overflowed, entries } = counted;
        for Tally { region, entries, .. } in overflowed {
            if entries.len() > self.max_entries {
                self.schedule.retry(&region, region.halves());
            } else {
                self.schedule.retry(&region, [region.clone()]);
            }
        }

        // A long list is copied behind the other submission. The device must have more to do when that ends.
        self.fill_queue()?;
        let words = entries.read()?;
        let (list, _) = words.as_chunks();

        for Tally { region, checksums, entries } in listed {
            let check = || self.rule.checked_pairs(&self.strips, &region, &list[entries], checksums);
            let pairs = Phase::Checksums.run(check)?;
            self.schedule.complete(&region, pairs);
        }
        Ok(())
    }

    fn chunk_of(&self, band: Band) -> Result<Chunk, Fault> {
        let Band { left, mut pairs, .. } = band;
        pairs.par_sort_unstable();
        if !pairs.is_sorted_by(|a, b| a < b) {
            return Err(Fault::Mismatch("a pair listed twice"));
        }

        let TileStrip { first, rows, .. } = &self.strips[left.strip];
        Ok(Chunk { end: first + rows.rows().min(left.tiles.end * SIDE), pairs })
    }
}
