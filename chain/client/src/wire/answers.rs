//! Response types, shared by the HTTP API and by commands on a local directory. `Serialize` gives the JSON
//! output and `Display` the table output.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

use super::additions::Added;
use super::readable::DocumentContents;
use super::requests::OperationName;
use super::search::write_shard;
use super::vector::SparseVector;
use crate::text::Data;

/// A new client session.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Session {
    /// Send this in the `x-client-id` header of the session's writes.
    pub client_id: String,
}

/// One page of existing keys, in ascending order.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Keys {
    /// Height of the state; 0 if the keys are from all shards.
    pub height: u64,
    /// The keys.
    pub keys: Vec<String>,
    /// True if there are more keys. To get them, repeat the request with `after` set to the last key and
    /// `at` set to `token`, or else to `height`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub more: bool,
    /// If the keys are from all shards: the token of the state that was read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token: Option<String>,
}

impl fmt::Display for Keys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.keys.iter().try_for_each(|key| writeln!(f, "{}", Data::of(key.as_bytes())))
    }
}

/// One page of the operations on a key, oldest first.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct History {
    /// The key.
    pub key: String,
    /// The operations.
    pub changes: Vec<Change>,
    /// If there are more operations, the `from` value of the next page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<u64>,
    /// The horizon, if the history was requested from its start and the operations below that height have been pruned.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pruned_below: Option<u64>,
}

/// One operation on a key.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Change {
    /// Height of its block.
    pub height: u64,
    /// The kind of operation.
    pub operation: OperationName,
    /// The value written. Omitted for deletions and vectors.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value: Option<Data>,
    /// Timestamp of its block, in milliseconds since 1970-01-01 UTC.
    pub timestamp_ms: u64,
    /// Present if the operation is an addition. Its `operation` is then `embed`, the write of the sum.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub addition: Option<Added>,
    /// Present if the value is a document.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub document: Option<DocumentContents>,
}

/// A proof of a key's value or absence, in the format that `tensorchain verify-proof` reads.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Proof {
    /// The key that the proof is about.
    pub key: String,
    /// Hash of the block whose state the proof refers to. Compare it with a hash you trust.
    pub block_hash: String,
    /// The block header and the Merkle path in canonical encoding, as hexadecimal.
    pub proof: String,
}

impl fmt::Display for Proof {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // A proof is for a file: the same JSON in every format.
        f.write_str(&serde_json::to_string_pretty(self).map_err(|_| fmt::Error)?)
    }
}

/// The blocks with the most similar deltas, most similar first.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Similar {
    /// The blocks.
    pub blocks: Vec<Near>,
}

/// One result of a similarity search.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Near {
    /// Its height.
    pub height: u64,
    /// Its hash.
    pub hash: String,
    /// Cosine similarity between its delta and the query.
    pub cosine: f64,
    /// The shard that its height refers to. Omitted on a cluster without shards.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shard: Option<u16>,
}

impl fmt::Display for Similar {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for Near { height, hash, cosine, shard } in &self.blocks {
            write_shard(f, *shard)?;
            writeln!(f, "{height:>8} {hash} {cosine:>8.4}")?;
        }
        Ok(())
    }
}

/// The quantization error of a codebook over the deltas of a range of blocks.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Drift {
    /// First block of the range.
    pub from: u64,
    /// Last block of the range.
    pub to: u64,
    /// The codebook that was used.
    pub codebook: CodebookUsed,
    /// Number of blocks in the range that have both a delta and a code.
    pub blocks: usize,
    /// Sum of their errors, each relative to the norm of its delta.
    pub total: f64,
    /// Mean error.
    pub mean: f64,
    /// Maximum error.
    pub max: f64,
    /// Trend: the change of the error per block.
    pub slope: f64,
}

/// The codebook used to measure drift.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub enum CodebookUsed {
    /// The codebooks that were active when the blocks were written.
    #[serde(rename = "of the chain")]
    Chain,
    /// A codebook trained on the range for this query.
    #[serde(rename = "trained on the range")]
    Trained,
}

impl fmt::Display for Drift {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { from, to, codebook, blocks, total, mean, max, slope } = self;
        let codebook = match codebook {
            CodebookUsed::Chain => "of the chain",
            CodebookUsed::Trained => "trained on the range",
        };
        writeln!(f, "blocks {from} to {to}, codebook {codebook}: {blocks} blocks with a delta and a code")?;
        if *blocks == 0 {
            return write!(f, "nothing to measure; --train K fits a codebook to the range");
        }
        write!(f, "error mean {mean:.4}, max {max:.4}, total {total:.4}, slope {slope:+.3e} per block")
    }
}

/// A block.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Block {
    /// Its height: the number of blocks before it.
    pub height: u64,
    /// Its hash: the hash of its header.
    pub hash: String,
    /// Hash of the previous block.
    pub prev_hash: String,
    /// Merkle root of its changesets.
    pub tx_root: String,
    /// State root after this block.
    pub state_root: String,
    /// Milliseconds since 1970-01-01 UTC.
    pub timestamp_ms: u64,
    /// The node that proposed it.
    pub proposer: String,
    /// Epoch of the active codebook, or 0 if there is none.
    pub codebook_epoch: u64,
    /// Number of changesets (commits) in the block.
    pub changesets: usize,
    /// Their operations, in order.
    pub operations: Vec<BlockOperation>,
    /// The sum of its transactions' deltas, each component rounded to f32.
    pub delta: SparseVector,
    /// The codebook entries nearest to the delta. Empty without a codebook.
    pub quantized_codes: Vec<u16>,
    /// The values that are documents, by their position in `operations`. Omitted if there are none.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub documents: BTreeMap<String, DocumentContents>,
}

/// One operation of a block.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct BlockOperation {
    /// The key.
    pub key: String,
    /// The kind of operation.
    pub operation: OperationName,
    /// The value written. Omitted for deletions and vectors, and always in watch events.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value: Option<Data>,
}

/// A block event of `GET /v1/watch`. It lists the keys written, without their values.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct BlockSeen {
    /// Its height.
    pub height: u64,
    /// Its hash.
    pub hash: String,
    /// Its operations, in order.
    pub operations: Vec<BlockOperation>,
}
