//! The entries that can be nearest to each int8 row: `wgsl/nearest.wgsl`.

use bytemuck::{Pod, Zeroable};

use crate::{Binding, Entry, Shader, compose, tile};

/// Parameters of one dispatch.
#[repr(C)]
#[derive(Debug, Clone, Copy, PartialEq, Eq, Pod, Zeroable)]
pub struct Job {
    /// Words of a row, a multiple of [`tile::DEPTH`]; 65,536 bytes at most, none of them −128.
    pub words: u32,
    /// Entries, without padding; at least one.
    pub entries: u32,
}

/// What turns a row's products into keys.
#[repr(C)]
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Pod, Zeroable)]
pub struct Terms {
    /// The factor of a product, in units of 2⁻³².
    pub by_product: u32,
    /// The factor of an entry's offset, in the same units.
    pub by_offset: u32,
    /// How far below the row's greatest key an entry is still listed.
    pub reach: u32,
    /// The row's weights in the two checksums.
    pub weights: [u32; 2],
}

/// What was found for one row.
#[repr(C)]
#[derive(Debug, Clone, Copy, PartialEq, Eq, Pod, Zeroable)]
pub struct List {
    /// The row's share of the two checksums.
    pub checksums: [u32; 2],
    /// The number of entries, or more than there is room for if some are missing.
    pub count: u32,
    /// The entries in any order, then zeros.
    pub ids: [u32; 13],
}

/// The greatest offset of an entry.
pub const MOST_OFFSET: i32 = 1 << 29;

/// 64 rows (x): their lists.
pub const SHORTLIST: Entry = tile::entry("shortlist");

/// The shader, for rows stored in [tiles](crate::tile).
pub const SHADER: Shader = Shader {
    name: "nearest",
    source: compose!("bytes", "rows", "wide", "tile", "nearest"),
    entries: &[SHORTLIST],
    bindings: &[
        Binding::uniform::<Job>("job"),
        Binding::read::<[u32; 4]>("left_rows"),
        Binding::read::<[u32; 4]>("right_rows"),
        Binding::read::<Terms>("rows"),
        Binding::read::<tile::Row>("entries"),
        Binding::write::<u32>("found"),
    ],
};
