//! Lists and search results that may come from several shards. Each type also parses the response of a cluster
//! without shards, and then prints as that does.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::answers::{Keys, Near, Similar};
use super::search::{NearKey, NearTransaction, Nearest, SimilarTransactions};

/// Response of `GET /v1/kv`. It is also a valid [`Keys`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct KeyPage {
    /// The keys. If they are from all shards, `height` is 0.
    #[serde(flatten)]
    pub page: Keys,
    /// If the keys are from all shards: the state that was read. Pass it as `at` for the next page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token: Option<String>,
}

impl KeyPage {
    /// Combines the two.
    #[must_use]
    pub const fn new(page: Keys, token: Option<String>) -> Self {
        Self { page, token }
    }
}

/// A response or a search result, and the shard that its heights refer to.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct InShard<T> {
    /// The response or result.
    #[serde(flatten)]
    pub item: T,
    /// The shard. Omitted on a cluster without shards.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shard: Option<u16>,
}

impl<T> InShard<T> {
    /// Combines the two.
    #[must_use]
    pub const fn new(item: T, shard: Option<u16>) -> Self {
        Self { item, shard }
    }
}

/// Response of `POST /v1/nearest`. It is also a valid [`Nearest`].
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct MergedNearest {
    /// Height of the state that was searched; 0 if all shards were.
    pub height: u64,
    /// If all shards were searched: the token of that state.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token: Option<String>,
    /// Nearest first; ties by key.
    pub results: Vec<InShard<NearKey>>,
}

/// Response of `/v1/similar` for blocks. It is also a valid [`Similar`].
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct MergedSimilar {
    /// Most similar first.
    pub blocks: Vec<InShard<Near>>,
}

/// Response of `POST /v1/similar` for transactions. It is also a valid [`SimilarTransactions`].
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct MergedTransactions {
    /// Most similar first.
    pub transactions: Vec<InShard<NearTransaction>>,
}

impl fmt::Display for MergedNearest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        lines(f, &self.results, |results| Nearest { height: self.height, results })
    }
}

impl fmt::Display for MergedSimilar {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        lines(f, &self.blocks, |blocks| Similar { blocks })
    }
}

impl fmt::Display for MergedTransactions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        lines(f, &self.transactions, |transactions| SimilarTransactions { transactions })
    }
}

/// Prints each result as a single chain's `table` does, after its shard.
fn lines<T: Clone, D: fmt::Display>(
    f: &mut fmt::Formatter<'_>,
    results: &[InShard<T>],
    table: impl Fn(Vec<T>) -> D,
) -> fmt::Result {
    results.iter().try_for_each(|InShard { item, shard }| {
        if let Some(shard) = shard {
            write!(f, "shard {shard:<2} ")?;
        }
        table(vec![item.clone()]).fmt(f)
    })
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn results_name_their_shard_only_if_there_are_shards() {
        let plain = json!({"height": 3, "results": [{"key": "a", "score": 0.5, "height": 2}]});
        let mut merged: MergedNearest = from_value(plain.clone()).unwrap();
        let line = from_value::<Nearest>(plain.clone()).unwrap().to_string();
        assert_eq!((json!(merged), merged.to_string()), (plain, line.clone()));
        merged.results[0].shard = Some(7);
        assert_eq!(merged.to_string(), format!("shard 7  {line}"));
    }
}
