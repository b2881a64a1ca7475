//! The kernel that lists the pairs of rows that may not be orthogonal, and the layout of its buffers.
//!
//! Bindings, in order: [`Job`], left codes, right codes, left [`Row`]s, right [`Row`]s, the list, the tallies.
//! The codes of a row are whole chunks of 16 bytes: the high plane, the low plane if there is one, then presence
//! bits. Rows are stored in groups of [`INTERLEAVED`], each by chunk and then by row.
//! An entry of the list is `WRITTEN | left << 15 | right`, rows counted from the region's first. The
//! tallies are the entries found, the workgroups done, and for each left row two checksums and its entries.

use bytemuck::{Pod, Zeroable};

use crate::{Binding, Entry, Shader, compose};

/// Rows and columns of a workgroup.
pub const SIDE: usize = 32;
/// Rows whose chunks alternate in memory, so that neighbouring invocations read neighbouring chunks.
pub const INTERLEAVED: usize = 8;
/// Maximum rows on either side of a region, limited by the bits of an entry.
pub const MOST_ROWS: usize = 1 << 15;
/// Greatest dimension: the sum of the two mixed products stays below 2^28 and thus in 32 bits, and `dot · 2^13`
/// below 2^57.
pub const MOST_DIMENSIONS: usize = 1 << 13;
/// Distinguishes a written entry from cleared memory.
pub const WRITTEN: u32 = 1 << 31;
/// Number of global counters, which precede those of the rows.
pub const HEADER: usize = 2;
/// Number of counters per row.
pub const TALLIES: usize = 3;

/// Parameters of one dispatch. Rows are counted from the start of the bound buffer of codes.
#[repr(C)]
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Pod, Zeroable)]
pub struct Job {
    /// First left row, a multiple of [`SIDE`] in a triangle.
    pub left_first: u32,
    /// Left rows, at least one.
    pub left_rows: u32,
    /// First right row, a multiple of [`SIDE`] in a triangle.
    pub right_first: u32,
    /// Right rows, at least one.
    pub right_rows: u32,
    /// Chunks that a row takes up, with any padding.
    pub row_chunks: u32,
    /// Planes of digits: 1 where codes are multiples of 256, otherwise 2.
    pub planes: u32,
    /// Chunks of a plane.
    pub code_chunks: u32,
    /// Chunks of presence bits.
    pub bit_chunks: u32,
    /// 1 if left and right are the same rows and only pairs i < j count. A row is then compared with the columns from
    /// its own block of [`SIDE`] on.
    pub triangle: u32,
    /// 10⁴ + the structural threshold in 10⁻⁴.
    pub structural_factor: u32,
    /// Capacity of the list; further entries are counted but not written.
    pub capacity: u32,
    /// Weight of `high·low + low·high` in checksums, where `high·high` has 1.
    pub mix_middle: u32,
    /// Weight of `low·low` in checksums.
    pub mix_low: u32,
    /// Weight of the number of shared positions in checksums.
    pub mix_shared: u32,
    /// Padding: uniform buffers are sized in multiples of 16 bytes.
    pub unused: [u32; 2],
}

/// Per-row terms of the filter.
#[repr(C)]
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Pod, Zeroable)]
pub struct Row {
    /// ⌊norm · orthogonal threshold · 2⁷⌋.
    pub reach: u32,
    /// ⌊norm · 2⁶⌋.
    pub root: u32,
    /// Structural threshold in 10⁻⁴ times the number of positions.
    pub positions: u32,
    /// Weights of this right row in the checksums of each left row.
    pub weights: [u32; 2],
}

const _: () = assert!(size_of::<Job>() == 64 && size_of::<Row>() == 20);

/// 32 right rows (x) and 32 left rows (y).
pub const LIST: Entry = Entry { name: "conflict_matrix", workgroup: [8, 8, 1] };

/// The shader.
pub const SHADER: Shader = Shader {
    name: "conflict_matrix",
    source: compose!("wide", "pairs", "conflict_matrix"),
    entries: &[LIST],
    bindings: &[
        Binding::uniform::<Job>("job"),
        Binding::read::<[u32; 4]>("left_codes"),
        Binding::read::<[u32; 4]>("right_codes"),
        Binding::read::<Row>("left"),
        Binding::read::<Row>("right"),
        Binding::write::<u32>("list"),
        Binding::write::<u32>("tallies"),
    ],
};
