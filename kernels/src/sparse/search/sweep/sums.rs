//! The inner loops of the sweep: the sums of one query in one segment.

use std::hint::{black_box, select_unpredictable};

use bytemuck::{Pod, Zeroable, cast, cast_mut};

use super::index::{NORM_STEPS, POSTINGS_PER_STEP, SweepPosting, SweepSegment};
use super::query::{ShortfallScale, SweepQuery, SweepTerm};
use super::{GROUP, SEGMENT};
use crate::platform::prefetch::prefetch;
use crate::simd::i16x16::I16x16;
use crate::types::RowMask;

const GROUPS: usize = SEGMENT / GROUP;
/// Groups whose sums stay in registers while the byte columns are added.
const IN_REGISTERS: usize = 4;
/// So many byte columns are added as quickly as their norm is tested.
const FEW_COLUMNS: usize = 2;
const CACHE_LINE: usize = 64;
/// How many cache lines ahead a list is prefetched.
const PREFETCH_LINES: usize = 4;

/// The positions of the set bits of each byte, one in each byte.
static POSITIONS: [u64; 256] = {
    let mut table = [0; 256];
    let mut byte = 1_usize;
    while byte < 256 {
        table[byte] = table[byte & (byte - 1)] << 8 | byte.trailing_zeros() as u64;
        byte += 1;
    }
    table
};

/// The sums of a group of rows.
#[derive(Clone, Copy, Zeroable, Pod)]
#[repr(C, align(64))]
struct GroupSums([i16; GROUP]);

/// The memory of one thread.
#[derive(Clone, Copy, Zeroable)]
pub(in crate::sparse::search) struct SweepSums {
    /// Zero between two queries.
    groups: [GroupSums; GROUPS],
    /// The first `len` are the groups that may still hold a wanted row.
    open: [u8; GROUPS],
    len: usize,
    /// The greatest sum of each open group, once the sums are complete.
    peaks: [i16; GROUPS + GROUP],
}

impl SweepSums {
    pub(in crate::sparse::search) fn new() -> Box<Self> {
        Box::new(Self::zeroed())
    }

    pub(super) fn add_postings(&mut self, segment: &SweepSegment, query: &mut SweepQuery) {
        let sums: &mut [i16; SEGMENT] = cast_mut(&mut self.groups);
        let postings = &segment.postings[..];

        // The lists are short and scattered, so fetch them together to overlap the cache misses.
        for term in query.lists() {
            let first = &postings[segment.lists.range(term.source).start];
            for line in 0..PREFETCH_LINES {
                prefetch(first, CACHE_LINE * line);
            }
        }

        let mut add = |posting: SweepPosting, factor| {
            sums[posting.row()] = sums[posting.row()].wrapping_add(posting.times(factor))
        };
        for &SweepTerm { source, factor } in query.lists() {
            let list = segment.lists.range(source);
            let steps = postings[list.start..list.end + POSTINGS_PER_STEP].as_chunks::<POSTINGS_PER_STEP>().0;
            let Some((last, whole)) = steps.split_last() else { continue };
            for step in whole {
                prefetch(step, CACHE_LINE * PREFETCH_LINES);
                for &posting in step {
                    add(posting, factor);
                }
            }
            // The last step reaches into the next list, whose postings are multiplied by 0.
            for (at, &posting) in last[..POSTINGS_PER_STEP - 1].iter().enumerate() {
                add(posting, select_unpredictable(at < list.len() % POSTINGS_PER_STEP, factor, 0));
            }
        }

        while let Some((row, term)) = query.rare.pop_if(|term| (term.0 as usize) < segment.rows.end) {
            sums[row as usize % SEGMENT] = sums[row as usize % SEGMENT].wrapping_add(term);
        }
    }

    /// Adds the shortfall of each row of the segment.
    #[inline(always)]
    pub(super) fn add_shortfalls(&mut self, shortfalls: &[f32], scale: ShortfallScale) {
        /// Adding this leaves the nearest integer in the low bits.
        const ROUNDING: f32 = (3 << 22) as f32;

        let sums: &mut [i16; SEGMENT] = cast_mut(&mut self.groups);
        for (sum, shortfall) in sums.iter_mut().zip(shortfalls) {
            let scaled = shortfall * scale.factor;
            let raised = if scaled > scale.least { scaled } else { scale.least };
            *sum = sum.wrapping_add((raised + ROUNDING).to_bits() as i16);
        }
    }

    /// The common columns add at most the sum of their maxima, and at most the product of their norms (Cauchy–Schwarz).
    #[inline(always)]
    pub(super) fn find_open_groups<S: I16x16>(
        &mut self,
        simd: S,
        segment: &SweepSegment,
        query: &SweepQuery,
        floor: i32,
    ) {
        // One unit for rounding the product, and one since a row may equal the floor.
        let cutoff = (floor - query.postings_error - 2) as i16;
        self.open_by_maxima(simd, segment, cutoff.saturating_sub(query.common_most));
        if query.byte_columns().len() > FEW_COLUMNS {
            self.close_by_norms(simd, segment, query, cutoff);
        }
    }

    /// Opens the groups that have a sum above the cutoff, or all if that is negative.
    #[inline(always)]
    fn open_by_maxima<S: I16x16>(&mut self, simd: S, segment: &SweepSegment, cutoff: i16) {
        let groups = segment.rows.len().div_ceil(GROUP);
        let mut len = 0;
        if cutoff < 0 {
            self.open = std::array::from_fn(|group| group as u8);
            len = groups;
        } else {
            // Groups behind the last row have sums of 0.
            for (eight, sums) in self.groups.as_chunks::<8>().0[..groups.div_ceil(8)].iter().enumerate() {
                let mut greater = [simd.splat(0); 8];
                for (greater, &sums) in greater.iter_mut().zip(sums) {
                    let [low, high]: [S::Vector; 2] = cast(sums);
                    *greater = simd.max(low, high);
                }
                let open = simd.which_above(greater, simd.splat(cutoff));
                let numbers = POSITIONS[usize::from(open)] + eight as u64 * 0x0808_0808_0808_0808;
                self.open[len..len + 8].copy_from_slice(&numbers.to_le_bytes());
                len += open.count_ones() as usize;
            }
        }
        self.len = len;
    }

    /// Closes the groups in which the norms of the common columns cannot lift any sum above the cutoff.
    #[inline(always)]
    fn close_by_norms<S: I16x16>(
        &mut self,
        simd: S,
        segment: &SweepSegment,
        query: &SweepQuery,
        cutoff: i16,
    ) {
        let factor =
            simd.splat((query.common_norm * segment.longest_common * (128.0 / NORM_STEPS) + 1.0) as i16);
        let open = self.open;
        let norms = &segment.common_norms.0;

        let mut kept = 0;
        for &group in &open[..self.len] {
            let [low, high]: [S::Vector; 2] = cast(self.groups[usize::from(group)]);
            let norms = cast(norms[usize::from(group)]);
            let low = simd.saturating_add(low, simd.mul_q15(simd.shift_left_8(norms), factor));
            // The low bytes only raise this bound.
            let high = simd.saturating_add(high, simd.mul_q15(norms, factor));
            self.open[kept % GROUPS] = group;
            kept += usize::from(simd.any_above(simd.max(low, high), simd.splat(cutoff)));
        }
        self.len = kept;
    }

    /// Completes the sums of the open groups.
    #[inline(always)]
    pub(super) fn add_bytes<S: I16x16>(&mut self, simd: S, segment: &SweepSegment, query: &SweepQuery) {
        let bias = simd.splat(query.bias);
        let high_bytes = simd.splat(-256);
        let terms = query.byte_columns();
        let columns = &segment.bytes[..];
        let len = self.len;

        // The last step repeats its last group, and stores the same sums again.
        for at in len..len + IN_REGISTERS - 1 {
            self.open[at.min(GROUPS - 1)] = self.open[len.saturating_sub(1)];
        }
        let steps =
            self.open.as_chunks::<IN_REGISTERS>().0.iter().zip(self.peaks.as_chunks_mut::<IN_REGISTERS>().0);
        for (groups, peaks) in steps.take(len.div_ceil(IN_REGISTERS)) {
            let mut totals = [[bias; 2]; IN_REGISTERS];
            for (totals, &group) in totals.iter_mut().zip(groups) {
                let [low, high]: [S::Vector; 2] = cast(self.groups[usize::from(group)]);
                *totals = [simd.wrapping_add(low, bias), simd.wrapping_add(high, bias)];
            }

            for term in terms {
                let column = &columns[term.source as usize];
                let factor = simd.splat(term.factor as i16);
                for ([low, high], &group) in totals.iter_mut().zip(groups) {
                    let bytes = cast(column.0[usize::from(group)]);
                    *low = simd.wrapping_add(*low, simd.mul_q15(simd.shift_left_8(bytes), factor));
                    *high = simd.wrapping_add(*high, simd.mul_q15(simd.and(bytes, high_bytes), factor));
                }
            }

            for (at, &[low, high]) in totals.iter().enumerate() {
                self.groups[usize::from(groups[at])] = cast([low, high]);
                peaks[at] = simd.greatest(simd.max(low, high));
            }
        }
        self.peaks[len..len + GROUP].fill(0);
    }

    /// Clears the sums that are not allowed, in the groups with a peak above the cutoff.
    #[inline(always)]
    pub(super) fn apply_mask<S: I16x16>(
        &mut self,
        simd: S,
        segment: &SweepSegment,
        mask: &RowMask,
        cutoff: i16,
    ) {
        let open = self.open[..self.len].iter().zip(&mut self.peaks);
        for (&group, peak) in open.filter(|(_, peak)| **peak > cutoff) {
            let sums = &mut self.groups[usize::from(group)];
            sums.keep(mask.word(segment.rows.start / GROUP + usize::from(group)));
            let [low, high]: [S::Vector; 2] = cast(*sums);
            *peak = simd.greatest(simd.max(low, high));
        }
    }

    /// Padded with zeros.
    #[inline(always)]
    pub(super) fn peaks(&self) -> &[[i16; GROUP]] {
        &self.peaks.as_chunks().0[..self.len.div_ceil(GROUP)]
    }

    /// The first row of an open group within the segment, and its sums.
    #[inline(always)]
    pub(super) fn open_group(&self, at: usize) -> (usize, &[i16; GROUP]) {
        let group = usize::from(self.open[at]);
        (group * GROUP, &self.groups[group].0)
    }

    #[inline(always)]
    pub(super) fn clear(&mut self, simd: impl I16x16, segment: &SweepSegment) {
        // A known zero would become a call of `memset`, which is slower at this size.
        let zero = black_box(simd.splat(0));
        for group in &mut self.groups[..segment.rows.len().div_ceil(GROUP)] {
            *group = cast([zero; 2]);
        }
    }
}

impl GroupSums {
    /// Clears the sums of the other rows.
    #[inline(always)]
    fn keep(&mut self, rows: u32) {
        let halves = [rows as u16, (rows >> 16) as u16];
        for (sums, rows) in self.0.as_chunks_mut::<16>().0.iter_mut().zip(halves) {
            for (lane, sum) in sums.iter_mut().enumerate() {
                *sum &= -i16::from(rows & 1 << lane != 0);
            }
        }
    }
}
