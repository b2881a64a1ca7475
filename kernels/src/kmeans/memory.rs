//! The memory that Lloyd's method cannot do without, which is checked against the budget before the work starts.
//!
//! It is a lower bound, so that no work that fits is refused. What only saves time, such as more bounds for each row,
//! is checked where it is allocated.

use super::fit::DRIVER_BYTES_PER_CENTROID_VALUE;
use super::nearest::costs;
use super::{DensePoints, KMeansFitOptions, KMeansInit, KMeansRows, PointRows};
use crate::coding::{CodedRows, MAX_DIM};
use crate::platform::isa::Level;
use crate::types::{Metric, SparseBatch};

/// For each row that takes part: its number, its label and its distance from its centroid.
const ROW_BYTES: usize = size_of::<usize>() + size_of::<u32>() + size_of::<f64>();

/// The least memory for training on the rows `kept`.
pub(super) fn least_bytes(
    level: Option<Level>,
    rows: KMeansRows<'_>,
    kept: &[usize],
    options: &KMeansFitOptions<'_>,
) -> usize {
    let k = if matches!(options.init, KMeansInit::Given(_)) { options.k } else { options.k.min(kept.len()) };
    if k == 0 {
        return 0;
    }

    let of_rows = match rows {
        KMeansRows::Dense(rows) => of_dense_rows(PointRows::listed(level, rows, kept), k, options),
        KMeansRows::Sparse(rows) => kept.len() * ROW_BYTES + normalized_bytes(rows, kept, options.metric),
    };

    // Not all copies of the centroids exist while the rows take the most.
    let centroid_values = k.saturating_mul(rows.dim());
    let with_rows = of_rows.saturating_add(centroid_values.saturating_mul(size_of::<f32>()));
    with_rows.max(centroid_values.saturating_mul(DRIVER_BYTES_PER_CENTROID_VALUE))
}

fn of_dense_rows(rows: PointRows<'_>, k: usize, options: &KMeansFitOptions<'_>) -> usize {
    let dim = rows.dim();
    let seeding_needs_codes = matches!(options.init, KMeansInit::PlusPlus) && !costs::seeding_in_f32(dim, k);
    let rounds_need_codes = |level| options.max_iterations > 0 && !costs::rounds_in_f32(level, dim, k);
    let has_codes =
        dim <= MAX_DIM && rows.level().is_some_and(|level| seeding_needs_codes || rounds_need_codes(level));

    // The codes are freed before the distances are computed.
    let row_bytes =
        if has_codes { ROW_BYTES - size_of::<f64>() + CodedRows::bytes_per_row(dim) } else { ROW_BYTES };
    rows.rows().saturating_mul(row_bytes).saturating_add(DensePoints::bytes(rows, options.metric))
}

/// By cosine, the values of sparse rows are copied.
fn normalized_bytes(rows: &SparseBatch<'_>, kept: &[usize], metric: Metric) -> usize {
    if metric != Metric::Cosine {
        return 0;
    }
    kept.iter().map(|&row| size_of_val(rows.row(row).1)).sum()
}
