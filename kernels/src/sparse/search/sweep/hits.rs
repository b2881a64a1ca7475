//! The rows of one query whose sums may be among the k greatest.

use bytemuck::cast;

use super::super::SparseGoal;
use super::GROUP;
use super::query::SweepQuery;
use super::sums::SweepSums;
use crate::platform::bits::set_bits;
use crate::simd::i16x16::I16x16;

pub(super) struct Hits {
    k: usize,
    error: i32,
    /// The true sum of a wanted row is at least this: by the threshold, or because k rows reach it.
    proved_floor: i32,
    rows: Vec<u32>,
    sums: Vec<i16>,
    /// The number of hits at which the floor is raised next.
    prune_at: usize,
    /// With more hits, the query is left to the scan.
    max_hits: usize,
}

impl Hits {
    /// `None` if nothing will tell the wanted rows from those with a sum of 0.
    pub(super) fn new(query: &SweepQuery, goal: SparseGoal<'_>, spare: usize) -> Option<Self> {
        let proved_floor = i32::from(query.least_sum);
        let k = goal.k;
        let error = query.error;
        if k == usize::MAX && proved_floor <= error {
            return None;
        }

        Some(Self {
            k,
            error,
            proved_floor,
            rows: Vec::with_capacity(2 * GROUP),
            sums: Vec::with_capacity(3 * GROUP),
            prune_at: k,
            max_hits: k.saturating_mul(2).saturating_add(spare),
        })
    }

    /// Rows without a positive sum are passed over from the start. That is checked in [`into_rows`](Self::into_rows).
    #[inline(always)]
    pub(super) fn floor(&self) -> i32 {
        self.proved_floor.max(self.error + 1)
    }

    /// A row whose sum is not above this is truly below the floor.
    #[inline(always)]
    pub(super) fn cutoff(&self) -> i16 {
        (self.floor() - self.error - 1) as i16
    }

    pub(super) const fn are_too_many(&self) -> bool {
        self.rows.len() > self.max_hits
    }

    #[inline(always)]
    pub(super) fn add(&mut self, simd: impl I16x16, sums: &SweepSums, first_row: usize) {
        // The peaks alone give nearly the floor that all their rows will.
        if count_above(simd, sums.peaks(), self.cutoff()) / 2 >= self.k {
            self.raise_floor(kth_greatest(simd, sums.peaks(), self.k));
        }

        let cutoff = simd.splat(self.cutoff());
        for (part, &peaks) in sums.peaks().iter().enumerate() {
            for at in set_bits(simd.above(cast(peaks), cutoff)) {
                let (start, group) = sums.open_group(part * GROUP + at);
                for lane in set_bits(simd.above(cast(*group), cutoff)) {
                    self.rows.push((first_row + start + lane) as u32);
                    self.sums.push(group[lane]);
                }
            }
        }

        if self.rows.len() >= self.prune_at {
            self.prune(simd);
        }
    }

    #[inline(always)]
    fn raise_floor(&mut self, kth_sum: i16) {
        self.proved_floor = self.proved_floor.max(i32::from(kth_sum) - self.error);
    }

    /// Raises the floor by the hits, and drops those below it.
    #[inline(always)]
    fn prune(&mut self, simd: impl I16x16) {
        self.sums.extend_from_slice(&[0; GROUP]);
        self.raise_floor(kth_greatest(simd, self.sums.as_chunks().0, self.k));

        let cutoff = self.cutoff();
        let rows = &mut self.rows[..];
        let sums = &mut self.sums[..];
        let mut kept = 0;
        for at in 0..rows.len() {
            let sum = sums[at];
            rows[kept] = rows[at];
            sums[kept] = sum;
            kept += usize::from(sum > cutoff);
        }

        self.rows.truncate(kept);
        self.sums.truncate(kept);
        self.prune_at = self.k.max(kept + kept / 2 + 1);
    }

    /// `None` if a row that was passed over may be wanted.
    #[inline(always)]
    pub(super) fn into_rows(mut self, simd: impl I16x16) -> Option<Vec<u32>> {
        if self.rows.len() >= self.k {
            self.prune(simd);
        }
        self.sort_if_few(simd);
        (self.proved_floor == self.floor()).then_some(self.rows)
    }

    /// Puts the greatest sums first, by counting. The exact sort then has little to do, and its branches are
    /// predictable.
    #[inline(always)]
    fn sort_if_few(&mut self, simd: impl I16x16) {
        if self.rows.len() > GROUP {
            return;
        }

        self.sums.resize(GROUP, 0);
        let all = cast(self.sums.as_chunks::<GROUP>().0[0]);
        let mut sorted = [0; GROUP];
        for (at, (&row, &sum)) in self.rows.iter().zip(&self.sums).enumerate() {
            let greater = simd.above(all, simd.splat(sum));
            let at_least = simd.above(all, simd.splat(sum - 1));
            let earlier = (1 << at) - 1;
            let before = greater | (at_least & earlier);
            sorted[before.count_ones() as usize] = row;
        }
        for (row, next) in self.rows.iter_mut().zip(sorted) {
            *row = next;
        }
    }
}

#[inline(always)]
fn count_above(simd: impl I16x16, sums: &[[i16; GROUP]], limit: i16) -> usize {
    let mut count = 0;
    for &sums in sums {
        count += simd.above(cast(sums), simd.splat(limit)).count_ones() as usize;
    }
    count
}

/// The k-th greatest sum rounded down to a multiple of 8, or 0 if that is more. A bisection has no unpredictable
/// branch.
#[inline(always)]
fn kth_greatest(simd: impl I16x16, sums: &[[i16; GROUP]], k: usize) -> i16 {
    let mut kth = 0;
    for bit in (3..15).rev() {
        kth |= i16::from(count_above(simd, sums, kth + (1 << bit) - 1) >= k) << bit;
    }
    kth
}
