//! Requests and responses of the routes that store and search vectors.

use std::fmt;

use serde::{Deserialize, Serialize};
use tensor_kernels::Metric;

use super::requests::ten;
use super::vector::Vector;
use crate::text::Data;

/// Body of `PUT /v1/vectors/{key}`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct PutVector {
    /// The vector, with the chain's dimension.
    pub vector: Vector,
}

/// Response of `GET /v1/vectors/{key}`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct VectorValue {
    /// The components as they are stored, after rounding to 16-bit fixed point.
    pub vector: Vec<f32>,
}

/// The metric of a search.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum MetricName {
    /// Cosine similarity; higher is nearer.
    #[default]
    Cosine,
    /// Inner product; higher is nearer.
    Dot,
    /// Euclidean distance, not squared; lower is nearer.
    L2,
}

impl From<Metric> for MetricName {
    fn from(metric: Metric) -> Self {
        match metric {
            Metric::Cosine => Self::Cosine,
            Metric::Dot => Self::Dot,
            Metric::L2 => Self::L2,
        }
    }
}

impl From<MetricName> for Metric {
    fn from(name: MetricName) -> Self {
        match name {
            MetricName::Cosine => Self::Cosine,
            MetricName::Dot => Self::Dot,
            MetricName::L2 => Self::L2,
        }
    }
}

/// A point in the chain's past.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(untagged, expecting = "expected a height, or a string with a date or an RFC 3339 time")]
#[non_exhaustive]
pub enum When {
    /// A block height.
    Height(u64),
    /// An RFC 3339 time, or the end of a date (YYYY-MM-DD) in UTC.
    Time(String),
}

/// Body of `POST /v1/nearest`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct NearestQuery {
    /// The query vector, with the chain's dimension.
    pub vector: Vector,
    /// Number of keys to return, at most 10,000. Default 10.
    #[serde(default = "ten")]
    pub k: usize,
    /// The metric. Default cosine.
    #[serde(default)]
    pub metric: MetricName,
    /// Search only keys with this prefix.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub prefix: String,
    /// Search an earlier state. Default: the latest.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub at: Option<When>,
}

impl NearestQuery {
    /// Asks for the `k` nearest keys by cosine, among all keys of the latest state.
    #[must_use]
    pub fn new(vector: &[f32], k: usize) -> Self {
        Self {
            vector: Vector::base64(vector),
            k,
            metric: MetricName::Cosine,
            prefix: String::new(),
            at: None,
        }
    }

    /// Sets the metric.
    #[must_use]
    pub fn metric(self, metric: Metric) -> Self {
        Self { metric: metric.into(), ..self }
    }

    /// Searches only keys with this prefix.
    #[must_use]
    pub fn prefix(self, prefix: impl Into<String>) -> Self {
        Self { prefix: prefix.into(), ..self }
    }

    /// Searches the state at this height.
    #[must_use]
    pub fn at(self, height: u64) -> Self {
        Self { at: Some(When::Height(height)), ..self }
    }
}

/// The keys with the nearest vectors.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Nearest {
    /// Height of the state that was searched; 0 if all shards were.
    pub height: u64,
    /// If all shards were searched: the token of that state.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token: Option<String>,
    /// Nearest first; ties by key.
    pub results: Vec<NearKey>,
}

/// One result of `POST /v1/nearest`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct NearKey {
    /// The key.
    pub key: String,
    /// The metric between its vector and the query.
    pub score: f64,
    /// Height of the block that wrote its vector.
    pub height: u64,
    /// The shard that its height refers to. Omitted on a cluster without shards.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shard: Option<u16>,
}

impl fmt::Display for Nearest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.results.iter().try_for_each(|NearKey { key, score, height, shard }| {
            write_shard(f, *shard)?;
            writeln!(f, "{score:>10.6} {height:>8} {}", Data::of(key.as_bytes()))
        })
    }
}

/// What a similarity search compares with the query.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum SimilarBy {
    /// The sum of each block's deltas.
    #[default]
    Block,
    /// Each delta that was supplied with a transaction.
    Transaction,
}

/// Body of `POST /v1/similar`, with every option.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct DeltaQuery {
    /// The query vector, with the chain's dimension.
    pub vector: Vector,
    /// Number of results. Default 10.
    #[serde(default = "ten")]
    pub k: usize,
    /// What to search. Default: blocks.
    #[serde(default)]
    pub by: SimilarBy,
    /// By transaction: only those that write a key with this prefix.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub prefix: Option<String>,
    /// By transaction: the lowest height. Default 0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<u64>,
    /// By transaction: the highest height. Default: the tip.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to: Option<u64>,
}

impl DeltaQuery {
    /// Asks for the `k` transactions whose supplied deltas are nearest by cosine.
    #[must_use]
    pub fn new(vector: &[f32], k: usize) -> Self {
        let by = SimilarBy::Transaction;
        Self { vector: Vector::base64(vector), k, by, prefix: None, from: None, to: None }
    }

    /// Searches only transactions that write a key with this prefix.
    #[must_use]
    pub fn prefix(self, prefix: impl Into<String>) -> Self {
        Self { prefix: Some(prefix.into()), ..self }
    }

    /// Searches only the blocks between these heights, both included.
    #[must_use]
    pub fn heights(self, from: Option<u64>, to: Option<u64>) -> Self {
        Self { from, to, ..self }
    }
}

/// The transactions with the most similar supplied deltas.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct SimilarTransactions {
    /// Most similar first.
    pub transactions: Vec<NearTransaction>,
}

/// One result of a search by transaction.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct NearTransaction {
    /// Height of its block.
    pub height: u64,
    /// Its index among the transactions of that block, from 0.
    pub position: u32,
    /// The keys that it writes.
    pub keys: Vec<String>,
    /// Cosine similarity between its delta and the query.
    pub score: f64,
    /// The shard that its height refers to. Omitted on a cluster without shards.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shard: Option<u16>,
}

impl fmt::Display for SimilarTransactions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for NearTransaction { height, position, keys, score, shard } in &self.transactions {
            write_shard(f, *shard)?;
            write!(f, "{score:>10.6} {height:>8} {position:>4}")?;
            keys.iter().try_for_each(|key| write!(f, " {}", Data::of(key.as_bytes())))?;
            writeln!(f)?;
        }
        Ok(())
    }
}

/// Begins a line of results with its shard, if the cluster has shards.
pub(super) fn write_shard(f: &mut fmt::Formatter<'_>, shard: Option<u16>) -> fmt::Result {
    shard.map_or(Ok(()), |shard| write!(f, "shard {shard:<2} "))
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn results_name_their_shard_only_if_there_are_shards() {
        let plain = json!({"height": 3, "results": [{"key": "a", "score": 0.5, "height": 2}]});
        let mut nearest: Nearest = from_value(plain.clone()).unwrap();
        assert_eq!((json!(nearest), nearest.to_string().as_str()), (plain, "  0.500000        2 a\n"));

        nearest.results[0].shard = Some(7);
        assert_eq!(nearest.to_string(), "shard 7    0.500000        2 a\n");
    }
}
