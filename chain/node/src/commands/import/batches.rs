//! Divides the rows into batches that fill a block, and builds their changesets.

use std::collections::BTreeSet;
use std::ops::Range;

use tensor_chain::{ChainError, Changeset, Height, MAX_BLOCK_BYTES, MAX_BLOCK_TRANSACTIONS, Operation};

use super::marker::{self, Marker, Start};
use super::spread::Spread;
use super::table::{Mode, Size, Table};
use crate::exit::Failure;

/// A node accepts 4 MiB of JSON in one request.
const MAX_REQUEST_BYTES: usize = 4_000_000;

pub(super) struct Batches<'a> {
    table: &'a Table<'a>,
    marker: &'a Marker,
    start: Start,
    /// Whether vectors too get a changeset for each row.
    per_row: bool,
    /// The keys that the first changeset deletes to record the columns.
    record: Vec<String>,
}

impl<'a> Batches<'a> {
    pub(super) const fn new(
        table: &'a Table<'a>,
        marker: &'a Marker,
        start: Start,
        per_row: bool,
        record: Vec<String>,
    ) -> Self {
        Self { table, marker, start, per_row, record }
    }

    /// The rows of each batch that is still to be written. Drops the record of the columns if a row leaves no room for
    /// it.
    pub(super) fn ranges(&mut self, is_cluster: bool, spread: &Spread) -> Vec<Range<usize>> {
        let mode = self.table.mode();
        // Operations, bytes in a block, and bytes in a request.
        let limits = [
            MAX_BLOCK_TRANSACTIONS - marker::MAX_OPERATIONS,
            MAX_BLOCK_BYTES - marker::MAX_BYTES,
            if is_cluster { MAX_REQUEST_BYTES } else { usize::MAX },
        ];
        // Leaves room for a tag in the marker, and for what a shard stores with a prepared transaction.
        let limits = limits.map(|limit| if matches!(spread, Spread::Unsharded) { limit } else { limit / 2 });
        let own_marker = match mode {
            Mode::Vectors if !self.per_row => [0; 3],
            Mode::Vectors | Mode::Deltas => [1, marker::MAX_BYTES, marker::MAX_BYTES],
            Mode::Series => [0; 3],
        };
        let plus = |used: [usize; 3], size: &Size| {
            let size = [size.operations, size.block_bytes, size.request_bytes];
            std::array::from_fn(|at| used[at] + size[at] + own_marker[at])
        };
        let fits = |used: [usize; 3]| (0..3).all(|at| used[at] <= limits[at]);
        let record = Size::without_vectors(self.record.len(), self.record.iter().map(String::len).sum(), 0);
        let mut used = [record.operations, record.block_bytes, record.request_bytes];
        let mut ranges = Vec::<Range<usize>>::new();
        for row in self.start.row..self.table.rows() {
            let size = self.table.size(row);
            used = plus(used, &size);
            match ranges.last_mut() {
                Some(last) if fits(used) && mode != Mode::Series => last.end += 1,
                None if fits(used) => ranges.push(row..row + 1),
                last => {
                    if last.is_none() {
                        self.record.clear();
                    }
                    ranges.push(row..row + 1);
                    used = plus([0; 3], &size);
                }
            }
        }
        ranges
    }

    /// One changeset for all rows or, where each has its own delta or that is asked for, one for each row.
    pub(super) fn changesets(&self, rows: Range<usize>) -> Result<Vec<Changeset>, Failure> {
        match self.table.mode() {
            Mode::Vectors if !self.per_row => Ok(vec![self.changeset(&rows)?]),
            Mode::Vectors | Mode::Deltas | Mode::Series => {
                rows.map(|row| self.changeset(&(row..row + 1))).collect()
            }
        }
    }

    fn changeset(&self, rows: &Range<usize>) -> Result<Changeset, Failure> {
        let mut operations = Vec::with_capacity(rows.len() + marker::MAX_OPERATIONS);
        rows.clone().try_for_each(|row| self.table.add_operations(row, &mut operations))?;
        self.marker.advance(rows, &mut operations);
        if rows.start == self.start.row {
            operations.extend(self.record.iter().map(|key| Operation::Delete { key: key.clone() }));
        }
        // The counter is absent both before and after an import. The begin height tells the two apart.
        let begin = (rows.start == 0).then_some(Height(self.start.height));
        let delta = self.table.delta(rows.start)?;
        Ok(Changeset::new(begin, BTreeSet::new(), operations, delta).map_err(ChainError::from)?)
    }
}
