//! Searches among the patterns of the CRDT store.

use serde::{Deserialize, Serialize};

use super::requests::ten;
use super::search::MetricName;
use super::vector::Vector;

/// Body of `POST /v1/crdt-search`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct PatternQuery {
    /// The query vector. Only patterns of its dimension are searched.
    pub vector: Vector,
    /// Number of patterns to return, at most 10,000. Default 10.
    #[serde(default = "ten")]
    pub k: usize,
    /// The metric. Default cosine.
    #[serde(default)]
    pub metric: MetricName,
}

impl PatternQuery {
    /// Asks for the `k` nearest patterns by cosine.
    #[must_use]
    pub fn new(vector: &[f32], k: usize) -> Self {
        Self { vector: Vector::base64(vector), k, metric: MetricName::Cosine }
    }
}

/// Response of `POST /v1/crdt-search`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct NearestPatterns {
    /// Nearest first; ties are in the same order on every node.
    pub results: Vec<NearPattern>,
}

/// One result of `POST /v1/crdt-search`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct NearPattern {
    /// The key.
    pub key: String,
    /// The metric between its winning vector and the query.
    pub score: f64,
}

/// Response of `GET /v1/crdt-duplicates`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Duplicates {
    /// Most similar first.
    pub pairs: Vec<Duplicate>,
    /// Whether the limit was reached, so that there may be more.
    pub truncated: bool,
}

/// Two patterns that are near copies.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Duplicate {
    /// The key that sorts first.
    pub first: String,
    /// The other key.
    pub second: String,
    /// The cosine similarity of their winning vectors.
    pub similarity: f64,
}
