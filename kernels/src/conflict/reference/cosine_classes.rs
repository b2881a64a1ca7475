//! Classes of all pairs by direction alone: one dot product a pair.

use crate::exact::Directions;
use crate::types::{Cancellation, ClassMatrix, CosineRows, Thresholds};

/// The class of every pair.
pub(crate) fn cosine_classes(
    rows: CosineRows<'_>,
    thresholds: &Thresholds,
    matrix: &mut ClassMatrix,
    cancellation: &Cancellation,
) {
    let mut widened = Vec::new();
    let rows = rows.widen_if_needed(&mut widened);

    let exact = Directions::new(rows);
    let shape = matrix.shape();
    for i in cancellation.rows(rows.rows()) {
        for j in i + 1..rows.rows() {
            matrix.rules_mut()[shape.position(i, j)] = exact.rule(i, j, thresholds);
        }
    }
}
