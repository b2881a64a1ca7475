//! The score of two rows that no join has scored, such as the ends of a chain.

use tensor_kernels::SparseMetric;

use crate::tasks::metric::RowMetric;
use crate::tasks::pairs::PairOptions;
use crate::tasks::rows::RowsView;

/// Sums in f64 in ascending dimension, as the kernels' scores are.
pub(in crate::tasks) fn score(
    rows: RowsView<'_>,
    left: usize,
    right: usize,
    metric: impl Into<RowMetric>,
) -> f64 {
    let metric = metric.into();
    if rows.wide().is_some() && metric == SparseMetric::L2.into() {
        return rows.given_distance(left as u32, rows, right as u32);
    }
    if rows.dense().is_none() {
        return score_of_columns(merged_columns(rows, left, right), metric);
    }
    let left = rows.stored(left).1;
    let right = rows.stored(right).1;
    score_of_columns(left.iter().zip(right.iter()).map(|(&a, &b)| [a, b]), metric)
}

/// Whether two rows are within the threshold, or miss it only by the rounding of their [`score`].
pub(super) fn reaches_threshold(
    rows: RowsView<'_>,
    left: usize,
    right: usize,
    options: &PairOptions,
) -> bool {
    const ROUNDING: f64 = 1e-9;

    let score = score(rows, left, right, options.metric);
    let threshold = options.threshold.to_f64();
    options.metric.nearest_first(score, threshold).is_le() || (score - threshold).abs() < ROUNDING
}

/// The values of two rows in each column that either of them stores, ascending.
fn merged_columns(rows: RowsView<'_>, left: usize, right: usize) -> impl Iterator<Item = [f32; 2]> {
    let entries = |row| {
        let bits = rows.stored(row).2.iter().flat_map(|byte| (0..8).map(move |at| f32::from(byte >> at & 1)));
        rows.entries(row).chain(bits.enumerate()).peekable()
    };
    let mut left = entries(left);
    let mut right = entries(right);
    std::iter::from_fn(move || {
        let column = left.peek().into_iter().chain(right.peek()).map(|&(column, _)| column).min()?;
        let entries = [left.next_if(|entry| entry.0 == column), right.next_if(|entry| entry.0 == column)];
        Some(entries.map(|entry| entry.map_or(0.0, |(_, value)| value)))
    })
}

fn score_of_columns(columns: impl Iterator<Item = [f32; 2]>, metric: RowMetric) -> f64 {
    let columns = columns.map(|values| values.map(f64::from));
    match metric {
        RowMetric::Hamming => columns.filter(|&[a, b]| (a == 0.0) != (b == 0.0)).count() as f64,
        RowMetric::Vectors(SparseMetric::Dot) => columns.fold(0.0, |dot, [a, b]| dot + a * b),
        RowMetric::Vectors(SparseMetric::L2) => {
            columns.fold(0.0, |sum, [a, b]| sum + (a - b) * (a - b)).sqrt()
        }
        RowMetric::Vectors(SparseMetric::Jaccard) => {
            let [shared, either] = columns.fold([0.0; 2], |[shared, either], [a, b]| {
                [shared + f64::from(a != 0.0 && b != 0.0), either + f64::from(a != 0.0 || b != 0.0)]
            });
            if either == 0.0 { 1.0 } else { shared / either }
        }
        RowMetric::Vectors(_) => {
            let [dot, left_square, right_square] = columns
                .fold([0.0; 3], |[dot, left, right], [a, b]| [dot + a * b, left + a * a, right + b * b]);
            if dot == 0.0 { 0.0 } else { (dot / f64::sqrt(left_square * right_square)).clamp(-1.0, 1.0) }
        }
    }
}
