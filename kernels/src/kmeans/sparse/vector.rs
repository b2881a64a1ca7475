//! A borrowed sparse vector. Zeros add nothing to a sum, so its sums have the bits of the dense form's.

use std::ops::Range;

/// Ascending columns and their values. A value may be a zero of either sign.
#[derive(Clone, Copy, PartialEq)]
pub(super) struct Vector<'a> {
    pub(super) columns: &'a [u32],
    pub(super) values: &'a [f32],
}

impl Vector<'_> {
    #[inline(always)]
    pub(super) const fn len(self) -> usize {
        self.columns.len()
    }

    #[inline(always)]
    pub(super) fn entries(self) -> impl Iterator<Item = (usize, f32)> {
        self.columns.iter().zip(self.values).map(|(&column, &value)| (column as usize, value))
    }

    pub(super) fn non_zeros(self) -> impl Iterator<Item = (usize, f32)> {
        self.entries().filter(|&(_, value)| value != 0.0)
    }

    pub(super) fn value_at(self, column: usize) -> f32 {
        self.columns.binary_search(&(column as u32)).map_or(0.0, |at| self.values[at])
    }

    /// The entries in a range of columns.
    #[inline]
    pub(super) fn within(self, range: &Range<usize>) -> Self {
        if range.start == 0 && self.columns.last().is_none_or(|&last| (last as usize) < range.end) {
            return self;
        }
        let start = self.columns.partition_point(|&column| (column as usize) < range.start);
        let end = self.columns.partition_point(|&column| (column as usize) < range.end);
        Self { columns: &self.columns[start..end], values: &self.values[start..end] }
    }

    /// Writes the entries into a dense vector.
    pub(super) fn scatter(self, dense: &mut [f32]) {
        for (column, value) in self.entries() {
            dense[column] = value;
        }
    }

    /// Calls `visit` with both values of each column that either vector has, in ascending column. A missing value is
    /// a zero of either sign.
    #[inline(always)]
    pub(super) fn merge(self, other: Self, mut visit: impl FnMut(f32, f32)) {
        // A product, since a choice between floats compiles to a branch, and this one is unpredictable.
        let value_if = |is_next: bool, value: f32| value * [0.0, 1.0][usize::from(is_next)];

        let mut left = 0;
        let mut right = 0;
        while left < self.len() && right < other.len() {
            let left_is_next = self.columns[left] <= other.columns[right];
            let right_is_next = other.columns[right] <= self.columns[left];
            visit(value_if(left_is_next, self.values[left]), value_if(right_is_next, other.values[right]));
            left += usize::from(left_is_next);
            right += usize::from(right_is_next);
        }

        for &value in &self.values[left..] {
            visit(value, 0.0);
        }
        for &value in &other.values[right..] {
            visit(0.0, value);
        }
    }

    /// Continues `sum` with the squared differences, in f64 in ascending column.
    pub(super) fn add_squared_distance(self, other: Self, mut sum: f64) -> f64 {
        self.merge(other, |a, b| {
            let difference = f64::from(a) - f64::from(b);
            sum += difference * difference;
        });
        sum
    }
}

/// Σ x² in f64, in the order given.
#[inline(always)]
pub(super) fn squared_norm(values: impl Iterator<Item = f32>) -> f64 {
    values.fold(0.0, |sum, x| sum + f64::from(x) * f64::from(x))
}

pub(super) fn count_non_zeros(values: &[f32]) -> usize {
    values.iter().filter(|&&value| value != 0.0).count()
}
