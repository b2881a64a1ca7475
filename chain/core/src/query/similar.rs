//! Exact nearest-neighbour search over the deltas of past blocks and transactions.

use tensor_kernels::{DenseView, Kernels, Metric, SparseVec, Wanted};

use crate::chain::TensorChain;
use crate::error::ChainError;
use crate::primitives::ids::{BlockHash, Height};
use crate::primitives::kernels::kernel_span;
use crate::vectors::label::{Kind, Label};
use crate::vectors::part::Filter;

/// f32 values that are searched at once, 64 MiB, whatever the length of the chain and the dimension; more only where
/// twice the rows that are wanted take more.
const MAX_VALUES_AT_ONCE: usize = 1 << 24;

/// A block whose delta is near a query.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct SimilarBlock {
    /// Its height.
    pub height: Height,
    /// Its hash.
    pub hash: BlockHash,
    /// Cosine similarity of its delta and the query.
    pub score: f64,
}

/// A transaction whose delta is near a query.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct SimilarTransaction {
    /// Height of its block.
    pub height: Height,
    /// Its index among that block's changesets.
    pub position: u32,
    /// Cosine similarity of its delta and the query.
    pub score: f64,
}

impl TensorChain {
    /// Returns the `k` blocks whose deltas have the highest cosine similarity to `query`, nearest first. Ties go to the
    /// lower height. Deltas are rounded to f32 once and then ranked exactly. The first call indexes every block.
    ///
    /// # Errors
    /// The query's dimension differs from the chain's, the chain is not initialized, or storage cannot be read.
    pub fn similar(&self, query: &SparseVec, k: usize) -> Result<Vec<SimilarBlock>, ChainError> {
        let query = self.dense_query(query)?;
        let filter = Filter {
            prefix: "",
            heights: self.ledger()?.store().start_at(Height::GENESIS)?..=self.height(),
            condition: None,
        };
        let found = self.search_vectors(Kind::Blocks, &query, Metric::Cosine, k, &filter)?;
        let blocks = found.into_iter().filter_map(|(label, score)| match label {
            Label::Block { height, hash } => Some(SimilarBlock { height, hash: *hash, score }),
            _ => None,
        });
        Ok(blocks.collect())
    }

    /// Like [`similar`](Self::similar), for individual transactions. Uses the caller-supplied delta, or the computed
    /// one if there is none. It reads every block; [`similar_deltas`](Self::similar_deltas) uses an index.
    ///
    /// # Errors
    /// Same as [`similar`](Self::similar).
    pub fn similar_transactions(
        &self,
        query: &SparseVec,
        k: usize,
    ) -> Result<Vec<SimilarTransaction>, ChainError> {
        let rules = self.ledger()?.rules();
        let rows = self.iter().flat_map(|block| match block {
            Err(error) => vec![Err(error)],
            Ok(block) => (0..)
                .zip(&block.changesets)
                .map(|(position, changeset)| {
                    Ok(((block.header.height, position), rules.delta(changeset)?.to_sparse()))
                })
                .collect(),
        });
        let found = nearest(rules.conflict_detector.kernels(), self.dense_query(query)?, rows, k)?;
        let similar = |((height, position), score)| SimilarTransaction { height, position, score };
        Ok(found.into_iter().map(similar).collect())
    }

    fn dense_query(&self, query: &SparseVec) -> Result<Vec<f32>, ChainError> {
        // The algebra of vectors refuses another dimension.
        SparseVec::zero(self.ledger()?.embedding_dim()).dot(query)?;
        Ok(query.to_dense())
    }
}

/// The `k` rows nearest to `query` by cosine, with their scores. Rows are searched in batches, and the best so far are
/// carried into the next batch.
fn nearest<P: Copy>(
    kernels: &Kernels,
    query: Vec<f32>,
    rows: impl Iterator<Item = Result<(P, SparseVec), ChainError>>,
    k: usize,
) -> Result<Vec<(P, f64)>, ChainError> {
    let at_once = (MAX_VALUES_AT_ONCE / query.len()).max(k.saturating_mul(2));
    nearest_of(kernels, &query, rows, k, at_once)
}

fn nearest_of<P: Copy>(
    kernels: &Kernels,
    query: &[f32],
    rows: impl Iterator<Item = Result<(P, SparseVec), ChainError>>,
    k: usize,
    at_once: usize,
) -> Result<Vec<(P, f64)>, ChainError> {
    let mut part = Part { dim: query.len(), places: Vec::new(), values: Vec::new() };
    for row in rows {
        let (place, vector) = row?;
        part.push(place, &vector.to_dense());
        if part.places.len() >= at_once {
            part.keep_nearest(kernels, query, k)?;
        }
    }
    let found = part.search(kernels, query, k)?;
    Ok(found.into_iter().map(|(row, score)| (part.places[row], score)).collect())
}

/// Rows to be searched together.
struct Part<P> {
    dim: usize,
    places: Vec<P>,
    values: Vec<f32>,
}

impl<P: Copy> Part<P> {
    fn push(&mut self, place: P, values: &[f32]) {
        self.places.push(place);
        self.values.extend_from_slice(values);
    }

    /// The nearest rows and their scores, nearest first.
    fn search(&self, kernels: &Kernels, query: &[f32], k: usize) -> Result<Vec<(usize, f64)>, ChainError> {
        let corpus = DenseView::new(&self.values, self.places.len(), self.dim)?;
        let query = DenseView::new(query, 1, self.dim)?;
        let _span = kernel_span("search", corpus.rows());
        let found = kernels.search(corpus, query, Metric::Cosine, Wanted::Top(k))?.value;
        Ok(found.into_iter().flatten().map(|near| (near.row as usize, near.score)).collect())
    }

    /// Drops all rows but the nearest, which stay in the order they came.
    fn keep_nearest(&mut self, kernels: &Kernels, query: &[f32], k: usize) -> Result<(), ChainError> {
        let mut nearest: Vec<usize> =
            self.search(kernels, query, k)?.into_iter().map(|(row, _)| row).collect();
        nearest.sort_unstable();
        for (to, &from) in nearest.iter().enumerate() {
            self.places[to] = self.places[from];
            self.values.copy_within(from * self.dim..(from + 1) * self.dim, to * self.dim);
        }
        self.places.truncate(nearest.len());
        self.values.truncate(nearest.len() * self.dim);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn v(dense: &[f32]) -> SparseVec {
        SparseVec::from_dense(dense).unwrap()
    }

    #[test]
    fn parts_of_any_size_find_the_same_rows_in_the_same_order() {
        let kernels = Kernels::scalar().unwrap();
        let rows: Vec<SparseVec> =
            (0..50).map(|i| v(&[1.0, (i % 7) as f32, if i % 2 == 0 { 1.0 } else { -1.0 }])).collect();
        let all = || rows.iter().enumerate().map(|(place, row)| Ok((place, row.clone())));
        let whole = nearest(&kernels, vec![1.0, 2.0, 1.0], all(), 9).unwrap();
        assert_eq!(whole.len(), 9);
        assert!(whole.windows(2).all(|w| w[0].1 > w[1].1 || (w[0].1 == w[1].1 && w[0].0 < w[1].0)));
        for at_once in [1, 10, 18, 49, 50, 51] {
            let found = nearest_of(&kernels, &[1.0, 2.0, 1.0], all(), 9, at_once).unwrap();
            assert_eq!(found, whole, "{at_once} at once");
        }
    }
}
