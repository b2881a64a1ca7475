//! Finds the groups of equal rows: sorts the rows by a hash, and compares those that share one.

use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

use rayon::prelude::*;

use crate::platform::pool::map_tasks;
use crate::types::{Cancellation, KernelError, RowHash, SearchRows};

/// Rows of one task.
const TASK_ROWS: usize = 1 << 10;

/// The rows of a table, in groups of equal ones. It keeps 12 bytes a row, and takes 8 more while it is built.
#[derive(Debug, Default)]
pub struct EqualRows {
    /// One group after the other, each ascending.
    members: Vec<u32>,
    /// The group of each row.
    spans: Vec<Span>,
}

/// A range of the members. It is atomic because a task writes those of scattered rows.
#[derive(Debug, Default)]
struct Span {
    start: AtomicU32,
    len: AtomicU32,
}

/// Orders by hash, and then by row.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct HashedRow(u64);

impl HashedRow {
    #[inline]
    fn new(hash: RowHash, row: usize) -> Self {
        Self(u64::from(hash.finish()) << 32 | row as u64)
    }

    const fn row(self) -> u32 {
        self.0 as u32
    }

    const fn shares_hash(self, other: Self) -> bool {
        self.0 >> 32 == other.0 >> 32
    }
}

impl EqualRows {
    /// Groups the rows that [are identical](SearchRows::are_identical). With several threads, the caller is in its
    /// pool. It reports no progress.
    ///
    /// # Errors
    /// [`KernelError::Cancelled`].
    pub(crate) fn of(
        rows: SearchRows<'_>,
        threads: usize,
        cancellation: &Cancellation,
    ) -> Result<Self, KernelError> {
        let hash = |row| RowHash::of_row(rows, row);
        Self::by(rows.rows(), hash, |a, b| rows.are_identical(a, b), threads, cancellation)
    }

    /// Like [`of`](Self::of), for up to `u32::MAX` rows of any kind. Equal rows must have the same hash.
    pub(crate) fn by(
        rows: usize,
        hash: impl Fn(usize) -> RowHash + Sync,
        are_equal: impl Fn(usize, usize) -> bool + Sync,
        threads: usize,
        cancellation: &Cancellation,
    ) -> Result<Self, KernelError> {
        let mut hashed = vec![HashedRow(0); rows];
        map_tasks(threads, hashed.chunks_mut(TASK_ROWS).enumerate(), |(task, hashed)| {
            if cancellation.is_cancelled() {
                return;
            }
            for (row, out) in (task * TASK_ROWS..).zip(hashed) {
                *out = HashedRow::new(hash(row), row);
            }
        });
        cancellation.check()?;

        if threads == 1 {
            hashed.sort_unstable();
        } else {
            hashed.par_sort_unstable();
        }

        let mut equal = Self::blank(rows);
        // Once the call is cancelled, all rows count as equal, which ends a task soonest.
        let are_equal = |a, b| cancellation.is_cancelled() || are_equal(a, b);
        map_tasks(threads, Task::split(&hashed, &mut equal.members), |task| {
            task.run(are_equal, &equal.spans)
        });
        cancellation.check()?;
        Ok(equal)
    }

    /// As [`on_this_thread`](Self::on_this_thread), on the threads of the caller's pool.
    pub fn on_threads(
        threads: usize,
        rows: usize,
        hash: &(dyn Fn(usize) -> RowHash + Sync),
        are_equal: &(dyn Fn(usize, usize) -> bool + Sync),
    ) -> Self {
        let equal = Self::by(rows, hash, are_equal, threads, Cancellation::NONE);
        equal.unwrap_or_else(|_| unreachable!("nothing can cancel it"))
    }

    /// Groups up to `u32::MAX` rows of any kind, without a pool. Equal rows must have the same hash.
    pub fn on_this_thread(
        rows: usize,
        hash: impl Fn(usize) -> RowHash,
        are_equal: impl Fn(usize, usize) -> bool,
    ) -> Self {
        let mut hashed: Vec<_> = (0..rows).map(|row| HashedRow::new(hash(row), row)).collect();
        hashed.sort_unstable();

        let mut equal = Self::blank(rows);
        Task { start: 0, hashed: &hashed, members: &mut equal.members }.run(are_equal, &equal.spans);
        equal
    }

    fn blank(rows: usize) -> Self {
        Self { members: vec![0; rows], spans: (0..rows).map(|_| Span::default()).collect() }
    }

    pub(crate) const fn rows(&self) -> usize {
        self.spans.len()
    }

    /// The first of each set of equal rows, ascending.
    pub(crate) fn distinct(&self) -> impl Iterator<Item = u32> {
        (0..self.rows() as u32).filter(|&row| self.first(row as usize) == row)
    }

    /// The first of each set of several equal rows, ascending.
    pub(crate) fn repeated(&self) -> impl Iterator<Item = u32> {
        self.distinct().filter(|&row| self.group(row as usize).len() > 1)
    }

    /// The lowest row that equals this one.
    #[inline]
    pub(crate) fn first(&self, row: usize) -> u32 {
        let group = self.group(row);
        // Most rows are alone, and reading their group would miss the cache.
        if group.len() == 1 { row as u32 } else { group[0] }
    }

    /// All rows that equal this one, itself included, in ascending order.
    #[inline]
    #[must_use]
    pub fn group(&self, row: usize) -> &[u32] {
        let Span { start, len } = &self.spans[row];
        &self.members[start.load(Relaxed) as usize..][..len.load(Relaxed) as usize]
    }
}

/// All rows that have some consecutive hashes, and their part of the members.
struct Task<'a> {
    /// The position of that part.
    start: usize,
    hashed: &'a [HashedRow],
    members: &'a mut [u32],
}

impl<'a> Task<'a> {
    fn split(hashed: &'a [HashedRow], mut members: &'a mut [u32]) -> Vec<Self> {
        let mut tasks = Vec::new();
        let mut start = 0;
        while start < hashed.len() {
            let mut end = hashed.len().min(start + TASK_ROWS);
            while end < hashed.len() && hashed[end].shares_hash(hashed[end - 1]) {
                end += 1;
            }

            let (own, rest) = members.split_at_mut(end - start);
            tasks.push(Self { start, hashed: &hashed[start..end], members: own });
            members = rest;
            start = end;
        }
        tasks
    }

    fn run(self, are_equal: impl Fn(usize, usize) -> bool, spans: &[Span]) {
        for (member, hashed) in self.members.iter_mut().zip(self.hashed) {
            *member = hashed.row();
        }

        let mut at = 0;
        for same_hash in self.hashed.chunk_by(|a, b| a.shares_hash(*b)) {
            let end = at + same_hash.len();
            // There is one group, unless hashes collide.
            while at < end {
                let len = gather_group(&mut self.members[at..end], &are_equal);
                for &row in &self.members[at..at + len] {
                    spans[row as usize].start.store((self.start + at) as u32, Relaxed);
                    spans[row as usize].len.store(len as u32, Relaxed);
                }
                at += len;
            }
        }
    }
}

/// Moves the rows that equal the first to the front, and counts them. Both parts stay ascending.
fn gather_group(rows: &mut [u32], are_equal: impl Fn(usize, usize) -> bool) -> usize {
    let mut len = 1;
    for at in 1..rows.len() {
        if are_equal(rows[0] as usize, rows[at] as usize) {
            rows.swap(len, at);
            len += 1;
        }
    }
    rows[len..].sort_unstable();
    len
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;
    use crate::types::{Control, DenseView};

    #[test]
    fn groups_are_those_of_the_definition() {
        // A crowd of zeros that is larger than a task, small groups, and rows that are alone.
        let value = |row: usize| [0.0, -0.0, (row % 301) as f32, row as f32][row % 4];
        let values: Vec<f32> = (0..3 * TASK_ROWS).map(value).collect();
        let rows = DenseView::new(&values, values.len(), 1).unwrap();

        for threads in [1, 3] {
            let equal = EqualRows::of(rows.into(), threads, Cancellation::NONE).unwrap();
            for (row, &own) in values.iter().enumerate() {
                let expected =
                    Vec::from_iter((0..values.len() as u32).filter(|&at| values[at as usize] == own));
                assert_eq!(equal.group(row), expected);
                assert_eq!(equal.first(row), expected[0]);
            }
        }
    }

    #[test]
    fn rows_that_only_share_a_hash_stay_apart() {
        let equal = EqualRows::on_this_thread(8, |_| RowHash::default(), |a, b| a % 3 == b % 3);
        assert_eq!(equal.group(3), [0, 3, 6]);
        assert_eq!(equal.group(7), [1, 4, 7]);
        assert_eq!(equal.group(2), [2, 5]);
    }

    #[test]
    fn a_crowd_takes_one_comparison_a_row() {
        let comparisons = Cell::new(0);
        let are_equal = |_, _| {
            comparisons.set(comparisons.get() + 1);
            true
        };
        let equal = EqualRows::on_this_thread(5_000, |_| RowHash::default(), are_equal);
        assert_eq!(equal.group(17).len(), 5_000);
        assert_eq!(comparisons.get(), 4_999);
    }

    #[test]
    fn a_call_that_is_cancelled_while_it_compares_gives_no_groups() {
        let control = Control::new();
        let are_equal = |_, _| {
            control.cancel();
            false
        };
        let equal = EqualRows::by(9, |_| RowHash::default(), are_equal, 1, &Cancellation::of(&control));
        assert_eq!(equal.err(), Some(KernelError::Cancelled));
    }
}
