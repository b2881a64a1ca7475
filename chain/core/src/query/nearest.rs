//! Exact search over the vectors that keys hold and over the deltas that transactions supplied.

use std::ops::RangeInclusive;

use tensor_kernels::{DeltaVector, Metric};

use crate::chain::TensorChain;
use crate::document::{DocumentFault, MAX_QUERIES};
use crate::error::ChainError;
use crate::primitives::encoding::Decode;
use crate::primitives::ids::Height;
use crate::storage::error::StoreError;
use crate::vectors::label::{Kind, Label};
use crate::vectors::part::Filter;
use crate::vectors::rank::Query;

/// Maximum `k` of [`TensorChain::nearest`] and [`TensorChain::similar_deltas`].
pub const MAX_NEAREST: usize = 10_000;

/// A query for [`TensorChain::nearest`].
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct NearestQuery {
    vector: Vec<f32>,
    k: usize,
    metric: Metric,
    prefix: String,
    at: Option<Height>,
}

impl NearestQuery {
    /// Asks for the `k` keys nearest to `vector` by cosine, among all keys at the tip.
    #[must_use]
    pub const fn new(vector: Vec<f32>, k: usize) -> Self {
        Self { vector, k, metric: Metric::Cosine, prefix: String::new(), at: None }
    }

    /// Ranks by this metric.
    #[must_use]
    pub fn metric(self, metric: Metric) -> Self {
        Self { metric, ..self }
    }

    /// Considers only the keys that start with `prefix`.
    #[must_use]
    pub fn prefix(self, prefix: impl Into<String>) -> Self {
        Self { prefix: prefix.into(), ..self }
    }

    /// Searches the vectors that keys held after the block at `height`.
    #[must_use]
    pub fn at(self, height: Height) -> Self {
        Self { at: Some(height), ..self }
    }
}

/// The result of [`TensorChain::nearest`].
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct Nearest {
    /// The height whose state was searched.
    pub height: Height,
    /// Nearest first, ties by key.
    pub results: Vec<NearKey>,
}

/// A key whose vector is near a query.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct NearKey {
    /// The key.
    pub key: String,
    /// Cosine, dot product or Euclidean distance, as the query's metric says.
    pub score: f64,
    /// Height of the block that wrote the vector.
    pub height: Height,
}

/// A query for [`TensorChain::similar_deltas`].
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct DeltaQuery {
    vector: Vec<f32>,
    k: usize,
    prefix: String,
    heights: RangeInclusive<Height>,
}

impl DeltaQuery {
    /// Asks for the `k` transactions whose supplied deltas have the highest cosine with `vector`.
    #[must_use]
    pub const fn new(vector: Vec<f32>, k: usize) -> Self {
        Self { vector, k, prefix: String::new(), heights: Height::GENESIS..=Height(u64::MAX) }
    }

    /// Considers only the transactions that write a key starting with `prefix`.
    #[must_use]
    pub fn prefix(self, prefix: impl Into<String>) -> Self {
        Self { prefix: prefix.into(), ..self }
    }

    /// Considers only the blocks at these heights. The range may reach beyond the tip.
    #[must_use]
    pub fn heights(self, heights: RangeInclusive<Height>) -> Self {
        Self { heights, ..self }
    }
}

/// A transaction whose supplied delta is near a query.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct NearTransaction {
    /// Height of its block.
    pub height: Height,
    /// Its index among that block's changesets.
    pub position: u32,
    /// The keys that it writes, ascending, without the counter of an import.
    pub keys: Vec<String>,
    /// Cosine similarity of its delta and the query.
    pub score: f64,
}

/// The vector that a key holds.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct StoredVector {
    /// Its components, exactly as they are stored and searched.
    pub values: Vec<f32>,
    /// Height of the block that wrote it.
    pub height: Height,
}

/// Why a vector query failed.
#[derive(Debug, Clone, thiserror::Error)]
#[non_exhaustive]
pub enum VectorError {
    /// The chain is not initialized, or storage cannot be read.
    #[error(transparent)]
    Chain(#[from] ChainError),
    /// The query does not have the chain's dimension.
    #[error("the vector has {got} components, but the chain's dimension is {expected}")]
    Dimension {
        /// The query's dimension.
        got: usize,
        /// The chain's dimension.
        expected: usize,
    },
    /// A component of the query is NaN or infinite.
    #[error("component {index} of the vector is not a finite number")]
    NotFinite {
        /// The first such component.
        index: usize,
    },
    /// `k` is above [`MAX_NEAREST`].
    #[error("k is {k}: at most {MAX_NEAREST} is allowed")]
    TooMany {
        /// The requested number of results.
        k: usize,
    },
    /// The requested height has no block yet.
    #[error("height {at} is above the tip, which is at height {tip}")]
    AboveTip {
        /// The requested height.
        at: Height,
        /// Height of the tip.
        tip: Height,
    },
    /// The collection does not exist, or has another dimension.
    #[error(transparent)]
    Collection(#[from] DocumentFault),
    /// A search of documents has too many vectors or results.
    #[error(
        "{queries} queries with k = {k}: at most {MAX_QUERIES} queries and {MAX_NEAREST} results in all are allowed"
    )]
    TooManyResults {
        /// The number of vectors.
        queries: usize,
        /// The results for each.
        k: usize,
    },
}

pub(super) fn check_finite(vector: &[f32]) -> Result<(), VectorError> {
    vector
        .iter()
        .position(|value| !value.is_finite())
        .map_or(Ok(()), |index| Err(VectorError::NotFinite { index }))
}

impl TensorChain {
    /// Returns the exact `k` keys whose vectors are nearest to the query. It considers the keys whose value was
    /// written by [`Embed`](crate::Operation::Embed) and has the chain's dimension.
    ///
    /// The first search builds the vector index or opens its files. Later ones add only the new blocks.
    ///
    /// # Errors
    /// See [`VectorError`].
    pub fn nearest(&self, query: &NearestQuery) -> Result<Nearest, VectorError> {
        self.check_query(&query.vector, query.k)?;
        let height = self.height_to_read(query.at)?;
        let filter = Filter { prefix: &query.prefix, heights: Height::GENESIS..=height, condition: None };
        let found = self.search_vectors(Kind::Keys, &query.vector, query.metric, query.k, &filter)?;
        let results = found.into_iter().filter_map(|(label, score)| match label {
            Label::Key { key, height } => Some(NearKey { key: key.into(), score, height }),
            _ => None,
        });
        Ok(Nearest { height, results: results.collect() })
    }

    /// Returns the exact `k` transactions whose supplied deltas are nearest to the query, nearest first, ties by
    /// height and position. Transactions without a supplied delta are not considered.
    ///
    /// # Errors
    /// See [`VectorError`].
    pub fn similar_deltas(&self, query: &DeltaQuery) -> Result<Vec<NearTransaction>, VectorError> {
        self.check_query(&query.vector, query.k)?;
        let from = self.store().start_at(*query.heights.start()).map_err(ChainError::from)?;
        let heights = from..=self.height().min(*query.heights.end());
        let filter = Filter { prefix: &query.prefix, heights, condition: None };
        let found = self.search_vectors(Kind::Deltas, &query.vector, Metric::Cosine, query.k, &filter)?;
        let results = found.into_iter().filter_map(|(label, score)| match label {
            Label::Delta { height, position, keys } => {
                let keys = keys.into_vec().into_iter().map(String::from).collect();
                Some(NearTransaction { height, position, keys, score })
            }
            _ => None,
        });
        Ok(results.collect())
    }

    /// The vector that `key` holds at the tip, or held at a height. `None` if the key is absent or its value was not
    /// written by [`Embed`](crate::Operation::Embed).
    ///
    /// # Errors
    /// The height is above the tip, the chain is not initialized, or storage cannot be read.
    pub fn get_vector(&self, key: &str, at: Option<Height>) -> Result<Option<StoredVector>, VectorError> {
        let written = self.ledger()?.written_at(key, self.height_to_read(at)?)?;
        let Some((height, value)) = written.filter(|(_, value)| value.is_vector) else { return Ok(None) };
        let vector = DeltaVector::from_bytes(&value.bytes)
            .map_err(|source| ChainError::from(StoreError::State { key: key.to_owned(), source }))?;
        Ok(Some(StoredVector { values: vector.to_sparse().to_dense(), height }))
    }

    /// Brings the vector index up to the tip, so that the next search does not have to. The indexes of deltas and
    /// blocks are updated only once they have been searched. Commits do not wait for this call.
    ///
    /// # Errors
    /// The chain is not initialized, or storage cannot be read. Index files that cannot be written are only logged.
    pub fn update_vector_index(&self) -> Result<(), ChainError> {
        let running = self.running()?;
        running.vectors.update(&running.ledger)
    }

    pub(super) fn search_vectors(
        &self,
        kind: Kind,
        vector: &[f32],
        metric: Metric,
        k: usize,
        filter: &Filter<'_>,
    ) -> Result<Vec<(Label, f64)>, ChainError> {
        let (running, kernels) = (self.running()?, self.kernels()?);
        let query = Query { kernels, vector, metric, k };
        self.store().read_from(*filter.heights.end(), || {
            running.vectors.search(&running.ledger, kind, &query, filter)
        })
    }

    fn check_query(&self, vector: &[f32], k: usize) -> Result<(), VectorError> {
        let (got, expected) = (vector.len(), self.ledger()?.embedding_dim() as usize);
        if got != expected {
            return Err(VectorError::Dimension { got, expected });
        }
        check_finite(vector)?;
        if k > MAX_NEAREST { Err(VectorError::TooMany { k }) } else { Ok(()) }
    }

    pub(super) fn height_to_read(&self, at: Option<Height>) -> Result<Height, VectorError> {
        let tip = self.height();
        match at {
            Some(at) if at > tip => Err(VectorError::AboveTip { at, tip }),
            _ => Ok(at.unwrap_or(tip)),
        }
    }
}
