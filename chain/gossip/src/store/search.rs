//! Search among the patterns: nearest neighbours, near copies and open conflicts.

use std::ops::Bound;
use std::sync::Arc;

use tensor_kernels::{Decimal, DenseView, IndexError, KernelError, Kernels, Metric, Wanted};

use super::Store;
use crate::crdt::Pattern;

/// The most results of one search.
pub const MAX_RESULTS: usize = 10_000;
/// The most patterns that [`Store::duplicates`] compares with each other.
pub const MAX_COMPARED: usize = 50_000;

/// Rows searched at once for duplicates. Each of them can match every other row.
const QUERY_BLOCK: usize = 64;

/// A pattern near the query.
#[derive(Debug, Clone, PartialEq)]
pub struct Neighbor {
    /// Its key.
    pub key: String,
    /// The cosine, dot product or distance of its stored vector.
    pub score: f64,
}

/// Two patterns with nearly the same direction.
#[derive(Debug, Clone, PartialEq)]
pub struct Duplicate {
    /// The lower key.
    pub left: String,
    /// The higher key.
    pub right: String,
    /// The cosine of their stored vectors.
    pub score: f64,
}

/// Why a search failed.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
#[non_exhaustive]
pub enum SearchError {
    /// There are patterns, but none of the query's dimension.
    #[error("the query has {got} components, but the patterns have {stored:?}")]
    Dimension {
        /// The query's dimension.
        got: usize,
        /// The patterns' dimensions.
        stored: Vec<usize>,
    },
    /// The number of results is out of range.
    #[error("{0} results were requested; ask for 1 to {MAX_RESULTS}")]
    Limit(usize),
    /// The threshold for duplicates is out of range.
    #[error("the threshold must be above 0 and at most 1")]
    Threshold,
    /// There are too many patterns to compare all pairs.
    #[error(
        "duplicates are listed among at most {MAX_COMPARED} patterns, and there are {0}; search near single patterns instead"
    )]
    TooManyPatterns(usize),
    /// The query is malformed.
    #[error("invalid query: {0}")]
    Query(#[from] KernelError),
    /// The node cannot build or search the index.
    #[error("the pattern index failed: {0}")]
    Index(String),
}

impl From<IndexError> for SearchError {
    fn from(error: IndexError) -> Self {
        Self::Index(error.to_string())
    }
}

impl Store {
    /// The `k` patterns nearest to `query` among those of its dimension, by their winning versions. Nodes with the same
    /// root give the same answer, ties included.
    ///
    /// # Errors
    /// `k` or the query is invalid, or all patterns have another dimension.
    pub fn nearest(&self, query: &[f32], metric: Metric, k: usize) -> Result<Vec<Neighbor>, SearchError> {
        self.nearest_with(None, query, metric, k)
    }

    pub(crate) fn nearest_with(
        &self,
        chosen: Option<&Kernels>,
        query: &[f32],
        metric: Metric,
        k: usize,
    ) -> Result<Vec<Neighbor>, SearchError> {
        check_limit(k)?;
        let rows = DenseView::new(query, 1, query.len())?;
        let patterns = Arc::clone(&self.read().patterns);
        let indexes = patterns.indexes()?;
        let Some(index) = indexes.by_dim.get(&query.len()) else {
            let stored: Vec<_> = indexes.by_dim.keys().copied().collect();
            return if stored.is_empty() {
                Ok(Vec::new())
            } else {
                Err(SearchError::Dimension { got: query.len(), stored })
            };
        };
        let hits = index.search(kernels(chosen)?, rows, metric, Wanted::Top(k))?.value;
        Ok(hits
            .iter()
            .flatten()
            .map(|hit| Neighbor { key: indexes.key(hit.id).into(), score: hit.score })
            .collect())
    }

    /// Up to `limit` pairs of patterns with a cosine of `at_least` or more, the most similar first, then by keys.
    ///
    /// # Errors
    /// An argument is out of range, or there are more than [`MAX_COMPARED`] patterns.
    pub fn duplicates(&self, at_least: Decimal, limit: usize) -> Result<Vec<Duplicate>, SearchError> {
        self.duplicates_with(None, at_least, limit)
    }

    pub(crate) fn duplicates_with(
        &self,
        chosen: Option<&Kernels>,
        at_least: Decimal,
        limit: usize,
    ) -> Result<Vec<Duplicate>, SearchError> {
        check_limit(limit)?;
        if !(1..=10_000).contains(&at_least.ten_thousandths()) {
            return Err(SearchError::Threshold);
        }
        let patterns = Arc::clone(&self.read().patterns);
        let indexes = patterns.indexes()?;
        if indexes.keys.len() > MAX_COMPARED {
            return Err(SearchError::TooManyPatterns(indexes.keys.len()));
        }
        let mut best = Vec::new();
        for index in indexes.by_dim.values() {
            for block in index.iter().collect::<Vec<_>>().chunks(QUERY_BLOCK) {
                let values: Vec<f32> = block.iter().flat_map(|(_, row)| *row).copied().collect();
                let rows = DenseView::new(&values, block.len(), index.dim())?;
                let hits =
                    index.search(kernels(chosen)?, rows, Metric::Cosine, Wanted::Within(at_least))?.value;
                for (&(id, _), hits) in block.iter().zip(hits) {
                    let left = indexes.key(id);
                    let pairs = hits.iter().map(|hit| (hit.score, left, indexes.key(hit.id)));
                    best.extend(pairs.filter(|(_, left, right)| left < right));
                }
                best.sort_by(|a, b| b.0.total_cmp(&a.0).then_with(|| (a.1, a.2).cmp(&(b.1, b.2))));
                best.truncate(limit);
            }
        }
        Ok(best
            .into_iter()
            .map(|(score, left, right)| Duplicate { left: left.into(), right: right.into(), score })
            .collect())
    }

    /// Up to `limit` patterns with [conflicting versions](Pattern::conflicts), by key, starting after `after`.
    #[must_use]
    pub fn conflicts(&self, after: Option<&str>, limit: usize) -> Vec<(String, Pattern)> {
        let range = (after.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded);
        let state = self.read();
        let notes = state.patterns.notes();
        let keys = notes.conflicts.range::<str, _>(range);
        keys.filter_map(|key| Some((key.clone(), state.get(key)?.pattern()?))).take(limit).collect()
    }
}

fn check_limit(limit: usize) -> Result<(), SearchError> {
    if (1..=MAX_RESULTS).contains(&limit) { Ok(()) } else { Err(SearchError::Limit(limit)) }
}

fn kernels(chosen: Option<&Kernels>) -> Result<&Kernels, SearchError> {
    crate::kernels::or_fastest(chosen).map_err(|error| SearchError::Index(error.to_string()))
}
