//! Sorts rows in memory. With a limit, it keeps only the first ones.

use std::cmp::Ordering;

use crate::budget::{Reservation, hold};
use crate::error::{Error, Result, SqlState};
use crate::expr::{Expr, compare, project, sorted};
use crate::plan::SortKey;
use crate::value::{Row, Value, size_of_row, size_of_rows};

/// Collects output rows in the order of some keys. Equal rows stay in the order of their arrival.
pub(super) struct Sorter {
    order: Vec<SortKey>,
    /// The sort keys, followed by the output.
    exprs: Vec<Expr>,
    wanted: usize,
    max_rows: usize,
    rows: Vec<Row>,
    memory: Reservation,
}

impl Sorter {
    /// Keeps the first `wanted` rows, and fails if those are more than `max_rows`.
    pub(super) fn new(
        order: Vec<SortKey>,
        output: Vec<Expr>,
        wanted: usize,
        max_rows: usize,
    ) -> Result<Self> {
        let exprs = order.iter().map(|key| key.expr.clone()).chain(output).collect();
        Ok(Self { order, exprs, wanted, max_rows, rows: Vec::new(), memory: hold(0)? })
    }

    pub(super) fn push(&mut self, row: &[Value]) -> Result<()> {
        let row = project(&self.exprs, row)?;
        self.memory.grow_sort(size_of_row(&row))?;
        self.rows.push(row);
        if self.rows.len() / 2 >= self.wanted {
            self.sort()?;
        }
        if self.rows.len().min(self.wanted) > self.max_rows {
            let message = format!("the statement needs more than {} rows in memory", self.max_rows);
            let error = Error::new(SqlState::PROGRAM_LIMIT_EXCEEDED, message);
            return Err(error.with_hint("Add a LIMIT, or order by key, which needs no sort."));
        }
        Ok(())
    }

    pub(super) fn clear(&mut self) {
        self.rows = Vec::new();
        self.memory.clear();
    }

    /// The output rows in order, and their memory.
    pub(super) fn finish(mut self) -> Result<(Vec<Row>, Reservation)> {
        self.sort()?;
        Ok((self.rows.into_iter().map(|mut row| row.split_off(self.order.len())).collect(), self.memory))
    }

    fn sort(&mut self) -> Result<()> {
        let order = |left: &Row, right: &Row| {
            let mut orders = self
                .order
                .iter()
                .zip(left.iter().zip(right))
                .map(|(key, (left, right))| key.compare(left, right));
            orders.find(|order| order.is_ne()).unwrap_or(Ordering::Equal)
        };
        let steps = |row: &Row| size_of_row(&row[..self.order.len()]);
        self.rows = sorted(std::mem::take(&mut self.rows), &steps, &order)?;
        self.rows.truncate(self.wanted);
        self.memory.resize(size_of_rows(&self.rows))
    }
}

impl SortKey {
    fn compare(&self, left: &Value, right: &Value) -> Ordering {
        let has_null = *left == Value::Null || *right == Value::Null;
        let is_reversed = if has_null { self.has_nulls_first } else { self.is_descending };
        if is_reversed { compare(right, left) } else { compare(left, right) }
    }
}
