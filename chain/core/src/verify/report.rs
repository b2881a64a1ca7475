//! The depth of a verification, and its result.

use crate::primitives::ids::{BlockHash, Height};
use crate::storage::log::Tail;

/// What is held against what.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum VerifyDepth {
    /// Links, hashes, transaction roots, times and signatures.
    #[default]
    Links,
    /// All that, and every verdict, state root, delta sum and code, by applying all blocks to an empty state.
    Full,
}

/// What was verified, and found in order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VerifyReport {
    /// Number of blocks.
    pub blocks: u64,
    /// Number of operations in them.
    pub transactions: u64,
    /// Height of the last block.
    pub height: Height,
    /// Hash of the last block: what to compare with a hash from elsewhere.
    pub tip_hash: BlockHash,
    /// Bytes behind the last block that a crash left there; the next open takes them away.
    pub torn_tail: Option<Tail>,
}
