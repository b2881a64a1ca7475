//! Sorts rows in memory. With a limit, it keeps only the first ones.

use std::cmp::Ordering;

use crate::blocking::compute;
use crate::error::{Error, Result, SqlState};
use crate::expr::{Expr, compare, project};
use crate::plan::SortKey;
use crate::value::{Row, Value, size_of_rows};

/// Most bytes of rows that a statement holds.
const MAX_BYTES: usize = 256 << 20;
/// From this many rows on, a sort takes milliseconds.
const LONG_SORT_ROWS: usize = 10_000;

/// Collects output rows in the order of some keys. Equal rows stay in the order of their arrival.
pub(super) struct Sorter {
    order: Vec<SortKey>,
    /// The sort keys, followed by the output.
    exprs: Vec<Expr>,
    wanted: usize,
    max_rows: usize,
    rows: Vec<Row>,
    bytes: usize,
}

impl Sorter {
    /// Keeps the first `wanted` rows, and fails if those are more than `max_rows`.
    pub(super) fn new(order: Vec<SortKey>, output: Vec<Expr>, wanted: usize, max_rows: usize) -> Self {
        let exprs = order.iter().map(|key| key.expr.clone()).chain(output).collect();
        Self { order, exprs, wanted, max_rows, rows: Vec::new(), bytes: 0 }
    }

    pub(super) fn push(&mut self, row: &[Value]) -> Result<()> {
        let row = project(&self.exprs, row)?;
        self.bytes += size_of_rows(std::slice::from_ref(&row));
        self.rows.push(row);
        if self.rows.len() / 2 >= self.wanted {
            self.sort();
        }
        if self.rows.len().min(self.wanted) > self.max_rows || self.bytes > MAX_BYTES {
            let message =
                format!("the statement needs more than {} rows or 256 MiB in memory", self.max_rows);
            let error = Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message);
            return Err(error.with_hint("Add a LIMIT, or order by key, which needs no sort."));
        }
        Ok(())
    }

    pub(super) fn clear(&mut self) {
        (self.rows, self.bytes) = (Vec::new(), 0);
    }

    /// The output rows, in order.
    pub(super) fn finish(mut self) -> Vec<Row> {
        self.sort();
        self.rows.into_iter().map(|mut row| row.split_off(self.order.len())).collect()
    }

    fn sort(&mut self) {
        let order = |left: &Row, right: &Row| {
            let mut orders = self
                .order
                .iter()
                .zip(left.iter().zip(right))
                .map(|(key, (left, right))| key.compare(left, right));
            orders.find(|order| order.is_ne()).unwrap_or(Ordering::Equal)
        };
        compute(self.rows.len() > LONG_SORT_ROWS, || self.rows.sort_by(order));
        self.rows.truncate(self.wanted);
        self.bytes = size_of_rows(&self.rows);
    }
}

impl SortKey {
    fn compare(&self, left: &Value, right: &Value) -> Ordering {
        let has_null = *left == Value::Null || *right == Value::Null;
        let is_reversed = if has_null { self.has_nulls_first } else { self.is_descending };
        if is_reversed { compare(right, left) } else { compare(left, right) }
    }
}
