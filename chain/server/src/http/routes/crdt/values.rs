//! Converts between the API's JSON and the store's values. Registers and logs hold JSON as its compact text.

use serde_json::{Value as Json, json};
use tensor_client::text::Data;
use tensor_client::wire::{self, CrdtValue};
use tensor_gossip::crdt::{Value, Version};

use crate::service::refusal::{Refusal, invalid};

/// The deepest nesting of a stored value. A response nests it further, and parsers commonly stop at 128.
const MAX_DEPTH: usize = 64;

pub(super) fn stored(value: &Json) -> Result<Vec<u8>, Refusal> {
    if depth(value) > MAX_DEPTH {
        return Err(invalid("body", format!("the value is nested more than {MAX_DEPTH} levels deep")));
    }
    Ok(value.to_string().into_bytes())
}

fn depth(value: &Json) -> usize {
    match value {
        Json::Array(items) => 1 + items.iter().map(depth).max().unwrap_or(0),
        Json::Object(fields) => 1 + fields.values().map(depth).max().unwrap_or(0),
        _ => 0,
    }
}

pub(super) fn shown(value: Value) -> CrdtValue {
    match value {
        Value::Counter(sum) => CrdtValue::Counter(sum),
        Value::Register(bytes) => CrdtValue::Register(parsed(&bytes)),
        Value::Log(items) => CrdtValue::Log(items.iter().map(|item| parsed(&item.value)).collect()),
        Value::Pattern(pattern) => CrdtValue::Pattern(wire::Pattern {
            winner: version(&pattern.winner),
            conflicts: pattern.conflicts().map(version).collect(),
            citations: pattern.citations,
        }),
    }
}

/// A program that embeds the store can write any bytes. Those appear as the ledger's values do.
pub(super) fn parsed(bytes: &[u8]) -> Json {
    serde_json::from_slice(bytes).unwrap_or_else(|_| json!(Data::of(bytes)))
}

fn version(Version { dot, vector, confidence, .. }: &Version) -> wire::PatternVersion {
    wire::PatternVersion {
        version: dot.to_string(),
        vector: vector.values(),
        error: vector.error(),
        confidence: *confidence,
    }
}
