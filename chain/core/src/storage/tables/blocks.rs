//! The block table: maps each height to its offset in the log, and to what would otherwise take reading the block.
//!
//! ```text
//! offset u64 │ hash │ is plain u8        earlier releases wrote the offset alone
//! ```

use crate::model::block::{Block, BlockHeader};
use crate::model::changeset::Changeset;
use crate::primitives::encoding::{Decode, Reader};
use crate::primitives::ids::{BlockHash, Height};
use crate::storage::error::StoreError;
use crate::storage::index::{IndexOp, Keyspace, Lookup};
use crate::storage::log::Frame;

/// What the table says of a block.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Row {
    pub(crate) offset: u64,
    pub(crate) hash: Option<BlockHash>,
    /// Whether it is known to have no supplied delta and no addition.
    pub(crate) is_plain: bool,
}

impl Row {
    pub(crate) fn of(block: &Block, hash: BlockHash, offset: u64) -> Self {
        let is_plain =
            |changeset: &Changeset| changeset.supplied_delta().is_none() && !changeset.has_additions();
        Self { offset, hash: Some(hash), is_plain: block.changesets.iter().all(is_plain) }
    }
}

/// Notes the block at a height.
pub(crate) fn put(height: Height, Row { offset, hash, is_plain }: Row) -> IndexOp {
    let mut row = offset.to_le_bytes().to_vec();
    row.extend(hash.into_iter().flat_map(|hash| hash.0.into_iter().chain([u8::from(is_plain)])));
    IndexOp::put(Keyspace::Blocks, key(height).to_vec(), row)
}

pub(crate) const fn key(height: Height) -> [u8; 8] {
    height.0.to_be_bytes()
}

/// The row of the block at a height, if there is one.
pub(crate) fn row(index: &dyn Lookup, height: Height) -> Result<Option<Row>, StoreError> {
    let Some(row) = index.get(Keyspace::Blocks, &key(height))? else { return Ok(None) };
    let (offset, rest) = row.split_first_chunk().ok_or(StoreError::Misplaced { height })?;
    let hash = rest.first_chunk().copied().map(BlockHash);
    Ok(Some(Row { offset: u64::from_le_bytes(*offset), hash, is_plain: rest.get(32) == Some(&1) }))
}

/// Where the block at a height starts, if there is one.
pub(crate) fn get(index: &dyn Lookup, height: Height) -> Result<Option<u64>, StoreError> {
    Ok(row(index, height)?.map(|row| row.offset))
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
