//! What searches, lists and counts of documents take and return.

use tensor_kernels::Metric;

use super::{Document, Filter};
use crate::primitives::ids::Height;

/// Maximum vectors in one search.
pub const MAX_QUERIES: usize = 256;

/// Which documents to search, list or count.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DocumentQuery {
    pub(crate) collection: String,
    pub(crate) limit: usize,
    pub(crate) filter: Filter,
    pub(crate) at: Option<Height>,
    pub(crate) metric: Option<Metric>,
    pub(crate) with_contents: bool,
    pub(crate) with_vectors: bool,
}

impl DocumentQuery {
    /// Asks for at most `limit` of a collection's documents at the tip. A count ignores the limit.
    #[must_use]
    pub fn new(collection: impl Into<String>, limit: usize) -> Self {
        Self {
            collection: collection.into(),
            limit,
            filter: Filter::default(),
            at: None,
            metric: None,
            with_contents: true,
            with_vectors: true,
        }
    }

    /// Considers only the documents that pass a filter.
    #[must_use]
    pub fn filter(self, filter: Filter) -> Self {
        Self { filter, ..self }
    }

    /// Reads the collection as it was after the block at `height`.
    #[must_use]
    pub fn at(self, height: Height) -> Self {
        Self { at: Some(height), ..self }
    }

    /// Says whether the results have their texts and metadata, and their vectors. What they lack is empty, and takes no
    /// memory.
    #[doc(hidden)]
    #[must_use]
    pub fn returning(self, with_contents: bool, with_vectors: bool) -> Self {
        Self { with_contents, with_vectors, ..self }
    }

    /// Ranks a search by another metric than the collection's.
    #[must_use]
    pub fn metric(self, metric: Metric) -> Self {
        Self { metric: Some(metric), ..self }
    }
}

/// A result of a search or a list.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct FoundDocument {
    /// Its id.
    pub id: String,
    /// Its vector, text and metadata.
    pub document: Document,
    /// Height of the block that wrote it.
    pub height: Height,
    /// In a search, the cosine, dot product or Euclidean distance.
    pub score: Option<f64>,
}

/// Documents in the order of their ids.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct DocumentPage {
    /// At most the query's limit, and not much more than 1 MiB.
    pub documents: Vec<FoundDocument>,
    /// Whether more pass the filter.
    pub more: bool,
}
