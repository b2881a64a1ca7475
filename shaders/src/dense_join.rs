//! The pairs of dense rows whose scaled product reaches the sum of their needs: `wgsl/dense_join.wgsl`.
//!
//! It has the entry point and the buffers of [`all_pairs::SHADER`], but rows of signed bytes. In the checksums, a
//! listed pair counts with its product plus 1.

use crate::{Shader, all_pairs, compose};

/// The greatest Euclidean norm of the bytes of a row.
pub const MOST_NORM: u32 = 1 << 11;
/// The scaled product that a need of 1 stands for.
pub const NEED_UNIT: u32 = 1 << 14;
/// The greatest magnitude of a need.
pub const MOST_NEED: i32 = (1 << 23) - 1;
/// The value of a row that is listed with every other.
pub const ALWAYS_LISTED: i32 = row_value(0, -MOST_NEED);

/// The [value](crate::tile::Row::value) of a row.
#[must_use]
pub const fn row_value(scale: u8, need: i32) -> i32 {
    need << 8 | scale as i32
}

/// The shader, for rows stored in [tiles](crate::tile).
pub const SHADER: Shader = Shader {
    name: "dense_join",
    source: compose!("bytes", "rows", "tile", "sum", "all_pairs", "dense_join"),
    ..all_pairs::SHADER
};

/// The same for the magnitude of the product: `wgsl/magnitude_join.wgsl`.
pub const BY_MAGNITUDE: Shader = Shader {
    name: "magnitude_join",
    source: compose!("bytes", "rows", "tile", "sum", "all_pairs", "magnitude_join"),
    ..all_pairs::SHADER
};
