//! The point that stands for a row in the tree: the row itself, or for the cosine its unit vector.

use crate::types::{Metric, SearchRows};

/// Writes the point of a row. A row of zeros stays as it is.
#[inline(always)]
pub(super) fn write_point(rows: SearchRows<'_>, metric: Metric, row: usize, point: &mut [f32]) {
    if let SearchRows::F32(rows) = rows {
        point.copy_from_slice(rows.row(row));
    } else {
        rows.row(row, point);
    }
    if metric == Metric::L2 {
        return;
    }

    let square: f64 = point.iter().map(|&x| f64::from(x) * f64::from(x)).sum();
    if square > 0.0 {
        let scale = square.sqrt().recip();
        for x in point {
            *x = (f64::from(*x) * scale) as f32;
        }
    }
}

/// Whether this is a row of zeros under the cosine. Its score with every row is 0, so no place in the tree suits it.
#[inline]
pub(super) fn lacks_direction(metric: Metric, point: &[f32]) -> bool {
    metric == Metric::Cosine && point.iter().all(|&x| x == 0.0)
}
