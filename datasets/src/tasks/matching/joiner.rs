//! The join that a program provides, applied to some rows of a table.

use std::io;

use tensor_kernels::Threads;

use super::rows::RowsView;

/// Takes a pair of rows and its score.
pub type Pair<'a> = dyn FnMut(usize, usize, f64) + 'a;

/// Finds the pairs within a threshold.
pub trait Joiner {
    type Error;

    /// Gives all pairs in ascending order. Without `right`, the rows of `left` are paired with each other, the lower
    /// first.
    fn pairs(
        &mut self,
        left: RowsView<'_>,
        right: Option<RowsView<'_>>,
        pair: &mut Pair<'_>,
    ) -> Result<(), Self::Error>;

    /// The error for a list or a copy that does not fit in memory.
    fn too_large(&self, error: io::Error) -> Self::Error;

    /// The most threads that may hash and copy rows.
    fn threads(&self) -> Threads {
        Threads::from_count(1)
    }

    /// For a display of progress: the next join is about this share of the work on its block.
    fn begin_pass(&mut self, _share: f64) {}

    /// Like [`pairs`](Self::pairs), for ascending lists of `rows`. The pairs have their numbers in `rows`.
    fn pairs_among(
        &mut self,
        rows: RowsView<'_>,
        left: &[u32],
        right: Option<&[u32]>,
        pair: &mut Pair<'_>,
    ) -> Result<(), Self::Error> {
        if left.is_empty() || right.map_or(left.len() == 1, <[u32]>::is_empty) {
            return Ok(());
        }
        let select = |some| rows.select_on(some, self.threads()).map_err(|error| self.too_large(error));
        let (own, other) = (select(left)?, right.map(select).transpose()?);
        let other = other.as_ref().map(|copy| copy.as_ref().map_or(rows, Into::into));
        self.pairs(own.as_ref().map_or(rows, Into::into), other, &mut |a, b, score| {
            pair(left[a] as usize, right.unwrap_or(left)[b] as usize, score);
        })
    }
}
