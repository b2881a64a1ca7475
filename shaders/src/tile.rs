//! The layout of `wgsl/tile.wgsl`: rows in memory, and the tile that a workgroup computes.
//!
//! A vector holds one word of four rows. The last tile is filled up with rows of zeros, and the last words of a row with
//! zeros. A tile is stored by word and then by row ([`word_at`]), so that a workgroup reads consecutive memory.

use bytemuck::{Pod, Zeroable};

use crate::Entry;

/// Rows of a side of a tile.
pub const SIDE: usize = 64;
/// The number of words of a row is a multiple of this.
pub const DEPTH: usize = 16;
/// Number of rows whose words are interleaved.
pub const FOUR: usize = 4;

/// The index of the vector that holds this word of a row, in its component `row % FOUR`, if rows have so many words.
#[must_use]
pub const fn word_at(row: usize, word: usize, words: usize) -> usize {
    ((row / SIDE * words + word) * SIDE + row % SIDE) / FOUR
}

/// Per-row data other than its words.
#[repr(C)]
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Pod, Zeroable)]
pub struct Row {
    /// The offset, squared norm or number of bits: each shader says which.
    pub value: i32,
    /// What the row's sums are multiplied by before they are added to the two checksums.
    pub weights: [u32; 2],
}

const _: () = assert!(size_of::<Row>() == 12);

/// An entry point that computes tiles.
pub(crate) const fn entry(name: &'static str) -> Entry {
    Entry { name, workgroup: [16, 16, 1] }
}
