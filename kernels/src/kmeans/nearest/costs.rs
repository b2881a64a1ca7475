//! The dimensions up to which each step of k-means filters in f32 instead of int8. They affect only speed.
//!
//! Bytes have the cheaper products, but every row must first be coded, and every product turned into a bound. The
//! limits were measured with AVX2. Those for levels with dot products of bytes are estimates from counts of
//! instructions.

use super::narrow::MAX_COLUMNS;
use crate::platform::isa::Level;

/// For comparing each row with all `k` centroids once.
pub(crate) fn labels_in_f32(level: Level, dim: usize, k: usize) -> bool {
    let for_many = if level.lacks_vnni() { 32 } else { 16 };
    dim <= MAX_COLUMNS.min(for_many + 4096 / k)
}

/// For rounds, in which f32 also gives tighter bounds.
pub(crate) fn rounds_in_f32(level: Level, dim: usize, k: usize) -> bool {
    let for_many = if level.lacks_vnni() { 48 } else { 32 };
    dim <= MAX_COLUMNS.min(for_many + 512 / k)
}

/// For seeding, which reads all rows `k` times, and in which boxes rule out less with every column.
pub(crate) fn seeding_in_f32(dim: usize, k: usize) -> bool {
    dim <= MAX_COLUMNS.min(12 + 64 / k)
}
