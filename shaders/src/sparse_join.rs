//! The pairs of rounded unit vectors whose cosine may reach a threshold: `wgsl/sparse_join.wgsl`.
//!
//! It has the entry point and the buffers of [`all_pairs::SHADER`], but rows of signed bytes, each with its own
//! threshold. In the checksums, a listed pair counts with its product plus 1.

use crate::{Shader, all_pairs, compose};

/// The greatest length that a unit vector is scaled to.
pub const MOST_SCALE: u32 = (1 << 12) - 1;
/// The most bytes of a row. Rounding them moves it by at most 46, which fits the six bits of the error.
pub const MOST_COLUMNS: usize = 1 << 13;

/// The [value](crate::tile::Row::value) of a row that is within `error` of a unit vector times `scale`. The threshold,
/// in ten-thousandths, applies where it is the left row.
#[must_use]
pub const fn row_value(scale: u32, error: u32, at_least: u32) -> i32 {
    (scale << 20 | error << 14 | at_least).cast_signed()
}

/// The shader, for rows stored in [tiles](crate::tile).
pub const SHADER: Shader = Shader {
    name: "sparse_join",
    source: compose!("bytes", "rows", "tile", "sum", "all_pairs", "sparse_join"),
    ..all_pairs::SHADER
};
