//! A [search] that returns the key of each row that it lists: `wgsl/ranked_search.wgsl`.
//!
//! It has the passes and the buffers of [`search`], with these additions:
//!
//! * Each head is followed by the scale of its tail. The product of two tails is multiplied by the scale of the query
//!   and then by that of the row, and is rounded down both times.
//! * In the checksums, the first query adds the scale of each row, and the first row adds the scale of each query.
//! * The counts and lists in `found` are followed by as many words again: for each query the sum of the
//!   [`entry_checksum`]s of its list, and then for each query the keys of its list.

use crate::{Entry, Shader, compose, search};

/// Bits of fraction in a scale, which is at most 1.
pub const SCALE_BITS: u32 = 15;

/// Replaces [`search::SCAN`] for few queries: four tiles (x) and four queries (y). A strip must have 1, 2 or 4 tiles.
pub const SCAN_FEW: Entry = Entry { name: "scan_few", workgroup: [64, 1, 1] };

/// What a listed row, counted from 1, and its key add to the checksum of a query with these weights.
#[must_use]
pub const fn entry_checksum(row: u32, key: u32, weights: [u32; 2]) -> u32 {
    row.wrapping_mul(weights[0]) ^ key.wrapping_mul(weights[1])
}

/// The shader, for rows stored in [tiles](crate::tile).
pub const SHADER: Shader = Shader {
    name: "ranked_search",
    source: compose!("bytes", "rows", "tile", "sum", "search", "ranked_search"),
    entries: &[search::SCAN, search::CHOOSE, search::LIST, SCAN_FEW],
    bindings: search::BINDINGS,
};
