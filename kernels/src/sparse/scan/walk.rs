//! Scans the blocks of an index for each left row, and passes on its sums with the right rows.

use std::ops::Range;

use rayon::prelude::*;

use super::index::{ScanBlock, ScanIndex};
use super::{CHUNK, Tasks, Wants, lists, sums};
use crate::platform::isa::Level;
use crate::sparse::variant::Variant;
use crate::types::Cancellation;

/// Accumulators of the left rows that share a pass over the tile and the masks of a block.
const GROUP_ACCUMULATORS: usize = 65_536;

/// Receives the dot products (of unit rows) and shared positions.
pub(crate) trait Consumer {
    /// What is computed; the slices of what is not are empty.
    const WANTS: Wants;

    /// Left row `i` with the right rows from `first` on. May change the slices.
    fn segment<S: pulp::Simd>(
        &mut self,
        simd: S,
        i: usize,
        first: usize,
        dots: &mut [f32],
        counts: &mut [u32],
    );

    /// Left row `i` with right row `j`, which share `count` ≥ 1 positions; `j` ascends. Other right rows share none,
    /// and are not passed on. Never called where every pair is wanted.
    fn touched(&mut self, _i: usize, _j: usize, _dot: f32, _count: u32) {}
}

/// Accumulators of one task.
#[derive(Default)]
pub(crate) struct ScanScratch {
    dots: Vec<f32>,
    counts: Vec<u32>,
    touched: Vec<u32>,
}

/// Walks all left rows, one consumer a task of consecutive rows. Returns what `finish` makes of the consumers, in
/// order; an error ends the walk early. `start` is given the rows of the task and whatever `parts` holds for it.
pub(crate) fn scan<C, P, R, E>(
    level: Level,
    index: &ScanIndex,
    rows: usize,
    cancellation: &Cancellation,
    mut parts: impl FnMut(Range<usize>) -> P,
    start: impl Fn(Range<usize>, P) -> C + Sync,
    finish: impl Fn(C) -> Result<R, E> + Sync,
) -> Result<Vec<R>, E>
where
    C: Consumer,
    P: Send,
    R: Send,
    E: Send,
{
    let tasks = Tasks::begin(rows, index.entries, index.triangle, cancellation);
    let jobs: Vec<_> = (0..tasks.count()).map(|task| (task, parts(tasks.rows(task)))).collect();
    let run = |scratch: &mut ScanScratch, (task, part): (usize, P)| {
        let mut consumer = start(tasks.rows(task), part);
        walk(level, index, tasks.rows(task), cancellation, scratch, &mut consumer);
        tasks.finish(task, cancellation);
        finish(consumer)
    };

    if jobs.len() <= 1 {
        return jobs.into_iter().map(|task| run(&mut ScanScratch::default(), task)).collect();
    }
    jobs.into_par_iter().map_init(ScanScratch::default, run).collect()
}

/// Walks the left rows of one task.
pub(crate) fn walk(
    level: Level,
    index: &ScanIndex,
    rows: Range<usize>,
    cancellation: &Cancellation,
    scratch: &mut ScanScratch,
    consumer: &mut impl Consumer,
) {
    level.dispatch(ScanTask { level, index, rows, scratch, consumer, cancellation });
}

struct ScanTask<'a, C> {
    level: Level,
    index: &'a ScanIndex,
    rows: Range<usize>,
    scratch: &'a mut ScanScratch,
    consumer: &'a mut C,
    cancellation: &'a Cancellation,
}

impl<C: Consumer> pulp::WithSimd for ScanTask<'_, C> {
    type Output = ();

    #[inline(always)]
    fn with_simd<S: pulp::Simd>(mut self, simd: S) {
        let index = self.index;
        for block in &index.blocks {
            if self.cancellation.is_cancelled() {
                return;
            }
            if index.triangle && block.first() + block.rows() <= self.rows.start + 1 {
                continue;
            }
            if index.variant == Variant::TouchedLists {
                self.scan_touched(block);
            } else {
                self.scan_block(simd, block);
            }
        }
    }
}

impl<C: Consumer> ScanTask<'_, C> {
    /// The first row of a block that row `i` is paired with, counted from the block's first.
    #[inline(always)]
    fn first_partner(&self, i: usize, block: &ScanBlock) -> usize {
        if self.index.triangle { (i + 1).saturating_sub(block.first()) } else { 0 }
    }

    #[inline(always)]
    fn is_own(&self, i: usize, block: &ScanBlock) -> bool {
        self.index.triangle && (block.first()..block.first() + block.rows()).contains(&i)
    }

    /// Passes on the sums of every left row with every row of a block.
    #[inline(always)]
    fn scan_block<S: pulp::Simd>(&mut self, simd: S, block: &ScanBlock) {
        let stride = block.stride();
        let dense = !block.tile.is_empty() || !block.masks.is_empty();
        let group = if dense { (GROUP_ACCUMULATORS / stride).max(1) } else { 1 };

        let needed = group.min(self.rows.len()) * stride;
        let grow = |wanted: bool, len: usize| if wanted { len.max(needed) } else { 0 };
        self.scratch.dots.resize(grow(C::WANTS.dots, self.scratch.dots.len()), 0.0);
        self.scratch.counts.resize(grow(C::WANTS.counts, self.scratch.counts.len()), 0);

        let mut start = self.rows.start;
        while start < self.rows.end {
            let rows = start..(start + group).min(self.rows.end);
            start = rows.end;
            if self.first_partner(rows.start, block) >= block.rows() {
                continue;
            }

            if dense {
                self.fill_dense(simd, rows.clone(), block);
            }
            for (place, i) in rows.enumerate() {
                let first = self.first_partner(i, block);
                if first < block.rows() {
                    self.finish_row(simd, i, block, place * stride, first, dense);
                }
            }
        }
    }

    /// Fills the accumulators of a group of rows with what the dense dimensions give.
    #[inline(always)]
    fn fill_dense<S: pulp::Simd>(&mut self, simd: S, rows: Range<usize>, block: &ScanBlock) {
        let index = self.index;
        let stride = block.stride();
        let first = self.first_partner(rows.start, block) / CHUNK;
        if C::WANTS.dots {
            let chunk_len = block.tile.len() / (stride / CHUNK);
            for (number, chunk) in block.tile.chunks_exact(chunk_len).enumerate().skip(first) {
                for (place, i) in rows.clone().enumerate() {
                    let dots = &mut self.scratch.dots[place * stride + number * CHUNK..];
                    if let Some(dots) = dots.first_chunk_mut() {
                        sums::tile(simd, index.dense(i), chunk, dots);
                    }
                }
            }
        }
        if C::WANTS.counts {
            let masks: Vec<&[u64]> = rows.map(|i| index.mask(i)).collect();
            sums::count_masks(self.level, &masks, block, first, &mut self.scratch.counts);
        }
    }

    /// Adds the lists of row `i` to its accumulators, which begin at `at`, and passes them on from `first`.
    #[inline(always)]
    fn finish_row<S: pulp::Simd>(
        &mut self,
        simd: S,
        i: usize,
        block: &ScanBlock,
        at: usize,
        first: usize,
        dense: bool,
    ) {
        let own = self.is_own(i, block);
        let ScanScratch { dots, counts, .. } = &mut *self.scratch;
        let mut dots = &mut dots[..];
        let mut counts = &mut counts[..];
        if C::WANTS.dots {
            dots = &mut dots[at..at + block.stride()];
        }
        if C::WANTS.counts {
            counts = &mut counts[at..at + block.stride()];
        }

        // With dense dimensions, `fill_dense` has already initialised the accumulators.
        if !dense {
            if C::WANTS.dots {
                dots[first..].fill(0.0);
            }
            if C::WANTS.counts {
                counts[first..].fill(0);
            }
        }

        let lookups = self.index.lookups(i);
        match (C::WANTS.dots, C::WANTS.counts) {
            (true, true) => lists::add::<true, true>(block, lookups, own, dots, counts),
            (true, false) => lists::add::<true, false>(block, lookups, own, dots, counts),
            _ => lists::add::<false, true>(block, lookups, own, dots, counts),
        }

        let dots = if C::WANTS.dots { &mut dots[first..block.rows()] } else { dots };
        let counts = if C::WANTS.counts { &mut counts[first..block.rows()] } else { counts };
        self.consumer.segment(simd, i, block.first() + first, dots, counts);
    }

    /// Passes on only the pairs that share a position.
    #[inline(always)]
    fn scan_touched(&mut self, block: &ScanBlock) {
        let ScanScratch { dots, counts, touched } = &mut *self.scratch;
        dots.resize(if C::WANTS.dots { block.rows() } else { 0 }, 0.0);
        counts.resize(block.rows(), 0);

        for i in self.rows.clone() {
            let own = self.index.triangle && (block.first()..block.first() + block.rows()).contains(&i);
            let lookups = self.index.lookups(i);
            if C::WANTS.dots {
                lists::touch::<true>(block, lookups, own, dots, counts, touched);
            } else {
                lists::touch::<false>(block, lookups, own, dots, counts, touched);
            }

            touched.sort_unstable();
            for &j in &*touched {
                let dot = dots.get_mut(j as usize).map_or(0.0, std::mem::take);
                let count = std::mem::take(&mut counts[j as usize]);
                self.consumer.touched(i, block.first() + j as usize, dot, count);
            }
            touched.clear();
        }
    }
}
