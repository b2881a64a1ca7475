//! Exact similarity search in sparse rows.

use std::ops::Range;

use super::{Kernels, same_dim};
use crate::run::Run;
use crate::sparse::search::{SparseCorpus, SparseGoal};
use crate::types::{KernelError, Neighbor, SparseBatch, SparseMetric, Threshold};

impl Kernels {
    /// Counts the columns of `rows` for [`search_sparse`](Self::search_sparse): in O(nnz), or O(nnz · log nnz)
    /// if the dimension far exceeds nnz. Searches add the indexes that they need, so keep the corpus for later ones.
    ///
    /// # Errors
    /// [`KernelError::Cancelled`]; every valid batch can be searched.
    pub fn sparse_corpus<'a>(&self, rows: &'a SparseBatch<'_>) -> Result<Run<SparseCorpus<'a>>, KernelError> {
        self.run_watched(|_, _| SparseCorpus::new(rows))
    }

    /// For each row in `range` of `queries`, the nearest rows of `corpus`: nearest first, ties by the lower row.
    ///
    /// `k` limits the number of rows. `threshold` keeps those whose score is at least the threshold, or whose `L2`
    /// distance is at most the threshold; no returned score contradicts it. Without either, every row is returned.
    ///
    /// Rows and order are exact, and equal those of [`search`](Self::search) on the same numbers stored densely: rows
    /// that share no column with the query take part too. A query costs at most about the lengths of its columns' lists
    /// plus the values of the rows returned or tied with them. Long lists are skipped or replaced by vector code. With
    /// [`Dot`](SparseMetric::Dot) this is the top k of each row of the product `queries × corpusᵀ`.
    ///
    /// For the best few cosines of short rows, pass many thousands of queries in one call: they can share a prefix
    /// filter, which takes up to 16 bytes for each value of the corpus and the queries while the call lasts.
    ///
    /// ```
    /// use tensor_kernels::{Kernels, SparseBatch, SparseMetric};
    /// let kernels = Kernels::detect()?;
    /// let rows = SparseBatch::view(1_000_000, &[0, 2, 3, 4], &[5, 999_999, 7, 999_999], &[3.0, 4.0, 1.0, 2.0])?;
    /// let corpus = kernels.sparse_corpus(&rows)?.value;
    /// let found = kernels.search_sparse(&corpus, &rows, 0..1, SparseMetric::Cosine, None, Some("0.8".parse()?))?;
    /// assert_eq!(found.value[0].iter().map(|near| (near.row, near.score)).collect::<Vec<_>>(), [(0, 1.0), (2, 0.8)]);
    /// # Ok::<(), tensor_kernels::KernelError>(())
    /// ```
    ///
    /// # Errors
    /// The dimensions differ (an empty corpus or range fits any dimension), `range` ends after the last query, or a
    /// query has more than 2²⁸ values.
    pub fn search_sparse(
        &self,
        corpus: &SparseCorpus<'_>,
        queries: &SparseBatch<'_>,
        range: Range<usize>,
        metric: SparseMetric,
        k: Option<usize>,
        threshold: Option<Threshold>,
    ) -> Result<Run<Vec<Vec<Neighbor>>>, KernelError> {
        if range.end > queries.rows() {
            return Err(KernelError::NoSuchRow { row: range.end - 1, rows: queries.rows() });
        }
        if corpus.rows().rows() > 0 && !range.is_empty() {
            same_dim(queries.dim() as usize, corpus.rows().dim() as usize)?;
        }

        let goal = SparseGoal::new(metric, k, threshold);
        let run = self.run_watched(|engine, cancellation| {
            engine.search_sparse(corpus, queries, range, goal, cancellation)
        })?;
        let mut run = run.transpose()?;
        metric.order().clamp_lists(&mut run.value);
        Ok(run)
    }
}
