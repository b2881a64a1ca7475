//! The block table: maps each height to its offset in the log.

use crate::model::block::{Block, BlockHeader};
use crate::primitives::encoding::{Decode, Reader};
use crate::primitives::ids::Height;
use crate::storage::error::StoreError;
use crate::storage::index::{IndexOp, Keyspace, Lookup};
use crate::storage::log::Frame;

/// Notes where the block at a height starts.
pub(crate) fn put(height: Height, offset: u64) -> IndexOp {
    IndexOp::put(Keyspace::Blocks, height.0.to_be_bytes().to_vec(), offset.to_le_bytes().to_vec())
}

/// Where the block at a height starts, if there is one.
pub(crate) fn get(index: &dyn Lookup, height: Height) -> Result<Option<u64>, StoreError> {
    let Some(offset) = index.get(Keyspace::Blocks, &height.0.to_be_bytes())? else { return Ok(None) };
    let offset = <[u8; 8]>::try_from(offset).map_err(|_| StoreError::Misplaced { height })?;
    Ok(Some(u64::from_le_bytes(offset)))
}

/// The block in a frame.
pub(crate) fn decode(frame: &Frame) -> Result<Block, StoreError> {
    Block::from_bytes(&frame.payload).map_err(|source| StoreError::Block { height: frame.height, source })
}

/// The header of the block in a frame.
pub(crate) fn decode_header(frame: &Frame) -> Result<BlockHeader, StoreError> {
    let header = BlockHeader::decode(&mut Reader::new(&frame.payload));
    header.map_err(|source| StoreError::Block { height: frame.height, source })
}
