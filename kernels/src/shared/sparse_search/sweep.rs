//! The filter for queries whose lists reach a good part of all rows: adds every list into 16-bit sums, and sweeps them.
//!
//! Nothing is skipped, so nothing is tracked. The most common columns are also kept as a byte for each row, which vector
//! instructions add many times faster than postings. The greatest sum of each block of rows says where to look.
//!
//! # The bound
//! Sums count units of 2⁻¹⁴ of a cosine. Let q and v be two factors in the fixed point of [`bounds`](super::bounds), whose
//! `epsilon` covers their own rounding.
//!
//! * A posting adds ⌊qv⌋, which is less than 1 too low.
//! * A byte column with the greatest value m holds c = round(255·v/m), and adds ⌊c·f/256⌋ with f = round(256·qm/255).
//!   Rounding c moves that by at most f/512, rounding f by less than 1/2, and the floor again takes less than 1.
//!
//! So with n lists, and e = Σ (f/512 + 1/2) over the byte columns, the true sum is between sum − e and sum + e + n. As
//! f ≤ 16,449 and n ≤ [`MAX_LISTS`], no sum leaves ±(2¹⁴ + 34·256), which fits an i16.
//!
//! If k allowed rows have a sum of at least s, a row whose sum is below s − (2e + n) − 2 has a lower cosine than all of them:
//! `epsilon` is less than one unit. Blocks of such rows are not even stored.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use super::Goal;
use super::bounds::{Bounds, FRACTION_BITS, fixed};
use super::corpus::{Posting, SparseCorpus};
use super::shortlist::Shortlist;
use crate::platform::isa::{Level, compiled_for};
use crate::platform::vectors::{add_bytes, prefetch};
use crate::types::sparse_score::Row;
use crate::types::{RowMask, SparseMetric};

/// Bits that a sum here has fewer than the fixed point of the lists.
const DROPPED_BITS: u32 = FRACTION_BITS - 14;
/// From the product of two values in the fixed point of the lists to a term of a sum.
const SHIFT: u32 = FRACTION_BITS + DROPPED_BITS;
/// With more lists the bound grows too wide.
const MAX_LISTS: usize = 256;
/// Rows whose sums stay in registers while the byte columns are added.
const BLOCK: usize = 64;
/// A byte column is faster than a list that holds at least one in so many rows.
const BYTES_FROM: usize = 32;
/// Rows whose sums stay in the first-level cache while all lists are added.
const STRETCH: usize = 8_192;
/// For a smaller `k` the floor is often so high that the other filter skips nearly everything.
const MIN_K: usize = 3;

/// The fewest postings of a query for which a sweep is faster. The other filter skips less as `k` grows.
const fn least_postings(rows: usize, k: usize) -> usize {
    match k {
        ..=4 => rows,
        5..=7 => rows / 4,
        _ => rows / 16,
    }
}

/// The bytes of a block, as [`add_bytes`] takes them.
type Codes = [u16; BLOCK / 2];

/// A common column without negative values, as a byte for each row.
pub(super) struct ByteColumn {
    /// Where its list starts among all postings.
    start: u32,
    greatest: i32,
    codes: Vec<Codes>,
}

impl ByteColumn {
    /// The longest lists, in at most two bytes for each stored value.
    pub(super) fn of(rows: usize, starts: &[u32], postings: &[Posting]) -> Vec<Self> {
        let lists = starts.windows(2).map(|list| (list[0], &postings[list[0] as usize..list[1] as usize]));
        let mut lists: Vec<_> = lists.filter(|(_, list)| list.len() > rows / BYTES_FROM).collect();
        lists.sort_unstable_by_key(|(_, list)| Reverse(list.len()));
        let column = |(start, list): (u32, &[Posting])| {
            let greatest = list.iter().try_fold(1, |most, p| (p.value >= 0).then(|| p.value.max(most)))?;
            let (mut codes, scale) =
                (vec![[0; BLOCK / 2]; rows.div_ceil(BLOCK)], 255.0 / f64::from(greatest));
            for posting in list {
                let (row, code) = (posting.row as usize, (f64::from(posting.value) * scale + 0.5) as u8);
                codes[row / BLOCK][row % (BLOCK / 2)] |= u16::from(code) << (row % BLOCK / (BLOCK / 2) * 8);
            }
            Some(Self { start, greatest, codes })
        };
        lists.into_iter().filter_map(column).take(2 * postings.len() / rows).collect()
    }
}

/// Whether a search may use this filter. It needs a floor that a threshold or the greatest cosines give: most rows allowed,
/// and for dot products, rows of similar norms.
pub(super) fn suits(corpus: &SparseCorpus<'_>, goal: Goal<'_>) -> bool {
    let rows = corpus.rows().rows();
    let is_like_cosine = match goal.metric {
        SparseMetric::Cosine => true,
        SparseMetric::Dot => corpus.max_norm <= 1.5 * corpus.mean_norm,
        SparseMetric::L2 | SparseMetric::Jaccard => false,
    };
    let allowed = |mask: &RowMask| -> usize {
        (0..rows.div_ceil(32)).map(|word| mask.word(word).count_ones() as usize).sum()
    };
    is_like_cosine
        && goal.k >= MIN_K
        && (goal.threshold.is_some() || leaders(rows, goal.k) > 0)
        && goal.only.is_none_or(|mask| allowed(mask) >= rows / 2)
}

/// The blocks whose peaks set a floor: `k`, unless there are too few.
const fn leaders(rows: usize, k: usize) -> usize {
    if k <= rows / BLOCK / 2 { k } else { 0 }
}

/// The postings of a query, without those of the longest lists that this floor lets the other filter skip.
fn needed_postings(corpus: &SparseCorpus<'_>, query: Row<'_>, bounds: &Bounds<'_>, floor: f64) -> usize {
    let lists = query.0.iter().zip(query.1).map(|(&column, &value)| (corpus.list(column).len(), value));
    let mut spare = bounds.budget(floor) / 4.0;
    if spare <= 0.0 {
        return lists.map(|list| list.0).sum();
    }
    let mut lists: Vec<_> = lists.collect();
    lists.sort_unstable_by_key(|list| Reverse(list.0));
    let is_skipped = |list: &&(usize, f32)| {
        spare -= bounds.weight(list.1);
        spare >= 0.0
    };
    lists.iter().skip_while(is_skipped).map(|list| list.0).sum()
}

/// The memory of one thread, allocated by its first sweep.
#[derive(Default)]
pub(super) struct Sweep {
    /// The blocks that may hold a wanted row: their numbers and their sums.
    blocks: Vec<(usize, [i16; BLOCK])>,
    /// Each one's place among them, below its greatest sum.
    peaks: Vec<i64>,
}

impl Sweep {
    /// Rows that include the wanted ones, for a goal that [`suits`]. `None` if the other filter should find them.
    pub(super) fn candidates(
        &mut self,
        level: Option<Level>,
        corpus: &SparseCorpus<'_>,
        query: Row<'_>,
        goal: Goal<'_>,
    ) -> Option<Vec<u32>> {
        let rows = corpus.rows().rows();
        if query.0.len() > MAX_LISTS {
            return None;
        }
        let (bounds, leaders) = (Bounds::new(corpus, query, goal.metric), leaders(rows, goal.k));
        let floor = bounds.floor(goal.threshold);
        if needed_postings(corpus, query, &bounds, floor) < least_postings(rows, goal.k).max(4 * leaders)
            || leaders == 0 && bounds.least_sum(floor) <= 0
        {
            return None;
        }
        // Peaks are a floor only where every row competes, and by its cosine.
        let rivals = if goal.metric == SparseMetric::Cosine && goal.only.is_none() { leaders } else { 0 };
        let wanted = (bounds.least_sum(floor) >> DROPPED_BITS, rivals);
        let (below, above) = self.add(level, corpus, query, bounds.norm, wanted);
        let leaders = leaders.min(self.peaks.len());
        // A row with a lower sum cannot reach the floor.
        let least_sum = |floor| (bounds.least_sum(floor) >> DROPPED_BITS) - above;
        let mut shortlist = Shortlist::new(goal.k, floor);
        // The k blocks with the greatest sums come first: their peaks set nearly the final floor.
        let kth = leaders.checked_sub(1).map_or(i16::MAX.into(), |last| {
            *self.peaks.select_nth_unstable_by_key(last, |&peak| Reverse(peak)).1 >> 32
        });
        let (mut floor, mut least) = (floor, least_sum(floor).max(1));
        let leading = self.peaks[..leaders].iter().map(|&peak| (peak, kth.max(1)..i64::MAX));
        for (turn, (peak, wanted)) in
            leading.chain(self.peaks.iter().map(|&peak| (peak, 1..kth + 1))).enumerate()
        {
            if peak >> 32 < least {
                continue;
            }
            // In their second turn, the leading blocks offer only what they did not in their first.
            let end = wanted.end - i64::from((leaders..2 * leaders).contains(&turn));
            let ((block, sums), from) = (&self.blocks[peak as u32 as usize], wanted.start.max(least) as i16);
            for (part, sums) in sums.as_chunks::<8>().0.iter().enumerate() {
                if sums.iter().fold(false, |any, &sum| any | (sum >= from)) {
                    for (row, &sum) in (block * BLOCK + part * 8..).zip(sums) {
                        // Behind the last row all sums are 0.
                        if sum >= from && i64::from(sum) < end && goal.allows(row as u32) {
                            let at = |by| bounds.interval(row as u32, (i64::from(sum) + by) << DROPPED_BITS);
                            shortlist.offer(row as u32, (at(-below).0, at(above).1));
                        }
                    }
                }
            }
            if turn + 1 == leaders {
                shortlist.prune();
            }
            if shortlist.floor > floor {
                (floor, least) = (shortlist.floor, least_sum(shortlist.floor).max(1));
            }
        }
        shortlist.prune();
        // Rows without a positive sum were passed over.
        (least_sum(shortlist.floor) > 0).then(|| shortlist.entries.iter().map(|entry| entry.row).collect())
    }

    /// Computes all sums. Keeps the blocks with a positive one that may truly reach `least`, and the best `rivals` rows unless
    /// that is 0. Returns how far the true sum of a row may be below and above its own.
    pub(super) fn add(
        &mut self,
        level: Option<Level>,
        corpus: &SparseCorpus<'_>,
        query: Row<'_>,
        norm: f64,
        (least, rivals): (i64, usize),
    ) -> (i64, i64) {
        let (mut columns, mut lists, mut error) = (Vec::new(), Vec::with_capacity(query.0.len()), 0.0);
        for (&column, &value) in query.0.iter().zip(query.1) {
            let ((start, list), value) = (corpus.placed_list(column), i64::from(fixed(value, norm)));
            let may_have_bytes = value > 0 && list.len() > corpus.rows().rows() / BYTES_FROM;
            match may_have_bytes.then(|| corpus.byte_columns().iter().find(|c| c.start == start)).flatten() {
                Some(ByteColumn { greatest, codes, .. }) => {
                    let most = (value * i64::from(*greatest)) as f64 / (1_u64 << SHIFT) as f64;
                    let factor = (most * 256.0 / 255.0 + 0.5) as u16;
                    error += f64::from(factor) / 512.0 + 0.5;
                    columns.push((&codes[..], factor));
                }
                None => lists.push((list, value)),
            }
        }
        let below = error.ceil() as i64;
        let above = below + i64::from(query.0.len() as u32);
        let (mut least, mut best) = ((least - above).max(1), BinaryHeap::from(vec![Reverse(0); rivals]));
        let (mut sums, blocks) = ([[0; BLOCK]; STRETCH / BLOCK], corpus.rows().rows().div_ceil(BLOCK));
        self.blocks.clear();
        self.peaks.clear();
        for first in (0..blocks).step_by(sums.len()) {
            for (list, value) in &mut lists {
                *list = add_postings(level, &mut sums, list, *value, first * BLOCK + STRETCH);
            }
            compiled_for(
                level,
                #[inline(always)]
                || {
                    for (block, sums) in (first..blocks).zip(&mut sums) {
                        let (totals, peak) = add_bytes(level, sums, &columns, block);
                        *sums = [0; BLOCK];
                        if i64::from(peak) < least {
                            continue;
                        }
                        self.peaks.push(i64::from(peak) << 32 | i64::from(self.blocks.len() as u32));
                        self.blocks.push((block, totals));
                        if let Some(mut kth) = best.peek_mut().filter(|kth| peak > kth.0) {
                            kth.0 = peak;
                        }
                        least =
                            best.peek().map_or(least, |kth| least.max(i64::from(kth.0) - below - above - 2));
                    }
                },
            );
        }
        (below, above)
    }

    #[cfg(test)]
    pub(super) fn sum(&self, row: usize) -> i64 {
        self.blocks
            .iter()
            .find(|(block, _)| *block == row / BLOCK)
            .map_or(0, |(_, sums)| sums[row % BLOCK].into())
    }
}

/// Adds the postings of rows below `end`, where the stretch ends, and returns the others.
#[inline(always)]
fn add_postings<'a>(
    level: Option<Level>,
    sums: &mut [[i16; BLOCK]; STRETCH / BLOCK],
    mut list: &'a [Posting],
    value: i64,
    end: usize,
) -> &'a [Posting] {
    let mut add = |posting: &Posting| {
        let sum = &mut sums.as_flattened_mut()[posting.row as usize % STRETCH];
        *sum = sum.wrapping_add((value.wrapping_mul(posting.value.into()) >> SHIFT) as i16);
    };
    while let Some((four, rest)) =
        list.split_first_chunk::<4>().filter(|(four, _)| (four[3].row as usize) < end)
    {
        // Lists are read in turns, each too briefly for the hardware to follow.
        prefetch(level, four, 1_024);
        four.iter().for_each(&mut add);
        list = rest;
    }
    while let Some((posting, rest)) = list.split_first().filter(|(posting, _)| (posting.row as usize) < end) {
        add(posting);
        list = rest;
    }
    list
}
