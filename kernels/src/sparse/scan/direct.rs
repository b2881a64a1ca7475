//! The index for a few rows of small dimension. Every dimension is stored densely at its own position, because
//! counting, sorting and renumbering would take longer than comparing the rows.

use super::index::{Ragged, ScanBlock, ScanIndex, ScanSide};
use super::{CHUNK, WORD};
use crate::sparse::variant::{Variant, Wants};

/// The largest dimension.
const MAX_DIMENSIONS: usize = 4 * WORD;
/// From this mean number of entries in a row, lists would be longer than the tile.
const MIN_MEAN_ENTRIES: usize = 4;

/// Whether all pairs of a side are better taken directly: rows of one chunk, small dimension, not too sparse.
pub(super) fn suits(side: &ScanSide<'_>) -> bool {
    let rows = side.rows();
    rows < CHUNK
        && side.indices.len() >= rows * MIN_MEAN_ENTRIES
        && side.indices.iter().fold(0, |most, &index| most.max(index)) < MAX_DIMENSIONS as u32
}

/// The index of all pairs of a side that [`suits`].
pub(super) fn index(wants: Wants, side: &ScanSide<'_>) -> ScanIndex {
    let rows = side.rows();
    let dimensions = side.indices.iter().fold(0, |most, &index| most.max(index as usize + 1));
    let words = if wants.counts { dimensions.div_ceil(WORD) } else { 0 };

    let mut block = ScanBlock::dense(rows, if wants.dots { dimensions } else { 0 }, words);
    let mut masks = vec![0; rows * words];
    for (row, range) in side.indptr.windows(2).enumerate() {
        let indices = &side.indices[range[0]..range[1]];
        if wants.counts {
            let mut mask = [0u64; MAX_DIMENSIONS / WORD];
            for &index in indices {
                mask[index as usize / WORD % mask.len()] |= 1 << (index as usize % WORD);
            }
            for (word, &bits) in mask[..words].iter().enumerate() {
                masks[row * words + word] = bits;
                block.masks[word * CHUNK + row] = bits;
            }
        }
        if wants.dots {
            for (&index, &unit) in indices.iter().zip(&side.units[range[0]..range[1]]) {
                block.tile[index as usize * CHUNK + row] = unit;
            }
        }
    }

    let dense = if wants.dots {
        let items = side.indices.iter().copied().zip(side.units.iter().copied()).collect();
        Ragged { ends: side.indptr.to_vec(), items }
    } else {
        Ragged::empty(rows)
    };
    ScanIndex {
        triangle: true,
        entries: side.indices.len(),
        variant: Variant::DenseTile,
        words,
        blocks: vec![block],
        lookups: Ragged::empty(rows),
        dense,
        masks,
    }
}
