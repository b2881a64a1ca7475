//! Writes and values of the CRDT store. It is not the ledger: a write is durable on the responding node and reaches
//! the others later, and a read returns what the responding node has received so far.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use serde_json::Value;
use tensor_chain::hash::sha256;

use super::vector::Vector;
use crate::text::hex;

/// Body of `POST /v1/crdt/{key}`. The first write sets the key's type.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(tag = "type", rename_all = "snake_case", deny_unknown_fields)]
#[non_exhaustive]
pub enum CrdtWrite {
    /// Adds to a counter, which starts at zero.
    Counter {
        /// The amount, of either sign.
        add: i64,
    },
    /// Sets a register. The last writer wins.
    Register {
        /// Any JSON value.
        value: Value,
    },
    /// Appends to a log.
    Log {
        /// Any JSON value.
        append: Value,
    },
    /// Writes a version of a pattern. It replaces the versions that the node has received.
    Pattern {
        /// The vector. It is rounded once, at this write.
        vector: Vector,
        /// From 0 to 1. Among concurrent versions, the highest wins. Default 1.
        #[serde(default = "certain")]
        confidence: f64,
        /// Citations to add to those that the pattern has.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        citations: Vec<String>,
        /// The most that rounding may move a component; 0 loses nothing. Default: 0.4 % of the largest component.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        tolerance: Option<f32>,
    },
}

const fn certain() -> f64 {
    1.0
}

/// A key for the pattern that has these citations, in any order, so that nodes that find it apart write the same key.
///
/// It is 32 hexadecimal digits: the start of the SHA-256 of the sorted, distinct citations, each as a netstring.
///
/// ```
/// use tensor_client::wire::pattern_key;
/// assert_eq!(pattern_key(["run-4", "run-12"]), "9ad25a18f656ac6e9b8452f22a2c17a9"); // of "6:run-12,5:run-4,"
/// ```
pub fn pattern_key<'a>(citations: impl IntoIterator<Item = &'a str>) -> String {
    let sorted: BTreeSet<&str> = citations.into_iter().collect();
    let text: String = sorted.iter().map(|citation| format!("{}:{citation},", citation.len())).collect();
    hex(&sha256(&[text.as_bytes()])[..16])
}

/// Response to a write or a deletion in the CRDT store.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct CrdtReceipt {
    /// The id of the node on which the write is durable. A retry with an idempotency key must go to this node.
    pub node: String,
    /// False if the idempotency key was seen before, or if there was nothing to delete.
    pub applied: bool,
    /// Always false: no quorum has confirmed the write, and no block contains it.
    pub ledger: bool,
    /// The id of the entry that was appended to a log. Omitted for other writes, and for a repeated one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
    /// That entry's sequence number.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sequence: Option<u64>,
}

impl CrdtReceipt {
    /// Creates the receipt of a write that appended nothing to a log.
    #[must_use]
    pub const fn new(node: String, applied: bool) -> Self {
        Self { node, applied, ledger: false, id: None, sequence: None }
    }
}

/// Response of `GET /v1/crdt/{key}`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(tag = "type", content = "value", rename_all = "snake_case")]
#[non_exhaustive]
pub enum CrdtValue {
    /// The sum of all additions.
    Counter(i128),
    /// The value of the last write.
    Register(Value),
    /// The entries, in the same causal order on every node.
    Log(Vec<Value>),
    /// The winning version, and those that conflict with it.
    Pattern(Pattern),
}

/// The value of a pattern.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Pattern {
    /// The version that wins on every node.
    #[serde(flatten)]
    pub winner: PatternVersion,
    /// The citations of all versions, sorted.
    pub citations: Vec<String>,
    /// Concurrent versions whose vectors conflict with the winner's. They are kept until the conflict is resolved.
    pub conflicts: Vec<PatternVersion>,
}

/// One version of a pattern.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct PatternVersion {
    /// The id of the version, the same on every node.
    pub version: String,
    /// The vector as it is stored, after rounding.
    pub vector: Vec<f32>,
    /// The most that rounding moved a component.
    pub error: f32,
    /// From 0 to 1.
    pub confidence: f64,
}

/// Response of `GET /v1/crdt` and `GET /v1/crdt-conflicts`: one page of keys, in order.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct CrdtKeys {
    /// The keys. One that nodes created concurrently with different types is listed once for each type.
    pub keys: Vec<CrdtKey>,
    /// The `after` parameter of the next page. Omitted on the last page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
}

/// A key of the CRDT store.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct CrdtKey {
    /// The key.
    pub key: String,
    /// `counter`, `register`, `log` or `pattern`.
    #[serde(rename = "type")]
    pub kind: String,
}

/// Body of `POST /v1/crdt-conflicts/{key}`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Resolution {
    /// The id of the version to keep. Default: the winner.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keep: Option<String>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_counter_beyond_64_bits_keeps_every_digit() {
        let text = r#"{"type":"counter","value":-27670116110564327421}"#;
        let value = CrdtValue::Counter(-3 * i128::from(i64::MAX));
        assert_eq!(serde_json::to_string(&value).unwrap(), text);
        assert_eq!(serde_json::from_str::<CrdtValue>(text).unwrap(), value);
    }
}
