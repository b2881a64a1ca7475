//! Ranks the rows that an accelerator has listed.

use super::rerank::{Candidates, Pair, Ranking};
use super::{DenseSearch, PANEL};
use crate::types::{Neighbor, SearchRows};

/// All rows that one query may want.
#[derive(Debug, Default)]
pub(crate) struct Listed {
    /// Each row with an upper bound on its key: the dot product, the cosine less 1, or minus half the squared distance.
    pub(crate) rows: Vec<(u32, f32)>,
    /// So many of the first rows are scored at once. The others are read only if their bound reaches those scores.
    pub(crate) likely: usize,
}

impl DenseSearch<'_> {
    /// The answer to each query.
    pub(crate) fn among(&self, queries: SearchRows<'_>, lists: &[Listed]) -> Vec<Vec<Neighbor>> {
        self.in_batches(queries, 1..=4 * PANEL, &|queries, _| {
            let mut candidates = Candidates::default();
            for (query, list) in (0..).zip(queries.iter().map(|query| &lists[query.index])) {
                let (likely, doubtful) = list.rows.split_at(list.likely);
                candidates.likely.extend(likely.iter().map(|&(row, _)| Pair { row, query }));
                candidates.doubtful.extend(doubtful.iter().map(|&(row, upper)| (Pair { row, query }, upper)));
            }
            self.rerank(queries, candidates, vec![Ranking::default(); queries.len()])
        })
    }
}
