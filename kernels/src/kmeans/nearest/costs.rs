//! The dimensions up to which each step of k-means filters in f32 instead of int8. They affect only speed.
//!
//! Bytes have the cheaper products, but every row must first be coded, and every product turned into a bound. The
//! limits were measured with AVX2. Those for levels with dot products of bytes are estimates from counts of
//! instructions. To measure a limit again, run `tensor-bench kernels --save before` with a `--dim` on each side of it,
//! change the limit, and run that again with `--compare before`.

use super::narrow::MAX_COLUMNS;
use crate::platform::isa::Level;

/// A step filters in f32 up to `base + amortized / k` columns.
struct ColumnLimit {
    /// Columns, however many centroids there are.
    base: usize,
    /// Columns × centroids. The cost of coding a row is spread over the centroids, so few of them favour f32.
    amortized: usize,
}

const LABELS: ColumnLimit = ColumnLimit { base: 32, amortized: 4096 };
const LABELS_WITH_BYTE_DOTS: ColumnLimit = ColumnLimit { base: 16, ..LABELS };
const ROUNDS: ColumnLimit = ColumnLimit { base: 48, amortized: 512 };
const ROUNDS_WITH_BYTE_DOTS: ColumnLimit = ColumnLimit { base: 32, ..ROUNDS };
const SEEDING: ColumnLimit = ColumnLimit { base: 12, amortized: 64 };

/// From this many centroids on, few panels come within a row's reach, and storing all bounds costs more than branching.
const MIN_BLOCKED_CENTROIDS: usize = 1024;
/// The same if hints give a short reach from the start.
const MIN_HINTED_CENTROIDS: usize = 256;

impl ColumnLimit {
    fn columns(&self, k: usize) -> usize {
        MAX_COLUMNS.min(self.base + self.amortized / k)
    }
}

/// For comparing each row with all `k` centroids once.
pub(crate) fn labels_in_f32(level: Level, dim: usize, k: usize) -> bool {
    let limit = if level.sums_in_16_bits() { LABELS } else { LABELS_WITH_BYTE_DOTS };
    dim <= limit.columns(k)
}

/// Whether labels in int8 take the [blocked](super::blocked) filter.
pub(super) fn labels_in_blocks(k: usize, has_hints: bool) -> bool {
    k >= if has_hints { MIN_HINTED_CENTROIDS } else { MIN_BLOCKED_CENTROIDS }
}

/// For rounds, in which f32 also gives tighter bounds.
pub(crate) fn rounds_in_f32(level: Level, dim: usize, k: usize) -> bool {
    let limit = if level.sums_in_16_bits() { ROUNDS } else { ROUNDS_WITH_BYTE_DOTS };
    dim <= limit.columns(k)
}

/// For seeding, which reads all rows `k` times, and in which boxes rule out less with every column.
pub(crate) fn seeding_in_f32(dim: usize, k: usize) -> bool {
    dim <= SEEDING.columns(k)
}
