//! The memory of Lloyd's method, which is checked against the budget before the work starts.
//!
//! The check takes a lower bound, so that no work that fits is refused. A refusal names what all steps reserve together,
//! so that the work runs once that much is available. What only saves time, such as more bounds for each row, is checked
//! where it is allocated.

use super::fit::{DRIVER_BYTES_PER_CENTROID_VALUE, driver_bytes};
use super::nearest::costs;
use super::simd;
use super::{DensePoints, KMeansFitOptions, KMeansInit, KMeansRows, PointRows};
use crate::coding::{CodedRows, MAX_DIM};
use crate::platform::cpu_level::CpuLevel;
use crate::platform::isa::Level;
use crate::types::{KernelError, Metric, SparseBatch};

/// For each row that takes part: its number, its label and its distance from its centroid.
const ROW_BYTES: usize = size_of::<usize>() + size_of::<u32>() + size_of::<f64>();

/// Replaces the need of one step in a refusal by that of the whole training.
pub(crate) fn with_whole_need(
    mut error: KernelError,
    level: CpuLevel,
    rows: KMeansRows<'_>,
    options: &KMeansFitOptions<'_>,
) -> KernelError {
    if let KernelError::OverBudget { needed, .. } = &mut error {
        *needed = (*needed).max(whole_bytes(Level::open(level), rows, options) as u64);
    }
    error
}

/// What all steps of training reserve together, if every row takes part.
fn whole_bytes(level: Option<Level>, rows: KMeansRows<'_>, options: &KMeansFitOptions<'_>) -> usize {
    let count = rows.rows();
    let dim = rows.dim();
    let k = centroid_count(options, count);

    let list = count * size_of::<usize>();
    let (copy, backend) = match rows {
        KMeansRows::Dense(rows) => (
            DensePoints::bytes(PointRows::new(level, rows), options.metric),
            if level.is_some() { simd::working_bytes(count, dim, k) } else { 0 },
        ),
        KMeansRows::Sparse(rows) => (normalized_bytes(rows, 0..count, options.metric), 0),
    };
    [list, copy, backend].into_iter().fold(driver_bytes(count, dim, k), usize::saturating_add)
}

/// The least memory for training on the rows `kept`.
pub(super) fn least_bytes(
    level: Option<Level>,
    rows: KMeansRows<'_>,
    kept: &[usize],
    options: &KMeansFitOptions<'_>,
) -> usize {
    let k = centroid_count(options, kept.len());
    if k == 0 {
        return 0;
    }

    let of_rows = match rows {
        KMeansRows::Dense(rows) => of_dense_rows(PointRows::listed(level, rows, kept), k, options),
        KMeansRows::Sparse(rows) => {
            kept.len() * ROW_BYTES + normalized_bytes(rows, kept.iter().copied(), options.metric)
        }
    };

    // Not all copies of the centroids exist while the rows take the most.
    let centroid_values = k.saturating_mul(rows.dim());
    let with_rows = of_rows.saturating_add(centroid_values.saturating_mul(size_of::<f32>()));
    with_rows.max(centroid_values.saturating_mul(DRIVER_BYTES_PER_CENTROID_VALUE))
}

fn centroid_count(options: &KMeansFitOptions<'_>, rows: usize) -> usize {
    if matches!(options.init, KMeansInit::Given(_)) { options.k } else { options.k.min(rows) }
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
fn normalized_bytes(rows: &SparseBatch<'_>, kept: impl Iterator<Item = usize>, metric: Metric) -> usize {
    if metric != Metric::Cosine {
        return 0;
    }
    kept.map(|row| size_of_val(rows.row(row).1)).sum()
}
