//! Converts batches to the input of the all-pairs index.

use super::{ScanIndex, ScanSide, units};
use crate::exact::SquaredNorm;
use crate::platform::isa::Level;
use crate::sparse::variant::Wants;
use crate::types::{Pairs, SparseBatch};

/// The index of all pairs, for what is wanted of them.
pub(crate) fn index(level: Level, pairs: &Pairs<'_>, wants: Wants) -> ScanIndex {
    let left = side(pairs.left(), wants);
    let right = if pairs.is_triangle() { None } else { Some(side(pairs.right(), wants)) };
    ScanIndex::new(level, wants, &left, right.as_ref())
}

fn side<'a>(batch: &'a SparseBatch<'a>, wants: Wants) -> ScanSide<'a> {
    let roots = (0..batch.rows()).map(|row| SquaredNorm::of_values(batch.row(row).1).root);
    let units = if wants.dots { units(batch.indptr(), batch.values(), roots) } else { Vec::new() };
    ScanSide { indptr: batch.indptr(), indices: batch.indices(), units }
}

/// Lengths of the rows of a batch.
pub(crate) fn row_lens(batch: &SparseBatch<'_>) -> Vec<u32> {
    #[expect(clippy::cast_possible_truncation, reason = "batches have at most u32::MAX entries")]
    batch.indptr().windows(2).map(|row| (row[1] - row[0]) as u32).collect()
}
