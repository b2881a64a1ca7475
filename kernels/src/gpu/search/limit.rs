//! Which limit of a search the device applies.

use super::strips_of;
use crate::types::{Goal, Threshold};

/// More wanted rows than these are not few beside what a strip discards.
const MAX_WANTED: usize = 256;
/// The least capacity of a query's list.
const MIN_CAPACITY: usize = 512;
/// Entries of a query's first list for each wanted row.
const CAPACITY_PER_WANTED: usize = 16;

/// What gives each query its floor. The device applies one limit of a [`Goal`], and the CPU ranks its lists by both.
#[derive(Debug, Clone, Copy)]
pub(super) enum Limit {
    Top(usize),
    Within(Threshold),
}

impl Limit {
    /// The limit for a corpus of so many rows, if the device can apply one. It prefers k, which keeps the lists short
    /// whatever the threshold.
    pub(super) fn of(goal: Goal, rows: usize) -> Option<Self> {
        let fits = |&k: &usize| {
            // The floor is that of the k-th strip: with fewer of them every row is listed.
            k <= MAX_WANTED && (k <= strips_of(rows) || rows <= Self::Top(k).capacity())
        };
        goal.k.filter(fits).map(Self::Top).or(goal.threshold.map(Self::Within))
    }

    /// Rows that a query's list can hold at first.
    pub(super) fn capacity(self) -> usize {
        match self {
            Self::Top(k) => (CAPACITY_PER_WANTED * k).max(MIN_CAPACITY),
            Self::Within(_) => MIN_CAPACITY,
        }
    }
}
