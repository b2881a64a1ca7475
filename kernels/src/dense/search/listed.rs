//! Ranks the rows that an accelerator has listed.

use super::{DenseSearch, PANEL};
use crate::types::{Neighbor, SearchRows};

impl DenseSearch<'_> {
    /// The answer to each query. `rows_of` gives all rows that the query with this number may want.
    pub(crate) fn among(
        &self,
        queries: SearchRows<'_>,
        rows_of: &(dyn Fn(usize) -> Vec<u32> + Sync),
    ) -> Vec<Vec<Neighbor>> {
        self.in_batches(queries, 1..=4 * PANEL, &|queries, _| {
            self.nearest_among(queries, queries.iter().map(|query| rows_of(query.index)))
        })
    }
}
