//! The block table: maps each height to its offset in the log, and caches metadata that would otherwise require reading
//! the block.
//!
//! ```text
//! offset u64 │ hash │ is plain u8 │ last delta u64        rows of earlier releases end after the first or third part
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
    /// Its own height if it has a supplied delta, and else a lower one such that no block in between has any.
    pub(crate) last_delta: Option<Height>,
}

impl Row {
    /// The row of a block, without regard to the blocks below it.
    pub(crate) fn of(block: &Block, hash: BlockHash, offset: u64) -> Self {
        let (height, has_deltas) = (block.header.height, block.has_supplied_delta());
        let is_plain = !has_deltas && !block.changesets.iter().any(Changeset::has_additions);
        Self {
            offset,
            hash: Some(hash),
            is_plain,
            last_delta: if has_deltas { Some(height) } else { height.previous() },
        }
    }

    /// The same row with the `last_delta` of the block below it, so that a search for deltas skips both.
    pub(crate) fn above(self, below: Height, last_delta: Option<Height>) -> Self {
        if self.last_delta == Some(below) {
            Self { last_delta: last_delta.or(self.last_delta), ..self }
        } else {
            self
        }
    }
}

/// Notes the block at a height.
pub(crate) fn put(height: Height, Row { offset, hash, is_plain, last_delta }: Row) -> IndexOp {
    let mut row = Vec::with_capacity(49);
    row.extend(offset.to_le_bytes());
    if let Some(hash) = hash {
        row.extend(hash.0.into_iter().chain([u8::from(is_plain)]));
        row.extend(last_delta.into_iter().flat_map(|last| last.0.to_le_bytes()));
    }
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
    let last_delta =
        rest.get(33..).and_then(<[u8]>::first_chunk).map(|last| Height(u64::from_le_bytes(*last)));
    Ok(Some(Row {
        offset: u64::from_le_bytes(*offset),
        hash,
        is_plain: rest.get(32) == Some(&1),
        last_delta,
    }))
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
