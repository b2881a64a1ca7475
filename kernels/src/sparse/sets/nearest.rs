//! The nearest rows of one query so far, and how many elements another row must share with it to join them.

use std::collections::BinaryHeap;

use crate::exact::SetThreshold;
use crate::types::{BitMetric, Neighbor, RowMask, ScoredPair};

/// The `k` ≥ 1 nearest rows that meet the threshold and are in the mask.
#[derive(Clone, Copy)]
pub(crate) struct SetGoal<'a> {
    pub(crate) k: usize,
    pub(crate) threshold: SetThreshold,
    pub(crate) only: Option<&'a RowMask>,
    /// Whether the queries are the rows themselves, and each is paired only with later ones.
    pub(crate) triangle: bool,
}

impl SetGoal<'_> {
    pub(crate) const fn join(threshold: SetThreshold, triangle: bool) -> Self {
        Self { k: usize::MAX, threshold, only: None, triangle }
    }

    #[inline(always)]
    pub(crate) fn allows(&self, row: u32) -> bool {
        self.only.is_none_or(|mask| mask.allows(row as usize))
    }
}

/// 1 in the fixed point of [`NearestSets::needed`].
const ONE: i64 = 1 << FRACTION_BITS;
const FRACTION_BITS: u32 = 32;
/// Up to this `k`, the heap is allocated in advance.
const MAX_RESERVED_K: usize = 128;

pub(crate) struct NearestSets {
    metric: BitMetric,
    k: usize,
    query: u32,
    /// Earlier rows are not wanted.
    pub(super) first_row: u32,
    /// Elements of the query.
    pub(super) size: u32,
    /// The farthest score that is still of use.
    pub(super) limit: f64,
    /// [`needed`](Self::needed) as a linear function of the size, in fixed point.
    slope: i64,
    intercept: i64,
    /// [Keys](Self::key) above their rows, so that the farthest is on top.
    heap: BinaryHeap<u128>,
}

impl NearestSets {
    pub(super) fn new(goal: SetGoal<'_>, query: u32, size: u32) -> Self {
        let metric = goal.threshold.metric();
        let first_row = if goal.triangle { query + 1 } else { 0 };
        let heap = BinaryHeap::with_capacity(if goal.k <= MAX_RESERVED_K { goal.k } else { 0 });
        let mut nearest =
            Self { metric, k: goal.k, query, first_row, size, limit: 0.0, slope: 0, intercept: 0, heap };
        nearest.set_limit(goal.threshold.limit());
        nearest
    }

    /// Sets of sizes a and b are within a distance d if they share (a + b − d)/2 elements, and reach a Jaccard index t
    /// if they share (a + b)·t/(1 + t). That slope is rounded down by more than f64 can have raised it, but stays
    /// positive: rows with an index of 0 are left to [`add_disjoint_rows`](Self::add_disjoint_rows).
    #[inline(always)]
    fn set_limit(&mut self, limit: f64) {
        let (slope, distance) = match self.metric {
            BitMetric::Hamming => (ONE / 2, limit as i64),
            BitMetric::Jaccard => {
                let slope = (limit / (1.0 + limit) * ONE as f64) as i64;
                ((slope - 1).max(1), 0)
            }
        };
        self.limit = limit;
        self.slope = slope;
        self.intercept = (i64::from(self.size) - distance) * slope + ONE - 1;
    }

    /// A row of this size or more is of no use if it shares fewer elements.
    #[inline(always)]
    pub(super) fn needed(&self, size: u32) -> u32 {
        ((self.intercept + self.slope * i64::from(size)) >> FRACTION_BITS).max(0) as u32
    }

    #[inline(always)]
    pub(super) fn score(&self, shared: u32, size: u32) -> f64 {
        self.metric.score(shared as usize, self.size as usize, size as usize)
    }

    #[inline(always)]
    fn is_within_limit(&self, score: f64) -> bool {
        if self.metric == BitMetric::Hamming { score <= self.limit } else { score >= self.limit }
    }

    /// Notes that `k` wanted rows are at least this near.
    #[inline(always)]
    pub(super) fn tighten(&mut self, score: f64) {
        if self.is_within_limit(score) {
            self.set_limit(score);
        }
    }

    /// Turns the bits of a score into a number that is lower for a nearer row, and back.
    #[inline(always)]
    fn key(&self, bits: u64) -> u64 {
        if self.metric == BitMetric::Hamming { bits } else { !bits }
    }

    #[inline(always)]
    fn neighbor(&self, entry: u128) -> Neighbor {
        Neighbor { row: entry as u32, score: f64::from_bits(self.key((entry >> 64) as u64)) }
    }

    /// No row may be offered twice.
    pub(super) fn offer(&mut self, row: u32, score: f64) {
        if !self.is_within_limit(score) {
            return;
        }

        let entry = u128::from(self.key(score.to_bits())) << 64 | u128::from(row);
        if self.heap.len() < self.k {
            self.heap.push(entry);
        } else if let Some(mut farthest) = self.heap.peek_mut()
            && entry < *farthest
        {
            *farthest = entry;
        }

        if self.heap.len() == self.k
            && let Some(&farthest) = self.heap.peek()
        {
            self.tighten(self.neighbor(farthest).score);
        }
    }

    /// Adds what the same query found among other rows.
    pub(super) fn merge(&mut self, other: &Self) {
        for &entry in &other.heap {
            let near = other.neighbor(entry);
            self.offer(near.row, near.score);
        }
    }

    /// Ends a search among this many rows. All that it passed over tie at a Jaccard index of 0, so the first ones fill
    /// the list.
    pub(super) fn add_disjoint_rows(&mut self, goal: SetGoal<'_>, rows: usize) {
        if self.metric == BitMetric::Jaccard && self.limit <= 0.0 {
            let mut found: Vec<u32> = self.heap.iter().map(|&entry| entry as u32).collect();
            found.sort_unstable();
            let others = (self.first_row..rows as u32)
                .filter(|row| goal.allows(*row) && found.binary_search(row).is_err());
            for row in others.take(self.k - found.len()) {
                self.offer(row, 0.0);
            }
        }
    }

    /// Nearest first, ties by the lower row.
    pub(crate) fn into_neighbors(mut self) -> Vec<Neighbor> {
        let mut entries = std::mem::take(&mut self.heap).into_vec();
        entries.sort_unstable();
        entries.iter().map(|&entry| self.neighbor(entry)).collect()
    }

    /// In ascending order of rows.
    pub(crate) fn into_pairs(mut self) -> Vec<ScoredPair> {
        let mut entries = std::mem::take(&mut self.heap).into_vec();
        entries.sort_unstable_by_key(|&entry| entry as u32);
        let pair = |Neighbor { row, score }| ScoredPair { left: self.query, right: row, score };
        entries.iter().map(|&entry| pair(self.neighbor(entry))).collect()
    }
}
