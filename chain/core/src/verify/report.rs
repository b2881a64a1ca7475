//! The depth of a verification, and its result.

use crate::primitives::ids::{BlockHash, Height};
use crate::storage::log::Tail;

/// How thoroughly a chain is verified.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum VerifyDepth {
    /// Checks links, hashes, transaction roots, timestamps and signatures.
    #[default]
    Links,
    /// Also replays all blocks from an empty state, checking every changeset, state root, delta sum and code.
    Full,
}

/// The result of a successful verification.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VerifyReport {
    /// Number of blocks, including pruned ones.
    pub blocks: u64,
    /// Number of operations in those that were read.
    pub transactions: u64,
    /// Height of the last block.
    pub height: Height,
    /// Hash of the last block. Compare it with a hash from a trusted source.
    pub tip_hash: BlockHash,
    /// An incomplete write that a crash left after the last block. The next open truncates it.
    pub torn_tail: Option<Tail>,
}
