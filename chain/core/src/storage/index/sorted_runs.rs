//! Lets a scan read the write buffer in key order, without flushing it and without holding its lock.
//!
//! The buffer is a hash table that changes in place. A scan copies the rows that have changed since the previous scan
//! into an immutable run, and merges all runs with the index on disk. A new run absorbs the small ones before it, so
//! their number stays logarithmic. Without scans there are no runs.

use std::ops::ControlFlow;
use std::sync::{Arc, OnceLock};

use super::Visit;
use super::rows::Rows;

/// A run has more than this many times the rows of the next newer one.
const SIZE_RATIO: usize = 4;

/// The runs of one keyspace of a buffer.
#[derive(Debug, Default)]
pub(super) struct SortedRuns {
    /// The oldest first.
    runs: Vec<Arc<Run>>,
    /// For each row that the previous scan saw, whether a run has its current value.
    is_current: Vec<bool>,
    /// The rows for which that is false.
    stale: Vec<usize>,
}

/// A copy of some rows of a buffer.
#[derive(Debug)]
pub(super) struct Run {
    rows: Rows,
    /// Their numbers in the buffer.
    sources: Vec<usize>,
    /// Sorted on first use, when writers no longer wait.
    order: OnceLock<Vec<u32>>,
}

impl SortedRuns {
    /// Makes the next scan copy a row again.
    pub(super) fn invalidate(&mut self, row: usize) {
        if self.is_current.get(row) == Some(&true) {
            self.is_current[row] = false;
            self.stale.push(row);
        }
    }

    /// Runs that hold all of the buffer's rows, the newest first.
    pub(super) fn snapshot(&mut self, buffer: &Rows) -> Vec<Arc<Run>> {
        self.stale.extend(self.is_current.len()..buffer.len());
        self.is_current.resize(buffer.len(), false);
        if !self.stale.is_empty() {
            self.add_run(buffer);
        }
        self.runs.iter().rev().cloned().collect()
    }

    fn add_run(&mut self, buffer: &Rows) {
        while let Some(small) = self.runs.pop_if(|run| run.rows.len() <= SIZE_RATIO * self.stale.len()) {
            small.sources.iter().for_each(|&row| self.invalidate(row));
        }

        let sources = std::mem::take(&mut self.stale);
        let bytes_of = |&row: &usize| buffer.key(row).len() + buffer.value(row).map_or(0, <[u8]>::len);
        let mut rows = Rows::with_capacity(sources.len(), sources.iter().map(bytes_of).sum());
        for &row in &sources {
            rows.push(buffer.key(row), buffer.value(row));
            self.is_current[row] = true;
        }
        self.runs.push(Arc::new(Run { rows, sources, order: OnceLock::new() }));
    }
}

/// The rows of a run that a scan has yet to visit.
struct Cursor<'r> {
    rows: &'r Rows,
    remaining: &'r [u32],
}

#[derive(Clone, Copy)]
struct BufferedChange<'r> {
    key: &'r [u8],
    value: Option<&'r [u8]>,
}

impl<'r> Cursor<'r> {
    fn new(run: &'r Run, prefix: &[u8], from: Option<&[u8]>) -> Self {
        let rows = &run.rows;
        let order = run.order.get_or_init(|| rows.sorted().collect());

        let first = prefix.max(from.unwrap_or_default());
        let start = order.partition_point(|&row| rows.key(row as usize) < first);
        let len = order[start..].partition_point(|&row| rows.key(row as usize).starts_with(prefix));
        Self { rows, remaining: &order[start..start + len] }
    }

    fn peek(&self) -> Option<BufferedChange<'r>> {
        let row = *self.remaining.first()? as usize;
        Some(BufferedChange { key: self.rows.key(row), value: self.rows.value(row) })
    }
}

/// Merges runs into a scan of the index below the buffer.
pub(super) struct Merge<'r> {
    /// The newest first.
    cursors: Vec<Cursor<'r>>,
    next: Option<BufferedChange<'r>>,
}

impl<'r> Merge<'r> {
    /// Covers the keys that start with `prefix` and are at least `from`. The newest run comes first.
    pub(super) fn new(runs: &'r [Arc<Run>], prefix: &[u8], from: Option<&[u8]>) -> Self {
        let cursors = runs.iter().map(|run| Cursor::new(run, prefix, from)).collect();
        let mut merge = Self { cursors, next: None };
        merge.advance();
        merge
    }

    /// Visits the buffered entries up to a stored entry, and then that one unless it is replaced or deleted.
    pub(super) fn visit_through(
        &mut self,
        key: &[u8],
        stored: &[u8],
        visit: &mut Visit<'_>,
    ) -> ControlFlow<()> {
        while let Some(change) = self.next.filter(|change| change.key <= key) {
            if let Some(value) = change.value {
                visit(change.key, value)?;
            }
            self.advance();
            if change.key == key {
                return ControlFlow::Continue(());
            }
        }
        visit(key, stored)
    }

    /// Visits the buffered entries after the last stored one.
    pub(super) fn visit_rest(mut self, visit: &mut Visit<'_>) {
        while let Some(change) = self.next {
            if let Some(value) = change.value
                && visit(change.key, value).is_break()
            {
                return;
            }
            self.advance();
        }
    }

    fn advance(&mut self) {
        // Of equal keys the first is chosen, which is the newest.
        self.next = self.cursors.iter().filter_map(Cursor::peek).min_by_key(|change| change.key);
        let Some(next) = self.next else { return };

        for cursor in &mut self.cursors {
            if cursor.peek().is_some_and(|change| change.key == next.key) {
                cursor.remaining = &cursor.remaining[1..];
            }
        }
    }
}
