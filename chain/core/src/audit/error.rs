//! Why a proof cannot be made, read or trusted.

use std::path::PathBuf;

use super::layout::Layout;
use crate::error::ChainError;
use crate::primitives::ids::{ChainId, Height, NodeId};
use crate::replicated::two_phase::ShardId;

/// Why a proof or a checkpoint cannot be made, read or trusted.
#[derive(Debug, Clone, thiserror::Error)]
#[non_exhaustive]
pub enum AuditError {
    /// The chain cannot be read, fails verification or lacks the block.
    #[error(transparent)]
    Chain(#[from] ChainError),
    /// The directory has no key file. A backup has none.
    #[error("{} does not exist: this directory has no key to sign with", file.display())]
    NoKey {
        /// The key file.
        file: PathBuf,
    },
    /// The block has no operation on the key.
    #[error("block {height} does not write {key:?}")]
    NoWrite {
        /// The key.
        key: String,
        /// The block.
        height: Height,
    },
    /// The transaction that wrote the key wrote others too, and a proof of the write would disclose them.
    #[error(
        "the transaction that wrote {key:?} in block {height} wrote other keys too, and this proof would disclose their \
         values: prove the value at that height instead (--at {height}), or ask for the whole transaction \
         (--whole-transaction)"
    )]
    OtherKeys {
        /// The key.
        key: String,
        /// The block.
        height: Height,
    },
    /// The key still holds a document of a collection that has been dropped, so its absence cannot be proved yet.
    #[error(
        "the document {id:?} was dropped with its collection, but in this state its key is not deleted yet: prove it in a state after the drop has ended, or after `tensorchain collection clean {collection}`"
    )]
    #[non_exhaustive]
    DroppedDocument {
        /// The collection's name.
        collection: String,
        /// The document's id.
        id: String,
    },
    /// The text is not in the expected format.
    #[error("invalid {what}: {reason}")]
    Format {
        /// What was being read.
        what: &'static str,
        /// What is wrong with it.
        reason: String,
    },
    /// The quorum is zero, or more than the number of keys.
    #[error("a quorum of {quorum} is impossible with {keys} distinct keys")]
    Quorum {
        /// The requested quorum.
        quorum: usize,
        /// Number of distinct trusted keys.
        keys: usize,
    },
    /// A key, checkpoint or proof belongs to another chain.
    #[error("found chain {got}, expected chain {expected}")]
    OtherChain {
        /// The chain that was found.
        got: ChainId,
        /// The chain of the trusted keys, or of the checkpoint that is compared with.
        expected: ChainId,
    },
    /// The chain is a shard that does not hold the key.
    #[error("key {key:?} belongs to shard {owner}, but this chain is {chain}")]
    OtherShard {
        /// The key.
        key: String,
        /// The shard that holds it.
        owner: ShardId,
        /// What the chain is.
        chain: Layout,
    },
    /// A signature line names a trusted key, but that key did not sign this checkpoint.
    #[error("the checkpoint has an invalid signature of node {node}")]
    Signature {
        /// The node of that key.
        node: NodeId,
    },
    /// Too few trusted keys signed the checkpoint.
    #[error("the checkpoint is signed by {signed} of the {keys} trusted keys; the quorum is {quorum}")]
    TooFewSignatures {
        /// Number of distinct trusted keys that signed.
        signed: usize,
        /// Number of trusted keys.
        keys: usize,
        /// Number that must sign.
        quorum: usize,
    },
    /// The hashes of a proof do not lead to the root that they should.
    #[error("the proof does not hold: {reason}")]
    Mismatch {
        /// The link that is broken.
        reason: &'static str,
    },
    /// The history is shorter than an earlier checkpoint.
    #[error("the history has {size} blocks, but the checkpoint has {old}: blocks are missing")]
    Shorter {
        /// Number of blocks in the history.
        size: u64,
        /// Number of blocks in the earlier checkpoint.
        old: u64,
    },
    /// The history does not start with the blocks of an earlier checkpoint, or the proof that it does is wrong.
    #[error("the history does not extend the checkpoint of {old} blocks")]
    NotAnExtension {
        /// Number of blocks in the earlier checkpoint.
        old: u64,
    },
    /// A block was signed by a key that is not trusted.
    #[error("block {height} is signed by node {node}, whose key is not trusted")]
    UntrustedSigner {
        /// The first such block.
        height: Height,
        /// Its proposer.
        node: NodeId,
    },
}

impl AuditError {
    pub(super) fn format(what: &'static str, reason: impl ToString) -> Self {
        Self::Format { what, reason: reason.to_string() }
    }
}

pub(super) fn same_chain(got: ChainId, expected: ChainId) -> Result<(), AuditError> {
    if got == expected { Ok(()) } else { Err(AuditError::OtherChain { got, expected }) }
}
