//! Stateless block checks: height, previous hash, sizes, transaction root, timestamp and signature.

use crate::model::block::{BLOCK_VERSION, Block, Tip};
use crate::model::genesis::ChainParams;
use crate::model::operation::{MAX_BLOCK_BYTES, MAX_BLOCK_TRANSACTIONS};
use crate::model::verdict::Refusal;
use crate::primitives::ids::{BlockHash, Height, NodeId, StateRoot, TxRoot};

/// Why a block is invalid.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
pub enum BlockFault {
    /// The format version is not supported.
    #[error("version {got}, expected {BLOCK_VERSION}")]
    Version {
        /// The block's version.
        got: u16,
    },
    /// The height does not follow the previous block's.
    #[error("height {got}, expected {expected}")]
    Height {
        /// The block's height.
        got: Height,
        /// The expected height.
        expected: Height,
    },
    /// `prev_hash` is not the hash of the previous block or, for genesis, of the chain parameters.
    #[error("previous hash {actual}, expected {expected}")]
    InvalidHash {
        /// The expected hash.
        expected: BlockHash,
        /// The hash in the header.
        actual: BlockHash,
    },
    /// `tx_root` does not match the changesets.
    #[error("transaction root {actual}, expected {expected}")]
    TxRoot {
        /// The root of the changesets.
        expected: TxRoot,
        /// The root in the header.
        actual: TxRoot,
    },
    /// `tx_count` does not match the number of changesets.
    #[error("{got} changesets, the header says {stated}")]
    TxCount {
        /// The actual number.
        got: usize,
        /// The number in the header.
        stated: u32,
    },
    /// The block has no changesets, or exceeds a size limit.
    #[error("invalid block size: {changesets} changesets, {transactions} operations, {bytes} bytes")]
    Size {
        /// Number of changesets.
        changesets: usize,
        /// Number of operations in them.
        transactions: usize,
        /// Their encoded size in bytes.
        bytes: usize,
    },
    /// The timestamp is earlier than the previous block's.
    #[error("timestamp {got} ms is earlier than the previous block's {parent} ms")]
    Timestamp {
        /// The block's timestamp.
        got: u64,
        /// The previous block's timestamp.
        parent: u64,
    },
    /// The proposer's signature does not match the changesets.
    #[error("invalid signature of proposer {proposer} for these changesets")]
    Signature {
        /// The proposer that the header names.
        proposer: NodeId,
    },
    /// The positions of the rejected changesets are out of order or out of range.
    #[error("{omitted} rejected changesets beside {changesets} accepted ones: too many, or out of order")]
    Omitted {
        /// Number of changesets in the block.
        changesets: usize,
        /// Number of rejected changesets.
        omitted: usize,
    },
    /// The block has validator signatures, which are not supported yet.
    #[error("the block has {got} validator signatures, which are not supported yet")]
    ValidatorSignatures {
        /// Number of signatures.
        got: usize,
    },
    /// The block contains a changeset that must be rejected.
    #[error("changeset {position}: {refusal}")]
    Rejected {
        /// Its position in the block.
        position: usize,
        /// Why it is rejected.
        refusal: Refusal,
    },
    /// `state_root` does not match the result of applying the changesets.
    #[error("state root {actual}, expected {expected}")]
    StateRoot {
        /// The computed root.
        expected: StateRoot,
        /// The root in the header.
        actual: StateRoot,
    },
    /// `delta` is not the sum of the changesets' deltas.
    #[error("the delta is not the sum of the changesets' deltas")]
    Delta,
    /// The codes or the epoch do not match the active codebook.
    #[error(
        "quantized codes {actual:?} of epoch {actual_epoch}, expected {expected:?} of epoch {expected_epoch}"
    )]
    Codes {
        /// The codes computed with the active codebook.
        expected: Vec<u16>,
        /// Its epoch.
        expected_epoch: u64,
        /// Codes in the header.
        actual: Vec<u16>,
        /// Epoch in the header.
        actual_epoch: u64,
    },
}

/// Checks a block against the one before it; `None` before genesis.
pub(crate) fn check(block: &Block, parent: Option<&Tip>, params: &ChainParams) -> Result<(), BlockFault> {
    check_place(block, parent, params)?;
    check_contents(block, params)
}

/// Version, height, link and time.
pub(crate) fn check_place(
    block: &Block,
    parent: Option<&Tip>,
    params: &ChainParams,
) -> Result<(), BlockFault> {
    let header = &block.header;
    let (height, hash, parent_ms) = match parent {
        None => (Some(Height::GENESIS), params.hash(), 0),
        Some(tip) => (tip.height.next(), tip.hash, tip.timestamp_ms),
    };
    let (got, actual) = (header.height, header.prev_hash);
    if header.version != BLOCK_VERSION {
        return Err(BlockFault::Version { got: header.version });
    }
    if height != Some(got) {
        return Err(BlockFault::Height { got, expected: height.unwrap_or(Height(u64::MAX)) });
    }
    if hash != actual {
        return Err(BlockFault::InvalidHash { expected: hash, actual });
    }
    if header.timestamp_ms < parent_ms {
        return Err(BlockFault::Timestamp { got: header.timestamp_ms, parent: parent_ms });
    }
    Ok(())
}

/// Sizes, count, transaction root and signature: what needs no other block. Genesis has no changesets, every other
/// block has some.
pub(crate) fn check_contents(block: &Block, params: &ChainParams) -> Result<(), BlockFault> {
    let changesets = block.changesets.len();
    let transactions = block.transactions().count();
    let bytes = block.changeset_bytes();
    let genesis = block.header.height == Height::GENESIS;
    if genesis != (changesets == 0) || transactions > MAX_BLOCK_TRANSACTIONS || bytes > MAX_BLOCK_BYTES {
        return Err(BlockFault::Size { changesets, transactions, bytes });
    }
    let stated = block.header.tx_count;
    if u32::try_from(changesets) != Ok(stated) {
        return Err(BlockFault::TxCount { got: changesets, stated });
    }
    if !block.omits_in_order() {
        return Err(BlockFault::Omitted { changesets, omitted: block.omitted.len() });
    }
    let (expected, actual) = (block.compute_tx_root(), block.header.tx_root);
    if expected != actual {
        return Err(BlockFault::TxRoot { expected, actual });
    }
    match block.signatures.len() {
        0 if block.is_signed(params.chain_id) => Ok(()),
        0 => Err(BlockFault::Signature { proposer: block.header.proposer }),
        got => Err(BlockFault::ValidatorSignatures { got }),
    }
}
